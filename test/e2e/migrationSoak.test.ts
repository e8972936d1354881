/** A short run of `npm run soak migration`. */
import { expect, test } from "vitest";
import { soak } from "../soak/soak.ts";

test(
  "Four producers migrate every entry under load, through a kill, a restore of a backup and a join by a snapshot",
  { tags: ["release"], timeout: 1_800_000 },
  async () => {
    const { figures, faults } = await soak("migration", { entries: 6_000, transactions: 2, seconds: 3, isLight: true });
    expect(faults, JSON.stringify(figures, undefined, 2)).toEqual([]);
    for (const name of ["kill and restart", "backup and restore", "join by a snapshot"])
      expect(figures[name], name).toContain("during the migration");
  },
);
