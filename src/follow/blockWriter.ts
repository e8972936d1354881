import type { BlockAnswer } from "../client/index.ts";
import { Batch, type KeyRow, type Position, type Target } from "./tables.ts";

/** Writes blocks to the database in batches, and fills the next batch while one is being written. */
export class BlockWriter {
  readonly #target: Target;
  readonly #isKv: boolean;
  readonly #onWritten: (batch: Batch) => void;
  readonly #onFailure: () => void;
  #next: Batch;
  #moreComes = false;
  #writing: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;

  /**
   * @param start the last block in the tables
   * @param onFailure called once, when a write fails; later calls to this writer throw
   */
  constructor(
    target: Target,
    start: Position,
    isKv: boolean,
    onWritten: (batch: Batch) => void,
    onFailure: () => void,
  ) {
    this.#target = target;
    this.#isKv = isKv;
    this.#onWritten = onWritten;
    this.#onFailure = onFailure;
    this.#next = new Batch(start, isKv);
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
    this.#writeNext();
    if (this.#next.isFull) await this.#writing;
    this.#throwIfFailed();
  }

  /** Resolves when everything is written. Throws the error of the database. */
  async drain(): Promise<void> {
    this.#moreComes = false;
    this.#writeNext();
    while (this.#writing !== undefined) await this.#writing;
    this.#throwIfFailed();
  }

  #writeNext(): void {
    if (this.#writing !== undefined || this.#next.isEmpty || this.#failure !== undefined) return;
    if (this.#moreComes && !this.#next.isFull) return;
    const batch = this.#next;
    this.#next = new Batch(batch.last, this.#isKv);
    this.#writing = this.#write(batch);
  }

  async #write(batch: Batch): Promise<void> {
    try {
      await this.#target.write(batch);
      this.#onWritten(batch);
    } catch (error) {
      this.#failure = { error };
      this.#onFailure();
    }
    this.#writing = undefined;
    this.#writeNext();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}
