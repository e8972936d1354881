/** A client that submits more than its node can take. */
import { expect, test } from "vitest";
import { fromUtf8, toHex } from "../../base/bytes.ts";
import { decodeTransaction, computeTransactionId } from "../../chain/block/transaction.ts";
import { PLAIN_FORM } from "../../src/application/json.ts";
import type { SubmitOptions } from "../../src/client/index.ts";
import type { CallOptions } from "../../src/client/submit/outbox.ts";
import { parseBinaryBatch } from "../../src/http/json/batchParser.ts";
import { type Asked, failure, type Handler, START, VirtualNodes } from "./virtual.ts";

function readBatch({ body }: Asked) {
  return [...parseBinaryBatch(Buffer.from(body))].flatMap((bytes) => {
    const decoded = bytes instanceof Uint8Array ? decodeTransaction(bytes) : undefined;
    if (decoded?.ok !== true) return [];
    const { payload, expiresAt } = decoded.value;
    return {
      id: toHex(computeTransactionId(bytes as Uint8Array)),
      n: Number(/\d+/.exec(fromUtf8(payload) ?? "")),
      expiresAt,
    };
  });
}

/** A node that executes `room` transactions every 5 s, and refuses the rest. `instead` may answer in its place. */
function makeBusyNode(room: number, instead: (asked: Asked) => ReturnType<Handler> | undefined = () => undefined) {
  const seen = { executed: [] as number[], signatures: 0, shortestLifeMs: Infinity };
  let [left, refilledAt] = [room, START];
  const answer = (asked: Asked): Response => {
    if (asked.at >= refilledAt + 5_000) [left, refilledAt] = [room, asked.at];
    const lines = readBatch(asked).map(({ id, n, expiresAt }) => {
      if (left-- <= 0) return { id, status: "full", retryAfterMs: refilledAt + 5_000 - asked.at };
      seen.executed.push(n);
      seen.shortestLifeMs = Math.min(seen.shortestLifeMs, expiresAt - asked.at);
      return { id, status: "irreversible", height: 1, index: 0, receipt: { ok: true } };
    });
    return new Response(lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
  };
  const nodes = new VirtualNodes({ a: (asked) => instead(asked) ?? answer(asked) });
  const client = nodes.client();
  const sign = (): Uint8Array => new Uint8Array(64).fill(seen.signatures++);
  const identify = async () => ({ chainId: "0".repeat(64), application: "notes", continues: undefined });
  const signAs = (digit: string): CallOptions => ({
    drafting: { form: PLAIN_FORM, signer: { publicKey: digit.repeat(64), sign }, fetchChainIdentity: identify },
  });
  const submit = (n: number, options: SubmitOptions = {}, author = "a") =>
    client.submit({ add: { n } } as never, { ...signAs(author), ...options });
  const submitMany = (all: readonly number[]) =>
    client.submitMany(all.map((n) => ({ add: { n } })) as never, signAs("a"));
  return { nodes, client, signAs, seen, submit, submitMany };
}

const countTo = (length: number): number[] => Array.from({ length }, (_, n) => n);

test.each(["concurrent calls", "submitMany"])(
  "A backlog of minutes finishes, in order and once each: %s",
  { tags: ["slow"] },
  async (way) => {
    const { nodes, seen, submit, submitMany } = makeBusyNode(100);
    const all = countTo(3_000);
    const outcomes = await nodes.run(way === "submitMany" ? submitMany(all) : Promise.all(all.map((n) => submit(n))));
    expect(new Set(outcomes.map(({ status }) => status))).toEqual(new Set(["irreversible"]));
    expect(seen.executed).toEqual(all);
    expect(seen.shortestLifeMs).toBeGreaterThanOrEqual(10_000);
    expect(seen.signatures).toBe(all.length);
    expect(nodes.asked.flatMap(readBatch).length).toBeLessThan(7_000);
    expect(nodes.time.now - START).toBeLessThan(150_000);
  },
);

test("No signed transaction expires in the client if the chain takes only two a second", async () => {
  const { nodes, seen, submit } = makeBusyNode(10);
  await nodes.run(Promise.all(countTo(300).map((n) => submit(n))));
  expect(seen.shortestLifeMs).toBeGreaterThan(5_000);
});

test.each([
  [429, "MEMPOOL_FULL"],
  [200, "TRANSACTION_EXPIRED"],
])("A node gets no second signature for a call by claiming %i %s", async (status, code) => {
  const refuse = (asked: Asked) =>
    status === 200
      ? new Response(
          `${JSON.stringify({ id: readBatch(asked)[0].id, status: "invalid", error: { code, message: "" } })}\n`,
        )
      : failure(status, code, undefined, { "retry-after": "20" });
  const { nodes, seen, submit } = makeBusyNode(1, (asked) =>
    asked.at === START ? failure(429, "MEMPOOL_FULL", undefined, { "retry-after": "1" }) : refuse(asked),
  );
  await nodes.run(submit(0).catch(() => undefined));
  expect(nodes.asked.length).toBeGreaterThan(1);
  expect(seen.signatures).toBe(1);
});

test("A transaction whose answer was lost is never signed again", async () => {
  const { nodes, seen, submit } = makeBusyNode(0, ({ at }) => (at === START ? "lost" : undefined));
  await expect(nodes.run(submit(0))).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
  expect(seen.signatures).toBe(1);
  expect(nodes.asked.length).toBeLessThan(15);
});

test("An explicit expiry counts from the call, however long the node has no room", async () => {
  const { nodes, submit } = makeBusyNode(0);
  await nodes.run(submit(0, { expiresInMs: 7_000 }).catch(() => undefined));
  expect(new Set(nodes.asked.flatMap(readBatch).map(({ expiresAt }) => expiresAt))).toEqual(new Set([START + 7_000]));
});

test(
  "An explicit timeout and an abort end a waiting call, whose transaction is never sent",
  { tags: ["slow"] },
  async () => {
    const { nodes, submit } = makeBusyNode(400);
    const backlog = Promise.all(countTo(2_000).map((n) => submit(n)));
    const abort = new AbortController();
    void nodes.time.sleep(2_000).then(() => abort.abort());
    const ended = [{ timeoutMs: 7_000 }, { signal: abort.signal }].map((options) =>
      submit(9_999, options).catch(({ code }) => [code, Math.floor((nodes.time.now - START) / 1_000)]),
    );
    await nodes.run(backlog);
    expect((await Promise.all(ended)).flat()).toEqual(["TIMEOUT", 7, "ABORTED", 2]);
    expect(nodes.asked.flatMap(readBatch).map(({ n }) => n)).not.toContain(9_999);
  },
);

test("All waiting calls end after a minute without any outcome", async () => {
  const { nodes, submit } = makeBusyNode(0);
  await nodes.run(Promise.allSettled(countTo(1_200).map((n) => submit(n))));
  expect(Math.floor((nodes.time.now - START) / 1_000)).toBe(60);
});

test("An author does not wait behind the backlog of another", { tags: ["slow"] }, async () => {
  const { nodes, seen, submit } = makeBusyNode(500);
  const backlog = countTo(3_000).map((n) => submit(n));
  await nodes.run(Promise.all([...backlog, ...countTo(5).map((n) => submit(9_000 + n, {}, "b"))]));
  expect(seen.executed).toContain(9_004);
  expect(seen.executed.indexOf(9_004)).toBeLessThan(1_500);
});

test("Quick calls open no window for the signed calls of another operation", async () => {
  let isFull = false;
  const { nodes, client, signAs, seen, submitMany } = makeBusyNode(1_000, () =>
    isFull ? failure(429, "MEMPOOL_FULL") : undefined,
  );
  await nodes.run(submitMany(countTo(300)));
  isFull = true;
  const heavy = countTo(100).map((n) => ({ sum: { n: 1_000 + n } }));
  await nodes.run(client.submitMany(heavy as never, { ...signAs("a"), timeoutMs: 1_000 }));
  expect(seen.signatures).toBe(300 + 32);
});

const NEVER = (): Promise<Uint8Array> => new Promise(() => undefined);
const withSign = ({ drafting }: CallOptions, sign: () => Promise<Uint8Array>) =>
  ({ drafting: { ...drafting, signer: { ...drafting!.signer, sign } } }) as CallOptions;

test("A call whose signer does not answer ends unsent at its deadline, or when its signal aborts", async () => {
  const { nodes, submit, signAs } = makeBusyNode(10);
  const abort = new AbortController();
  void nodes.time.sleep(2_000).then(() => abort.abort());
  const ended = [{ timeoutMs: 7_000 }, { signal: abort.signal }, {}].map((options) =>
    submit(1, { ...withSign(signAs("a"), NEVER), ...options }).catch(({ code, message }) => {
      expect(message).toContain("waited for its signer; nothing was sent");
      return [code, Math.floor((nodes.time.now - START) / 1_000)];
    }),
  );
  expect((await nodes.run(Promise.all(ended))).flat()).toEqual(["TIMEOUT", 7, "ABORTED", 2, "TIMEOUT", 60]);
  expect(nodes.asked).toEqual([]);
});

test("A signer that hangs holds up no other author, and is not asked for its whole backlog", async () => {
  const { nodes, seen, submit, signAs } = makeBusyNode(1_000);
  let asked = 0;
  const slow = withSign(signAs("a"), async () => {
    asked++;
    await nodes.time.sleep(START + 20_000 - nodes.time.now);
    return new Uint8Array(64);
  });
  const backlog = Promise.all(countTo(100).map((n) => submit(2_000 + n, slow)));
  await nodes.run(Promise.all(countTo(100).map((n) => submit(1_000 + n, {}, "b"))));
  expect([nodes.time.now - START < 2_000, asked]).toEqual([true, 32]);
  await nodes.run(backlog);
  expect(new Set(seen.executed).size).toBe(200);
});

test("The progress of other authors does not prolong the wait for a signer, or shut out its later calls", async () => {
  const { nodes, submit, signAs } = makeBusyNode(1_000);
  const codes: string[] = [];
  for (const n of countTo(32)) submit(n, withSign(signAs("a"), NEVER)).catch(({ code }) => codes.push(code));
  const keepBusy = async () => {
    for (const n of countTo(14)) await nodes.time.sleep(5_000).then(() => submit(100 + n, {}, "b"));
  };
  await nodes.run(keepBusy());
  expect(codes).toEqual(countTo(32).map(() => "TIMEOUT"));
  expect(await nodes.run(submit(200, { timeoutMs: 1_000 }))).toMatchObject({ status: "irreversible" });
});

test("One signature that never comes holds up no other call of its signer", async () => {
  const { nodes, submit, signAs } = makeBusyNode(1_000);
  const lost = submit(0, withSign(signAs("a"), NEVER)).catch(() => undefined);
  await nodes.run(nodes.time.sleep(5_000).then(() => submit(1)));
  expect(nodes.time.now - START).toBeLessThan(6_000);
  await nodes.run(lost);
});
