/** A rule violation that an oracle has detected. */
export interface Violation {
  /** Name of the oracle. */
  readonly oracle: OracleName;
  /** The rule as one sentence. */
  readonly rule: string;
  /** The oracle's observation. */
  readonly detail: string;
  /** Indices of the nodes whose last events a report shows. */
  readonly nodes: readonly number[];
}

export type OracleName =
  | "finality"
  | "transactions"
  | "reads"
  | "state"
  | "snapshots"
  | "application"
  | "lightClient"
  | "times"
  | "views"
  | "promises"
  | "conduct"
  | "evidence"
  | "sync"
  | "bounds"
  | "routes"
  | "admission"
  | "gossip"
  | "documents"
  | "liveness"
  | "exception";

/** Ends a run in which a rule was broken. */
export class RuleBroken extends Error {
  override readonly name = "RuleBroken";
  readonly violation: Violation;
  constructor(oracle: OracleName, rule: string, detail: string, nodes: readonly number[] = []) {
    super(`${oracle}: ${rule}: ${detail}`);
    this.violation = { oracle, rule, detail, nodes };
  }
}
