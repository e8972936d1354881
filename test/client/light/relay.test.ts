/** The relay against scripted chains. `test/e2e/applications/claims.test.ts` runs it on real nodes. */
import { expect, test, vi } from "vitest";
import { ClientError } from "../../../src/client/errors.ts";
import { Relay } from "../../../src/client/light/index.ts";

const refusal = (code: string) => ({ code: "TRANSACTION_FAILED", applicationCode: code, message: code });

/** The source has the entries a, b and c, one on each page. @param refused the target's code for each entry that it refuses */
function startRelay(refused: Record<string, string> = {}) {
  const keys = ["a", "b", "c"];
  const from = {
    genesis: { chainId: "id", changes: [{ height: 5 }] },
    state: { producers: [{ changes: ["old"] }, { changes: ["new"] }] },
    sync: async () => undefined,
    entries: async (_, { after = "" }) => ({ entries: [{ key: keys.find((key) => key > after) }], more: after < "b" }),
    entry: async (_, key) => ({ proof: { entries: keys.filter((each) => each === key) } }),
    transaction: async (id) => ({ proof: { entries: [id] } }),
  };
  const to = {
    query: { findChain: async () => ({ chainId: "id", changedAt: 5 }) },
    submit: { followChain: vi.fn() },
    dryRun: vi.fn(async ({ settle }) => {
      const code = refused[settle.proof.entries[0]];
      return code === undefined ? { ok: true } : { ok: false, error: refusal(code) };
    }),
    outcome: vi.fn(async () => ({ status: "irreversible" })),
  };
  const listSubmitted = () => to.outcome.mock.calls.flatMap(([{ settle }]) => settle.proof.entries);
  return { from, to, listSubmitted, relay: new Relay({ from, to, chain: "pair", operation: "settle" }) };
}

test("A refused entry is reported and holds up no later one, and only new entries are submitted", async () => {
  const { relay, listSubmitted } = startRelay({ a: "TOO_MUCH", b: "ALREADY_ACCEPTED" });
  await expect(relay.carryEntries("nets")).rejects.toMatchObject({
    code: "NOT_DONE",
    message: 'entries carried: 1, refused: 1\nnets "a" of pair is not accepted: TOO_MUCH',
    details: { applicationCode: "TOO_MUCH" },
  });
  expect(listSubmitted()).toEqual(["c"]);
});

test("An entry that is too large for a request holds up no later one, but a refused token ends the call", async () => {
  const { relay, to, listSubmitted } = startRelay();
  to.dryRun.mockRejectedValueOnce(new ClientError("REFUSED", "too large", { httpStatus: 413 }));
  await expect(relay.carryEntries("nets")).rejects.toThrow('nets "a" of pair is not accepted: too large');
  to.dryRun.mockRejectedValueOnce(new ClientError("REFUSED", "no token", { httpStatus: 401 }));
  await expect(relay.carryEntries("nets")).rejects.toMatchObject({ code: "REFUSED" });
  expect(listSubmitted()).toEqual(["b", "c"]);
});

test("A relay that loses the race for a fact succeeds, and one whose transaction expires fails", async () => {
  const { relay, to } = startRelay();
  to.outcome.mockResolvedValueOnce({ status: "rejected", ...refusal("ALREADY_ACCEPTED") });
  expect(await relay.carryTransaction("t")).toBe(false);
  to.outcome.mockResolvedValueOnce({ status: "expired" });
  await expect(relay.carryTransaction("t")).rejects.toMatchObject({ code: "TIMEOUT" });
});

test("A change of the producers during a call is reported, and the fact is proven again", async () => {
  const { relay, from, to } = startRelay();
  to.dryRun.mockImplementationOnce(async () => {
    from.genesis.changes.push({ height: 9 });
    return { ok: false, error: refusal("OTHER_PRODUCERS") };
  });
  expect(await relay.carryEntry("nets", "a")).toBe(true);
  expect(to.submit.followChain.mock.calls).toEqual([[{ chain: "pair", changes: ["new"] }]]);
});

test("Neither a proof of absence nor a proof from the wrong chain leaves the relay", async () => {
  const { relay, from, to } = startRelay();
  await expect(relay.carryEntry("nets", "z")).rejects.toThrow('pair has no nets "z"');
  from.genesis.chainId = "other";
  await expect(relay.carryEntry("nets", "a")).rejects.toThrow("is not registered as pair");
  expect(to.dryRun).not.toHaveBeenCalled();
});

test("An operation that would only wait for approvals does not count as carried", async () => {
  const { relay, to } = startRelay();
  to.dryRun.mockResolvedValue({ ok: true, waiting: [{}] });
  await expect(relay.carryEntries("nets")).rejects.toThrow("settle needs approvals");
});
