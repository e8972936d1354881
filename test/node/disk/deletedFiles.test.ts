/** docs/reference/directory.md says which files of a stopped node may be deleted. That holds with all settings of its storage. */
import { cpSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import type { Config } from "../../../src/directory/config.ts";
import { startNode } from "../../../src/node/startNode.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { deleteBlocks } from "../../fixtures/deleteBlocks.ts";
import { directoryOf, fillNode, snapshotOf } from "../filledNode.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const BLOCKS = 240;
const DELETABLE = ["state.db", "index.db", "known-peers.json"];
const root = scratchDirectory();
const source = join(root, "source");

/** The node has deleted old blocks, and has a snapshot in their place. */
beforeAll(async () => {
  await fillNode(source, BLOCKS);
  mkdirSync(join(source, "snapshots"));
  const { firstHeight } = snapshotOf(source, BLOCKS, join(source, "snapshots", `${BLOCKS}.snapshot`));
  expect(firstHeight).toBeGreaterThan(1);
  deleteBlocks(source, firstHeight);
});

const ON = { enabled: true };

type Storage = Pick<Config, "keepBlocks" | "snapshotEveryMs" | "index">;

async function runOnce(dir: string, storage: Storage): Promise<void> {
  const { config, ...read } = directoryOf(dir);
  const { keepBlocks: _, snapshotEveryMs: __, ...rest } = config;
  const onFatal = (error: Error): never => {
    throw error;
  };
  const node = await startNode({ ...read, config: { ...rest, ...storage }, dir, log: SILENT, onFatal });
  try {
    expect(node.api.status().irreversible.height).toBe(BLOCKS);
    expect(node.api.read(utf8("first"), "irreversible")).toBeDefined();
  } finally {
    await node.stop();
  }
}

test.each<[string, Storage]>([
  ["all blocks and no snapshots", { index: ON }],
  ["few blocks and no snapshots", { keepBlocks: 10, index: ON }],
  ["all blocks and snapshots", { snapshotEveryMs: 600_000, index: ON }],
  ["few blocks and snapshots", { keepBlocks: 10, snapshotEveryMs: 600_000, index: ON }],
  ["few blocks, snapshots and no index", { keepBlocks: 10, snapshotEveryMs: 600_000, index: { enabled: false } }],
])("A node that keeps %s starts without the files that may be deleted", { tags: ["release"] }, async (_, storage) => {
  const dir = join(root, "node");
  rmSync(dir, { recursive: true, force: true });
  cpSync(source, dir, { recursive: true });
  for (let round = 0; round < 2; round++) {
    await runOnce(dir, storage);
    for (const name of DELETABLE) rmSync(join(dir, name), { force: true });
    expect(existsSync(join(dir, "state.db"))).toBe(false);
  }
  await runOnce(dir, storage);
});
