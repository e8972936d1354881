import { describe, expect, test } from "vitest";
import { z } from "zod";
import { fromBinaryString } from "../../base/bytes.ts";
import { application, collection, type Key } from "../../src/application/index.ts";
import { toDeferredVersionsKey } from "../../src/application/history/pendingVersions.ts";
import { toHistoryStartKey } from "../../src/application/history/entryVersions.ts";
import { VERSION_KEY } from "../../src/application/indexes.ts";
import { encodeKey } from "../../src/application/key.ts";
import { encodePayload } from "../../src/application/json.ts";
import { contextOf } from "../fixtures/naiveChain.ts";
import { appOf, FakeNode, testGenesis } from "./fakeNode.ts";

const ANN = "ab".repeat(32);
const idOf = (height: number): string => String(height).repeat(64);
const ASSETS = application("assets", {
  assets: collection<unknown, Key>().versioned(),
  cars: collection().versioned(),
  authorNames: collection(),
}).operation("set", z.any(), ([name, key, value], state) => {
  const entries = state[name as "assets"];
  if (value === null) entries.delete(key);
  else entries.set(key, value);
});

/** A node whose state was written by these transactions, one in each block. */
function nodeWith(...transactions: readonly (readonly unknown[])[][]): FakeNode {
  return nodeOf({}, ...transactions);
}

function nodeOf(genesis: Record<string, unknown>, ...transactions: readonly (readonly unknown[])[][]): FakeNode {
  const node = new FakeNode(testGenesis({ time: 1, application: { name: "assets", initialState: {} }, ...genesis }));
  node.description = ASSETS.describe();
  const state = {
    get: (key: string) => node.state.get(key)?.value,
    range: () => [],
    put: (key: string, value: Uint8Array) => void node.state.set(key, { key: fromBinaryString(key), value }),
    delete: (key: string) => void node.state.delete(key),
  };
  ASSETS.initialize(null, state, 1);
  for (const [index, writes] of transactions.entries()) {
    const context = {
      ...contextOf(index + 1, 1_000 * (index + 1), 1),
      author: ANN,
      transactionId: () => idOf(index + 1),
    };
    ASSETS.execute(encodePayload(writes.map((set) => ({ set }))), state, context);
  }
  return node;
}

const NODE = nodeWith(
  [
    ["assets", "a", 1],
    ["authorNames", ANN, { name: "ann" }],
  ],
  [["assets", "a", 2]],
  [
    ["cars", "z", 0],
    ["assets", "a", null],
    ["assets", ["b", 7], "new"],
  ],
);

async function get(url: string, node = NODE) {
  const answer = await (await appOf(node)).inject(url);
  return { status: answer.statusCode, ...answer.json() };
}

describe("The history of an entry", () => {
  const HISTORY = '/v1/collections/assets/history?key="a"';

  test("comes in pages, with the names of the authors", async () => {
    expect(await get(`${HISTORY}&limit=2`)).toMatchObject({
      versions: [
        { number: 3, deleted: true, transaction: idOf(3), authorName: "ann" },
        { number: 2, value: 2 },
      ],
      count: 3,
      next: 2,
    });
    expect(await get(`${HISTORY}&limit=2&before=2`)).toMatchObject({ versions: [{ value: 1 }], next: null });
    expect(await get("/v1/collections")).toMatchObject({ versioned: ["assets", "cars"] });
  });

  test.each([
    ["time=2999", [{ value: 2 }]],
    ["time=1970-01-01T01:00:01%2B01:00", [{ value: 1 }]],
    ["height=0", []],
  ])("begins with the version that was in force at %s", async (moment, versions) => {
    expect(await get(`${HISTORY}&limit=1&${moment}`)).toMatchObject({ versions });
  });

  test.each([
    [`${HISTORY}&time=Tuesday`, "INVALID_REQUEST"],
    [`${HISTORY}&height=1000`, "BEHIND"],
    ["/v1/collections/assets/history?key=a", "INVALID_REQUEST"],
    ['/v1/collections/authorNames/history?key="a"', "NO_HISTORY"],
  ])("is refused for %s", async (url, code) => {
    expect(await get(url)).toMatchObject({ error: { code } });
  });

  test("has a warning if the key has another form than all keys that ever existed", async () => {
    const node = nodeWith([["assets", 7, 1]], [["assets", 7, null]]);
    const warn = async (query: string) => (await get(`/v1/collections/assets${query}`, node)).warning;
    expect(await warn('/history?key="7"')).toBe(
      'key "7" is a string, but the nearest keys of assets begin with a number: write 7',
    );
    expect(await warn("?height=0&prefix=7")).toContain('prefix "7" is a string');
    expect(await warn("/history?key=8")).toBeUndefined();
  });

  test("ends a page at 8 MiB", async () => {
    const node = nodeWith(...Array.from("abcdefghi", (letter) => [["assets", "a", letter.repeat(1024 * 1024)]]));
    const { versions, next } = await get(HISTORY, node);
    expect([versions.length, next]).toEqual([8, 2]);
  });
});

