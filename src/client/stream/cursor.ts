/**
 * A cursor is a position in a chain as text. It names its chain, because a recovered chain counts its blocks from 1 again.
 * `812@20861894ca94f1d0` lies after block 812, and equals the id that a node's stream sends there.
 * `812.3.0@20861894ca94f1d0` lies within that block, after the first event or change of the transaction with index 3.
 */
import { ClientError } from "../errors.ts";

const CHAIN_DIGITS = 16;

/** Index of a transaction in its block, and of an event or change in that transaction. */
export type PositionInBlock = readonly [index: number, item: number];

export interface Position {
  /** Id of the chain, or its first digits; undefined if neither the user nor a node has named the chain. */
  readonly chainId: string | undefined;
  readonly height: number;
  /** Absent: the position is after the whole block. */
  readonly within?: PositionInBlock | undefined;
}

export function formatCursor({ chainId = "", height, within }: Position): string {
  return `${[height, ...(within ?? [])].join(".")}@${chainId.slice(0, CHAIN_DIGITS)}`;
}

/** Throws ClientError INVALID_ARGUMENT. */
export function parseCursor(cursor: string): Position {
  const [, height, index, item, chainId] = /^(\d{1,15})(?:\.(\d{1,9})\.(\d{1,9}))?@([\da-f]{16})?$/.exec(cursor) ?? [];
  if (height === undefined) {
    const message = `after: ${JSON.stringify(cursor)} is not a cursor; pass the unchanged cursor of a block, event or change`;
    throw new ClientError("INVALID_ARGUMENT", message);
  }
  return { chainId, height: Number(height), within: index === undefined ? undefined : [Number(index), Number(item)] };
}

/** Compares ids of chains, of which a cursor has only the first digits. An unknown chain equals every chain. */
export function isSameChain(one: string | undefined, other: string | undefined): boolean {
  return one === undefined || other === undefined || one.startsWith(other) || other.startsWith(one);
}
