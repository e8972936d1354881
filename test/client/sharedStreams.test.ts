/** Streams of one client that share connections. */
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { utf8 } from "../../base/bytes.ts";
import { CairnClient, type StreamOptions } from "../../src/client/index.ts";
import { block, event, events, holds, idOf, streamed } from "./streamedBlocks.ts";
import { failure, type Handler, VirtualNodes } from "./virtual.ts";
import { cases } from "../fixtures/cases.ts";

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const streamsOf = (nodes: VirtualNodes) => nodes.asked.filter(({ path }) => path === "/v1/stream");

interface Reading {
  readonly client: CairnClient;
  readonly options: StreamOptions;
  readonly last: number;
  /** Time for each block, ms. */
  readonly slowness?: number;
}

async function read(nodes: VirtualNodes, { client, options, last, slowness = 0 }: Reading): Promise<number[]> {
  const seen: number[] = [];
  for await (const { height } of client.stream(options)) {
    seen.push(height);
    if (height >= last) break;
    if (slowness > 0) await nodes.time.sleep(slowness);
  }
  return seen;
}

test("Six streams of a client read from one connection, and close it when the last one ends", async () => {
  const nodes = new VirtualNodes({ a: holds(9) });
  const client = nodes.client();
  const lasts = [4, 5, 6, 7, 8, 9];
  const reading = lasts.map((last) => read(nodes, { client, options: { from: 1 }, last, slowness: last }));
  expect(await nodes.run(Promise.all(reading))).toEqual(lasts.map((last) => range(1, last)));
  await new Promise((resolve) => setImmediate(resolve));
  expect(streamsOf(nodes).map(({ signal }) => signal.aborted)).toEqual([true]);
});

test("A later stream joins a shared connection if its block is still kept, and a much slower stream gets its own", async () => {
  const nodes = new VirtualNodes({ a: holds(400) });
  const client = nodes.client();
  const fast = read(nodes, { client, options: { from: 1 }, last: 400, slowness: 1 });
  const slow = read(nodes, { client, options: { from: 1 }, last: 400, slowness: 5 });
  const later = nodes.time.sleep(50).then(() => read(nodes, { client, options: { from: 20 }, last: 60 }));
  expect(await nodes.run(later)).toEqual(range(20, 60));
  expect(streamsOf(nodes)).toHaveLength(1);
  expect(await nodes.run(fast)).toEqual(range(1, 400));
  expect(await nodes.run(slow)).toEqual(range(1, 400));
  expect(streamsOf(nodes).length).toBeGreaterThan(1);
});

test("An error ends all streams that share a connection, and the next stream begins anew", async () => {
  let isGone = true;
  const nodes = new VirtualNodes({ a: (asked) => (isGone ? failure(410, "BLOCKS_GONE") : holds(3)(asked)) });
  const client = nodes.client();
  const first = client.stream({ from: 1 });
  const failures = [first.next(), client.stream({ from: 1 }).next()].map((work) =>
    work.catch((error: unknown) => (error as { readonly code: string }).code),
  );
  expect(await nodes.run(Promise.all(failures))).toEqual(["STREAM_PRUNED", "STREAM_PRUNED"]);
  isGone = false;
  expect(await nodes.run(read(nodes, { client, options: { from: 1 }, last: 3 }))).toEqual([1, 2, 3]);
});

test("A stream does not join others that have ended with an error", async () => {
  let isWrong = true;
  const nodes = new VirtualNodes({
    a: (asked) => {
      if (!isWrong) return holds(5)(asked);
      isWrong = false;
      return streamed(events(1, 2) + events(4, 5));
    },
  });
  const client = nodes.client();
  const slow = client.stream({ from: 1 });
  await nodes.run(slow.next());
  const fast = read(nodes, { client, options: { from: 1 }, last: 5 });
  await expect(nodes.run(fast)).rejects.toMatchObject({ code: "STREAM_NOT_CONSECUTIVE" });
  expect(await nodes.run(read(nodes, { client, options: { from: 3 }, last: 5 }))).toEqual([3, 4, 5]);
  expect((await nodes.run(slow.next())).value?.height).toBe(2);
  await expect(nodes.run(slow.next())).rejects.toMatchObject({ code: "STREAM_NOT_CONSECUTIVE" });
});

test("Aborting one stream keeps the shared connection open for the others", async () => {
  const nodes = new VirtualNodes({ a: holds(5) });
  const client = nodes.client();
  const stop = new AbortController();
  const aborted = read(nodes, { client, options: { from: 1, signal: stop.signal }, last: 9 }).catch(
    (error: unknown) => (error as { readonly code: string }).code,
  );
  const other = client.stream({ from: 1 });
  await nodes.run(other.next());
  stop.abort();
  expect(await nodes.run(aborted)).toBe("ABORTED");
  expect((await nodes.run(other.next())).value?.height).toBe(2);
  expect(streamsOf(nodes).map(({ signal }) => signal.aborted)).toEqual([false]);
});

