/** The interface by which block, event and change streams select their elements. */
import type { BlockAnswer } from "../responseGuards.ts";
import type { PositionInBlock } from "./cursor.ts";

/** Extracts the elements of a stream from blocks. */
export interface ItemSelector<T> {
  readonly topic: string | undefined;
  /** Whether a block's receipts are needed to extract its elements. */
  readonly needsReceipts: (block: BlockAnswer) => boolean;
  /** Returns a block's elements in order, each with its position in the block. A whole block has no position. */
  readonly listItems: (block: BlockAnswer, chainId: string | undefined) => Iterable<readonly [T, PositionInBlock?]>;
}
