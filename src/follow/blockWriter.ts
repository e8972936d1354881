import type { BlockAnswer } from "../client/index.ts";
import { RowBatch, type KeyRow, type Position, type TargetDatabase } from "./tables.ts";

/** Writes blocks to the database in batches, and fills the next batch while one is being written. */
export class BlockWriter {
  readonly #target: TargetDatabase;
  readonly #isKv: boolean;
  readonly #onWritten: (batch: RowBatch) => void;
  readonly #onFailure: () => void;
  #next: RowBatch;
  #moreComes = false;
  #writing: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;

  /**
   * @param start the last block in the tables
   * @param onFailure called once, when a write fails; later calls to this writer throw
   */
  constructor(
    target: TargetDatabase,
    start: Position,
    isKv: boolean,
    onWritten: (batch: RowBatch) => void,
    onFailure: () => void,
  ) {
    this.#target = target;
    this.#isKv = isKv;
    this.#onWritten = onWritten;
    this.#onFailure = onFailure;
    this.#next = new RowBatch(start, isKv);
  }

  /** Adds the key-value entries of the genesis state, which are written together with the first block. */
  addGenesisKeys(keys: Iterable<KeyRow>): void {
    for (const row of keys) this.#next.putKey(row);
  }

  /**
   * Adds a block. If the next batch is full, waits for the current write. Rethrows a database error.
   * @param moreComes true if another block is certain to follow; then only full batches are written, which is faster
   */
  async add(block: BlockAnswer, moreComes: boolean): Promise<void> {
    this.#next.add(block);
    this.#moreComes = moreComes;
    this.#writeNextBatch();
    if (this.#next.isFull) await this.#writing;
    this.#throwIfFailed();
  }

  /** Resolves when everything is written. Throws the error of the database. */
  async drain(): Promise<void> {
    this.#moreComes = false;
    this.#writeNextBatch();
    while (this.#writing !== undefined) await this.#writing;
    this.#throwIfFailed();
  }

  #writeNextBatch(): void {
    if (this.#writing !== undefined || this.#next.isEmpty || this.#failure !== undefined) return;
    if (this.#moreComes && !this.#next.isFull) return;
    const batch = this.#next;
    this.#next = new RowBatch(batch.last, this.#isKv);
    this.#writing = this.#write(batch);
  }

  async #write(batch: RowBatch): Promise<void> {
    try {
      await this.#target.write(batch);
      this.#onWritten(batch);
    } catch (error) {
      this.#failure = { error };
      this.#onFailure();
    }
    this.#writing = undefined;
    this.#writeNextBatch();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}
