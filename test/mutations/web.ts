/** Deliberate faults in queries and live queries (docs/guides/web.md). */
import type { MutationSpec } from "./runner.ts";

const TIME_SHARE = {
  tag: "web",
  file: "src/http/guards/timeSliceScheduler.ts",
  tests: ["test/http/timeShare.test.ts"],
};

export const WEB: readonly MutationSpec[] = [
  {
    tag: "history",
    name: "the pages of an earlier state have different heights",
    file: "src/http/history/historicalEntries.ts",
    find: "fixed ?? newest",
    replace: "query.height ?? newest",
    tests: ["test/http/versions.test.ts"],
  },
  {
    ...TIME_SHARE,
    name: "slow live queries take all of a node's time",
    file: "src/http/live/liveQueryRunner.ts",
    find: "await this.#context.readers.run(this, step, ({ done, value }) => !done && value === undefined)",
    replace: "await eventLoop(step())",
  },
  {
    tag: "web",
    name: "an answer is reused after a block has changed its reads",
    file: "src/node/queries/queryResultCache.ts",
    find: "later.some((change) => invalidatesReads(change, answer.reads))",
    replace: "later.length < 0",
    tests: ["test/node/queries/queryResultCache.test.ts"],
  },
  {
    tag: "web",
    name: "an answer is reused for the head of another branch",
    file: "src/node/queries/queryResultCache.ts",
    find: "this.#changeToTip?.id !== tip.id",
    replace: "this.#changeToTip === undefined",
    tests: ["test/node/queries/queryResultCache.test.ts"],
  },
  {
    tag: "web",
    name: "batched queries take lines from an incomplete answer",
    file: "src/client/query/queryBatcher.ts",
    find: "lines.length === queries.length + 1",
    replace: "lines.length > 0",
    tests: ["test/client/query/queryBatcher.test.ts"],
  },
  {
    tag: "web",
    name: "long queries stay on the consensus thread",
    file: "src/node/queries/queryExecutor.ts",
    find: "10 * STEPS_PER_MS",
    replace: "10_000 * STEPS_PER_MS",
    tests: ["test/node/queries/queryThreadPool.test.ts"],
  },
  {
    tag: "web",
    name: "a pin lacks the blocks that wait for a flush",
    file: "chain/ledger.ts",
    find: "above < this.oldest.height ? this.unflushed.all : []",
    replace: "[] as BlockNode[]",
    tests: ["test/node/queries/statePins.test.ts"],
  },
  {
    tag: "web",
    name: "a read that a flush overtakes is not repeated",
    file: "src/node/queries/pinnedStateOverlay.ts",
    find: "if (!applyReceived()) return found;",
    replace: "return applyReceived(), found;",
    tests: ["test/node/queries/statePins.test.ts"],
  },
];
