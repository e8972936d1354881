/** Live queries of a real node: when they run, what is sent, and the limits. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { z } from "zod";
import { application, collection, fail } from "../../src/application/index.ts";
import { CairnClient } from "../../src/client/index.ts";
import { type HttpOptions, startHttp } from "../../src/http/server.ts";
import { ReadSet } from "../../src/node/reads/readSet.ts";
import { SILENT } from "../../src/system/logging.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../fixtures/soleNode.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const runs: string[] = [];
const byId = z.object({ id: z.string() });
const BOARD = application("board", { rows: collection<number>() })
  .operation("set", byId.extend({ value: z.number() }), ({ id, value }, state) => state.rows.set(id, value))
  .query("row", byId, ({ id }, state) => (runs.push(id), state.rows.get(id)))
  .query("slow", byId, ({ id }, state) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
    return state.rows.get(id);
  })
  .query("needed", byId, ({ id }, state) => state.rows.get(id) ?? fail("NO_ROW", "there is none"))
  .query("text", z.object({ length: z.number() }), ({ length }) => "x".repeat(length))
  .query("height", z.object({}), (_, __, { height }) => height)
  .query("now", z.object({}), (_, __, { now }) => now);

const root = scratchDirectory();
let node: SoleNode;
const ends: (() => unknown)[] = [];
beforeAll(async () => void (node = await startSoleNode(join(root, "node"), BOARD)));
afterAll(() => node.stop());
afterEach(async () => {
  for (const end of ends.splice(0).toReversed()) await end();
});

const set = (id: string, value: number) => node.client.for(BOARD).submit.set({ id, value });
const soon = <T>(read: () => T) => expect.poll(read);

async function open(queries: readonly object[], url = node.url, headers = {}) {
  const stop = new AbortController();
  ends.push(() => stop.abort());
  const init = { method: "POST", body: JSON.stringify({ queries }), signal: stop.signal };
  const response = await (url === node.url ? fetchAsOwner : fetch)(`${url}/v1/live`, {
    ...init,
    headers: { "content-type": "application/json", ...headers },
  });
  const stream = {
    status: response.status,
    text: "",
    hasEnded: false,
    events: (): Record<string, unknown>[] =>
      [...stream.text.matchAll(/^data: (.*)\n\n/gm)].map(([, data]) => JSON.parse(data!)),
    results: () => stream.events().map(({ index, result }) => [index, result]),
  };
  void (async () => {
    for await (const chunk of response.body!) stream.text += Buffer.from(chunk).toString();
    stream.hasEnded = true;
  })().catch(() => undefined);
  return stream;
}

const row = (id: string) => ({ name: "row", input: { id } });

async function serverWith(options: Partial<HttpOptions>, api = node.api): Promise<string> {
  const http = await startHttp(api, { host: "127.0.0.1", port: 0, isOpen: true, log: SILENT, ...options });
  ends.push(() => http.close());
  return http.url;
}

test("Equal queries run once, again only when what they read has changed, and only changed answers are sent", async () => {
  await set("a", 1);
  const listRuns = () => runs.filter((id) => id === "a" || id === "b");
  const streams = [
    await open([row("a"), row("b")]),
    await open([row("a"), row("b")]),
    await open([{ name: "height" }]),
  ];
  for (const stream of streams) await soon(() => stream.events().length).toBeGreaterThan(0);
  /** Writes, and waits until the node has looked at that block. */
  const write = async (id: string, value: number) => {
    const { height } = await set(id, value);
    await soon(() => streams[2]?.events().at(-1)?.["result"]).toBe(height);
  };
  await write("other", 1);
  await write("a\0", 1);
  expect(listRuns()).toEqual(["a", "b"]);
  await write("b", 2);
  await soon(listRuns).toEqual(["a", "b", "b"]);
  await write("a", 1);
  await write("b", 3);
  for (const stream of streams.slice(0, 2))
    await soon(stream.results).toEqual([
      [0, 1],
      [1, null],
      [1, 2],
      [1, 3],
    ]);
});

test("A stream that joins a running query gets its answer with the present height", async () => {
  const first = await open([row("quiet")]);
  await soon(first.events).toHaveLength(1);
  const { height } = await set("other", 2);
  await soon((await open([row("quiet")])).events).toMatchObject([{ height, isUndefined: true }]);
});

test("A query that reads the present time runs without a block", async () => {
  const stream = await open([{ name: "now", refreshMs: 100 }]);
  await soon(() => stream.events().length).toBeGreaterThan(2);
});

test("A client gets the failure of a live query, then its answer, and also an answer of a megabyte", async () => {
  const told: unknown[] = [];
  const { live } = new CairnClient(node.url).for(BOARD);
  ends.push(
    live.needed({ id: "late" }, (value) => told.push(value), {
      onError: ({ details }) => told.push(details.applicationCode),
    }),
  );
  await soon(() => told).toEqual(["NO_ROW"]);
  ends.push(live.text({ length: 1e6 }, ({ length }) => told.push(length)));
  await soon(() => told).toEqual(["NO_ROW", 1e6]);
  await set("late", 5);
  await soon(() => told).toEqual(["NO_ROW", 1e6, 5]);
});

