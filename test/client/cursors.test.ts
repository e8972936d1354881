/** Cursors of streams across restarts, pruning and a recovery, and stale nodes. The nodes are scripted. */
import { describe, expect, test } from "vitest";
import { application, event } from "../../src/application/index.ts";
import { type CairnClient, ClientError, type EventOptions } from "../../src/client/index.ts";
import { block, event as sent, idOf, status, streamed } from "./streamedBlocks.ts";
import { failure, type Handler, json, VirtualNodes } from "./virtual.ts";

const alarms = application("alarms", { raised: event<string>(), rare: event<string>() });
type Options = EventOptions<typeof alarms, "raised" | "rare">;

const [OLD, NEW, FOREIGN] = ["0a".repeat(32), "0b".repeat(32), "0c".repeat(32)];
/** The new chain continues the old one after this block. */
const RECOVERED_AT = 3;
const NAMES = { [OLD]: "old", [NEW]: "new", [FOREIGN]: "foreign" };
const cursorAt = (place: string | number, chain = OLD): string => `${place}@${chain.slice(0, 16)}`;

interface Shape {
  readonly chain: string;
  readonly height: number;
  readonly first?: number;
  readonly firstReceipts?: number;
  readonly stale?: string;
}

/** A node whose blocks each have two events, such as `old 3a` and `old 3b`. No block has the rare one. */
function node({ chain, height, first = 0, firstReceipts = 0, stale }: Shape): Handler {
  const blockAt = (at: number) => ({
    ...block(at),
    transactionCount: 1,
    transactions: [{ id: idOf(at, "c"), index: 0, bytes: "AA" }],
    receipts:
      at < firstReceipts
        ? null
        : [{ ok: true, events: ["a", "b"].map((e) => ({ raised: `${NAMES[chain]} ${at}${e}` })) }],
  });
  const answer = async (path: string, query: URLSearchParams): Promise<Response> => {
    const continues = chain === NEW ? { chainId: OLD, height: RECOVERED_AT, id: idOf(RECOVERED_AT) } : undefined;
    if (path === "/v1/genesis") return json({ name: "a", producers: [], application: { name: "alarms" }, continues });
    if (path === "/v1/status") return json({ ...((await status(height).json()) as object), chainId: chain });
    if (path.startsWith("/v1/kv/")) return json({ key: "k", value: "", version: height, height });
    const from = Number(query.get("from"));
    if (from < first) return failure(410, "BLOCKS_GONE", { first });
    const heights = Array.from({ length: Math.max(0, height - from + 1) }, (_, i) => from + i);
    const isRare = query.get("topic") === Buffer.from("rare").toString("base64url");
    const text = heights.map((at) => (isRare ? `id: ${at}\n\n` : sent(blockAt(at)))).join("");
    return streamed(`retry: 1000\n\n${text}${stale === undefined ? "" : `stale: ${stale}\n\n`}`, "stays");
  };
  return async ({ path, query }) => {
    const response = await answer(path, query);
    response.headers.set("cairn-chain", chain);
    if (stale !== undefined) response.headers.set("cairn-stale", stale);
    return response;
  };
}

const networkOf = (...shapes: (Shape | Handler)[]): VirtualNodes =>
  new VirtualNodes(
    Object.fromEntries(shapes.map((each, i) => [`n${i}`, typeof each === "function" ? each : node(each)])),
  );

/** Reads events for 20 s of virtual time. */
async function consume(nodes: VirtualNodes, options: Options, client: CairnClient = nodes.client()) {
  const stop = new AbortController();
  void nodes.time.sleep(20_000).then(() => stop.abort());
  const seen: string[] = [];
  const cursors: string[] = [];
  const onCursor = (cursor: string) => cursors.push(cursor);
  try {
    for await (const { data, cursor } of client.for(alarms).events({ onCursor, ...options, signal: stop.signal })) {
      seen.push(data);
      cursors.push(cursor);
    }
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    if (error.code !== "ABORTED") return { seen, cursors, error };
  }
  return { seen, cursors, error: undefined };
}
const read = (nodes: VirtualNodes, options: Options) => nodes.run(consume(nodes, options));

const eventsOf = (name: string, from: number, to: number): string[] =>
  Array.from({ length: to - from + 1 }, (_, i) => [`${name} ${from + i}a`, `${name} ${from + i}b`]).flat();
/** The new chain has grown past every cursor of the old one. */
const RECOVERED = { chain: NEW, height: 6 };
const ALL_NEW = eventsOf("new", 1, 6);

