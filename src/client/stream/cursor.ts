/**
 * A cursor encodes a chain position as text. It includes the chain id, because heights restart at 1 after a recovery.
 * `812@20861894ca94f1d0` points after block 812, and equals the event id that a node's stream sends there.
 * `812.3.0@20861894ca94f1d0` points into that block, after the first event or change of the transaction with index 3.
 */
import { createArgumentError } from "../errors.ts";

const CHAIN_DIGITS = 16;

/** Index of a transaction in its block, and index of an event or key change within that transaction. */
export type PositionInBlock = readonly [index: number, item: number];

export interface Position {
  /** Chain id, or a prefix of it; undefined until the user or a node supplies it. */
  readonly chainId: string | undefined;
  readonly height: number;
  /** Position inside the block; absent if the position is after the whole block. */
  readonly within?: PositionInBlock | undefined;
}

export function formatCursor({ chainId = "", height, within }: Position): string {
  return `${[height, ...(within ?? [])].join(".")}@${chainId.slice(0, CHAIN_DIGITS)}`;
}

/** Parses a stream cursor into a chain position. Throws ClientError INVALID_ARGUMENT if it is malformed. */
export function parseCursor(cursor: string): Position {
  const [, height, index, item, chainId] = /^(\d{1,15})(?:\.(\d{1,9})\.(\d{1,9}))?@([\da-f]{16})?$/.exec(cursor) ?? [];
  if (height === undefined) {
    const message = `after: ${JSON.stringify(cursor)} is not a cursor; pass the unchanged cursor of a block, event or change`;
    throw createArgumentError(message);
  }
  return { chainId, height: Number(height), within: index === undefined ? undefined : [Number(index), Number(item)] };
}

/**
 * Compares two chain ids by prefix, because a cursor holds only the first digits. An undefined id matches every chain.
 */
export function isSameChain(one: string | undefined, other: string | undefined): boolean {
  return one === undefined || other === undefined || one.startsWith(other) || other.startsWith(one);
}
