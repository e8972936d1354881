/** Replays of chains whose scheduled calls differ after an edit. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { z } from "zod";
import type { Block } from "../../chain/block/block.ts";
import { application, collection, onlyScheduled } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { CALL_BLOCKS_MAX } from "../../src/node/devClock.ts";
import { makeProject, signPayload } from "../../tools/bench/project.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { openDirectory } from "../../tools/network/offlineChain.ts";
import { NetworkProcesses } from "../../tools/network/processes.ts";
import { BlockReplay } from "../../tools/network/replayBlocks.ts";
import { readIrreversibleBlocks } from "../../tools/network/compareStoppedNodes.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const START = 1_700_000_000_000;
const HOUR_MS = 3_600_000;
/** A new directory needs the application as a file. */
const FOUNDING = makeProject(
  scratchDirectory(),
  'import { application } from "cairn-ledger/application"; export default application("runs", {});',
);
/** Times and operations of the chain before an edit. Its call runs a little late, as on a node. */
const FIRST_BLOCKS = [[START, "begin"], [START + HOUR_MS + 7], [START + 10 * HOUR_MS, "look", "look", "look"]] as const;

/** Replays blocks with code that schedules some calls. @returns the new blocks, and the runs that each `look` has seen */
async function replay(blocks: readonly Block[] | undefined, { afterMs = HOUR_MS, calls = 1, repeats = false } = {}) {
  const seen: number[] = [];
  const code = application("runs", { runs: collection<number>() })
    .operation("begin", z.object({}), (_, __, { schedule, time }) => {
      for (let call = 0; call < calls; call++) schedule(`run/${call}`, time + afterMs, "run", {}, { deadline: true });
    })
    .operation("run", z.object({}), onlyScheduled, (_, { runs }, { schedule, time }) => {
      runs.set("all", (runs.get("all") ?? 0) + 1);
      if (repeats) schedule("run", time + afterMs, "run", {});
    })
    .operation("look", z.object({}), (_, { runs }) => void seen.push(runs.get("all") ?? 0));
  const root = scratchDirectory();
  const plan = {
    producers: 1,
    followers: 0,
    basePort: 26_600,
    time: START - 60_000,
    limits: { blockTransactions: 10 },
  };
  NetworkProcesses.create({ ...plan, dir: root, application: FOUNDING, isDevelopment: true });
  const { dir, genesis, key } = openDirectory(join(root, "node0"));
  const sign = (name: string, time: number) =>
    signPayload(genesis.chainId, key, encodePayload({ [name]: {} }), time + 30_000).bytes;
  const filler = await OfflineChainBuilder.open({ dir, genesis, application: code, keys: [key], view: 1 });
  try {
    if (blocks === undefined) {
      const made = FIRST_BLOCKS.map(([time, ...names]) =>
        filler.makeBlock(0, () => names.map((name) => sign(name, time)), time),
      );
      await filler.commitBlocks(made, true);
    } else {
      const replayed = new BlockReplay(filler);
      for (const block of blocks) await replayed.replayBlock(block);
      await replayed.end();
    }
  } finally {
    await filler.close();
  }
  return { seen, blocks: [...readIrreversibleBlocks(dir)] };
}

const { blocks: original } = await replay(undefined);
const listPlaces = (blocks: readonly Block[]) =>
  blocks.map(({ header, transactions }) => [header.time, transactions.count]);

test("A replay with unchanged code leaves every call and transaction in its place", async () => {
  expect(listPlaces((await replay(original)).blocks)).toEqual(listPlaces(original));
});

test.each([
  ["is gone", { calls: 0 }, 0],
  ["is due later", { afterMs: 20 * HOUR_MS }, 0],
  ["is due earlier", { afterMs: 1_000 }, 1],
  ["repeats", { afterMs: 3 * HOUR_MS, repeats: true }, 3],
  ["has become so many that the transactions need another block", { afterMs: 10 * HOUR_MS, calls: 9 }, 9],
  ["repeats too often to run each time", { afterMs: 1_000, repeats: true }, CALL_BLOCKS_MAX + 2],
])(
  "A replay keeps all transactions, and does not shorten the chain, if a call %s",
  { tags: ["release"] },
  async (_, edit, runs) => {
    const { seen, blocks } = await replay(original, edit);
    expect(seen).toEqual([runs, runs, runs]);
    expect(blocks.length).toBeGreaterThanOrEqual(original.length);
  },
);