test("At the limit a visitor is refused and polls, while holders of a token and streams of blocks are served", async () => {
  const url = await serverWith({ liveQueries: 2, token: "secret", readWithoutToken: true });
  const statuses = [
    await open([row("x"), row("y")], url),
    await open([row("x")], url),
    await open([row("x")], url, { authorization: "Bearer wrong" }),
    await open([row("x")], url, { authorization: "Bearer secret" }),
  ].map(({ status }) => status);
  expect(statuses).toEqual([200, 503, 503, 200]);
  const told: unknown[] = [];
  const client = new CairnClient(url, { token: "unknown" });
  ends.push(
    client.for(BOARD).live.row({ id: "x" }, (value) => told.push(value), { onError: (error) => told.push(error) }),
  );
  await soon(() => told).toEqual([undefined]);
  const { height } = await set("x", 7);
  await soon(() => told).toEqual([undefined, 7]);
  for await (const block of client.stream({ from: height })) if (block.height === height) break;
});

test.each([
  ["streams", 100],
  ["polls", 1],
])("A client that %s sees quick and slow queries of one state while blocks come", async (_, liveQueries) => {
  const url = await serverWith({ liveQueries });
  await open([row("other")], url);
  const { live } = new CairnClient(url).for(BOARD);
  const shown: unknown[] = [-1, -2, -3];
  const rendered = new Set<string>();
  const show = (index: number) => (value: unknown) => {
    shown[index] = value;
    queueMicrotask(() => rendered.add(shown.join()));
  };
  const input = { id: "busy" };
  await set("busy", 0);
  ends.push(live.row(input, show(0)), live.slow(input, show(1)), live.needed(input, show(2)));
  for (let value = 1; rendered.size < 3; value++) await Promise.all([set("busy", value), sleep(10)]);
  expect([...rendered].filter((text) => !/^(\d+),\1,\1$/.test(text))).toEqual([]);
});

test("A poll gets each answer once, and ends", async () => {
  const { height } = await set("polled", 1);
  const body = JSON.stringify({ queries: [row("polled"), { name: "height" }], once: true });
  const init = { method: "POST", headers: { "content-type": "application/json" }, body };
  expect((await (await fetchAsOwner(`${node.url}/v1/live`, init)).text()).match(/\{.*/g)).toEqual([
    `{"index":0,"height":${height},"more":true,"result":1}`,
    `{"index":1,"height":${height},"result":${height}}`,
  ]);
});

test("A stream holds back an answer that another stream has got while its own slow query is outdated", async () => {
  await set("shared", 0);
  const quick = await open([row("shared")]);
  const both = await open([row("shared"), { name: "slow", input: { id: "shared" } }]);
  for (let value = 1; both.events().length < 8; value++) await set("shared", value);
  const listResults = (index: number) => both.results().flatMap((each) => (each[0] === index ? [each[1]] : []));
  expect(listResults(0)).toEqual(listResults(1));
  expect(quick.events()).not.toEqual([]);
});

test("A query whose answer exceeds the memory of live queries ends its own stream only", async () => {
  const url = await serverWith({ liveBytes: 10_000 });
  const [small, large] = [await open([row("z")], url), await open([{ name: "text", input: { length: 20_000 } }], url)];
  await soon(() => large.hasEnded).toBe(true);
  await set("z", 1);
  await soon(() => small.results().at(-1)).toEqual([0, 1]);
});

test("A stream says when its node becomes stale", async () => {
  const staleBecause = vi.fn<() => string | undefined>();
  const stream = await open([row("stale")], await serverWith({}, { ...node.api, staleBecause }));
  await soon(stream.events).toHaveLength(1);
  staleBecause.mockReturnValue("NO_PEERS");
  await soon(() => stream.text).toMatch(/\nstale: NO_PEERS\n\n$/);
});

test.each([[[]], [[{ name: 1 }]], [[{ name: "row", at: "head" }]], [Array(101).fill(row("a"))]])(
  "A malformed list of queries is refused (%#)",
  async (queries) => expect((await open(queries)).status).toBe(400),
);

test("A read set has every key that changes what was read, and with few reads no other", async () => {
  const key = fc.string({ unit: fc.constantFrom("\0", "a", "b", "c"), maxLength: 5 });
  const page = fc.tuple(key, fc.option(key, { nil: undefined }), fc.integer({ min: 1, max: 3 }), fc.boolean());
  const reads = fc.oneof(fc.array(fc.oneof(key, page)), fc.array(key, { minLength: 300, maxLength: 600 }));
  const stateOf = (keys: readonly string[]) => ({
    get: (wanted: string) => (keys.includes(wanted) ? Uint8Array.of(1) : undefined),
    range: (start: string, end: string | undefined, limit: number, reverse?: boolean) => {
      const found = keys.filter((each) => each >= start && (end === undefined || each < end)).sort();
      return (reverse ? found.toReversed() : found)
        .slice(0, limit)
        .map((each) => ({ key: each, value: Uint8Array.of(1) }));
    },
  });
  await fc.assert(
    fc.property(fc.uniqueArray(key), reads, key, (keys, asked, changed) => {
      const readFrom = (state: ReturnType<ReadSet["trackReads"]>) =>
        JSON.stringify(asked.map((each) => (typeof each === "string" ? state.get(each) : state.range(...each))));
      const set = new ReadSet();
      const before = readFrom(set.trackReads(stateOf(keys)));
      set.finish();
      const after = readFrom(
        stateOf(keys.includes(changed) ? keys.filter((each) => each !== changed) : [...keys, changed]),
      );
      if (before !== after || asked.length <= 256) expect(set.containsAnyKey([changed])).toBe(before !== after);
    }),
    { numRuns: 500, seed: 1 },
  );
});
