import { expect, test } from "vitest";
import { SnapshotError } from "../../src/snapshot/snapshotFile.ts";
import { utf8 } from "../../base/bytes.ts";
import { appOf, FakeNode } from "./fakeNode.ts";

test("A HEAD request for a snapshot does not read the state", async () => {
  const node = new FakeNode();
  node.snapshot = () => {
    throw new Error("read");
  };
  const { statusCode, body } = await (await appOf(node)).inject({ method: "HEAD", url: "/v1/snapshot" });
  expect([statusCode, body]).toEqual([200, ""]);
});

test("A node without a state says why there is no snapshot, and gives one later", async () => {
  const node = new FakeNode();
  const give = node.snapshot.bind(node);
  node.snapshot = async function* () {
    yield* [];
    throw new SnapshotError("the node has no blocks yet");
  };
  const app = await appOf(node);
  const refused = await app.inject("/v1/snapshot");
  expect([refused.statusCode, refused.json()]).toEqual([
    409,
    { error: { code: "NO_SNAPSHOT", message: "the node has no blocks yet" } },
  ]);
  node.snapshot = give;
  expect((await app.inject("/v1/snapshot")).body).toBe("a snapshot");
});

test("A second snapshot at the same time is refused for now", async () => {
  const node = new FakeNode();
  const { promise, resolve } = Promise.withResolvers<undefined>();
  node.snapshot = async function* () {
    yield utf8("a ");
    await promise;
    yield utf8("snapshot");
  };
  const app = await appOf(node);
  const [first, second] = [app.inject("/v1/snapshot").then(({ body }) => body), app.inject("/v1/snapshot")];
  expect((await second).json()).toMatchObject({ error: { code: "BUSY" } });
  resolve(undefined);
  expect(await first).toBe("a snapshot");
  expect((await app.inject("/v1/snapshot")).body).toBe("a snapshot");
});
