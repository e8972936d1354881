/** Live queries and long queries, against scripted nodes in virtual time. */
import { afterEach, expect, test, vi } from "vitest";
import type { LiveOptions } from "../../../src/client/index.ts";
import { type Asked, failure, type Handler, json, START, VirtualNodes } from "../virtual.ts";

interface Lab {
  readonly name: "lab";
  readonly types: { parts: object; operations: object; queries: { read: { input: object; result: unknown } } };
}
const GENESIS = { name: "a", producers: [], application: { name: "lab" } };

/** A node whose query answers with the node's height, unless a test replaces `answer`. */
class ScriptedNode {
  height = 1;
  chain = "0a".repeat(32);
  isDown = false;
  stale: string | undefined;
  /** Answer to a request for a stream, if the node gives none. */
  refusal: (() => Response) | undefined;
  answer = (_asked: Asked): object => ({ result: this.height });
  /** Open streams, each with the function that sends its answers. */
  readonly streams = new Map<ReadableStreamDefaultController<Uint8Array>, () => void>();

  readonly handler: Handler = (asked) => {
    const headers = { "cairn-chain": this.chain, ...(this.stale !== undefined && { "cairn-stale": this.stale }) };
    if (this.isDown) return "down";
    if (asked.path === "/v1/genesis") return json(GENESIS, 200, headers);
    if (asked.path !== "/v1/live") {
      const answer = this.answer(asked);
      return answer instanceof Response ? answer : json({ height: this.height, ...answer }, 200, headers);
    }
    if (this.refusal !== undefined) return this.refusal();
    const { queries } = JSON.parse(Buffer.from(asked.body).toString()) as { queries: unknown[] };
    const body = new ReadableStream<Uint8Array>({
      start: (stream) => {
        const send = (): void => {
          const events = queries.map((_, index) =>
            JSON.stringify({ index, height: this.height, ...this.answer(asked) }),
          );
          const text =
            this.stale === undefined ? events.map((data) => `data: ${data}\n\n`).join("") : `stale: ${this.stale}\n\n`;
          stream.enqueue(Buffer.from(text));
        };
        this.streams.set(stream, send);
        asked.signal.addEventListener("abort", () => this.streams.delete(stream));
        send();
      },
    });
    return new Response(body, { headers: { ...headers, "content-type": "text/event-stream" } });
  };

  send(): void {
    for (const send of this.streams.values()) send();
  }

  grow(): void {
    this.height++;
    this.send();
  }

  stop(): void {
    this.isDown = true;
    for (const stream of this.streams.keys()) stream.error(new TypeError("terminated"));
    this.streams.clear();
  }
}

function network(names = ["a"]) {
  const [a, b] = [new ScriptedNode(), new ScriptedNode()];
  const nodes = new VirtualNodes({ a: a.handler, b: b.handler });
  const app = nodes.client({ urls: names.map((name) => `http://${name}`), connections: 6 }).for<Lab>("lab");
  const told: unknown[] = [];
  const onError: LiveOptions["onError"] = ({ code }) => {
    if (told.at(-1) !== code) told.push(code);
  };
  return {
    a,
    b,
    app,
    told,
    watch: (options: LiveOptions = {}) => app.live.read({}, (answer) => told.push(answer), { onError, ...options }),
    pass: (ms: number) => nodes.run(nodes.time.sleep(ms)),
    queries: () => nodes.paths().filter((path) => path.includes("/query/")),
    run: nodes.run.bind(nodes),
    newApp: () => nodes.client({ urls: ["http://a"], connections: 6 }).for<Lab>("lab"),
  };
}

afterEach(() => void vi.unstubAllGlobals());

test.each([
  ["before", []],
  ["after", [1]],
])("If a client writes block 2 %s a live query begins, a stream at block 1 gives %j", async (when, expected) => {
  const node = new ScriptedNode();
  const nodes = new VirtualNodes({
    a: (asked) =>
      asked.path.startsWith("/v1/transactions")
        ? new Response(
            `${JSON.stringify({ id: prepared.id, status: "irreversible", height: 2, index: 0, receipt: { ok: true } })}\n`,
            { headers: { "cairn-chain": node.chain } },
          )
        : node.handler(asked),
  });
  const client = nodes.client();
  const prepared = client.prepare({ put: { key: "k", value: "v" } });
  const told: unknown[] = [];
  const written = client.submit(prepared);
  if (when === "before") await nodes.run(written);
  const stop = client.for<Lab>("lab").live.read({}, (answer) => told.push(answer));
  await nodes.run(Promise.all([written, nodes.time.sleep(100)]));
  stop();
  expect(told).toEqual(expected);
});

