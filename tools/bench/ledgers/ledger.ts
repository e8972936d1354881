/** Common interface of Cairn and Hyperledger Fabric for `cairn bench ledgers`. */
import type { Load } from "../comparison/load.ts";

export const ORGANISATIONS = [0, 1, 2, 3];
/** Number of ports that each organisation may use. */
export const PORTS_EACH = 10;
/** Time after which a call or a start counts as failed, ms. */
export const TIMEOUT_MS = 120_000;

export interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

/** The calls that a gateway sends. Each resolves on commit, and a repetition with the same key changes nothing. */
export interface KeyedCalls {
  transfer(input: Transfer, idempotencyKey: string): Promise<unknown>;
  /** The clerk requests the transfer, and an administrator approves it. Both calls have the key. */
  transferWithApproval(input: Transfer, idempotencyKey: string): Promise<unknown>;
}

/** One organisation's servers, and a client with the clerk role that connects only to them. */
export interface LedgerMember {
  readonly servers: Load["servers"];
  /** Resolves on commit, or with "conflict" if the transaction conflicted with a concurrent one. Rejects otherwise. */
  submit(name: "open" | "transfer", input: object): Promise<"conflict" | void>;
  query(name: "balance" | "page", input: object): Promise<unknown>;
  /** Fabric has neither idempotency keys nor approval requests. */
  readonly keyedCalls?: KeyedCalls;
  /** Stops the server that holds the state, with SIGTERM. */
  stopNode(): Promise<unknown>;
  startNode(): Promise<void>;
}

export interface Place {
  /** An empty directory. */
  readonly dir: string;
  readonly basePort: number;
}

/** Creates and starts a network that runs the bank application. Its servers end with this process. */
export type StartLedger = (place: Place) => Promise<LedgerMember[]>;
