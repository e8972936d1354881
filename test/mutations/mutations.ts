/**
 * All deliberate faults, at least one for each safety rule of docs/design/protocol.md that the code has. A fault that nothing finds
 * shows a gap in the simulator or in the tests.
 */
import { RAFT } from "./raft.ts";
import { VSR } from "./vsr.ts";
import { BFT } from "./bft.ts";
import { GUARANTEES } from "./guarantees.ts";
import { RECORDS } from "./records.ts";
import { PRODUCERS } from "./producers.ts";
import { CHANGES } from "./changes.ts";
import { CODE } from "./code.ts";
import { SYNC } from "./sync.ts";
import { STORAGE } from "./storage.ts";
import { HISTORY } from "./history.ts";
import { TRANSACTIONS } from "./transactions.ts";
import { APPLICATIONS } from "./applications.ts";
import { LIGHT_CLIENT } from "./lightClient.ts";
import { STATE_TREE } from "./stateTree.ts";
import { OUTCOMES } from "./outcomes.ts";
import { type Mutation, mutationOf } from "./runner.ts";

export const MUTATIONS: readonly Mutation[] = [
  ...RAFT,
  ...VSR,
  ...BFT,
  ...GUARANTEES,
  ...RECORDS,
  ...PRODUCERS,
  ...CHANGES,
  ...CODE,
  ...SYNC,
  ...STORAGE,
  ...HISTORY,
  ...TRANSACTIONS,
  ...APPLICATIONS,
  ...LIGHT_CLIENT,
  ...STATE_TREE,
  ...OUTCOMES,
].map(mutationOf);

/** Unchanged sources, in which a sweep must find nothing. Otherwise its findings in mutations would prove nothing. */
export const CONTROL: Mutation = mutationOf({ tag: "--", name: "nothing is changed", edits: [], maxSeeds: 20 });
/** Unchanged sources for the model of two nodes. */
export const MODEL_CONTROL: Mutation = { ...CONTROL, check: "model" };

/** Unchanged sources for all tests that must find any of these mutations. */
export function testsControl(mutations: readonly Mutation[]): Mutation {
  return { ...CONTROL, check: "tests", tests: [...new Set(mutations.flatMap(({ tests }) => tests))] };
}
