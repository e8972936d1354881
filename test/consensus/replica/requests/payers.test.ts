/** No member can have another one pay for its transactions. */
import { expect, it } from "vitest";
import { UNPROVEN } from "../../../../consensus/mempool/shares.ts";
import { findSourcePayer, nameSource, NO_SOURCE } from "../../../../consensus/replica/peers/payers.ts";

/** Producers have capital letters. A follower's name spells the producers that have admitted it. */
const core = {
  ledger: { isVoter: (key) => /^[A-D]$/.test(key) },
  start: { self: "A", findAdmitters: (key) => key.toUpperCase().match(/[A-D]/g) ?? [] },
  kit: () => ({ trustsProducers: false }),
};

it.each([
  ["B", "B", "B"],
  ["b", "b", "B"],
  ["b", "B", "B"],
  ["B", "b", "B"],
  ["db", "db", "B"],
  ["B", "D", UNPROVEN],
  ["b", "d", UNPROVEN],
  ["x", "x", UNPROVEN],
])("A transaction of %s that %s brings is paid by %s, while D is in debt", (source, neighbour, payer) => {
  expect(findSourcePayer(core, source, neighbour, (member) => Number(member === "D"))).toBe(payer);
});

it("A relay names its own follower as the source only if the transaction comes from its own member", () => {
  const named = [nameSource(core, "a", "a"), nameSource(core, "a", "D"), nameSource(core, "b", "D")];
  expect(named).toEqual(["a", NO_SOURCE, "b"]);
});
