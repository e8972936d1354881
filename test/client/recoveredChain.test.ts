/** A client that outlives the recovery of its chain. */
import { expect, test } from "vitest";
import { toHex } from "../../base/bytes.ts";
import { computeTransactionId, decodeTransaction } from "../../chain/block/transaction.ts";
import { readSeenHeight } from "../../chain/outcomes/seenHeight.ts";
import { genesisRoute } from "../../src/api/chain.ts";
import { parseBinaryBatch } from "../../src/http/json/batchParser.ts";
import { failure, json, START, VirtualNodes } from "./virtual.ts";

const [OLD, NEW] = ["a".repeat(64), "b".repeat(64)];

/** A node whose answers to submissions do not name its chain, as on a stream. `reply` gets the number of the submission. */
function connect(reply: (count: number, chain: { id: string; continues?: object }) => "lost" | "done" | "refused") {
  const chain = { id: OLD, continues: undefined, downUntil: 0 };
  const seen = { heights: [] as number[], ids: [] as string[], digests: [] as string[], executed: new Set<string>() };
  const node = ({ path, body }) => {
    if (nodes.time.now < chain.downUntil) return "down";
    const headers = { "cairn-chain": chain.id, "cairn-lifetime": "600000" };
    const application = { name: "notes", version: 1 };
    if (path === "/v1/genesis")
      return json({ ...genesisRoute.example, application, continues: chain.continues, time: START }, 200, headers);
    if (path.startsWith("/v1/query")) return json({ result: null, height: chain.id === OLD ? 50 : 7 }, 200, headers);
    const asked = path.split("/").at(-1);
    if (seen.executed.has(asked))
      return json({ id: asked, status: "irreversible", height: 1, index: 0, chainId: OLD }, 200, headers);
    if (!path.endsWith("/batch"))
      return failure(404, "TRANSACTION_NOT_FOUND", { absentIfExpired: { from: 0, to: START + 1 } }, headers);
    const bytes = [...parseBinaryBatch(Buffer.from(body))][0] as Uint8Array;
    const id = toHex(computeTransactionId(bytes));
    seen.heights.push(readSeenHeight(decodeTransaction(bytes).value.nonce));
    const kind = reply(seen.ids.push(id), chain);
    if (kind === "lost") return kind;
    if (kind === "refused") return json({ id, status: "invalid", error: { code: "SIGNATURE_INVALID", message: "no" } });
    seen.executed.add(id);
    return json({ id, status: "irreversible", height: 1, index: 0, receipt: { ok: true } });
  };
  const nodes = new VirtualNodes({ a: node });
  const sign = (digest: Uint8Array) => (seen.digests.push(toHex(digest)), Uint8Array.of(...digest, ...digest));
  const open = (names = ["a"]) =>
    nodes
      .client({ urls: names.map((name) => `http://${name}`) })
      .for("notes", { signer: { publicKey: "c".repeat(64), sign } });
  const app = open();
  return { nodes, seen, chain, open, call: () => nodes.run(app.outcome({ add: {} }, { timeoutMs: 20_000 })) };
}

const recover = (chain: object, from = OLD) => Object.assign(chain, { id: NEW, continues: { chainId: from } });

test("A call that the recovered chain refuses at once is signed for that chain", async () => {
  const { seen, call } = connect((count, chain) => (count === 1 ? (recover(chain), "refused") : "done"));
  expect(await call()).toMatchObject({ status: "irreversible" });
  expect(new Set(seen.digests).size).toBe(2);
});

test.each([
  [60, 50],
  [40, 40],
])("An attempt that is signed again for a chain that continues block %i has seen block %i", async (last, height) => {
  const continues = { chainId: OLD, applicationHeight: last };
  const { nodes, seen, open } = connect((count, chain) =>
    count === 1 ? (Object.assign(chain, { id: NEW, continues }), "refused") : "done",
  );
  for (const idempotencyKey of ["under way", "later"]) await nodes.run(open().outcome({ add: {} }, { idempotencyKey }));
  expect(seen.heights).toEqual([50, height, last + 7]);
});

