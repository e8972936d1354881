/** The part in which streams of blocks, events and changes differ. */
import type { BlockAnswer } from "../answers.ts";
import type { Within } from "./cursor.ts";

/** Elements that a stream makes of blocks. */
export interface Selection<T> {
  readonly topic: string | undefined;
  /** Whether the elements of a block that came without its receipts are unknown. */
  readonly needsReceipts: (block: BlockAnswer) => boolean;
  /** Elements in their order, each with its place; a whole block has none. */
  readonly itemsOf: (block: BlockAnswer, chainId: string | undefined) => Iterable<readonly [T, Within?]>;
}
