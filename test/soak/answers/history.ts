/** The record of a run: what callers asked and were told, what went wrong meanwhile, and what the chain has executed. */

/** Times are in ms since the run began. */
export interface Period {
  readonly start: number;
  readonly end: number;
}

export interface Answer {
  /**
   * `unsent` speaks only of this call, and `not done` also of its key. `conflict` says that the key was used with another
   * input, and `ended` that the call's request will never run. `nothing` is a call that never ended, and `other` an error
   * that the manual does not list.
   */
  readonly told: "done" | "waiting" | "ended" | "not done" | "conflict" | "unsent" | "unknown" | "nothing" | "other";
  /** The code of an error, or the status of an outcome. */
  readonly why?: string | undefined;
  readonly message?: string | undefined;
  /** The transaction that the answer names. */
  readonly id?: string | undefined;
  readonly height?: number | undefined;
  /** The chain of that height, if a recovery has ended it. */
  readonly chainId?: string | undefined;
  readonly result?: unknown;
  /** True if the application has refused or failed the call. */
  readonly isOfApplication?: boolean;
  /** True if the answer says that it lacks the result. */
  readonly lacksResult?: boolean;
  /** True if the outcome is unknown, and a node still has the transaction. */
  readonly isPending?: boolean | undefined;
  /** True if the call has succeeded, and has ended a request without running it. */
  readonly endsRequest?: boolean;
}

/** Reads the code of an answer that says that a call is not done. */
export function readRefusal(code: string | undefined): Answer["told"] {
  if (code === "IDEMPOTENCY_KEY_CONFLICT") return "conflict";
  return /^REQUEST_(?:DECLINED|WITHDRAWN|EXPIRED|VOID)$/.test(code ?? "") ? "ended" : "not done";
}

export interface Call extends Answer, Period {
  readonly entry: string;
  readonly order: string;
  /** The part of the input in which two calls for one order can differ. */
  readonly size: number;
  readonly signer: string;
  /** The place of the call's idempotency key. Calls for an order without one all have the same nonce and expiry. */
  readonly key: "none" | "signed" | "header";
  readonly limitMs: number;
  /** Without `timeoutMs`, the client's default or the caller's signal ends the call after `limitMs`. */
  readonly limitedBy?: "default" | "signal" | undefined;
  /** True if the call has ended together with others, so that its outcome may be older than its end. */
  readonly isInBatch?: boolean;
  /** The time at which the program began to prepare the transaction, if that was a call of its own. */
  readonly preparedAt?: number;
  /** True if the call reaches its nodes without a relay. */
  readonly isDirect?: boolean;
  /** True if the call has asked its signer, and got no answer. */
  readonly lacksSignature?: boolean;
  /** The order for which the call opens a request. The call itself executes nothing. */
  readonly opens?: string | undefined;
  /** The deadline of that request: `at` in the time of the run, and `until` in ms since the epoch. */
  readonly deadline?: { readonly at: number; readonly until: number } | undefined;
  readonly operation?: string;
  /** The lifetime that the caller has chosen, if any. */
  readonly expiresInMs?: number | undefined;
  /** True if an earlier call may have sent the same transaction: its bytes are stored, or the caller has chosen its nonce. */
  readonly isResent?: boolean;
  /** True if the code in force may refuse the call before it is in a block. */
  readonly isRefusable?: boolean;
  /** True if the call has a key, and neither the rules nor the code in force may have keys. */
  readonly meetsKeylessCode?: boolean;
  /** The time at which the client has last learnt the chain's id and time for certain. */
  readonly informedAt: number;
}

/** A linearizable read of whether an order has been executed. */
export interface Read extends Period {
  readonly entry: string;
  readonly order: string;
  readonly limitMs: number;
  readonly told: "found" | "absent" | "unknown" | "nothing";
  readonly message?: string | undefined;
}

/** The facts about an action that decide what a caller may be told. */
export interface ActionFacts {
  /** The only signer that the action troubles. */
  readonly signer?: string;
  /** The end of the last call whose signature the action withholds. */
  readonly troublesUntil?: number;
  /** The time to which the clocks have jumped, ms since the epoch. */
  readonly jumpedTo?: number;
  /**
   * The time at which the old chain has stopped, and its last block that the new one keeps. `resetTo` is in ms since
   * the epoch.
   */
  readonly recovery?: { readonly stoppedAt: number; readonly lastBlock: number; readonly resetTo?: number };
  /** The first height, as applications count it, at which the chain records calls. Only the vote has it. */
  readonly recordsFrom?: number;
  /** The limit that the producers have lowered. */
  readonly lowered?: "expiryAheadMs" | "blockTransactions";
  /** True if nodes have deleted their old blocks. */
  readonly hasPruned?: boolean;
  readonly detail?: string;
}

export interface Action extends ActionFacts, Period {
  readonly name: string;
}

export interface Execution {
  readonly order: string;
  readonly size: number;
  readonly result: unknown;
  /** The transaction, and the height and time of its block as applications see them. The key-value application keeps none. */
  readonly id?: string;
  readonly height?: number;
  readonly time?: number;
}

export interface History {
  /** True if the chain allows a shorter lifetime than a new client assumes. */
  readonly hasShortExpiry?: boolean;
  readonly calls: Call[];
  readonly reads: Read[];
  readonly actions: Action[];
  /** Periods in which this machine did not run the callers. */
  readonly stalls: Period[];
  /** Periods in which this machine had too little CPU time for the nodes and the commands. */
  readonly shortages: Period[];
  /** The executions on the final chain, in order. */
  readonly executions: Execution[];
}
