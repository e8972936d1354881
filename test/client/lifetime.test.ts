/** A call lives until its caller's deadline, as far as the chain allows. */
import { expect, test } from "vitest";
import { toHex } from "../../base/bytes.ts";
import { scanVarint } from "../../chain/block/protobufScan.ts";
import { computeTransactionId, decodeTransaction } from "../../chain/block/transaction.ts";
import { failure, json, START, VirtualNodes } from "./virtual.ts";

const PUT = { put: { key: "a", value: "b" } };
const signer = { publicKey: "a".repeat(64), sign: () => new Uint8Array(64) };

interface Chain {
  limitMs: number;
  /** Whether the node sends its limit, which one of 0.6.0 does not. */
  tellsLimit?: boolean;
  /** Times until which the node is down, and until which its chain commits nothing, ms from the start. */
  downMs?: number;
  stalledMs?: number;
  /** Difference between the node's clock and the client's, ms. */
  aheadMs?: number;
  /** Whether the application refuses each transaction after the node has accepted it. */
  refusesLate?: boolean;
}

/** Scripts a node that checks expiries as a real one does. */
function begin(chain: Chain) {
  const sent: { id: string; lifetimeMs: number }[] = [];
  const judge = (expiresAt: number, time: number) => {
    const refuse = (code: string) => ({ status: "invalid", error: { code, message: `says ${code}` } });
    if (expiresAt > time + chain.limitMs + 1_000) return refuse("EXPIRES_TOO_LATE");
    if (expiresAt < START + (chain.aheadMs ?? 0)) return refuse("TRANSACTION_EXPIRED");
    if (nodes.time.now < START + (chain.stalledMs ?? 0)) return { status: "pending" };
    // A healthy chain takes up to 2.5 s for the block that proves an expiry.
    if (chain.refusesLate && time < expiresAt + 2_500)
      return { status: "pending", refusal: { code: "NOT_ADMITTED", message: "SOLD_OUT: no seat is left" } };
    return expiresAt < time
      ? { status: "expired" }
      : { status: "irreversible", height: 1, index: 0, receipt: { ok: true } };
  };
  const nodes = new VirtualNodes({
    a: ({ path, body, at }) => {
      if (at < START + (chain.downMs ?? 0)) return "down";
      const time = at + (chain.aheadMs ?? 0);
      const limit = chain.tellsLimit === false ? {} : { "cairn-lifetime": `${chain.limitMs}` };
      const headers = { "cairn-chain": "c".repeat(64), "cairn-time": `${time}`, ...limit };
      if (path === "/v1/genesis")
        return json({ name: "a", producers: [], application: { name: "work" } }, 200, headers);
      if (path !== "/v1/transactions/batch") return failure(404, "TRANSACTION_NOT_FOUND", undefined, headers);
      const bytes = body.subarray(scanVarint(body, 0).end);
      const [id, { expiresAt }] = [toHex(computeTransactionId(bytes)), decodeTransaction(bytes).value];
      if (id !== sent.at(-1)?.id) sent.push({ id, lifetimeMs: expiresAt - time });
      return json({ id, ...judge(expiresAt, time) }, 200, headers);
    },
  });
  const client = nodes.client();
  const app = client.for("work", { signer });
  return { nodes, client, app, sent, call: (options = {}) => nodes.run(app.submit.work({}, options)) };
}

test.each([
  [5_000, {}, 4_500],
  [40_000, {}, 30_000],
  [60_000, {}, 30_000],
  [600_000, {}, 300_000],
  [86_400_000, {}, 300_000],
  [600_000, { timeoutMs: 1_000 }, 30_000],
  [600_000, { timeoutMs: 33_000 }, 30_000],
  [600_000, { timeoutMs: 100_000 }, 95_000],
  [600_000, { timeoutMs: Infinity }, 595_000],
  [600_000, { timeoutMs: 500_000, expiresInMs: 2_000 }, 2_000],
])("Under a limit of %i ms, a call and a prepared transaction with %j live for %i ms", async (limitMs, options, ms) => {
  const { nodes, app, call, sent } = begin({ limitMs });
  expect((await nodes.run(app.prepare({ work: {} }, options))).expiresAt).toBe(START + ms);
  await call(options);
  expect(sent).toMatchObject([{ lifetimeMs: ms }]);
});