test("A live query calls back at first and for each changed answer, and does not poll while it has a stream", async () => {
  const { a, told, watch, pass, queries } = network();
  a.answer = () => ({ result: { half: Math.floor(a.height / 2) } });
  const stop = watch();
  await pass(20_000);
  for (let i = 0; i < 3; i++) {
    a.grow();
    await pass(500);
  }
  expect(told).toEqual([{ half: 0 }, { half: 1 }, { half: 2 }]);
  stop();
  await pass(1);
  expect(a.streams.size).toBe(0);
  a.grow();
  await pass(20_000);
  expect(queries()).toHaveLength(0);
});

test("A live query does not poll during the pause with which a gateway has refused its stream", async () => {
  const { a, watch, pass, queries } = network();
  a.refusal = () => new Response("slow down", { status: 429, headers: { "retry-after": "5" } });
  watch();
  await pass(4_900);
  expect(queries()).toHaveLength(0);
});

test.each([
  [
    "is at its limit",
    () => failure(503, "TOO_MANY_STREAMS", undefined, { "retry-after": "1", "cairn-chain": "1".repeat(64) }),
  ],
  ["is behind a proxy that hides the route", () => failure(404, "NOT_FOUND")],
])(
  "A live query polls every second without an error while its node %s, and takes a stream later",
  async (_, refusal) => {
    const { a, told, watch, pass, queries } = network();
    a.refusal = refusal;
    watch();
    for (let i = 0; i < 10; i++) {
      await pass(1_500);
      a.grow();
    }
    expect(queries().length).toBeLessThanOrEqual(16);
    a.refusal = undefined;
    await pass(20_000);
    expect([told, a.streams.size]).toEqual([[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11], 1]);
  },
);

test("A live query leaves a stale node, reports STALE once if all are, and repeats its answer when one is current", async () => {
  const { a, b, told, watch, pass } = network(["a", "b"]);
  watch();
  await pass(500);
  a.stale = "NO_PEERS";
  a.send();
  b.grow();
  await pass(500);
  expect([told, a.streams.size, b.streams.size]).toEqual([[1, 2], 0, 1]);
  b.stale = "NO_PEERS";
  b.send();
  await pass(30_000);
  b.stale = undefined;
  await pass(30_000);
  expect(told).toEqual([1, 2, "STALE", 2]);
});

test("A live query moves from the stale nodes of an old chain to the recovered one, and stays there", async () => {
  const { a, b, told, watch, pass } = network(["a", "b"]);
  a.height = 9;
  b.chain = "0b".repeat(32);
  watch();
  await pass(500);
  a.stale = "QUORUM_UNREACHABLE";
  a.send();
  await pass(30_000);
  expect([told, b.streams.size]).toEqual([[9, 1], 1]);
});

test("Of eight visible tabs only two hold a stream, and all see a change", async () => {
  const held = new Set<string>();
  const request = async (name: string, _: object, work: (lock: unknown) => unknown) => {
    if (held.has(name)) return work(null);
    held.add(name);
    return Promise.resolve(work({})).finally(() => held.delete(name));
  };
  vi.stubGlobal("document", Object.assign(new EventTarget(), { hidden: false }));
  vi.stubGlobal("navigator", { locks: { request } });
  const { a, pass, newApp } = network();
  const shown: unknown[] = [];
  for (let tab = 0; tab < 8; tab++) newApp().live.read({}, (answer) => (shown[tab] = answer));
  await pass(500);
  a.grow();
  await pass(1_500);
  expect([a.streams.size, shown]).toEqual([2, Array(8).fill(2)]);
});

