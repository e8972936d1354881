/** Streams of blocks from nodes that fail, fall behind or are Byzantine. */
import { describe, expect, test } from "vitest";
import { type CairnClient, ClientError, type StreamOptions } from "../../src/client/index.ts";
import { block, event, events, holds, idOf, streamed } from "./streamedBlocks.ts";
import { type Asked, failure, type Handler, json, VirtualNodes } from "./virtual.ts";

async function heights(client: CairnClient, count: number, options: StreamOptions = { from: 1 }): Promise<number[]> {
  const seen: number[] = [];
  for await (const { height } of client.stream(options)) {
    seen.push(height);
    if (seen.length === count) break;
  }
  return seen;
}

async function failureOf(nodes: VirtualNodes, options: StreamOptions = { from: 1 }): Promise<ClientError> {
  const error = await nodes.run(
    heights(nodes.client(), 1_000, options).then(
      () => undefined,
      (thrown: unknown) => thrown,
    ),
  );
  expect(error).toBeInstanceOf(ClientError);
  return error as ClientError;
}

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const streamRequests = (asked: readonly Asked[]) => asked.filter(({ path }) => path === "/v1/stream");

describe("a stream whose nodes come back with another chain", () => {
  const [old, recovered] = ["0a".repeat(32), "0b".repeat(32)];
  const of = (chainId: string, response: Response): Response => {
    response.headers.set("cairn-chain", chainId);
    return response;
  };
  /** A node whose chain ends with block 3, and that then runs another chain with this genesis. */
  const comesAgain = (genesis: Record<string, unknown>): Handler => {
    let isNew = false;
    return ({ path, query }) => {
      if (path === "/v1/genesis") return of(recovered, json({ name: "new", ...genesis }));
      const from = Number(query.get("from"));
      if (isNew) return of(recovered, streamed(from > 2 ? "" : events(from, 2, "b"), from > 2 ? "ends" : "stays"));
      isNew = true;
      return of(old, streamed(events(from, 3)));
    };
  };

  test("A stream continues with block 1 if the new chain continues the old one from the last block", async () => {
    const nodes = new VirtualNodes({ a: comesAgain({ continues: { chainId: old, height: 3 } }) });
    expect(await nodes.run(heights(nodes.client(), 5))).toEqual([1, 2, 3, 1, 2]);
  });

  test.each([
    ["continues the old one from a later block", { continues: { chainId: old, height: 4 } }],
    ["does not continue the old one", {}],
  ])("A stream ends with an error if the new chain %s", async (_, genesis) => {
    const error = await failureOf(new VirtualNodes({ a: comesAgain(genesis) }));
    expect(error).toMatchObject({ code: "STREAM_OTHER_CHAIN", details: { chainId: recovered, height: 3 } });
  });

  test("A stream ends at once if the caller names another chain than that of the nodes", async () => {
    const nodes = new VirtualNodes({ a: comesAgain({}) });
    const error = await failureOf(nodes, { from: 900, chainId: "0c".repeat(32) });
    expect(error).toMatchObject({ code: "STREAM_OTHER_CHAIN", details: { chainId: recovered } });
  });
});

