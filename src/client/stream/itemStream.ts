/** Shared logic of block, event and change streams: start position, cursors and progress reports. */
import { createArgumentError } from "../errors.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { createDroppedBlocksError } from "./successorChains.ts";
import { formatCursor, isSameChain, type Position, parseCursor, type PositionInBlock } from "./cursor.ts";
import type { ItemSelector } from "./itemSelector.ts";
import { subscribeToBlocks } from "./sharedStreams.ts";
import type { StreamStep } from "./blockStream.ts";

/** Minimum interval between calls of `onCursor`, because the callback may write to disk. */
const CURSOR_INTERVAL_MS = 250;

export interface StreamOptions {
  /** A cursor of an earlier stream. This stream continues after it, and ignores `from` and `chainId`. */
  readonly after?: string | undefined;
  /** First height. Default: the first block that becomes irreversible after the call. */
  readonly from?: number | undefined;
  /** Id of the chain that `from` belongs to. Default: the chain of the first node that answers. */
  readonly chainId?: string | undefined;
  /**
   * Called with the cursor when the stream advances without a match, at most four times a second. Store it like the
   * cursor of an event. It is called only while you await the next element, and the stream awaits its promise.
   */
  readonly onCursor?: ((cursor: string) => unknown) | undefined;
  /**
   * Filter in base64url: a key prefix for the built-in application, or an event name for any other. Only matching
   * transactions and their blocks are streamed.
   */
  readonly topic?: string | undefined;
  /** True to skip nodes that lack a block's receipts. If all nodes lack them, the stream ends with RECEIPTS_MISSING. */
  readonly needsReceipts?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Time without any readable node after which the stream ends with UNREACHABLE, ms. Default: 2 minutes. */
  readonly giveUpMs?: number | undefined;
}

export interface WithCursor {
  /** Opaque position after this element. Store it when the element is processed, and resume with `after`. */
  readonly cursor: string;
}

/** Returns the start position from the options, or undefined to start at the newest block. Throws ClientError. */
export function parseStartPosition({ after, from, chainId }: StreamOptions): Position | undefined {
  if (after !== undefined) return parseCursor(after);
  if (from === undefined) return undefined;
  if (Number.isSafeInteger(from) && from >= 0) return { chainId, height: from - 1 };
  throw createArgumentError(`from: ${String(from)} is not a height; pass a cursor as after`);
}

/** Streams the blocks, events or key changes after `start`, each with a cursor for resuming. */
export async function* streamItems<T>(
  start: Position,
  { topic, needsReceipts, listItems }: ItemSelector<T>,
  { after, onCursor, signal, giveUpMs }: StreamOptions,
  caller: HttpCaller,
): AsyncGenerator<T & WithCursor, void, undefined> {
  const ended = new AbortController();
  const end = (): void => ended.abort();
  signal?.addEventListener("abort", end);
  if (signal?.aborted) end();
  let { within } = start;
  const place = { chainId: start.chainId, next: within === undefined ? start.height + 1 : start.height };
  const steps = subscribeToBlocks(place, { topic, needsReceipts, giveUpMs, signal: ended.signal }, caller);
  const progress = new CursorReporter(onCursor, caller);
  try {
    // The start cursor is reported at once, so that a consumer that stops before its first element can resume without a
    // gap.
    if (after === undefined && within === undefined && start.chainId !== undefined && start.height >= 0)
      await progress.report(start);
    for (;;) {
      const step = await progress.awaitNextStep(steps.next());
      if (step === undefined) return;
      const { chainId, height, block, successor } = step;
      // Fail if the start cursor points into a block that a chain recovery has discarded.
      if (within !== undefined && successor !== undefined) throw createDroppedBlocksError(successor, start);
      const skipped = height === start.height && isSameChain(chainId, start.chainId) ? within : undefined;
      within = undefined;
      const items = [...(block === undefined ? [] : listItems(block, chainId))].filter(([, at]) =>
        isLaterInBlock(at, skipped),
      );
      progress.untold = items.length === 0 ? { chainId, height } : undefined;
      // The cursor of a block's last element points after the block, so resuming works even if that block is pruned or
      // ends its chain.
      for (const [i, [item, at]] of items.entries())
        yield { ...item, cursor: formatCursor({ chainId, height, within: i < items.length - 1 ? at : undefined }) };
    }
  } finally {
    signal?.removeEventListener("abort", end);
    end();
    await steps.return();
  }
}

function isLaterInBlock(at: PositionInBlock | undefined, other: PositionInBlock | undefined): boolean {
  return at === undefined || other === undefined || (at[0] === other[0] ? at[1] > other[1] : at[0] > other[0]);
}

/** Calls `onCursor` when the stream advances past blocks without matching elements. */
class CursorReporter {
  readonly #onCursor: StreamOptions["onCursor"];
  readonly #caller: HttpCaller;
  #dueAt = 0;
  untold: Position | undefined;

  constructor(onCursor: StreamOptions["onCursor"], caller: HttpCaller) {
    this.#onCursor = onCursor;
    this.#caller = caller;
  }

  async report(position: Position): Promise<void> {
    this.untold = undefined;
    await this.#onCursor?.(formatCursor(position));
    this.#dueAt = this.#caller.platform.now() + CURSOR_INTERVAL_MS;
  }

  /**
   * Waits for the stream's next step. Reports a pending cursor when its interval has passed, or before the stream
   * fails.
   */
  async awaitNextStep(next: Promise<IteratorResult<StreamStep, void>>): Promise<StreamStep | undefined> {
    const { untold } = this;
    if (untold !== undefined && this.#onCursor !== undefined) {
      const { platform } = this.#caller;
      const waitMs = this.#dueAt - platform.now();
      const timer = new AbortController();
      const hasCome = next.then(
        () => true,
        () => false,
      );
      const isOvertaken = waitMs > 0 && (await Promise.race([hasCome, platform.sleep(waitMs, timer.signal)]));
      timer.abort();
      if (isOvertaken !== true) await this.report(untold);
    }
    return (await next).value ?? undefined;
  }
}
