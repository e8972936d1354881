import type { Seed } from "cairn-ledger/client";
import type claims from "./src/pair.ts";

/** Files and accepts a claim in each direction, and closes January. */
export default (async ({ as, query }) => {
  const [first, second] = (await query.listOrganisations()).map(({ name }) => name);
  for (const [claimant, respondent, number, cents] of [
    [first, second, "HAIL-2026-0417", 84_731_259],
    [second, first, "FIRE-2026-0093", 77_817_681],
  ] as const) {
    const { result: id } = await as(`${claimant}-ann`).file({ number, cents, salt: crypto.randomUUID() });
    const { result } = await as(`${respondent}-ann`).accept({ id });
    await as(`${respondent}-bob`).approve({ request: result.request });
  }
  const { result } = await as(`${first}-bob`).closeMonth({ month: "2026-01" });
  await as(`${second}-bob`).approve({ request: result.request });
}) satisfies Seed<typeof claims>;
