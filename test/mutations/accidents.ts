/** Deliberate faults in what protects a chain from wrong clocks, lost uploads and unmounted disks, or inspects it by time. */
import type { MutationSpec } from "./runner.ts";

const PRUNING = { tag: "pruning", tests: ["test/node/disk/pruning.test.ts"] };
const STORE = { tag: "documents", tests: ["test/node/documents/store.test.ts"] };
const UPLOAD_CHECK = {
  tag: "documents",
  file: "src/client/submit/uploadCheck.ts",
  tests: ["test/client/uploadCheck.test.ts"],
};

export const ACCIDENTS: readonly MutationSpec[] = [
  {
    ...PRUNING,
    name: "the chain's time alone makes a block old",
    file: "chain/history/retention.ts",
    find: "Math.min(time, wallTime)",
    replace: "time",
  },
  {
    ...PRUNING,
    name: "a running node prunes without reading its clock",
    file: "src/node/disk/nodeDatabases.ts",
    find: "pruning.updatePruneHeight(applied, Date.now())",
    replace: "pruning.updatePruneHeight(applied, Infinity)",
  },
  {
    ...STORE,
    name: "the producers' clocks alone let an upload expire",
    file: "src/node/documents/documentSubsystem.ts",
    find: "Math.min(Date.now(), this.#host.now())",
    replace: "this.#host.now()",
  },
  {
    ...STORE,
    name: "a holder's own clock alone lets an upload expire",
    file: "src/node/documents/documentSubsystem.ts",
    find: "Math.min(Date.now(), this.#host.now())",
    replace: "Date.now()",
  },
  {
    tag: "time",
    name: "a node does not know that its chain is ahead of the clocks",
    file: "consensus/replica/status.ts",
    find: "chainAheadMs: parts.commonTime.chainAheadMs",
    replace: "chainAheadMs: 0",
    tests: ["test/sim/scenarios/clockJumps.test.ts"],
  },
  {
    tag: "bft",
    name: "a sole producer refuses its own empty blocks for ever",
    file: "consensus/bft/voting.ts",
    find: "if (node.sets.members.length === 1) return true;",
    replace: "",
    tests: ["test/sim/scenarios/clockJumps.test.ts"],
  },
  {
    tag: "S17",
    name: "a forgotten history that is ahead of the clocks goes unnoticed",
    file: "consensus/sync/streamValidator.ts",
    find: "return this.#parts.commonTime.computeBlockTimeAheadMs(time) > 0;",
    replace: "return false;",
    tests: ["test/sim/scenarios/clockJumps.test.ts"],
  },
  {
    tag: "recover",
    name: "an old transaction runs again after a reset of the time",
    file: "src/node/pendingSubmissions.ts",
    find: "if (predecessors === undefined) return this.#submitNew(transactions, terms);",
    replace: "if (predecessors !== null) return this.#submitNew(transactions, terms);",
    tests: ["test/cli/recoverTime.test.ts"],
  },
  {
    ...STORE,
    name: "an empty mount point passes for a folder without documents",
    file: "src/storage/documents/encryptedFileStore.ts",
    find: "if (isThere && existsSync(this.useMarker))",
    replace: "if (false)",
  },
  {
    ...STORE,
    name: "a recovery undoes an erasure in silence",
    file: "src/node/documents/revivedDocuments.ts",
    find: "this.#ids.add(index.listNewestErased(STORED_SET_MAX));",
    replace: "",
  },
  {
    ...UPLOAD_CHECK,
    name: "a client submits a reference whose upload is gone",
    find: "if (gone === undefined) continue;",
    replace: "if (gone !== null) continue;",
  },
  {
    ...UPLOAD_CHECK,
    name: "a client refuses an upload that a silent holder may have",
    find: "each.holders.every(hasAnswered)",
    replace: "each.holders.some(hasAnswered)",
  },
  {
    tag: "documents",
    name: "a node calls the file of an attached document missing",
    file: "src/node/documents/documentService.ts",
    find: " && !record?.files.some((file) => file.root === root)",
    replace: "",
    tests: ["test/node/documents/routes.test.ts"],
  },
  {
    tag: "private",
    name: "a proposal does not say that a removed producer keeps access",
    file: "src/cli/producers/printProposalImpact.ts",
    find: "for (const { key, name } of keepAccess)",
    replace: "for (const { key, name } of keepAccess.slice(0, 0))",
    tests: ["test/cli/producers/removedAccess.test.ts"],
  },
  {
    tag: "history",
    name: "the search by time skips a block of exactly that time",
    file: "src/client/blockTimes.ts",
    find: "from = found < time ? height + 1 : height;",
    replace: "from = height + 1;",
    tests: ["test/client/blockTimes.test.ts"],
  },
];