describe("change of the node", () => {
  test("A stream continues after a connection that ended between two events, with Last-Event-ID", async () => {
    const nodes = new VirtualNodes({ a: holds(3, "ends"), b: holds(6) });
    expect(await nodes.run(heights(nodes.client(), 6))).toEqual(range(1, 6));
    const [one, two] = streamRequests(nodes.asked);
    expect([one?.query.get("from"), one?.headers.get("last-event-id")]).toEqual(["1", null]);
    expect([two?.query.get("from"), two?.headers.get("last-event-id"), two?.node]).toEqual(["4", "3", "b"]);
  });

  test("A stream discards an event that a broken connection has cut", async () => {
    const cut = event(block(3)).slice(0, -30);
    const nodes = new VirtualNodes({ a: () => streamed(events(1, 2) + cut, "breaks"), b: holds(5) });
    expect(await nodes.run(heights(nodes.client(), 5))).toEqual(range(1, 5));
  });

  test("A stream discards an event without the empty line at its end", async () => {
    const cut = event(block(3)).slice(0, -1);
    const nodes = new VirtualNodes({ a: () => streamed(events(1, 2) + cut), b: holds(4) });
    expect(await nodes.run(heights(nodes.client(), 4))).toEqual(range(1, 4));
  });

  test("A stream skips nodes that are down, stopping or busy", async () => {
    const nodes = new VirtualNodes({
      a: () => "lost",
      b: () => failure(503, "STOPPING"),
      c: () => failure(503, "TOO_MANY_STREAMS", undefined, { "retry-after": "1" }),
      d: holds(2),
    });
    expect(await nodes.run(heights(nodes.client(), 2))).toEqual([1, 2]);
  });

  test("A stream leaves a node that sends nothing", async () => {
    const nodes = new VirtualNodes({
      a: holds(2),
      b: ({ path, ...rest }) => (path === "/v1/status" ? "hang" : holds(4)({ path, ...rest })),
    });
    expect(await nodes.run(heights(nodes.client(), 4))).toEqual([1, 2, 3, 4]);
  });

  test("A stream leaves a node that falls behind another one", async () => {
    const nodes = new VirtualNodes({ a: holds(2), b: holds(4) });
    const began = nodes.time.now;
    expect(await nodes.run(heights(nodes.client(), 4))).toEqual([1, 2, 3, 4]);
    expect(nodes.time.now - began).toBeLessThan(10_000);
  });

  test("A stream stays with its node if no other one has more blocks", async () => {
    const nodes = new VirtualNodes({ a: holds(2), b: holds(2) });
    const stop = new AbortController();
    void nodes.time.sleep(20_000).then(() => stop.abort());
    const error = await failureOf(nodes, { from: 1, signal: stop.signal });
    expect(error.code).toBe("ABORTED");
    expect(streamRequests(nodes.asked)).toHaveLength(1);
  });

  test("A stream without `from` starts after the irreversible block", async () => {
    const nodes = new VirtualNodes({ a: first(holds(5), holds(7)) });
    expect(await nodes.run(heights(nodes.client(), 2, {}))).toEqual([6, 7]);
  });

  function first(...handlers: Handler[]): Handler {
    let at = 0;
    return (asked) => (handlers[Math.min(at++, handlers.length - 1)] as Handler)(asked);
  }
});

describe("errors of a stream", () => {
  test("A gap between two blocks ends the stream", async () => {
    const nodes = new VirtualNodes({ a: () => streamed(events(1, 2) + events(4, 5)) });
    expect(await failureOf(nodes)).toMatchObject({ code: "STREAM_NOT_CONSECUTIVE", details: { height: 4 } });
  });

  test("A repeated block ends the stream", async () => {
    const nodes = new VirtualNodes({ a: () => streamed(events(1, 2) + events(2, 3)) });
    expect(await failureOf(nodes)).toMatchObject({ code: "STREAM_NOT_CONSECUTIVE", details: { height: 2 } });
  });

  test("A wrong parent ends the stream, also after a change of the node", async () => {
    const nodes = new VirtualNodes({ a: holds(3, "ends"), b: holds(6, "stays", "b") });
    expect(await failureOf(nodes)).toMatchObject({ code: "STREAM_FORKED", details: { url: "http://b", height: 4 } });
  });

  test("An event with a wrong id or without a block ends the stream", async () => {
    const nodes = new VirtualNodes({ a: () => streamed(event(block(1)).replace("id: 1", "id: 2")) });
    expect((await failureOf(nodes)).code).toBe("ANSWER_INVALID");
    const other = new VirtualNodes({ a: () => streamed("id: 1\ndata: {}\n\n") });
    expect((await failureOf(other)).code).toBe("ANSWER_INVALID");
  });

  test("A stream ends if all nodes have deleted its next block, and continues if one still has it", async () => {
    const gone = () => failure(410, "BLOCKS_GONE", { first: 100 });
    const nodes = new VirtualNodes({ a: gone, b: gone });
    expect(await failureOf(nodes)).toMatchObject({ code: "STREAM_PRUNED", details: { nodeDetails: { first: 100 } } });
    const kept = new VirtualNodes({ a: gone, b: holds(2) });
    expect(await kept.run(heights(kept.client(), 2))).toEqual([1, 2]);
  });

  test("A stream ends if no node is readable for the given time", async () => {
    const nodes = new VirtualNodes({ a: () => "lost", b: () => "hang" });
    const began = nodes.time.now;
    expect((await failureOf(nodes, { from: 1, giveUpMs: 30_000 })).code).toBe("UNREACHABLE");
    expect(nodes.time.now - began).toBeLessThan(60_000);
  });

  test("A stream ends if its connections keep ending before a block that the node has", async () => {
    let left = 1_000;
    const nodes = new VirtualNodes({
      a: (asked) => (asked.path === "/v1/stream" && left-- > 0 ? streamed("") : holds(3)(asked)),
    });
    const reading = heights(nodes.client(), 1, { from: 1, giveUpMs: 30_000 }).catch((error: unknown) => error);
    expect(await nodes.run(reading)).toMatchObject({
      code: "UNREACHABLE",
      message: expect.stringContaining("before block 1"),
    });
  });

  test("A stream of an idle chain outlasts any number of ended connections", async () => {
    let left = 200;
    const nodes = new VirtualNodes({ a: (asked) => holds(left-- > 0 ? 0 : 1, "ends")(asked) });
    expect(await nodes.run(heights(nodes.client(), 1, { from: 1, giveUpMs: 30_000 }))).toEqual([1]);
  });

  test("A refused request ends the stream", async () => {
    const nodes = new VirtualNodes({ a: () => failure(400, "INVALID_REQUEST") });
    expect(await failureOf(nodes)).toMatchObject({ code: "REFUSED", details: { nodeCode: "INVALID_REQUEST" } });
  });
});

