/**
 * Frees the disk space of deleted rows by incremental vacuum, in steps of a few ms between writes. Only pages that have
 * stayed free for a while are released, or the file would shrink and grow constantly. A step is not synced, so a power
 * loss undoes the last steps.
 */
import Database from "better-sqlite3";
import { type Connection, readPageBytes } from "./connection.ts";

/** Time for which pages must stay free before they are released to the file system, ms. */
const RELEASE_AFTER_MS = 10_000;
/**
 * Bytes released per vacuum step, and time between two steps, ms. The resulting 20 MB/s leaves disk bandwidth for other
 * writes.
 */
const SLICE_BYTES = 1024 * 1024;
const SLICE_EVERY_MS = 50;
/** Number of free pages that are never released. */
const SPARE_PAGES = 256;

/**
 * Vacuums a file that an earlier release created without incremental vacuum, once more than half of it is free. This
 * takes as long as copying the used pages. The caller holds the directory's lock.
 * @param begins called before the rewrite
 * @returns why it has failed, such as other readers or a full disk
 */
export function enableIncrementalVacuum(connection: Connection, begins: () => void): string | undefined {
  const count = (name: string): number => Number(connection.pragma(name, { simple: true }));
  if (count("auto_vacuum") !== 0 || 2 * count("freelist_count") <= count("page_count")) return undefined;
  begins();
  try {
    connection.pragma("auto_vacuum = INCREMENTAL");
    connection.exec("VACUUM");
    connection.pragma("wal_checkpoint(TRUNCATE)");
    return undefined;
  } catch (error) {
    if (error instanceof Database.SqliteError) return error.message;
    throw error;
  }
}

export class IncrementalVacuum {
  readonly #connection: Connection;
  readonly #wake: () => void;
  readonly #now: () => number;
  readonly #canShrink: boolean;
  readonly #free: { get(): number | undefined };
  /**
   * The minimum number of free pages since the time `#since`. `#surplus` counts the pages that remain to be released.
   */
  #minFreePages = 0;
  #since: number;
  #surplus = 0;
  #sliceAt = 0;
  #timer: NodeJS.Timeout | undefined;

  /** @param wake callback that makes the writer thread call {@link run} again */
  constructor(connection: Connection, wake: () => void, now = (): number => performance.now()) {
    this.#connection = connection;
    this.#wake = wake;
    this.#now = now;
    this.#canShrink = connection.pragma("auto_vacuum", { simple: true }) === 2;
    this.#free = connection.prepare<[], number>("PRAGMA freelist_count").pluck();
    this.#since = now();
  }

  /** Runs one incremental vacuum step if one is due. Must be called between transactions. Throws SqliteError. */
  run(): void {
    const now = this.#now();
    if (!this.#canShrink || now < this.#sliceAt) return;
    const free = this.#free.get() ?? 0;
    this.#minFreePages = Math.min(this.#minFreePages, free);
    if (now >= this.#since + RELEASE_AFTER_MS) {
      this.#surplus = this.#minFreePages - SPARE_PAGES;
      this.#minFreePages = free;
      this.#since = now;
    }
    if (this.#surplus > 0) this.#vacuumSlice();
    if (free > SPARE_PAGES) this.#schedule(this.#surplus > 0 ? SLICE_EVERY_MS : RELEASE_AFTER_MS);
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #vacuumSlice(): void {
    const pages = Math.min(SLICE_BYTES / readPageBytes(this.#connection), this.#surplus);
    const left = this.#surplus - pages;
    this.#surplus = 0; // If the vacuum throws, as on a full disk, this delays the next attempt.
    this.#connection.pragma("synchronous = NORMAL");
    try {
      this.#connection.pragma(`incremental_vacuum(${pages})`);
    } finally {
      this.#connection.pragma("synchronous = FULL");
    }
    this.#surplus = left;
    this.#minFreePages -= pages;
    this.#sliceAt = this.#now() + SLICE_EVERY_MS;
  }

  /** Schedules `run`, because an idle chain has no write that would trigger it. */
  #schedule(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#wake, ms);
  }
}
