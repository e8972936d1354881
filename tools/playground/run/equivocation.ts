/** Two contradictory messages that a Byzantine producer has signed, field by field. */
import { headerMessage } from "../../../chain/block/header.ts";
import { toHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { type Evidence, evidenceMessage, type SignedHeader } from "../../../consensus/bft/evidence.ts";

export interface Contradiction {
  /** Public key of the producer. */
  readonly producer: string;
  /** Ids of the two blocks. */
  readonly ids: readonly [string, string];
  /** Fields of both headers, and their signatures. */
  readonly fields: readonly (readonly [name: string, first: string, second: string])[];
}

/** Number of leading hex digits of a hash that are displayed. */
const HASH_DIGITS = 8;
/** Cache of decoded evidence, because the run's drawable state is rebuilt constantly. */
const decodedEvidence = new WeakMap<Uint8Array, Contradiction>();

/**
 * Returns the two conflicting headers of the first `twoBlocks` evidence. Evidence that consists of votes is skipped.
 */
export function findEquivocation(evidence: readonly Evidence[]): Contradiction | undefined {
  const found = evidence.find(({ kind }) => kind === "twoBlocks");
  if (found === undefined) return undefined;
  const read = decodedEvidence.get(found.bytes) ?? decodeConflictingBlocks(found);
  if (read !== undefined) decodedEvidence.set(found.bytes, read);
  return read;
}

function decodeConflictingBlocks({ bytes, producer }: Evidence): Contradiction | undefined {
  const decoded = evidenceMessage.decode(bytes);
  const blocks = decoded.ok ? decoded.value.twoBlocks : undefined;
  if (blocks === undefined) return undefined;
  const of = ({ header, signature }: typeof blocks.first) => listHeaderFields({ headerBytes: header, signature });
  const [first, second] = [of(blocks.first), of(blocks.second)];
  return {
    producer,
    ids: [sha256Hex(blocks.first.header), sha256Hex(blocks.second.header)],
    fields: first.map(([name, value], i) => [name, value, second[i]?.[1] ?? ""]),
  };
}

function listHeaderFields({ headerBytes, signature }: SignedHeader): (readonly [name: string, value: string])[] {
  const header = headerMessage.decode(headerBytes);
  if (!header.ok) return [];
  const { height, view, parent, time, transactionRoot } = header.value;
  return [
    ["height", `${height}`],
    ["view", `${view}`],
    ["parent", parent.slice(0, HASH_DIGITS)],
    ["time", new Date(time).toISOString().slice(11, -1)],
    ["transactions", transactionRoot.slice(0, HASH_DIGITS)],
    ["signature", toHex(signature).slice(0, HASH_DIGITS)],
  ];
}
