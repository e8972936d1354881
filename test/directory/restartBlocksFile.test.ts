/** A producer that has started from an older disk knows its forgotten blocks by the first one that it made since. */
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { showsOtherOwnHistory } from "../../consensus/peers/twoHistories.ts";
import { RestartBlocks } from "../../src/directory/restartBlocksFile.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();

/** Makes blocks of view 2 with these times, from height 1 on. */
const chainOf = (...times: number[]) =>
  times.reduce(
    (parent, time, index) => ({ parent, block: { header: { height: index + 1, view: 2, time } } }),
    undefined,
  );

test("The first block after each start is remembered across restarts, but not for another chain", () => {
  const dir = mkdtempSync(join(root, "node-"));
  const first = new RestartBlocks(dir, "chain", { height: 1, time: 500 }, expect.unreachable);
  for (const times of [
    [10, 20],
    [10, 20, 600, 700],
    [10, 20, 600, 700, 800],
  ])
    first.onIrreversible(chainOf(...times));
  const second = new RestartBlocks(dir, "chain", { height: 5, time: 750 }, expect.unreachable);
  second.onIrreversible(chainOf(10, 20, 600, 700, 800, 900));
  expect(second.blocks.map(({ height }) => height)).toEqual([3, 6]);
  expect(new RestartBlocks(dir, "other", { height: 0, time: 0 }, expect.unreachable).blocks).toEqual([]);
});

test("A damaged file of restarts is reported, and does not stop the node", () => {
  const [dir, warn] = [mkdtempSync(join(root, "node-")), vi.fn()];
  writeFileSync(join(dir, "restart-blocks.json"), "{");
  expect(new RestartBlocks(dir, "chain", { height: 0, time: 0 }, warn).blocks).toEqual([]);
  expect(warn).toHaveBeenCalledOnce();
});

test.each([
  ["was made before the restart, above the restart's block", 30, 400, true],
  ["is below the restart's block", 2, 20, false],
  ["was made after the restart", 30, 900, false],
])("A producer that has pruned judges its commit that %s [S17]", (_, height, time, isForgotten) => {
  const own = {
    ledger: {
      committed: { height: 700, block: { header: { height: 700, view: 2, time: 9_000 } } },
      producerSets: { findKnownProducerSets: () => undefined },
    },
    options: {
      self: "self",
      blockLog: { getIdAt: () => undefined },
      listRestartBlocks: () => [{ height: 3, view: 2, time: 600 }],
    },
  };
  const certificate = { isFinal: true, id: "id", claims: [{ key: "self" }], header: { height, view: 2, time } };
  expect(showsOtherOwnHistory(own, certificate)).toBe(isForgotten);
});
