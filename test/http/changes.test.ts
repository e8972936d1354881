import { expect, test } from "vitest";
import { z } from "zod";
import { fromBase64Url } from "../../base/base64url.ts";
import { fromBinaryString, utf8 } from "../../base/bytes.ts";
import { application, collection } from "../../src/application/index.ts";
import { encodeKey } from "../../src/application/key.ts";
import type { ChangesPlace } from "../../src/storage/types.ts";
import { packChanges } from "../../src/storage/derived/derivedWritePacking.ts";
import { appOf, FakeNode, testGenesis } from "./fakeNode.ts";

const TICKETS = application("tickets", { byId: collection<object>(), byOwner: collection<number, [string, number]>() });

function makeNode(next?: ChangesPlace): FakeNode {
  const node = new FakeNode(testGenesis({ application: { name: "tickets", initialState: {} } }));
  node.description = TICKETS.describe();
  const change = (key: string, value: string | null) => ({
    key: fromBinaryString(key),
    value: value === null ? null : utf8(value),
  });
  const changes = packChanges([
    change(`byId\0${encodeKey("\ufeffa\0")}`, '{"title":"ü"}'),
    change(`byOwner\0${encodeKey(["ann", 2])}`, null),
  ]);
  node.changesPage = { height: 7, changes, next };
  return node;
}

test("GET /v1/changes names collection and key of each change, and its value unless the entry was deleted", async () => {
  const node = makeNode();
  const answer = await (await appOf(node)).inject("/v1/changes?after=5");
  expect(answer.json()).toEqual({
    entries: [
      { collection: "byId", key: "\ufeffa\0", value: { title: "ü" } },
      { collection: "byOwner", key: ["ann", 2] },
    ],
    height: 7,
    next: null,
    after: `7@${node.chainId.slice(0, 16)}`,
  });
  expect(node.asked).toEqual([{ kind: "changes", above: 5 }]);
});

test("GET /v1/changes names no conversion that the code does not describe, so that SQL columns stay", async () => {
  const node = makeNode();
  node.changesPage = { ...node.changesPage!, version: 2 };
  const app = await appOf(node);
  expect((await app.inject("/v1/changes")).json().convertedBy).toEqual({});
  node.description = TICKETS.nextVersion({}, { byId: (ticket) => ticket }).describe();
  expect((await app.inject("/v1/changes")).json().convertedBy).toEqual({ byId: 2 });
  Object.assign(node, { listOptionalFields: () => ({ byId: ["note"] }) });
  expect((await app.inject("/v1/changes")).json().optionalFields).toEqual({ byId: ["note"] });
});

test("GET /v1/changes calls no list of fields complete while the code has a later version than the entries", async () => {
  const node = makeNode();
  node.changesPage = { ...node.changesPage!, version: 2 };
  const second = TICKETS.nextVersion({}, { byId: (ticket) => ticket });
  const byId = collection(z.object({ id: z.string() }));
  node.description = second.nextVersion({ byId }, { byId: () => ({ id: "" }) }).describe();
  Object.assign(node, { listOptionalFields: () => ({ byId: [] }) });
  const { optionalFields, partlyDescribed } = (await (await appOf(node)).inject("/v1/changes")).json();
  expect([optionalFields, partlyDescribed]).toEqual([undefined, ["byId"]]);
});

test("GET /v1/changes lists the fields of the collections that have a schema", async () => {
  const part = z.object({ n: z.int() }).meta({ id: "part" });
  const lot = z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("sale"), size: z.int().nullable(), isOpen: z.boolean().optional(), part }),
    z.object({ kind: z.enum(["gift"]), size: z.number(), either: z.string().or(z.int()) }),
  ]);
  const node = makeNode();
  node.description = application("lots", {
    lots: collection(lot),
    parts: collection(part),
    plain: collection(),
  }).describe();
  expect((await (await appOf(node)).inject("/v1/changes")).json().fields).toEqual({
    lots: { kind: "string", size: "number", isOpen: "boolean", part: "json", either: "json" },
    parts: { n: "number" },
  });
});

test("GET /v1/changes continues after a cursor of its own chain, and refuses that of another", async () => {
  const node = makeNode();
  const app = await appOf(node);
  await app.inject(`/v1/changes?after=6@${node.chainId.slice(0, 16)}`);
  const refused = await app.inject(`/v1/changes?after=5@${"0".repeat(16)}`);
  expect([refused.json().error.code, node.asked]).toEqual(["OTHER_CHAIN", [{ kind: "changes", above: 6 }]]);
});

test.each<ChangesPlace>([
  { kind: "entries", since: 5, after: fromBase64Url("AP8B") as Uint8Array },
  { kind: "changes", above: 5, offset: 77 },
])("The cursor of a page of changes leads to the next page: %j", async (place) => {
  const node = makeNode(place);
  const app = await appOf(node);
  const { next } = (await app.inject("/v1/changes")).json();
  await app.inject(`/v1/changes?cursor=${next}`);
  expect(node.asked).toEqual([{ kind: "entries" }, place]);
  const other = await (await appOf(makeNode())).inject(`/v1/changes?cursor=${next}`);
  expect([other.statusCode, other.json().error.code]).toEqual([410, "CHANGES_GONE"]);
});

test.each(["cursor=x", "cursor=000000000000.5", "cursor=.5~1", "after=-1", "after=x"])(
  "GET /v1/changes refuses an invalid position with a 400: %s",
  async (query) => {
    const answer = await (await appOf(makeNode())).inject(`/v1/changes?${query}`);
    expect([answer.statusCode, answer.json().error.code]).toEqual([400, "INVALID_REQUEST"]);
  },
);

test("GET /v1/changes answers CHANGES_GONE for pruned changes, and NO_COLLECTIONS for an application without any", async () => {
  const node = makeNode();
  node.changesPage = undefined;
  expect((await (await appOf(node)).inject("/v1/changes?after=1")).json().error.code).toBe("CHANGES_GONE");
  const answer = await (await appOf(new FakeNode())).inject("/v1/changes");
  expect([answer.statusCode, answer.json().error.code]).toEqual([404, "NO_COLLECTIONS"]);
});
