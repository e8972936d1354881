/** No member can have another one pay for its transactions. */
import { expect, it } from "vitest";
import { ANONYMOUS_PAYER } from "../../../consensus/constants.ts";
import { listPossiblePayers, chooseRelaySource, NO_SOURCE } from "../../../consensus/peers/payers.ts";
import { TransactionRebroadcast } from "../../../consensus/mempool/transactionRebroadcast.ts";

/** Producers have capital letters. A follower's name spells the producers that have admitted it. */
const core = {
  ledger: { isVoter: (key) => /^[A-D]$/.test(key) },
  options: { self: "A", findAdmittingProducers: (key) => key.toUpperCase().match(/[A-D]/g) ?? [] },
  getEngineAdapter: () => ({ trustsProducers: false }),
};

it.each([
  ["B", "B", "B"],
  ["b", "b", "B"],
  ["b", "B", "B"],
  ["B", "b", "B"],
  ["db", "db", "D or B"],
  ["db", "D", "D"],
  ["B", "D", ANONYMOUS_PAYER],
  ["b", "d", ANONYMOUS_PAYER],
  ["x", "x", ANONYMOUS_PAYER],
])("A transaction of %s that %s brings is paid by %s", (source, neighbour, payer) => {
  expect(listPossiblePayers(core, source, neighbour).join(" or ")).toBe(payer);
});

it("A relay names its own follower as the source only if the transaction comes from its own member", () => {
  const named = [
    chooseRelaySource(core, "a", "a"),
    chooseRelaySource(core, "a", "D"),
    chooseRelaySource(core, "b", "D"),
  ];
  expect(named).toEqual(["a", NO_SOURCE, "b"]);
});

it.each([
  ["A", "ad"],
  ["D", NO_SOURCE],
])("A reminder of a shared follower's transaction for which %s pays names the source %s", (payer, named) => {
  const sets = { current: { producers: ["A", "B"] }, members: ["A", "B"] };
  const entry = { source: "ad", payer, bytes: Uint8Array.of(1), arrivedAt: 0 };
  const sources = [];
  let now = 0;
  const reminders = new TransactionRebroadcast(
    {
      ...core,
      ledger: { ...core.ledger, head: { sets, setsAfter: sets, block: { header: {} } } },
      mempool: { hasWork: () => true, listWaiting: (_, isOwn) => (isOwn ? [] : [entry]) },
      now: () => now,
    },
    { forward: ({ source }) => sources.push(source) },
    {},
    {},
    () => ({ state: {}, bft: { networkMs: 1_000 } }),
  );
  for (now of [0, 1_000]) reminders.onStepEnd();
  expect(sources).toEqual([named]);
});