describe("After a recovery", () => {
  const survivor = { chain: OLD, height: RECOVERED_AT };
  const withDropped = { chain: OLD, height: 5, stale: "QUORUM_UNREACHABLE" };

  test.each([
    ["the old chain first", [survivor, RECOVERED]],
    ["the new chain first", [RECOVERED, survivor]],
    ["two nodes of the old chain first", [survivor, survivor, RECOVERED]],
    ["a node with dropped blocks", [RECOVERED, withDropped]],
    ["a node of a foreign chain", [{ chain: FOREIGN, height: 9 }, survivor, RECOVERED]],
  ])("every cursor gives each later event once, from nodes with %s", async (_, shapes) => {
    const all = [...eventsOf("old", 1, RECOVERED_AT), ...ALL_NEW];
    const { seen, cursors } = await read(networkOf(...shapes), { after: cursorAt(0), onCursor: undefined });
    expect(seen).toEqual(all);
    for (const [i, after] of cursors.slice(0, 9).entries())
      expect(await read(networkOf(...shapes), { after }), after).toMatchObject({
        seen: all.slice(i + 1),
        error: undefined,
      });
  });

  test("a cursor at the point of recovery needs no node of the old chain", async () => {
    expect((await read(networkOf(RECOVERED), { after: cursorAt(3) })).seen).toEqual(ALL_NEW);
  });

  test.each([
    ["2", /no node gives blocks 3 to 3 of the old chain\. Add the URL/],
    ["1.0.0", /no node gives blocks 1 to 3 of the old chain/],
    ["3.0.0", /no node gives blocks 3 to 3 of the old chain/],
    ["4.0.0", /dropped blocks 4 to 4, which the stream has passed\. Undo/],
    ["4", /dropped blocks 4 to 4/],
    ["5.0.0", /dropped blocks 4 to /],
    ["9", /dropped blocks 4 to 9/],
  ])("the cursor %s gets an error that names the gap, and a cursor to go on with", async (place, gap) => {
    const { seen, cursors, error } = await read(networkOf(RECOVERED), { after: cursorAt(place) });
    expect([seen, cursors, error?.code]).toEqual([[], [], "STREAM_OTHER_CHAIN"]);
    expect(error?.message).toMatch(gap);
    expect((await read(networkOf(RECOVERED), { after: error?.details.cursor })).seen).toEqual(ALL_NEW);
  });

  test("a stream that has read dropped blocks from the old chain ends when it meets the new one", async () => {
    const { seen, error } = await read(networkOf(withDropped, RECOVERED), { after: cursorAt(2) });
    expect(seen).toEqual(eventsOf("old", 3, 5));
    expect(error?.message).toMatch(/dropped blocks 4 to 5/);
  });

  test("a stream ends if the old chain's node lacks the last blocks that the new chain has taken over", async () => {
    const nodes = networkOf({ chain: OLD, height: 2, stale: "NO_PEERS" }, RECOVERED);
    const { seen, error } = await nodes.run(consume(nodes, { after: cursorAt(1) }, nodes.client({ onStale: () => 0 })));
    expect(seen).toEqual(eventsOf("old", 2, 2));
    expect(error?.message).toMatch(/no node gives blocks 3 to 3/);
  });

  test("the progress of a rare event stops at the point of recovery, and goes on in the new chain", async () => {
    const { cursors, error } = await read(networkOf(RECOVERED, withDropped), { after: cursorAt(1), name: "rare" });
    expect([cursors.at(-1), error]).toEqual([cursorAt(6, NEW), undefined]);
    expect(cursors).not.toContain(cursorAt(5));
  });

  test("streams of one client that share a connection each get the result of their own cursor", async () => {
    const nodes = networkOf(RECOVERED);
    const client = nodes.client();
    const all = await nodes.run(Promise.all([2, 3, 5].map((at) => consume(nodes, { after: cursorAt(at) }, client))));
    expect(all.map(({ seen }) => seen)).toEqual([[], ALL_NEW, []]);
    expect(all[0]?.error?.message).toMatch(/blocks 3 to 3/);
    expect(all[2]?.error?.message).toMatch(/dropped blocks 4 to 5/);
  });

  test("the place of an event is refused unless it names its chain", async () => {
    const place = { height: 5, index: 0, eventIndex: 1 };
    expect((await read(networkOf(RECOVERED), { after: place })).error?.message).toMatch(/Add the chainId/);
    expect((await read(networkOf(RECOVERED), { after: { ...place, chainId: NEW } })).seen).toEqual(
      eventsOf("new", 6, 6),
    );
  });
});