test("Live queries share one stream, and a signal stops them", async () => {
  const { a, told, watch, pass } = network();
  const stop = new AbortController();
  for (let i = 0; i < 10; i++) {
    watch({ signal: stop.signal });
    await pass(200);
    a.grow();
  }
  await pass(200);
  expect([a.streams.size, told.filter((answer) => answer === 11).length]).toEqual([1, 10]);
  stop.abort();
  told.length = 0;
  watch({ signal: stop.signal });
  await pass(200);
  expect([a.streams.size, told]).toEqual([0, []]);
});

test("Answers of one state are dropped if the stream breaks between them", async () => {
  const { a, told, watch, pass } = network();
  watch();
  watch();
  await pass(500);
  for (const stream of a.streams.keys())
    stream.enqueue(Buffer.from('data: {"index":0,"height":2,"more":true,"result":2}\n\n'));
  await pass(500);
  a.stop();
  await pass(500);
  expect(told).toEqual([1, 1]);
});

test("Live queries poll one by one at a node that cannot answer them together", async () => {
  const { a, told, watch, pass } = network();
  a.refusal = () => failure(400, "INVALID_REQUEST");
  watch();
  watch();
  await pass(500);
  a.grow();
  await pass(1_000);
  expect(told).toEqual([1, 1, 2, 2]);
});

test("A live query never replaces its answer by that of a node that is behind", async () => {
  const { a, b, told, watch, pass } = network(["a", "b"]);
  a.height = 5;
  watch();
  await pass(500);
  a.stop();
  await pass(30_000);
  b.height = 6;
  b.grow();
  await pass(10_000);
  expect(told.filter((each) => typeof each === "number")).toEqual([5, 7]);
});

test("A live query outlasts a long outage, and repeats its answer after the error", async () => {
  const { a, told, watch, pass } = network();
  watch();
  await pass(500);
  a.stop();
  await pass(200_000);
  a.isDown = false;
  await pass(60_000);
  a.grow();
  await pass(500);
  expect(told.slice(0, 2)).toEqual([1, "UNREACHABLE"]);
  expect(told.slice(-2)).toEqual([1, 2]);
});

test("A live query that reads the present time updates without a block, and a node with a slow clock does not revert it", async () => {
  const { a, b, told, watch, pass } = network(["a", "b"]);
  const byClock =
    (aheadMs: number) =>
    ({ at }: Asked) => ({ result: at + aheadMs < START + 5_000 ? "valid" : "expired", now: at + aheadMs });
  [a.answer, b.answer] = [byClock(0), byClock(-20_000)];
  b.isDown = true;
  a.refusal = () => failure(404, "NOT_FOUND");
  watch();
  await pass(6_100);
  expect(told).toEqual(["valid", "expired"]);
  b.isDown = false;
  a.stop();
  await pass(30_000);
  expect(told).toEqual(["valid", "expired"]);
});

test.each([[["a"]], [["a", "b"]]])(
  "A live query continues when the nodes %j come back with a new chain",
  async (names) => {
    const { a, b, told, watch, pass } = network(names);
    a.height = 9;
    watch();
    await pass(500);
    a.stop();
    for (const node of [a, b]) Object.assign(node, { chain: "0b".repeat(32), height: 2, isDown: false });
    await pass(30_000);
    for (const node of [a, b]) node.grow();
    await pass(500);
    expect(told.filter((each) => typeof each === "number")).toEqual([9, 2, 3]);
  },
);

test("A live query in a hidden tab releases its connection, and catches up when the tab is shown", async () => {
  const document = Object.assign(new EventTarget(), { hidden: false });
  vi.stubGlobal("document", document);
  const { a, told, watch, pass } = network();
  const show = async (isShown: boolean) => {
    document.hidden = !isShown;
    document.dispatchEvent(new Event("visibilitychange"));
    await pass(500);
  };
  watch();
  await pass(500);
  await show(false);
  expect(a.streams.size).toBe(0);
  a.grow();
  await show(true);
  expect([a.streams.size, told]).toEqual([1, [1, 2]]);
});

const idsOf = (count: number) => ({ ids: Array.from({ length: count }, (_, i) => `order-${i}`) });

test("A query with a long input is sent by POST", async () => {
  const { a, app, run } = network();
  a.answer = ({ body }) => ({ result: JSON.parse(Buffer.from(body).toString()) });
  expect(await run(app.query.read(idsOf(1_000)))).toEqual(idsOf(1_000));
});