test("A stream reads only as fast as it is consumed, and cancels its request at the end", async () => {
  let next = 1;
  let cancelled = false;
  const body = new ReadableStream<Uint8Array>(
    {
      pull: (controller) => controller.enqueue(new TextEncoder().encode(event(block(next++)))),
      cancel: () => void (cancelled = true),
    },
    { highWaterMark: 0 },
  );
  const nodes = new VirtualNodes({ a: () => new Response(body, { headers: { "content-type": "text/event-stream" } }) });
  const stream = nodes.client().stream({ from: 1 });
  for (let height = 1; height <= 5; height++) {
    expect((await nodes.run(stream.next())).value?.height).toBe(height);
    for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(next - 1).toBeLessThanOrEqual(height + 1);
  }
  await nodes.run(stream.return());
  await new Promise((resolve) => setImmediate(resolve));
  expect([cancelled, nodes.asked[0]?.signal.aborted]).toEqual([true, true]);
});

describe("watch", () => {
  const withOperations = (height: number, ...transactions: { operations: unknown[]; ok?: boolean }[]) => ({
    ...block(height),
    transactionCount: transactions.length,
    transactions: transactions.map(({ operations }, index) => ({
      id: idOf(index, "c"),
      index,
      bytes: "AA",
      operations,
    })),
    receipts: transactions.map(({ ok = true }) => ({ ok, version: height })),
  });

  async function changes(nodes: VirtualNodes, prefix: string, count: number): Promise<unknown[]> {
    const seen: unknown[] = [];
    for await (const change of nodes.client().watch(prefix, { from: 1 })) {
      seen.push(change);
      if (seen.length === count) break;
    }
    return seen;
  }

  test("watch yields successful changes of keys with the prefix, in order", async () => {
    const put = (key: string) => ({ put: { key, value: `${key}!` } });
    const set = { compareAndSet: { key: "a/3", expectedVersion: 0, value: "x" } };
    const text =
      event(withOperations(1, { operations: [put("a/1"), put("b/1")] }, { operations: [set], ok: false })) +
      "id: 4\n\n" + // no transactions of the topic up to here
      event(withOperations(5, { operations: [{ delete: { key: "a/1" } }, set] }));
    const nodes = new VirtualNodes({ a: () => streamed(text, "stays") });
    expect(await nodes.run(changes(nodes, "a/", 3))).toMatchObject([
      { kind: "put", key: "a/1", value: "a/1!", height: 1, index: 0 },
      { kind: "delete", key: "a/1", height: 5 },
      { kind: "put", key: "a/3", value: "x", height: 5 },
    ]);
    expect(nodes.asked[0]?.query.get("topic")).toBe("YS8");
  });

  test("An id without data moves the position from which watch resumes", async () => {
    const nodes = new VirtualNodes({
      a: () => streamed("id: 9\n\n"),
      b: () => streamed(event(withOperations(12, { operations: [{ delete: { key: "a" } }] })), "stays"),
    });
    await nodes.run(changes(nodes, "a", 1));
    expect(streamRequests(nodes.asked)[1]?.headers.get("last-event-id")).toBe("9");
  });

  test("A compare-and-set without a receipt ends watch with an error", async () => {
    const operations = [{ compareAndSet: { key: "a", expectedVersion: 0, value: "x" } }];
    const bare = { ...withOperations(1, { operations }), receipts: null };
    const nodes = new VirtualNodes({ a: () => streamed(event(bare)) });
    await expect(nodes.run(changes(nodes, "a", 1))).rejects.toMatchObject({ code: "RECEIPTS_MISSING" });
  });
});
