import { statfsSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { checkDisk } from "../../../src/diagnosis/machineChecks.ts";
import { requireSnapshotSpace } from "../../../src/snapshot/snapshotSpace.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { useSmallDisk } from "../../storage/smallDisk.ts";
import { fillNode, startIn } from "../filledNode.ts";

const disk = useSmallDisk(4);

test.skipIf(!disk.isThere)("A node and the doctor report a small disk while a snapshot still fits", async () => {
  const dir = join(scratchDirectory(), "node");
  await fillNode(dir, 1, {}, Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`k${i}`, "v".repeat(500)])));
  symlinkSync(disk.dir, join(dir, "snapshots"));
  const [state, warning] = [join(dir, "state.db"), "snapshots and pruning stop below 1 MB"];
  const diagnose = async (makesSnapshots: boolean) =>
    JSON.stringify(await Array.fromAsync(checkDisk(dir, makesSnapshots)));
  expect(await diagnose(true)).not.toContain(warning);

  const { bavail, bsize } = statfsSync(disk.dir);
  writeFileSync(join(disk.dir, "ballast"), Buffer.alloc(bavail * bsize - 2.5 * statSync(state).size));
  requireSnapshotSpace(state, join(disk.dir, "next"));
  expect(await diagnose(true)).toContain(warning);
  expect(await diagnose(false)).not.toContain(warning);
  const node = await startIn(dir);
  try {
    const findProblem = () =>
      node.api.status().problems?.find(({ code }) => code === "DISK_NEARLY_FULL")?.message ?? "";
    await expect.poll(findProblem).toContain(warning);
  } finally {
    await node.stop();
  }
  disk.fill();
  expect(() => requireSnapshotSpace(state, join(disk.dir, "next"))).toThrow("no space left");
});
