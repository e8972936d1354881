/** An invariant violation that an oracle (a checker in the simulator) has detected. */
export interface Violation {
  /** Name of the oracle. */
  readonly oracle: OracleName;
  /** The violated invariant, as one sentence. */
  readonly rule: string;
  /** The observed values that contradict the invariant. */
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

/** The error that an oracle throws to end a run in which an invariant is violated. */
export class RuleBroken extends Error {
  override readonly name = "RuleBroken";
  readonly violation: Violation;
  constructor(oracle: OracleName, rule: string, detail: string, nodes: readonly number[] = []) {
    super(`${oracle}: ${rule}: ${detail}`);
    this.violation = { oracle, rule, detail, nodes };
  }
}