test.each([
  [{}, 290_000],
  [{ timeoutMs: 590_000 }, 580_000],
])("A call with %j is signed once, and outlasts a stall of %i ms", async (options, stalledMs) => {
  const { call, sent } = begin({ limitMs: 600_000, stalledMs });
  expect(await call(options)).toMatchObject({ height: 1 });
  expect(sent).toHaveLength(1);
});

test("A new client waits for its node only if the caller names a time limit", async () => {
  const { nodes, app, call } = begin({ limitMs: 600_000, downMs: 90_000 });
  await expect(call()).rejects.toMatchObject({ code: "UNREACHABLE" });
  expect(nodes.time.now).toBeLessThan(START + 1_000);
  await expect(call({ timeoutMs: 20_000 })).rejects.toThrow("http://a");
  expect(nodes.time.now).toBeGreaterThanOrEqual(START + 20_000);
  const patient = { timeoutMs: 100_000 };
  await nodes.run(Promise.all([app.submit.work({}, patient), app.prepare({ work: {} }, patient)]));
});

test.each([100, 3_000, 10_000, 60_000])(
  "Calls that allow %i ms are told that no node listens, also those that wait behind others",
  async (timeoutMs) => {
    const { nodes, app } = begin({ limitMs: 600_000, downMs: Infinity });
    for (let round = 0; round < 5; round++) {
      const calls = Array.from({ length: 3_000 }, () => app.submit.work({}, { timeoutMs }));
      const ends = await nodes.run(Promise.allSettled([...calls, app.prepare({ work: {} }, { timeoutMs })]));
      expect(new Set(ends.map((end) => end.reason.code))).toEqual(new Set(["UNREACHABLE"]));
    }
  },
);

test.each([36_000, 45_000, 60_000, 600_000])(
  "A caller who allows %i ms for a call that is refused late gets the reason at once, and NOT_DONE in time",
  async (timeoutMs) => {
    const { nodes, call } = begin({ limitMs: 600_000, refusesLate: true });
    const told: unknown[] = [];
    const onRefusal = ({ applicationCode }) => told.push([applicationCode, nodes.time.now - START < 1_000]);
    await expect(call({ timeoutMs, onRefusal })).rejects.toMatchObject({
      code: "NOT_DONE",
      message: "it expired before it was in a block, because the application has refused it: SOLD_OUT: no seat is left",
      details: { applicationCode: "SOLD_OUT" },
    });
    expect(told).toEqual([["SOLD_OUT", true]]);
  },
);

test("A caller who gives up before the expiry of a refused call finds the reason in the error", async () => {
  const { call } = begin({ limitMs: 600_000, refusesLate: true });
  await expect(call({ timeoutMs: 10_000, onRefusal: () => undefined })).rejects.toMatchObject({
    code: "OUTCOME_UNKNOWN",
    message: expect.stringContaining("waits for its expiry, because the application has refused it: SOLD_OUT"),
  });
});

test("A client's first unsigned call outlasts a stall, although it is encoded before the limit is known", async () => {
  const { nodes, client } = begin({ limitMs: 600_000, stalledMs: 120_000 });
  expect(await nodes.run(client.submit(PUT, { timeoutMs: 500_000 }))).toMatchObject({ status: "irreversible" });
});

test.each([true, false])("Default options work under a limit of 5 s (the node tells it: %s)", async (tellsLimit) => {
  const { nodes, client, call } = begin({ limitMs: 5_000, tellsLimit });
  expect(await nodes.run(client.submit(PUT))).toMatchObject({ status: "irreversible" });
  expect(await call()).toMatchObject({ height: 1 });
});