test("A time in seconds is refused", async () => {
  const node = nodeOf({ time: Date.UTC(2026, 0) }, [["assets", "a", 1]]);
  for (const path of ['/history?key="a"&', "?"])
    expect((await get(`/v1/collections/assets${path}time=1800000000`, node)).error.message).toContain("not in seconds");
});

describe("After two recoveries", () => {
  const EARLIER = "ee".repeat(32);
  const state = { parts: 1, root: EARLIER };
  // The first chain has kept two blocks, and so has the second. Each block has written its height as operations see it.
  const continues = { chainId: EARLIER, height: 2, id: EARLIER, applicationHeight: 4, state };
  const node = nodeOf(
    { continues, application: { name: "assets" } },
    ...[1, 2, 3, 4, 5, 6].map((height) => [["assets", "a", height]]),
  );
  for (let i = 0; i < 2; i++) node.add();
  node.finalize();
  const read = async (query: string) => {
    const [one, all] = [
      await get(`/v1/collections/assets/history?key="a"&${query}`, node),
      await get(`/v1/collections/assets?${query}`, node),
    ];
    return [one.error?.code ?? one.versions[0].value, all.error?.code ?? all.entries[0].value];
  };

  test.each([
    ["height=1", "AMBIGUOUS_HEIGHT"],
    ["height=5", "AMBIGUOUS_HEIGHT"],
    ["height=1&chainId=OWN", 5],
    ["height=3&chainId=OWN", "BEHIND"],
    ["height=1&chainId=EARLIER", 3],
    ["height=3&chainId=EARLIER", "OTHER_CHAIN"],
    [`height=1&chainId=${ANN}`, "OTHER_CHAIN"],
    ["applicationHeight=1", 1],
    ["applicationHeight=5", 5],
    ["applicationHeight=5&height=5", "INVALID_REQUEST"],
    ["chainId=OWN", "INVALID_REQUEST"],
  ])("%s gives %s", async (query, expected) => {
    expect(await read(query.replace("OWN", node.chainId).replace("EARLIER", EARLIER))).toEqual([expected, expected]);
  });

  test("a time after a reset of the clock finds the versions that the earlier chain has dated later", async () => {
    const reset = nodeOf(
      { continues, time: 2_500, application: { name: "assets" } },
      ...[1, 2, 3, 4].map((height) => [["assets", "a", height]]),
    );
    const readAt = async (time: number) => (await get(`/v1/collections/assets?time=${time}`, reset)).entries[0].value;
    expect([await readAt(2_499), await readAt(2_500)]).toEqual([2, 4]);
  });

  test("a version names its block as that block's chain counts", async () => {
    const { versions } = await get('/v1/collections/assets/history?key="a"', node);
    expect(versions.map(({ height, block }: Record<string, unknown>) => [height, block])).toEqual([
      [6, { chainId: node.chainId, height: 2 }],
      [5, { chainId: node.chainId, height: 1 }],
      [4, { chainId: EARLIER, height: 2 }],
      [3, { chainId: EARLIER, height: 1 }],
      [2, undefined],
      [1, undefined],
    ]);
  });
});

