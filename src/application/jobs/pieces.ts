/**
 * Splits jobs and migrations into pieces that run over many blocks. Each piece is a scheduled background call, which
 * schedules the next. The caller stores its cursor in the state, and throws on a failure.
 * `chain/execution/pieceSize.ts` is the chain's side.
 */
import {
  type ExecutionContext,
  type Scheduler,
  type StateView,
  TransactionFailed,
} from "../../../chain/execution/application.ts";

/** Step limit of one piece of background work. The chain normally ends a piece far earlier. */
const PIECE_STEPS = 10_000_000;
/** Most rows that are read ahead. */
const READ_AHEAD_ROWS = 32;

export interface PieceCall {
  /** Key of the call. It begins with `cairn/`, which applications cannot use. */
  readonly key: string;
  /**
   * Name of the call's operation. It has a dot, so that no application has such an operation, and nobody can submit it.
   */
  readonly name: string;
  readonly input: unknown;
  readonly party?: string | undefined;
}

type Row = ReturnType<StateView["range"]>[number];

/** Schedules a piece for the next block, in place of a call with the same key. */
export function schedulePiece(scheduler: Scheduler, { key, name, input, party }: PieceCall): void {
  const terms = { steps: PIECE_STEPS, party, kind: "background" } as const;
  const refusal = scheduler.schedule(key, 0, JSON.stringify({ [name]: input }), terms);
  if (refusal !== undefined) throw new TransactionFailed(refusal.code, refusal.message);
}

/** One scheduled call of a job or migration, which admits entries until its budget is used. */
export class Piece {
  /** Whether this piece has run out of budget, so that the work continues in the next piece. */
  isFull = false;
  readonly #context: ExecutionContext;
  readonly #key: string;
  #entries = 0;
  /** Whether budget is reserved for an entry that has not begun. */
  #hasReservedBudget = false;

  /** Schedules the next piece first, so that the entries cannot use up the budget for it. */
  constructor(context: ExecutionContext, call: PieceCall) {
    this.#context = context;
    this.#key = call.key;
    schedulePiece(context.scheduler as Scheduler, call);
  }

  /**
   * Returns whether the piece has budget for another entry. The first entry always fits.
   * @param label names the entry in a failure
   */
  admit(label: () => string): boolean {
    if (!this.reserve()) return false;
    this.#hasReservedBudget = false;
    if (this.#entries++ === 0) this.#context.piece?.label(label());
    return true;
  }

  /** Makes sure that the next {@link admit} succeeds. Call it before reading an entry, which may be large. */
  reserve(): boolean {
    if (!this.#hasReservedBudget && !this.isFull)
      this.#hasReservedBudget = this.#context.piece?.admit() ?? this.#entries === 0;
    this.isFull = !this.#hasReservedBudget;
    return this.#hasReservedBudget;
  }

  /**
   * Yields rows with `start <= key < end` until the piece's budget is used. Rows are prefetched, so do not modify later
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

  /** Cancels the next piece, because the work is complete. */
  end(): void {
    this.#context.scheduler?.cancel(this.#key);
  }
}
