/** The report of a chain's verification: how much was checked, and the first fault found. */

const BAD_SIGNATURE_HINT =
  "A node replaces such a copy of an irreversible block by itself, while it runs and a peer has a good copy";

/** The kind of stored data that has failed verification. */
export type FaultKind =
  | "database file"
  | "snapshot"
  | "vote record"
  | "evidence"
  | "irreversible pointer"
  | "frontier"
  | "chain row"
  | "block row"
  | "block id"
  | "header"
  | "link"
  | "signature"
  | "body"
  | "transaction signature"
  | "header rule"
  | "version"
  | "history root"
  | "certificate"
  | "transaction"
  | "application"
  | "receipt root"
  | "state hash"
  | "receipts"
  | "state"
  | "state row"
  | "index"
  | "index entry";

/** The location of a fault, and the two values that differ. */
export interface FaultLocation {
  readonly file?: string;
  readonly height?: number;
  /** Id of the block, hex. */
  readonly id?: string;
  /** Index of the transaction or receipt in its block. */
  readonly index?: number;
  /** Key of the state row, hex. */
  readonly key?: string;
  readonly expected?: string;
  readonly found?: string;
}

export interface Fault extends FaultLocation {
  readonly kind: FaultKind;
  /** The description of the fault, without its location. */
  readonly detail: string;
}

/** Ends a verification. It is thrown where the first fault is found. */
export class FaultFound extends Error {
  override readonly name = "FaultFound";
  readonly fault: Fault;
  /** Height of the last valid block, if known. Recorded separately, because a damaged block may claim any height. */
  lastGood: number | undefined;
  /** The report of the replay that this fault has ended. */
  report: VerificationReport | undefined;
  constructor(kind: FaultKind, detail: string, place: FaultLocation = {}) {
    super(detail);
    this.fault = { kind, detail, ...place };
  }
}

/** Describes a stored block whose producer's signature is invalid. */
export function describeBadSignature(producer: string): string {
  return `it is not one of producer ${producer} over this block. ${BAD_SIGNATURE_HINT}`;
}

export function formatFault(fault: Fault): string {
  const { kind, detail, file, height, id, index, key, expected, found } = fault;
  const place = [
    height === undefined ? "" : `height ${height}`,
    id === undefined ? "" : `block ${id}`,
    index === undefined ? "" : `index ${index}`,
    key === undefined ? "" : `key ${key}`,
  ].filter((part) => part !== "");
  const lines = [`${kind}${place.length === 0 ? "" : ` at ${place.join(", ")}`}: ${detail}`];
  if (expected !== undefined) lines.push(`  expected ${expected}`);
  if (found !== undefined) lines.push(`  found    ${found}`);
  if (file !== undefined) lines.push(`  in       ${file}`);
  return lines.join("\n");
}

/** Numbers of verified blocks, transactions, signatures and certificates. */
export interface VerifiedCounts {
  readonly blocks: number;
  readonly transactions: number;
  readonly signatures: number;
  readonly certificates: number;
  /** Height of the highest certificate. */
  readonly certifiedHeight: number;
}

const CHECK_TEXTS = {
  hashes: "hashes and links, without execution",
  signatures: "hashes, signatures and certificates, without execution",
  snapshot: "the state is that of a signed snapshot",
  audited: "executed by earlier runs of this audit, and not read again",
  executed: "hashes, signatures, certificates and execution",
} as const;

/** A kind of check, and the heights that have passed it. */
export interface Check {
  readonly kind: keyof typeof CHECK_TEXTS;
  readonly from: number;
  readonly to: number;
}

/** Lists one check, or none if the range is empty. */
export function listCheckIfRangeNonEmpty(kind: Check["kind"], from: number, to: number): Check[] {
  return from <= to ? [{ kind, from, to }] : [];
}

/** Formats each check as a labelled line of output. */
export function formatCheckLines(checks: readonly Check[]): [string, string][] {
  return checks.map(({ kind, from, to }) => [
    "checked",
    `${from === to ? `block ${from}` : `blocks ${from} to ${to}`}: ${CHECK_TEXTS[kind]}`,
  ]);
}

export interface DamagedRange {
  readonly what: "blocks" | "certificates" | "receipts";
  readonly file: string;
  readonly from: number;
  readonly to: number;
}

/** The result of a verification. The fields after `signers` are set only for a directory. */
export interface VerificationReport extends VerifiedCounts {
  readonly ok: boolean;
  readonly checks: readonly Check[];
  /** The message and line of the newest exception that has failed a transaction. It is no fault of the chain. */
  readonly lastException?: string;
  /** The first fault that was found; absent if `ok`. */
  readonly fault?: Fault;
  /** All heights with damaged rows. It is set only if a directory has a fault. */
  readonly damaged?: readonly DamagedRange[];
  /** Set if `damaged` is cut at its limit. */
  readonly hasMoreDamage?: true;
  /** Keys of the producers that signed the certificates; absent unless `ok`. */
  readonly signers?: readonly string[];
  /** Height of the first block, if earlier blocks are not kept. */
  readonly firstHeight?: number;
  /** Height of the first receipts in state.db, if it lacks earlier ones. */
  readonly firstReceiptHeight?: number;
  /** Older blocks in the archive, which were verified as well. The counts do not include them. */
  readonly archived?: readonly { readonly from: number; readonly to: number }[];
  readonly stateHeight?: number;
  readonly stateRows?: number;
  /**
   * How the state was verified: by re-execution, against a header's state root, or not at all (old rules have no state
   * root).
   */
  readonly stateCheck?: "executed" | "root" | "none";
  /** Height of the first indexed block, if earlier blocks are not indexed yet. */
  readonly firstIndexHeight?: number;
  readonly indexHeight?: number;
  readonly indexEntries?: number;
  /** Number of stored blocks above the last irreversible block. */
  readonly reversible?: number;
  /** Number of pieces of evidence against producers; absent if there is none. */
  readonly evidence?: number;
}

export interface Progress extends VerifiedCounts {
  /** Height of the last block to check. */
  readonly target: number;
}

/** The progress in reading the state on which blocks are executed. */
export interface StateProgress {
  readonly stateBytes: number;
}

/** The state's entries that are compared so far, the database whose integrity check begins, or the search for damage. */
type StoreProgress =
  | { readonly comparedRows: number }
  | { readonly checksFile: string }
  | { readonly scannedHeight: number };

export type OnProgress = (progress: Progress | StateProgress | StoreProgress) => void;