describe("A collection as it was", () => {
  const LIST = "/v1/collections/assets?";
  const keys = Array.from({ length: 40 }, (_, key) => key);
  const blocks = [
    keys.map((key) => ["assets", key, "old"]),
    keys.map((key) => ["assets", key, key % 2 ? null : "new"]),
  ];
  const commit = (node: FakeNode, count: number): FakeNode => {
    for (let i = 0; i < count; i++) node.add();
    node.finalize();
    return node;
  };
  const put = (node: FakeNode, key: string, text: string) =>
    node.state.set(key, { key: fromBinaryString(key), value: fromBinaryString(text) });
  async function list(query: string, node: FakeNode, cursor?: string): Promise<unknown[]> {
    const { entries, next } = await get(`${LIST}${query}${cursor === undefined ? "" : `&cursor=${cursor}`}`, node);
    return next === null ? entries : [...entries, ...(await list(query, node, next))];
  }
  const old = keys.map((key) => ({ key, value: "old", version: 1 }));

  test("An earlier state has the entries that were deleted since, and none that were deleted or not yet made", async () => {
    const node = commit(nodeWith(...blocks), 2);
    expect(await list("time=1999&limit=17", node)).toEqual(old);
    expect(await list("height=2", node)).toEqual(
      keys.filter((key) => key % 2 === 0).map((key) => ({ key, value: "new", version: 2 })),
    );
    expect(await list("time=999", node)).toEqual([]);
    expect(await list("height=1&value=7", node)).toEqual([old[7]]);
  });

  test("All pages are of one state and one version of the application, also for a time in the future", async () => {
    const query = "time=9000&limit=10";
    const { entries, next } = await get(LIST + query, commit(nodeWith(...blocks.slice(0, 1)), 1));
    const later = commit(nodeWith(...blocks), 2);
    expect([...entries, ...(await list(query, later, next))]).toEqual(old);
    put(later, VERSION_KEY, "2");
    Object.assign(later, { ask: () => ({ ok: false, error: { code: "UNKNOWN_QUERY", message: "" } }) });
    expect((await get(`${LIST}${query}&cursor=${next}`, later)).error.message).toContain("upgraded");
  });

  test("The application is asked for an entry whose first version a migration has yet to write", async () => {
    const node = commit(nodeWith([["assets", "a", 1]]), 1);
    put(node, toDeferredVersionsKey("assets"), "{}");
    put(node, `assets\0${encodeKey("b")}`, "2");
    Object.assign(node, {
      ask: () => ({ ok: true, value: { versions: [{ number: 1, value: 1, converted: { value: 100 } }], count: 1 } }),
    });
    expect(await list("height=1", node)).toEqual(["a", "b"].map((key) => ({ key, value: 100, version: 1 })));
  });

  test.each([
    ["assets?height=9", "BEHIND"],
    ["assets?time=1&proof=true", "INVALID_REQUEST"],
    ["assets?time=1&cursor=AA", "INVALID_REQUEST"],
    ["authorNames?time=1", "NO_HISTORY"],
    ["cars?time=1", "BEFORE_HISTORY"],
  ])("The list %s is refused", async (path, code) => {
    const node = nodeWith();
    put(node, toHistoryStartKey("cars"), '{"height":0,"time":5}');
    expect(await get(`/v1/collections/${path}`, node)).toMatchObject({ error: { code } });
  });
});

test("The changes of a transaction come in pages, with the values before and after", async () => {
  const url = `/v1/transactions/${idOf(3)}/changes?limit=2`;
  const { changes, next } = await get(url);
  expect(changes).toEqual([
    { collection: "assets", key: "a", number: 3, before: 2 },
    { collection: "assets", key: ["b", 7], number: 1, after: "new" },
  ]);
  expect(await get(`${url}&cursor=${next}`)).toMatchObject({
    changes: [{ collection: "cars", after: 0 }],
    next: null,
  });
  expect(await get(`/v1/transactions/${idOf(9)}/changes`)).toMatchObject({ changes: [], next: null });
});
