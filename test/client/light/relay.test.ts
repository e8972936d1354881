/** The relay against scripted chains. `claims.test.ts` and `relay.test.ts` in `test/e2e/applications` run it on real nodes. */
import { expect, test, vi } from "vitest";
import { ClientError } from "../../../src/client/errors.ts";
import { hashFact } from "../../../src/client/light/acceptedFacts.ts";
import { LightClient, Relay } from "../../../src/client/light/index.ts";
import { OtherChain } from "../../accounts/chains/otherChain.ts";
import { toEntriesRange, toEntryRange } from "../../../src/client/light/verifiedStateReads.ts";

const refusal = (code: string) => ({ code: "TRANSACTION_FAILED", applicationCode: code, message: code });

/** The source has the entries a, b and c, one on each page. @param refused the target's code for each entry that it refuses */
function startRelay(refused: Record<string, string> = {}) {
  const keys = ["a", "b", "c"];
  const from = {
    genesis: { chainId: "id", changes: [{ height: 5 }] },
    state: { producers: [{ changes: ["old"] }, { changes: ["new"] }] },
    sync: async () => undefined,
    syncWithChanges: vi.fn(),
    entries: async (_, { after = "" }) => ({
      entries: [{ key: keys.find((key) => key > after), value: 1 }],
      more: after < "b",
    }),
    entry: async (_, key) => ({ proof: { entries: keys.filter((each) => each === key) } }),
    transaction: async (id) => ({ proof: { entries: [id] } }),
  };
  const to = {
    query: { findChain: async () => ({ chainId: "id", changedAt: 5 }) },
    submit: { followChain: vi.fn() },
    readJson: vi.fn(async () => ({ entries: [], next: null })),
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

test("A relay whose light client has missed a change that the other chain knows reports the later ones", async () => {
  const { relay, from, to } = startRelay();
  from.genesis.changes.pop();
  from.syncWithChanges.mockImplementation(() => from.genesis.changes.push({ height: 5 }, { height: 9 }));
  await relay.carryEntry("nets", "a");
  expect(to.submit.followChain.mock.calls).toEqual([[{ chain: "pair", changes: ["new"] }]]);
});

/**
 * The other chain has accepted a, b and c with the value 1 at the heights 2, 4 and 6 of the source. Its search has
 * `pages`, of which the last one has those transactions.
 */
function startSettledRelay(pages: number, recoveredAt?: number) {
  const started = startRelay({ a: "ALREADY_ACCEPTED", b: "ALREADY_ACCEPTED", c: "ALREADY_ACCEPTED" });
  const source = new OtherChain();
  const facts = [];
  const accept = (key: string, value: unknown, operation = "settle", ok = true) => {
    const proof = source.proveEntry(key, value);
    if (ok && operation === "settle")
      facts.push({ key: ["pair", hashFact("entry", "nets", key)], value: source.height });
    return { receipt: { ok }, transaction: { operations: [{ [operation]: { chain: "pair", proof } }] } };
  };
  const found = Array.from({ length: pages }, () => []);
  found[pages - 1].push(...["a", "b", "c"].map((key) => accept(key, 1)));
  const values = { a: 1, b: 1, c: 1 };
  Object.assign(started.from, {
    recoveredAt,
    entries: async () => ({ entries: Object.entries(values).map(([key, value]) => ({ key, value })), more: false }),
    entry: async (_, key) => ({ value: values[key], proof: { entries: [key] } }),
  });
  started.to.readJson.mockImplementation(async (path) => {
    const { pathname, searchParams } = new URL(path, "http://node");
    const page = Number(searchParams.get("before") ?? searchParams.get("cursor") ?? 0);
    const stranger = { key: ["pair-2", hashFact("entry", "nets", "d")], value: 1 };
    if (pathname === "/v1/transactions")
      return { transactions: found[page], looked: { to: 100 }, next: page + 1 < pages ? `${page + 1}` : null };
    return page === 0
      ? { entries: facts.slice(0, 2), height: 100, next: "1" }
      : { entries: [...facts.slice(2), stranger], height: 100, next: null };
  });
  const countSearches = () => started.to.readJson.mock.calls.filter(([path]) => path.includes("transactions")).length;
  return { ...started, values, found, accept, countSearches };
}

test("A run with nothing new makes no dry run, and searches for the accepted values only once", async () => {
  const { relay, to, countSearches } = startSettledRelay(2);
  for (let run = 0; run < 3; run++) expect(await relay.carryEntries("nets")).toEqual([]);
  expect([to.dryRun.mock.calls.length, countSearches()]).toEqual([0, 2]);
});

test("The list of uncarried entries omits the facts of this chain, and not those of a chain with a longer name", async () => {
  const { relay, values } = startSettledRelay(1);
  values.d = 1;
  expect(await relay.listUncarriedEntries("nets")).toEqual(["d"]);
});

test("An entry with another value than the accepted one is reported until it is excepted, and holds up no new one", async () => {
  const { relay, values, listSubmitted } = startSettledRelay(1);
  Object.assign(values, { b: 2, d: 1 });
  const line = 'nets "b" of pair is 2, but it was accepted as 1';
  await expect(relay.carryEntries("nets")).rejects.toThrow(`disagree: 1\n${line}\n`);
  expect(listSubmitted()).toEqual(["d"]);
  await expect(relay.carryEntry("nets", "b")).rejects.toThrow(line);
  expect(await relay.carryEntry("nets", "a")).toBe(false);
  expect(await relay.carryEntries("nets", { except: ["b", "d"] })).toEqual([]);
});

test("Neither the order of fields, nor a proof in a failed transaction or in another operation, is a disagreement", async () => {
  const { relay, values, found, accept } = startSettledRelay(1);
  values.d = { x: 1, y: 2 };
  found[0].push(accept("d", { y: 2, x: 1 }), accept("a", 2, "note"), accept("b", 2, "settle", false));
  expect(await relay.carryEntries("nets")).toEqual([]);
});

test("A long search goes on at the next call, after the facts that are new by then", async () => {
  const { relay, values, found, accept, countSearches } = startSettledRelay(12);
  values.a = 2;
  await relay.carryEntries("nets");
  expect(countSearches()).toBe(5);
  values.d = 2;
  found[0].push(accept("d", 1));
  await expect(relay.carryEntries("nets")).rejects.toThrow(/disagree: 1\nnets "d"/);
  await expect(relay.carryEntries("nets")).rejects.toThrow("disagree: 2");
  expect(countSearches()).toBe(13);
});

test("A value that the node has pruned is searched for once, and one that it is still copying again", async () => {
  const { relay, to, found, countSearches } = startSettledRelay(1);
  const read = to.readJson.getMockImplementation();
  const copying = new ClientError("REFUSED", "not here yet", { nodeCode: "BLOCKS_GONE" });
  to.readJson.mockImplementation((path) => (path.includes("transactions") ? Promise.reject(copying) : read(path)));
  await relay.carryEntries("nets");
  to.readJson.mockImplementation(read);
  found[0].length = 0;
  for (let run = 0; run < 2; run++) expect(await relay.carryEntries("nets")).toEqual([]);
  expect(countSearches()).toBe(2);
});

test("A value that a lagging node lacks is searched for again", async () => {
  const { relay, to, values } = startSettledRelay(1);
  const read = to.readJson.getMockImplementation();
  const lagging = { transactions: [], looked: { to: 99 }, next: null };
  to.readJson.mockImplementation(async (path) => (path.includes("transactions") ? lagging : read(path)));
  await relay.carryEntries("nets");
  to.readJson.mockImplementation(read);
  values.a = 2;
  await expect(relay.carryEntries("nets")).rejects.toThrow("disagree: 1");
});

test("A value that only the dry run knows as accepted is compared once it is irreversible", async () => {
  const { relay, to, values, found, accept } = startSettledRelay(1);
  values.d = 2;
  to.dryRun.mockResolvedValue({ ok: false, error: refusal("ALREADY_ACCEPTED") });
  expect(await relay.carryEntry("nets", "d")).toBe(false);
  found[0].push(accept("d", 1));
  await expect(relay.carryEntry("nets", "d")).rejects.toThrow("disagree: 1");
});

test("A recovered chain is not registered while the node lacks a block of it, or an uncertified one has an event", async () => {
  const source = new OtherChain();
  const id = "0".repeat(64);
  const createBlock = (height: number, status: string, events: object[]) => ({
    height,
    id,
    status,
    header: { height, parent: id, view: 1, producer: id, time: 1 },
    transactionCount: 1,
    transactions: [{ id: `${height}`.repeat(64), index: 0, bytes: "" }],
    receipts: [{ ok: true, events }],
  });
  const blocks = [createBlock(1, "irreversible", [])];
  const fetch = async (url: string) => {
    const first = Number(new URL(url).searchParams.get("from"));
    return Response.json(
      url.includes("/blocks") ? { blocks: blocks.slice(first - 1), next: null } : { events: ["paid"] },
    );
  };
  const from = await LightClient.open(source.genesis, ["http://node"], { platform: { fetch } });
  Object.defineProperties(from, { head: { value: { height: 1 } }, sync: { value: vi.fn() } });
  const { to } = startRelay();
  to.query.findChain = async () => ({ chainId: source.chainId });
  to.submit.registerChain = async () => ({ result: { request: "made" } });
  const relay = new Relay({ from, to, chain: "pair", operation: "settle" });
  const genesis = { continues: { chainId: source.chainId, height: 2 } };
  await expect(relay.registerRecovered(genesis, { events: ["paid"] })).rejects.toThrow("lacks block 2");
  blocks.push(createBlock(2, "pending", [{ paid: {} }]));
  await expect(relay.registerRecovered(genesis, { events: ["paid"] })).rejects.toThrow("registration: 1\n222");
});

test("The first call finds what a recovery has dropped, however old it is, and not what the chain has deleted", async () => {
  const { relay, values, accept, countSearches } = startSettledRelay(12, 4);
  delete values.b;
  delete values.c;
  await expect(relay.carryEntries("nets")).rejects.toThrow(/disagree: 1\nnets "c" of pair is absent, but/);
  for (const options of [{ except: ["c"] }, { prefix: "a" }]) await relay.carryEntries("nets", options);
  accept("of another collection", 1);
  values.c = 1;
  expect([await relay.carryEntries("nets"), countSearches()]).toEqual([[], 12]);
});

test("A prefix of elements selects the keys that begin with them, and another value is explained", async () => {
  const { start, end } = toEntriesRange("nets", { prefix: [2040] });
  const isInside = (key) =>
    [start, end].map((bound) => Buffer.compare(toEntryRange("nets", key).start, bound)).join() === "1,-1";
  expect(
    [
      [2039, 12],
      [2040, 1],
      [2040, "z"],
      [2041, 0],
    ].map(isInside),
  ).toEqual([false, true, true, false]);
  expect(() => toEntriesRange("nets", { prefix: 2040 as never })).toThrow("a list such as [2040]");
});
