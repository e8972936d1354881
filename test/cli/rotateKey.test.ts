/** `cairn keys rotate` and `cairn wait`. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { findUnmetCondition } from "../../src/cli/operate/wait.ts";
import { type NodeKey, readNodeKey, writeNodeKey } from "../../src/directory/keys.ts";
import { makeChain, PRODUCER_KEYS, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { directoryOf, fillNode } from "../node/filledNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

test("Key rotation gives a stopped node a new key and keeps the old one, unless the other producers are no quorum", async () => {
  const root = scratchDirectory();
  const dir = join(root, "node");
  await fillNode(dir, 6);
  const old = directoryOf(dir).key.publicKey;
  const refused = await answerOf(["keys", "rotate", "node"], root);
  expect([refused.status, refused.err]).toEqual([1, expect.stringContaining("are not a quorum without this producer")]);
  expect(directoryOf(dir).key.publicKey).toBe(old);
  const { status, out } = await answerOf(["keys", "rotate", "node", "--force", "--json"], root);
  const { key, formerFile, replace } = JSON.parse(out);
  expect([status, directoryOf(dir).key.publicKey]).toEqual([0, key]);
  expect(replace).toBe(`${old.slice(0, 12)}=${key},node0,${directoryOf(dir).config.p2p.listen}`);
  expect(readNodeKey(join(root, formerFile))).toMatchObject({ ok: true, value: { publicKey: old } });
  expect([statSync(join(dir, "node.key")).mode & 0o777, existsSync(join(dir, "node.key.cairn-new"))]).toEqual([
    0o600,
    false,
  ]);
  const again = JSON.parse((await answerOf(["keys", "rotate", "node", "--json"], root)).out);
  expect([again.former, again.replace]).toEqual([key, undefined]);
});

test("Key rotation uses the current engine's quorum", async () => {
  const root = scratchDirectory();
  const change = { height: 9, producers: [0, 1, 2], engine: "bft" } as const;
  await makeChain(join(root, "node"), { ...SMALL_CHAIN, reversible: 0, blocks: 16, changes: [change] });
  expect(writeNodeKey(join(root, "node/node.key"), PRODUCER_KEYS.raft[0] as NodeKey).ok).toBe(true);
  const { status, err } = await answerOf(["keys", "rotate", "node"], root);
  expect([status, err]).toEqual([
    1,
    expect.stringContaining("the other 2 producers are not a quorum without this producer, 3"),
  ]);
});

test("cairn wait says what a node lacks to answer, to be synced, or to vote", () => {
  const status = (state: string, role: string, consensus: object) =>
    ({ node: { name: "a", role }, sync: { state }, consensus: { status: "follower", ...consensus } }) as never;
  const syncing = status("syncing", "producer", {});
  expect(findUnmetCondition("answers", syncing)).toBeUndefined();
  expect(findUnmetCondition("synced", syncing)).toBe("a is syncing");
  expect(findUnmetCondition("votes", syncing)).toBe("a is syncing");
  expect(findUnmetCondition("synced", status("synced", "follower", {}))).toBeUndefined();
  expect(findUnmetCondition("votes", status("synced", "follower", {}))).toContain("never votes");
  expect(findUnmetCondition("votes", status("synced", "producer", { notVotingBecause: "it is new" }))).toContain(
    "it is new",
  );
  expect(findUnmetCondition("votes", status("synced", "producer", { status: "recovering" }))).toBe("a is recovering");
  expect(findUnmetCondition("votes", status("synced", "producer", {}))).toBeUndefined();
  const settle = (producers: number, voting: number, spare: number) =>
    findUnmetCondition("settled", status("synced", "follower", { quorum: { producers, voting, spare } }));
  expect([settle(3, 3, 0), settle(7, 6, 1)]).toEqual([undefined, undefined]);
  expect([settle(3, 2, -1), settle(4, 3, 0)]).toEqual(["only 2 of 3 producers vote", "only 3 of 4 producers vote"]);
});
