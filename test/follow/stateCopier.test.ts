import { expect, test } from "vitest";
import { ClientError } from "../../src/client/index.ts";
import { StateCopier } from "../../src/follow/stateCopier.ts";
import { listSchemaFields } from "../../src/http/json/schemaFields.ts";

const GONE = "gone";
const lost = (query: string) => Array.from({ length: 32 }, () => [query, GONE]);
const page = (height: number, next: string | null = null, key = `of ${height}`) => ({
  entries: [{ collection: "items", key, value: 1 }],
  height,
  next,
});

/**
 * Copies the state of block `atLeast` from a node that gives these answers, by their queries. Each may be asked for once.
 * @returns what the tables were told
 */
async function copy(height: number | undefined, atLeast: number, answers: readonly [string, object | typeof GONE][]) {
  const left = [...answers];
  const told: string[] = [];
  const client = {
    get: async (path: string, _: unknown, isShape: (value: unknown) => boolean) => {
      const [query, answer] = left.shift() ?? [];
      expect(path).toBe(`/v1/changes${query}`);
      if (answer !== GONE && !isShape(answer)) throw new ClientError("ANSWER_INVALID", "no changes");
      if (answer !== GONE) return answer;
      throw new ClientError("REFUSED", "gone", { nodeCode: "CHANGES_GONE" });
    },
  };
  const tables = {
    height,
    begin: async () => void told.push("begin"),
    clear: async () => void told.push("clear"),
    put: async ([change]: readonly { put: readonly { key: string }[] }[]) => void told.push(`${change?.put[0]?.key}`),
  };
  const state = new StateCopier(
    client as never,
    tables as never,
    new AbortController().signal,
    async () => ({}),
    () => undefined,
  );
  const reached = await state.begin(atLeast);
  expect(left).toEqual([]);
  return { reached, told, isOpen: state.isOpen };
}

test("Tables that have the state of a block need nothing", async () => {
  expect(await copy(7, 7, [])).toEqual({ reached: 7, told: [], isOpen: false });
});

test("The first copy reads all entries, and then what has changed since", async () => {
  const { reached, told } = await copy(undefined, 5, [
    ["", page(5, "a")],
    ["?cursor=a", page(6, "b")],
    ["?cursor=b", page(8)],
  ]);
  expect([reached, told]).toEqual([8, ["begin", "clear", '["of 5"]', '["of 6"]', '["of 8"]']]);
});

test("Nothing is written before the node has the state of the block", async () => {
  const { reached, told } = await copy(4, 6, [
    ["?after=4", page(4)],
    ["?after=4", page(5)],
    ["?after=4", page(7)],
  ]);
  expect([reached, told]).toEqual([7, ["begin", '["of 7"]']]);
});

test("If the node does not know the changes any more, all entries are read", async () => {
  const { told } = await copy(4, 6, [
    ["?after=4", GONE],
    ["", page(6)],
  ]);
  expect(told).toEqual(["begin", "clear", '["of 6"]']);
});

test("If a cursor is lost, as with the node that made it, the same is read again from its beginning", async () => {
  const changes = await copy(4, 6, [["?after=4", page(6, "a")], ...lost("?cursor=a"), ["?after=4", page(7)]]);
  expect(changes.told).toEqual(["begin", '["of 6"]', '["of 7"]']);
  const all = await copy(4, 6, [["?after=4", GONE], ["", page(6, "a")], ...lost("?cursor=a"), ["", page(7)]]);
  expect(all.told).toEqual(["begin", "clear", '["of 6"]', "clear", '["of 7"]']);
});

test("Behind a load balancer, a cursor is sent until it reaches the node that made it", async () => {
  const { told } = await copy(undefined, 5, [
    ["", page(5, "a")],
    ["?cursor=a", GONE],
    ["?cursor=a", GONE],
    ["?cursor=a", page(6)],
  ]);
  expect(told).toEqual(["begin", "clear", '["of 5"]', '["of 6"]']);
});

test("A copy that loses its cursor again and again ends with a remedy", async () => {
  const round = [["", page(5, "a")], ...lost("?cursor=a")];
  await expect(copy(undefined, 5, [...round, ...round, ...round, ...round])).rejects.toThrow(
    /4 times.*--url of one node/,
  );
});

test("Tables with entries of a later block do not end with the state of a node that is behind", async () => {
  const { reached } = await copy(4, 6, [
    ["?after=4", page(9, "a")],
    ...lost("?cursor=a"),
    ["?after=4", page(7)],
    ["?after=7", page(9)],
  ]);
  expect(reached).toBe(9);
});

test.each([
  { collection: 'x" (a int); DROP TABLE blocks; --', key: "a" },
  { collection: "items", key: { a: 1 } },
  { collection: "items", key: ["a", ["b"]] },
  { collection: "items", key: "\ud83d" },
])("An answer with an entry that no collection has is refused: %j", async (entry) => {
  await expect(copy(undefined, 5, [["", { ...page(5), entries: [entry] }]])).rejects.toThrow("no changes");
});

test("A collection that an upgrade adds gets the names of its key", async () => {
  let collection = "items";
  const names: unknown[] = [];
  const client = { get: async () => ({ ...page(1), entries: [{ collection, key: "a", value: 1 }] }) };
  const tables = { height: 0, begin: () => undefined, put: ([{ keyNames }]) => names.push(keyNames) };
  const askKeyNames = async () => ({ [collection]: [`id of ${collection}`] });
  const state = new StateCopier(client as never, tables as never, new AbortController().signal, askKeyNames, () => 0);
  await state.begin(1);
  collection = "orders";
  await state.begin(1);
  expect(names).toEqual([["id of items"], ["id of orders"]]);
});

test("A field of one type is not mixed, although its column is JSON", async () => {
  const described = listSchemaFields({ items: { properties: { extra: { type: "array" } } } });
  const client = { get: async () => ({ ...page(1), fields: { items: { extra: "json", n: "number" } }, ...described }) };
  const found: unknown[] = [];
  const tables = { height: 0, begin: () => undefined, put: ([{ mixed }]) => found.push(mixed) };
  const { signal } = new AbortController();
  await new StateCopier(
    client as never,
    tables as never,
    signal,
    async () => ({}),
    () => 0,
  ).begin(1);
  expect(found).toEqual([[]]);
});
