/**
 * Splits jobs and migrations into pieces that run over many blocks. Each piece is a scheduled background call, which
 * schedules the next. The caller stores its cursor in the state, and throws on a failure. The chain sizes the pieces in
 * `chain/execution/jobBatchLimiter.ts`.
 */
import { SCHEDULED_TIME_MAX } from "../../../chain/constants.ts";
import {
  type ApplicationRefusal,
  type ExecutionContext,
  type Scheduler,
  type StateView,
  TransactionFailed,
} from "../../../chain/execution/application.ts";

/** Step limit of one batch of background work. The chain normally ends a batch far earlier. */
export const PIECE_STEPS = 10_000_000;
/** Maximum number of state rows that are prefetched at a time. */
const READ_AHEAD_ROWS = 32;

export interface PieceCall {
  /** Key of the scheduled call. Its prefix `cairn/` is reserved, so applications cannot use it. */
  readonly key: string;
  /**
   * Name of the call's operation. It has a dot, so that no application has such an operation, and nobody can submit it.
   */
  readonly name: string;
  readonly input: unknown;
  readonly party?: string | undefined;
}

type Row = ReturnType<StateView["range"]>[number];

/** Schedules a batch of background work for the next block, replacing any scheduled call with the same key. */
export function schedulePiece(scheduler: Scheduler, call: PieceCall): void {
  const refusal = trySchedulePiece(scheduler, call, 0);
  if (refusal !== undefined) throw new TransactionFailed(refusal.code, refusal.message);
}

/** Schedules a batch of background work for a time. @returns the refusal, or undefined if the batch was scheduled */
export function trySchedulePiece(
  scheduler: Scheduler,
  { key, name, input, party }: PieceCall,
  at: number,
  isFollowUp = false,
): ApplicationRefusal | undefined {
  const terms = { steps: PIECE_STEPS, party, kind: "background" } as const;
  return scheduler.schedule(
    key,
    Math.min(at, SCHEDULED_TIME_MAX),
    JSON.stringify({ [name]: input }),
    isFollowUp ? { ...terms, repeats: true } : terms,
  );
}

/** One batch of a job or migration: a scheduled call that processes entries until its budget is used up. */
export class Piece {
  /** Whether this batch has run out of budget, so that the work continues in the next batch. */
  isFull = false;
  readonly #context: ExecutionContext;
  readonly #key: string;
  #entries = 0;
  /** Whether budget is already reserved for the next entry. */
  #hasReservedBudget = false;

  /** Schedules the next batch first, so that processing entries cannot use up the budget needed for scheduling. */
  constructor(context: ExecutionContext, call: PieceCall) {
    this.#context = context;
    this.#key = call.key;
    schedulePiece(context.scheduler as Scheduler, call);
  }

  /**
   * Returns whether the batch has budget for another entry. The first entry always fits.
   * @param label identifies the entry in an error message
   */
  admit(label: () => string): boolean {
    if (!this.reserve()) return false;
    this.#hasReservedBudget = false;
    if (this.#entries++ === 0) this.#context.piece?.label(label());
    return true;
  }

  /**
   * Reserves budget for the next {@link admit}; false if none is left. Call it before reading an entry, which may be
   * large.
   */
  reserve(): boolean {
    if (!this.#hasReservedBudget && !this.isFull)
      this.#hasReservedBudget = this.#context.piece?.admit() ?? this.#entries === 0;
    this.isFull = !this.#hasReservedBudget;
    return this.#hasReservedBudget;
  }

  /**
   * Yields rows with `start <= key < end` until the batch's budget is used. Rows are prefetched, so do not modify later
   * rows.
   */
  *rows(state: StateView, start: string, end: string, label: (key: string) => string): Generator<Row, void, undefined> {
    for (let from = start; this.reserve();) {
      const asked = Math.min(READ_AHEAD_ROWS, Math.max(1, this.#entries));
      const rows = state.range(from, end, asked);
      for (const row of rows) {
        if (!this.admit(() => label(row.key))) return;
        yield row;
      }
      if (rows.length < asked) return;
      from = `${rows[asked - 1]?.key}\0`;
    }
  }

  /** Cancels the next batch, because the work is complete. */
  end(): void {
    this.#context.scheduler?.cancel(this.#key);
  }
}
