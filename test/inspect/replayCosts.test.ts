/** A replay holds little in memory although small transactions write much, and executes isolated code once. */
import { expect, onTestFinished, test, vi } from "vitest";
import type { Application } from "../../chain/execution/application.ts";
import { DuplicateWindow } from "../../chain/execution/duplicateWindow.ts";
import { makeInitialSetsHistory } from "../../chain/producers/producerSets.ts";
import { restoreState } from "../../consensus/replica/restoreState.ts";
import { replay } from "../../src/inspect/replay/replay.ts";
import { DerivedStore } from "../../src/storage/derived/derivedStore.ts";
import { MemoryState } from "../fixtures/memoryLedger.ts";
import { makeTransaction, naiveChild, naiveGenesis, testGenesis } from "../fixtures/naiveChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { toyApplication } from "../fixtures/toyApplication.ts";

const MIB = 2 ** 20;
const BLOCKS = 140;
const genesis = { ...testGenesis({ executionBytes: 4 * MIB }), initialState: { large: "x".repeat(MIB) } };
const chain = [naiveGenesis(genesis)];
for (let n = 1; n <= BLOCKS; n++)
  chain.push(naiveChild(genesis, chain.at(-1)!, { transactions: [makeTransaction("copy large large", n)] }));

function replayChain(application: Application, committed: number, uncommitted = 0) {
  return replay(
    { genesis, application, dir: scratchDirectory() },
    () => chain.slice(1, committed + 1).map(({ block }) => ({ block })),
    {
      ignoresSignatures: true,
      async onEnd(run) {
        for (const { block } of chain.slice(committed + 1, committed + uncommitted + 1))
          await run.add({ block }, false);
      },
    },
  );
}

test("A command writes its state after every 16 MiB of writes", async () => {
  const spy = vi.spyOn(DerivedStore.prototype, "apply");
  onTestFinished(() => spy.mockRestore());
  await replayChain(toyApplication, 40);
  expect(spy.mock.calls.map(([{ height }]) => height)).toEqual([0, 16, 32, 40]);
});

test("A node that rebuilds its state writes it after every 16 MiB of writes", () => {
  const reader = new MemoryState();
  const heights: number[] = [];
  const flushes = restoreState({
    genesis,
    application: toyApplication,
    reader,
    appliedHeight: -1,
    irreversibleHeight: 40,
    readBlock: (height) => chain[height]!.block,
    duplicates: new DuplicateWindow(1),
    producerSets: makeInitialSetsHistory(genesis.configuration),
  });
  for (const { height, changes } of flushes) {
    reader.apply(changes);
    heights.push(height);
  }
  expect(heights).toEqual([0, 16, 32, 40]);
});

test("Uncommitted blocks are executed only while their results fit into memory, and the report says so", async () => {
  expect((await replayChain(toyApplication, 0, BLOCKS)).checks).toEqual([
    { kind: "executed", from: 1, to: 128 },
    { kind: "signatures", from: 129, to: BLOCKS },
  ]);
});

test("Isolated code is executed once, and trusted code twice", async () => {
  for (const [usedSteps, times] of [
    [() => 0, 1],
    [undefined, 2],
  ] as const) {
    const application = { ...toyApplication, usedSteps };
    const spy = vi.spyOn(application, "execute");
    await replayChain(application, 1);
    expect(spy).toHaveBeenCalledTimes(times);
  }
});