test("A call that is signed just after the limit was lowered succeeds with the same bytes", async () => {
  const chain = { limitMs: 600_000 };
  const { call, sent } = begin(chain);
  await call();
  chain.limitMs = 60_000;
  await call();
  await call();
  expect(sent.map(({ lifetimeMs }) => lifetimeMs)).toEqual([300_000, 300_000, 30_000]);
});

test("A caller whose deadline is beyond the chain's limit is told how to raise it when the call expires", async () => {
  const { call } = begin({ limitMs: 60_000, stalledMs: 120_000 });
  await expect(call({ timeoutMs: 600_000 })).rejects.toMatchObject({
    code: "NOT_DONE",
    message: expect.stringMatching(/^it expired .* only 60 s.* --limit expiryAheadMs=600000$/),
  });
});

test("A prepared call, as commands make it, learns of the limit too, unless its caller has chosen the expiry", async () => {
  const refusalOf = async (options: object) => {
    const { nodes, client, app } = begin({ limitMs: 60_000, stalledMs: 120_000 });
    const prepared = await nodes.run(app.prepare({ work: {} }, options));
    return (await nodes.run(client.submit(prepared, { timeoutMs: 600_000 }))).refusal?.message;
  };
  expect(await refusalOf({ timeoutMs: 600_000 })).toMatch(/--limit expiryAheadMs=600000$/);
  expect(await refusalOf({ expiresInMs: 10_000 })).toBeUndefined();
});

test("A proposal's transaction gets through a node that does not tell its limit of 5 s", async () => {
  const { nodes, client } = begin({ limitMs: 5_000, tellsLimit: false });
  const prepared = await nodes.run(client.preparePayload(Uint8Array.of(1), { signer }));
  expect(await nodes.run(client.submit(prepared))).toMatchObject({ status: "irreversible" });
});

test("A refusal names this machine's clock only if that explains it", async () => {
  const refusalOf = async (aheadMs: number, lifetimeMs: number) => {
    const { nodes, client } = begin({ limitMs: 60_000, aheadMs });
    return (await nodes.run(client.submit({ ...PUT, expiresAt: START + lifetimeMs }))).message;
  };
  expect(await refusalOf(-3_600_000, 30_000)).toMatch(/EXPIRES_TOO_LATE.* clock .* 3600 s ahead/);
  expect(await refusalOf(3_600_000, 30_000)).toMatch(/TRANSACTION_EXPIRED.* clock .* 3600 s behind/);
  // A slow answer makes the node's time look earlier than it is.
  expect(await refusalOf(-2_000, 90_000)).toBe("says EXPIRES_TOO_LATE");
  expect(await refusalOf(-2_000, -5_000)).toBe("says TRANSACTION_EXPIRED");
});

test("A client whose clock is behind leaves most of a short time limit to its call, if reads are slow", async () => {
  let isSlow = false;
  const nodes = new VirtualNodes({
    a: ({ path, body, at }) => {
      const headers = { "cairn-chain": "c".repeat(64), "cairn-time": `${at + 5_000}` };
      if (path === "/v1/genesis")
        return isSlow ? "hang" : json({ name: "a", producers: [], application: { name: "work" } }, 200, headers);
      const id = toHex(computeTransactionId(body.subarray(scanVarint(body, 0).end)));
      return json({ id, status: "irreversible", height: 1, index: 0, receipt: { ok: true } }, 200, headers);
    },
  });
  const app = nodes.client().for("work", { signer });
  await nodes.run(app.outcome({ add: {} }));
  isSlow = true;
  nodes.time.now += 2_000;
  expect(await nodes.run(app.outcome({ add: {} }, { timeoutMs: 800 }))).toMatchObject({ status: "irreversible" });
});
