/** Events of applications: their places, from which an indexer goes on, and which of them a client asks for. */
import { expect, onTestFinished, test, vi } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { utf8 } from "../../base/bytes.ts";
import type { ApplicationEvent, CairnClient, EventOptions } from "../../src/client/index.ts";
import { application, event } from "../../src/application/index.ts";
import { block, event as sent, idOf, streamed } from "./streamedBlocks.ts";
import { json, VirtualNodes } from "./virtual.ts";

const shop = application("shop", {
  paid: event<{ amount: number; to: string; notes?: string[] }>(),
  closed: event(),
});
type Shop = typeof shop;

const [CHAIN, NEXT_CHAIN, ANN] = ["0a".repeat(32), "0b".repeat(32), "cc".repeat(32)];
const pay = (to: string) => ({ paid: { amount: 5, to } });

/** A block whose transactions have these events. The last one is signed. */
function withEvents(height: number, ...transactions: object[][]) {
  return {
    ...block(height),
    transactionCount: transactions.length,
    transactions: transactions.map((_, index) => ({
      id: idOf(index, "c"),
      index,
      bytes: "AA",
      ...(index === transactions.length - 1 && { author: ANN }),
    })),
    receipts: transactions.map((events) => ({ ok: true, ...(events.length > 0 && { events }) })),
  };
}

const BLOCKS: readonly object[] = [
  withEvents(1, [pay("a"), pay("a")], [], [pay("b"), { closed: null }]),
  block(2),
  withEvents(3, [pay("a")]),
];

function shopClient(blocks: readonly object[] = BLOCKS) {
  const nodes = new VirtualNodes({
    a: ({ path, query }) => {
      if (path === "/v1/collections") return json({ events: ["paid", "closed"] });
      const from = Number(query.get("from"));
      const answer =
        path === "/v1/genesis"
          ? json({ name: "test", producers: [], application: { name: "shop" } })
          : streamed(
              (blocks as { readonly height: number }[])
                .filter(({ height }) => height >= from)
                .map((each) => sent(each as never))
                .join(""),
              "stays",
            );
      answer.headers.set("cairn-chain", CHAIN);
      return answer;
    },
  });
  return { nodes, app: nodes.client().for<Shop>("shop") };
}

async function eventsOf(options: EventOptions<Shop, "paid" | "closed">, count: number) {
  const { nodes, app } = shopClient();
  const seen: ApplicationEvent<Shop>[] = [];
  const read = async () => {
    for await (const each of app.events(options)) if (seen.push(each) === count) break;
  };
  await nodes.run(read());
  return seen;
}

const placeOf = ({ height, index, eventIndex }: ApplicationEvent<Shop>) => [height, index, eventIndex];
const PLACES = [
  [1, 0, 0],
  [1, 0, 1],
  [1, 2, 0],
  [1, 2, 1],
  [3, 0, 0],
];

test("Each streamed event has its position in the chain, its time and its author", async () => {
  const seen = await eventsOf({ from: 1 }, 5);
  expect(seen.map(placeOf)).toEqual(PLACES);
  const place = { chainId: CHAIN, height: 1, index: 0, eventIndex: 1 };
  expect(seen[1]).toEqual({
    name: "paid",
    data: pay("a").paid,
    ...place,
    transactionId: idOf(0, "c"),
    time: 1_001,
    cursor: "1.0.1@0a0a0a0a0a0a0a0a",
  });
  expect(seen[3]).toMatchObject({ name: "closed", author: ANN });
});

test("An event stream resumes after any given event without a gap or a repetition", async () => {
  const all = await eventsOf({ from: 1 }, 5);
  for (const [i, after] of all.slice(0, -1).entries()) {
    const { height, index, eventIndex } = after;
    expect((await eventsOf({ after: after.cursor }, 4 - i)).map(placeOf)).toEqual(PLACES.slice(i + 1));
    expect((await eventsOf({ after }, 4 - i)).map(placeOf)).toEqual(PLACES.slice(i + 1));
    expect((await eventsOf({ after: { height, index, eventIndex } }, 4 - i)).map(placeOf)).toEqual(PLACES.slice(i + 1));
  }
});

test("Resuming an event stream after an event of another chain fails with STREAM_OTHER_CHAIN", async () => {
  const { nodes, app } = shopClient();
  const after = { chainId: NEXT_CHAIN, height: 1, index: 0, eventIndex: 0 };
  await expect(nodes.run(app.events({ after }).next())).rejects.toMatchObject({ code: "STREAM_OTHER_CHAIN" });
});

test("An event stream filters by event name and by the values in the event's data", async () => {
  expect((await eventsOf({ from: 1, name: "closed" }, 1)).map(placeOf)).toEqual([[1, 2, 1]]);
  expect((await eventsOf({ from: 1, where: { to: "a" } }, 3)).map(placeOf)).toEqual([PLACES[0], PLACES[1], PLACES[4]]);
  expect((await eventsOf({ from: 1, name: "paid", where: { to: "b", amount: 5 } }, 1)).map(placeOf)).toEqual([
    PLACES[2],
  ]);
});