test("A node that refuses a signature gets no second one for the same chain", async () => {
  const { seen, call } = connect(() => "refused");
  expect(await call()).toMatchObject({ status: "invalid", code: "SIGNATURE_INVALID" });
  expect([seen.digests.length, new Set(seen.ids).size]).toEqual([1, 1]);
});

test("A call that the old chain may have had fails at once if the new one lacks it, and is not signed again", async () => {
  const { nodes, seen, call } = connect((count, chain) => (count === 1 ? (recover(chain), "lost") : "refused"));
  expect(await call()).toMatchObject({ status: "invalid" });
  expect([nodes.time.now - START < 2_000, seen.digests.length]).toEqual([true, 1]);
});

test("A node of an unrelated chain cannot end a call that another node may have", async () => {
  const { call } = connect((count, chain) => (count === 1 ? (recover(chain, "d".repeat(64)), "lost") : "refused"));
  await expect(call()).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
});

test("A client that has missed a recovery signs a call with its caller's nonce for the new chain", async () => {
  const { nodes, seen, open } = connect((count, chain) => (count === 1 ? (recover(chain), "refused") : "done"));
  const call = { operations: [{ add: {} }], nonce: "1".repeat(32), expiresAt: START + 20_000 };
  const outcome = await nodes.run(open().outcome(call));
  expect(outcome).toMatchObject({ status: "irreversible" });
  expect(await nodes.run(open().outcome(call))).toMatchObject({ id: outcome.id });
  expect(seen.executed.size).toBe(1);
});

test.each([
  ["before", 20_000],
  ["after", 0],
])(
  "A client that has missed a recovery and loses an answer finds a call that another has made, %s its expiry",
  async (_, ms) => {
    const { nodes, seen, chain, open } = connect(
      (count) => (["done", "done", "lost", "refused"] as const)[count - 1] ?? "done",
    );
    const call = { operations: [{ add: {} }], nonce: "1".repeat(32), expiresAt: START + ms };
    const idle = open();
    await nodes.run(idle.outcome({ add: {} }));
    recover(chain);
    const { id } = await nodes.run(open().outcome(call));
    expect(await nodes.run(idle.outcome(call))).toMatchObject({ status: "irreversible", id });
    expect(seen.executed.size).toBe(2);
  },
);

test("On a recovered chain too, a call with its caller's nonce waits for a node that restarts", async () => {
  const { nodes, chain, open } = connect(() => "done");
  const app = open();
  recover(chain);
  await nodes.run(app.outcome({ add: {} }));
  chain.downUntil = nodes.time.now + 5_000;
  const call = { operations: [{ add: {} }], nonce: "1".repeat(32), expiresAt: START + 20_000 };
  expect(await nodes.run(app.outcome(call))).toMatchObject({ status: "irreversible" });
});

test("A client that has missed a recovery prepares a call with its caller's nonce as another has made it since", async () => {
  const { nodes, chain, open } = connect(() => "done");
  const call = { operations: [{ add: {} }], nonce: "1".repeat(32), expiresAt: START + 20_000 };
  const idle = open();
  await nodes.run(idle.outcome({ add: {} }));
  recover(chain);
  nodes.time.now += 5_000;
  const { id } = await nodes.run(open().outcome(call));
  expect(await nodes.run(idle.prepare(call))).toMatchObject({ id });
});

test("A call with its caller's nonce is prepared while no node answers", async () => {
  const { nodes, chain, open } = connect(() => "done");
  const call = { operations: [{ add: {} }], nonce: "1".repeat(32), expiresAt: START + 20_000 };
  const app = open();
  const { id } = await nodes.run(app.prepare(call));
  nodes.time.now += 5_000;
  chain.downUntil = Infinity;
  expect(await nodes.run(app.prepare(call))).toMatchObject({ id });
});
