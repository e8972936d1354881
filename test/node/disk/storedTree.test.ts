/** A start reads the whole state only if state.db lacks a usable root of its tree. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it, vi } from "vitest";
import { State } from "../../../chain/state/state.ts";
import { openWriter } from "../../../src/storage/connection.ts";
import { STATE_FORMAT, getStateDbPath } from "../../../src/storage/derived/stateDatabase.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";
import { directoryOf, fillNode, startIn, transactionOf } from "../filledNode.ts";
import { createKvApplication } from "../../../src/kv/kv.ts";
import { withStateAfterLastBlock } from "../../../src/recovery/lastBlock.ts";
import { answerOf } from "../../fixtures/commandLine.ts";

const root = scratchDirectory();
const source = join(root, "source");
const entries = Object.fromEntries(Array.from({ length: 1_200 }, (_, i) => [`k${i}`, "1"]));
beforeAll(() => fillNode(source, 8, { "p2p.listen": "127.0.0.1:0" }, entries));

/** Starts a node, and commits a write. @returns whether it has built its tree from the state */
async function buildsTree(dir: string): Promise<boolean> {
  const grow = vi.spyOn(State.prototype, "buildTreeStep").mockClear();
  const node = await startIn(dir);
  try {
    const answers = await node.api.submit([transactionOf("k7", node.api.now() + 50_000)], "irreversible", 60_000);
    expect(JSON.stringify(answers)).toContain("irreversible");
  } finally {
    await node.stop();
  }
  return grow.mock.calls.length > 0;
}

it.each([
  ["no table", true, "DROP TABLE tree; DROP TABLE tree_log"],
  ["a damaged root", true, "UPDATE tree SET crc = crc + 1 WHERE id = 0; UPDATE tree_log SET crc = crc + 1"],
  ["wrong depths in other rows", false, "UPDATE tree SET content = CAST('1' || content AS BLOB) WHERE id > 0"],
])("With %s, the first start reads the whole state: %s; the second does not", async (name, builds, damage) => {
  const dir = join(root, name);
  cpSync(source, dir, { recursive: true });
  openWriter(getStateDbPath(dir), STATE_FORMAT.writer).exec(damage).close();
  expect([await buildsTree(dir), await buildsTree(dir)]).toEqual([builds, false]);
});

it.each([["snapshot", "--out"], ["backup"]])(
  "The first start after restoring a %s does not read the whole state",
  async (kind, ...flags) => {
    expect(await answerOf([kind, "create", "source", ...flags, kind], root)).toMatchObject({ status: 0 });
    const dir = join(root, `from-${kind}`);
    expect(
      await answerOf(
        [kind, "restore", kind, dir, "--genesis", "source/genesis.json", "--listen", await reserveAddress()],
        root,
      ),
    ).toMatchObject({
      status: 0,
    });
    const grow = vi.spyOn(State.prototype, "buildTreeStep").mockClear();
    await (await startIn(dir)).stop();
    expect(grow).not.toHaveBeenCalled();
  },
);

it("A recovery finds a damaged entry under a good tree, which the new chain would otherwise inherit", async () => {
  const dir = join(root, "recovered");
  cpSync(source, dir, { recursive: true });
  const damage = "DELETE FROM state WHERE key = (SELECT max(key) FROM state)";
  openWriter(getStateDbPath(dir), STATE_FORMAT.writer).exec(damage).close();
  await expect(withStateAfterLastBlock(directoryOf(dir), createKvApplication(), vi.fn(), () => 0)).rejects.toThrow(
    "state.db is damaged",
  );
});
