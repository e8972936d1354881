import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { BANNED_PEERS, OperatorBlocklist, REJECTED_BLOCKS } from "../../src/directory/operatorBlocklist.ts";
import { appOf, FakeNode, PRODUCER } from "../http/fakeNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();
const [A, B] = ["a".repeat(64), "b".repeat(64)] as [string, string];

test.each([REJECTED_BLOCKS, BANNED_PEERS])(
  "$what: a decision is kept for the next start, and a damaged list is an error",
  (kind) => {
    const list = OperatorBlocklist.open(kind, dir);
    list.add(A);
    list.add(B);
    list.remove(A);
    expect(OperatorBlocklist.open(kind, dir).ids).toEqual([B]);
    writeFileSync(join(dir, kind.file), JSON.stringify({ [kind.field]: ["x"] }));
    expect(() => OperatorBlocklist.open(kind, dir)).toThrow(`${kind.file} is not a list of ${kind.what}`);
  },
);

test("HTTP rejects, lists and accepts blocks: 409 for an irreversible one, 400 for a wrong id, 401 without the token", async () => {
  const node = new FakeNode();
  const app = await appOf(node, "secret");
  const headers = { authorization: "Bearer secret" };
  const post = async (path: string) => (await app.inject({ method: "POST", url: path, headers })).statusCode;
  expect(await post(`/v1/blocks/${A}/reject`)).toBe(200);
  expect((await app.inject("/v1/blocks/rejected")).json()).toEqual({ rejected: [A] });
  expect(await post(`/v1/blocks/${A}/accept`)).toBe(200);
  expect((await app.inject("/v1/blocks/rejected")).json()).toEqual({ rejected: [] });
  expect(await post(`/v1/blocks/${node.head.id}/reject`)).toBe(409);
  expect(await post("/v1/blocks/12/reject")).toBe(400);
  expect((await app.inject({ method: "POST", url: `/v1/blocks/${A}/reject` })).statusCode).toBe(401);
});

test("HTTP switches peers off and on: 409 for the node itself, 400 for a wrong key, 401 without the token", async () => {
  const node = new FakeNode();
  const app = await appOf(node, "secret");
  const headers = { authorization: "Bearer secret" };
  const post = (path: string) => app.inject({ method: "POST", url: path, headers });
  for (const word of ["off", "off", "on", "on"]) {
    expect((await post(`/v1/peers/${A}/${word}`)).json()).toEqual({ key: A, off: word === "off" });
    expect((await app.inject("/v1/peers")).json()).toEqual({ peers: [], off: word === "off" ? [{ key: A }] : [] });
  }
  expect((await post(`/v1/peers/${PRODUCER}/off`)).json()).toMatchObject({ error: { code: "PEER_IS_SELF" } });
  expect((await post("/v1/peers/node1/off")).statusCode).toBe(400);
  expect((await app.inject({ method: "POST", url: `/v1/peers/${A}/off` })).statusCode).toBe(401);
});