test("A stream with a topic lets the node select the blocks", async () => {
  const asked: (string | null)[] = [];
  const nodes = new VirtualNodes({
    a: ({ path, query }) => {
      const [topic, from] = [query.get("topic"), Number(query.get("from"))];
      if (path === "/v1/stream") asked.push(topic);
      const sentBlocks = (BLOCKS as { readonly height: number }[]).filter(
        ({ height }) => height >= from && (topic === null || height === 1),
      );
      return streamed(sentBlocks.map((each) => sent(each as never)).join(""), "stays");
    },
  });
  const topic = toBase64Url(utf8("closed"));
  const stream = nodes.client().stream({ from: 1, topic });
  expect((await nodes.run(stream.next())).value?.height).toBe(1);
  const stop = new AbortController();
  void nodes.time.sleep(10_000).then(() => stop.abort());
  const rest = nodes.client().stream({ from: 2, topic, signal: stop.signal });
  await expect(nodes.run(rest.next())).rejects.toMatchObject({ code: "ABORTED" });
  expect(new Set(asked)).toEqual(new Set([topic]));
});

test("An event stream fails at a block without receipts, since its events would be missing", async () => {
  const { nodes, app } = shopClient([{ ...withEvents(1, [pay("a")]), receipts: null }]);
  await expect(nodes.run(app.events({ from: 1 }).next())).rejects.toMatchObject({ code: "RECEIPTS_MISSING" });
});

test.each<[object, number, string[]]>([
  [{ name: "payed" }, 0, ["shop has no event payed at present; it has paid, closed"]],
  [{ name: "paid", from: 4 }, 0, []],
  [{ where: { notes: undefined } }, 4, ["where.notes is undefined, so only events without this field match"]],
  [{ where: { amount: "5" } }, 0, ["where.amount is a string, but in the event paid it has the type number"]],
  [{ name: "paid", where: { too: "a" } }, 0, ["where.too is no field of the first event paid; it has amount, to"]],
  [{ where: { to: "nobody" } }, 0, []],
])(
  "Only a filter that looks like a mistake gives a warning, and its stream goes on: %o",
  async (filter, count, expected) => {
    const { nodes } = shopClient();
    const [seen, warnings, stop] = [[] as unknown[], [] as string[], new AbortController()];
    const app = nodes.client().for<Shop>("shop", { onWarning: (each) => void warnings.push(each) });
    const read = async () => {
      for await (const each of app.events({ from: 1, ...filter, signal: stop.signal })) seen.push(each);
    };
    void nodes.time.sleep(3_000).then(() => stop.abort());
    await expect(nodes.run(read())).rejects.toMatchObject({ code: "ABORTED" });
    expect([seen.length, warnings]).toEqual([count, expected]);
  },
);

test.each<[string, (client: CairnClient, signal: AbortSignal) => AsyncGenerator<unknown>, string | undefined]>([
  [
    "an unknown topic",
    (client, signal) => client.stream({ from: 4, topic: toBase64Url(utf8("payed")), signal }),
    "no event payed",
  ],
  [
    "a known topic",
    (client, signal) => client.stream({ from: 4, topic: toBase64Url(utf8("paid")), signal }),
    undefined,
  ],
  ["keys", (client, signal) => client.watch("a", { from: 4, signal }), "the application shop, which has no keys"],
])("A silent stream of %s on an application's chain warns only if nothing can match", async (_, open, warning) => {
  const { nodes } = shopClient();
  const [warn, stop] = [vi.spyOn(console, "warn").mockReturnValue(), new AbortController()];
  onTestFinished(() => warn.mockRestore());
  void nodes.time.sleep(3_000).then(() => stop.abort());
  await expect(nodes.run(open(nodes.client(), stop.signal).next())).rejects.toMatchObject({ code: "ABORTED" });
  expect(warn.mock.calls).toEqual(warning === undefined ? [] : [[expect.stringContaining(warning)]]);
});

test("The client passes on a node's warning about the key of a history", async () => {
  const nodes = new VirtualNodes({
    a: ({ path }) => {
      const genesis = { name: "test", producers: [], application: { name: "shop" } };
      const answer = json(path === "/v1/genesis" ? genesis : { versions: [], height: 1, warning: "key 7 is a number" });
      answer.headers.set("cairn-chain", CHAIN);
      return answer;
    },
  });
  const onWarning = vi.fn<(warning: string) => void>();
  expect(await nodes.run(nodes.client().for("shop", { onWarning }).asOf("bills", 7, { height: 1 }))).toBeUndefined();
  expect(onWarning.mock.calls).toEqual([["key 7 is a number"]]);
});