describe("A stream that one node cannot serve", () => {
  const whole = { chain: OLD, height: 4 };

  test.each<[string, Shape | Handler]>([
    ["has pruned the blocks", { ...whole, first: 3 }],
    ["lacks their receipts", { ...whole, firstReceipts: 3 }],
    [
      "sends a wrong block",
      (asked) => (asked.path === "/v1/stream" ? streamed("id: 1\ndata: {}\n\n") : node(whole)(asked)),
    ],
    ["refuses it", (asked) => (asked.path === "/v1/stream" ? failure(401, "UNAUTHORIZED") : node(whole)(asked))],
    ["refuses every request", () => failure(401, "UNAUTHORIZED")],
    ["is cut off", { chain: OLD, height: 1, stale: "NO_PEERS" }],
  ])("continues at the next node if the first one %s", async (_, first) => {
    expect(await read(networkOf(first, whole), { from: 1 })).toMatchObject({
      seen: eventsOf("old", 1, 4),
      error: undefined,
    });
  });

  test("begins at the newest block of the next node if the first one refuses every request", async () => {
    const nodes = networkOf(() => failure(401, "UNAUTHORIZED"), whole);
    expect(await read(nodes, {})).toMatchObject({ cursors: [cursorAt(4)], error: undefined });
  });

  test("ends with the smallest gap if no node can, and its cursor skips only that gap", async () => {
    const shapes = [4, 3].map((first) => ({ ...whole, first }));
    const { error } = await read(networkOf(...shapes), { after: cursorAt(0) });
    expect(error).toMatchObject({ code: "STREAM_PRUNED", message: expect.stringContaining("blocks 1 to 2") });
    expect((await read(networkOf(...shapes), { after: error?.details.cursor })).seen).toEqual(eventsOf("old", 3, 4));
  });
});

test("A consumer of rare events gets few cursors, ending with the newest, and resumes on a pruned node", async () => {
  const { cursors } = await read(networkOf({ chain: OLD, height: 500 }), { from: 1, name: "rare" });
  expect(cursors).toEqual([cursorAt(1), cursorAt(500)]);
  const later = networkOf({ chain: OLD, height: 501, first: 501 });
  expect((await read(later, { after: cursors.at(-1) })).seen).toEqual(eventsOf("old", 501, 501));
});

test.each(["812", "", "812@xyz", "1.2@0a0a0a0a0a0a0a0a"])("The text %j is refused as a cursor", async (after) => {
  expect((await read(networkOf(RECOVERED), { after })).error?.code).toBe("INVALID_ARGUMENT");
});

test("A stream from now has its start before a later transaction of its client is sent, even if the node is slow", async () => {
  let height = 2;
  const nodes: VirtualNodes = networkOf(async (asked) => {
    if (asked.path === "/v1/status") await nodes.time.sleep(500);
    if (asked.method !== "POST") return node({ chain: OLD, height })(asked);
    height = 3;
    return failure(400, "INVALID_REQUEST");
  });
  const client = nodes.client();
  const cursors: string[] = [];
  const blocks = client.stream({ onCursor: (cursor) => cursors.push(cursor) });
  await nodes.run(client.submit({ put: { key: "a", value: "b" } }).catch(() => undefined));
  expect((await nodes.run(blocks.next())).value).toMatchObject({ height: 3, cursor: cursorAt(3) });
  expect(cursors).toEqual([cursorAt(2)]);
});

describe("With a stale node", () => {
  const cutOff = { chain: OLD, height: 2, stale: "LOCKED_OUT" };
  const listening = (...shapes: (Shape | Handler)[]) => {
    const [nodes, told] = [networkOf(...shapes), [] as unknown[]];
    return { nodes, told, client: nodes.client({ onStale: ({ details }) => told.push(details) }) };
  };

  test("a read and a stream from now use a current node, and tell nothing", async () => {
    const { nodes, told, client } = listening(cutOff, () => "down", { chain: OLD, height: 9 });
    expect((await nodes.run(client.kvGet("k")))?.height).toBe(9);
    const other = listening(cutOff, { chain: OLD, height: 9 });
    expect((await other.nodes.run(consume(other.nodes, {}, other.client))).cursors).toEqual([cursorAt(9)]);
    expect([...told, ...other.told]).toEqual([]);
  });

  test("a read and a stream tell their caller if no node is current, and the status does not", async () => {
    const { nodes, told, client } = listening(cutOff, cutOff);
    await nodes.run(client.status());
    expect((await nodes.run(client.kvGet("k")))?.height).toBe(2);
    expect(told).toEqual([{ url: "http://n0", nodeCode: "LOCKED_OUT" }]);
    expect((await nodes.run(consume(nodes, { from: 1 }, client))).seen).toEqual(eventsOf("old", 1, 2));
    expect(told).toHaveLength(2);
  });

  test("an idle stream moves to a current node before that has a further block", async () => {
    const { nodes, told, client } = listening(cutOff, { chain: OLD, height: 2 });
    await nodes.run(consume(nodes, { from: 1 }, client));
    expect([nodes.paths("n1").includes("GET /v1/stream"), told]).toEqual([true, []]);
  });
});
