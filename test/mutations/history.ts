/** Deliberate faults in the backfill (docs/design/protocol.md, section 8, "History"). */
import type { MutationSpec } from "./runner.ts";

const tag = "T7";
const SCENARIOS = ["test/sim/scenarios/sync/backfill.test.ts"];
const NODES = ["test/readers/backfill.test.ts"];
const TREE = ["test/storage/history/historyTree.test.ts"];

export const HISTORY: readonly MutationSpec[] = [
  {
    tag,
    name: "a page may end with any block",
    file: "consensus/sync/catchUp/backfill.ts",
    find: " || sha256Hex(last.value.headerBytes) !== wanted.id",
    replace: "",
    tests: SCENARIOS,
  },
  {
    tag,
    name: "a peer's page may lack receipts",
    file: "consensus/sync/catchUp/backfill.ts",
    find: "receipts === undefined",
    replace: "false",
    tests: SCENARIOS,
  },
  {
    tag,
    name: "a peer's page may have spoiled copies",
    file: "consensus/sync/catchUp/backfill.ts",
    find: "!options.verify(toBlockSignatureClaim(options.genesis.chainId, step.value))",
    replace: "false",
    tests: SCENARIOS,
  },
  {
    tag,
    name: "a neighbour that wastes its turn is asked first again",
    file: "consensus/sync/catchUp/backfill.ts",
    find: "WASTED_WEIGHT * Math.max(WASTED_MIN_MS, tookMs)",
    replace: "-1e6",
    tests: SCENARIOS,
  },
  {
    tag,
    name: "the blocks of a page need not be linked",
    file: "chain/history/historyPage.ts",
    find: "header.parent !== parent.id",
    replace: "false",
    tests: NODES,
  },
  {
    tag,
    name: "the receipts of a page are not checked",
    file: "chain/history/historyPage.ts",
    find: "hashReceipts(entry.receipts) !== header.receiptRoot",
    replace: "false",
    tests: SCENARIOS,
  },
  {
    tag,
    name: "the frontier of a page is not checked",
    file: "chain/history/historyPage.ts",
    find: "toHex(computeFrontierRoot(frontier.value)) !== first.historyRoot",
    replace: "false",
    tests: SCENARIOS,
  },
  {
    tag,
    name: "a page file may be of a fork",
    file: "src/storage/history/localBackfill.ts",
    find: "entries.at(-1)?.block.id !== id",
    replace: "false",
    tests: NODES,
  },
  {
    tag,
    name: "a source is deleted before all of it is copied",
    file: "src/storage/history/localBackfill.ts",
    find: " if (source.from >= firstWithReceipts)",
    replace: "",
    tests: NODES,
  },
  {
    tag,
    name: "receipts are stored below a block that lacks its own",
    file: "src/storage/history/backfillWriter.ts",
    find: "firstReceipts > frontier.size + entries.length",
    replace: "false",
    tests: NODES,
  },
  {
    tag,
    name: "the index forgets that it has older blocks",
    file: "src/storage/derived/transactionIndex.ts",
    find: "this.#pendingFrom = first ?? this.#pendingFrom;",
    replace: "",
    tests: NODES,
  },
  {
    tag,
    name: "the history tree misses the blocks that come back",
    file: "chain/history/historyTree.ts",
    find: "lowest < this.#pruned && ",
    replace: "false && ",
    tests: TREE,
  },
];