const HEAD = 300;
const TOPICS = ["a", "b", "c", "d"];
const topicOf = (height: number): string => TOPICS[height % TOPICS.length] as string;
const shown = (height: number) => ({
  ...block(height),
  transactionCount: 1,
  transactions: [
    { id: idOf(height, "c"), index: 0, bytes: "AA", operations: [{ delete: { key: `${topicOf(height)}/1` } }] },
  ],
  receipts: [{ ok: true }],
});

test("Any set of streams in a web page sees all blocks in order, with a bounded number of connections", async () => {
  let open = 0;
  let most = 0;
  const node: Handler = ({ query, signal }) => {
    most = Math.max(most, ++open);
    signal.addEventListener("abort", () => {
      open--;
    });
    const only = query.get("topic");
    const heights = range(Number(query.get("from")), HEAD).filter(
      (height) => only === null || toBase64Url(utf8(topicOf(height))) === only,
    );
    return streamed(heights.map((height) => event(shown(height))).join(""), "stays");
  };
  const follower = fc.record({
    from: fc.integer({ min: 1, max: HEAD - 10 }),
    topic: fc.option(fc.constantFrom(...TOPICS), { nil: undefined }),
    after: fc.nat(200),
    slowness: fc.constantFrom(0, 1, 30),
  });
  await fc.assert(
    fc.property(fc.array(follower, { minLength: 1, maxLength: 9 }), async (followers) => {
      open = most = 0;
      const nodes = new VirtualNodes({ a: node });
      const client = nodes.client({ connections: 6 });
      const work = followers.map(async ({ from, topic, after, slowness }) => {
        await nodes.time.sleep(after);
        const options = { from, ...(topic !== undefined && { topic: toBase64Url(utf8(topic)) }) };
        return read(nodes, { client, options, last: HEAD - 3, slowness });
      });
      const seen = await nodes.run(Promise.all(work));
      for (const [i, { from, topic }] of followers.entries()) {
        const all = range(from, HEAD).filter((height) => topic === undefined || topicOf(height) === topic);
        expect(seen[i]).toEqual(all.slice(0, all.findIndex((height) => height >= HEAD - 3) + 1));
      }
      // One may begin while another one closes.
      expect(most).toBeLessThanOrEqual(4);
    }),
    { numRuns: cases(20), seed: 7 },
  );
});

test("Streams that share a connection move together to a recovered chain that continues theirs", async () => {
  const [old, recovered] = ["0a".repeat(32), "0b".repeat(32)];
  let isNew = false;
  const nodes = new VirtualNodes({
    a: ({ path, query }) => {
      const from = Number(query.get("from"));
      const answer =
        path === "/v1/genesis"
          ? Response.json({ name: "new", continues: { chainId: old, height: 3 } })
          : isNew
            ? streamed(from > 2 ? "" : events(from, 2, "b"), from > 2 ? "ends" : "stays")
            : streamed(events(from, 3));
      answer.headers.set("cairn-chain", isNew ? recovered : old);
      isNew = true;
      return answer;
    },
  });
  const client = nodes.client();
  const streams = [client.stream({ from: 1 }), client.stream({ from: 1 })];
  const readFive = async (stream: (typeof streams)[number]) => {
    const seen: unknown[] = [];
    while (seen.length < 5) seen.push((await stream.next()).value?.id);
    return seen;
  };
  const ids = [idOf(1), idOf(2), idOf(3), idOf(1, "b"), idOf(2, "b")];
  expect(await nodes.run(Promise.all(streams.map(readFive)))).toEqual([ids, ids]);
  // A stream that begins while they are open gets the blocks of the new chain only.
  expect((await nodes.run(client.stream({ from: 2 }).next())).value?.id).toBe(idOf(2, "b"));
});

test("Clients of a web page share a connection if they have the same nodes and token", async () => {
  const asked: string[] = [];
  vi.stubGlobal("document", {});
  vi.stubGlobal("fetch", (url: string) => (asked.push(url), Promise.resolve(streamed(events(1, 3), "stays"))));
  try {
    const clients = [{}, {}, { token: "other" }].map((options) => new CairnClient("http://a", options));
    const streams = clients.map((client) => client.stream({ from: 1 }));
    const first = await Promise.all(streams.map((stream) => stream.next()));
    expect(first.map(({ value }) => value?.height)).toEqual([1, 1, 1]);
    await Promise.all(streams.map((stream) => stream.return()));
  } finally {
    vi.unstubAllGlobals();
  }
  expect(asked).toHaveLength(2);
});

test("Each client of a web page hears that the node of their shared connection is stale", async () => {
  vi.stubGlobal("document", {});
  const text = `${events(1, 1)}stale: NO_PEERS\n\n${events(2, 2)}`;
  vi.stubGlobal("fetch", () => Promise.resolve(streamed(text, "stays")));
  const told: string[] = [];
  try {
    const clients = ["first", "second"].map((name) => new CairnClient("http://a", { onStale: () => told.push(name) }));
    const streams = clients.map((client) => client.stream({ from: 1 }));
    for (const _ of [1, 2]) await Promise.all(streams.map((stream) => stream.next()));
    await Promise.all(streams.map((stream) => stream.return()));
  } finally {
    vi.unstubAllGlobals();
  }
  expect(told).toEqual(["first", "second"]);
});
