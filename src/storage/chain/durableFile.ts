/**
 * A file whose appends are durable on completion. Appends cover whole pages, so that Linux can use direct I/O. In the
 * page cache, a small write would dirty a folio of up to several MiB, and the sync would scan all of it.
 */
import { closeSync, constants, fdatasync, fdatasyncSync, openSync, write, writeSync, writev } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../../system/diskSync.ts";

const PAGE_BYTES = 4_096;
/** Increment by which the file is preallocated. */
const GROW_BYTES = 1024 * 1024;
/** Size of the write buffer; a longer append takes several writes. Only the used part of the buffer occupies memory. */
const BUFFER_BYTES = 8 * 1024 * 1024;

/**
 * On Linux the file is opened with O_DSYNC, so a write returns once it is on disk. On other systems an fdatasync
 * follows each write.
 */
const HAS_SYNCHRONOUS_WRITES = process.platform === "linux";

type WriteCallback = (error: unknown) => void;

export class DurableFile {
  readonly #descriptor: number;
  readonly #head: Uint8Array;
  /** A copy of the partly filled last page, which the next append rewrites. */
  readonly #lastPage = new Uint8Array(PAGE_BYTES);
  readonly #buffer = allocateAligned(BUFFER_BYTES);
  readonly #zeros = allocateAligned(GROW_BYTES);
  #position = 0;
  #size = PAGE_BYTES;

  /** Creates or truncates the file. @param head the file's fixed first bytes; shorter than a page */
  constructor(file: string, head: Uint8Array) {
    this.#head = head;
    this.rewind();
    this.#descriptor = createFile(file, this.#fillPages([head], 0), HAS_SYNCHRONOUS_WRITES);
  }

  /** File offset at which the last append ended. */
  get position(): number {
    return this.#position;
  }

  /** Whether an append of `bytes` after {@link rewind} would end before `position`, padding included. */
  fitsAfterRewind(bytes: number, position: number): boolean {
    return roundUpToPage(this.#head.length + bytes) <= position;
  }

  /** Moves the write position back to the end of the file's fixed header. */
  rewind(): void {
    this.#lastPage.set(this.#head);
    this.#position = this.#head.length;
  }

  /**
   * Appends the buffers, and pads the last page with zeros. An append starts on a new page if it then spans fewer
   * pages, except the first append, which directly follows the file's header. Only one append may run at a time.
   * @param bytes total length of the buffers
   */
  append(parts: readonly Uint8Array[], bytes: number, onEnd: WriteCallback): void {
    const used = this.#position % PAGE_BYTES;
    if (roundUpToPage(used + bytes) > roundUpToPage(bytes) && this.#position > this.#head.length)
      this.#position = roundUpToPage(this.#position);
    const kept = this.#position % PAGE_BYTES;
    const start = this.#position - kept;
    const content = [this.#lastPage.subarray(0, kept), ...parts];
    const writeFrom = (offset: number): void => {
      const pages = this.#fillPages(content, offset);
      this.#write(pages, start + offset, (error) => {
        if (error !== null) return onEnd(error);
        if (offset + pages.length < kept + bytes) return writeFrom(offset + pages.length);
        this.#position += bytes;
        this.#lastPage.set(pages.subarray(-PAGE_BYTES));
        onEnd(null);
      });
    };
    writeFrom(0);
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  /**
   * Copies the concatenated input, from `offset` on, into the write buffer as far as it fits, and pads the last page
   * with zeros.
   */
  #fillPages(parts: readonly Uint8Array[], offset: number): Uint8Array {
    let [toSkip, length] = [offset, 0];
    for (const part of parts) {
      const piece = part.subarray(toSkip, toSkip + BUFFER_BYTES - length);
      this.#buffer.set(piece, length);
      length += piece.length;
      toSkip = Math.max(0, toSkip - part.length);
    }
    return this.#buffer.subarray(0, roundUpToPage(length)).fill(0, length);
  }

  #write(pages: Uint8Array, start: number, onEnd: WriteCallback): void {
    if (start + pages.length > this.#size)
      return this.#grow((error) => (error === null ? this.#write(pages, start, onEnd) : onEnd(error)));
    writev(this.#descriptor, [pages], start, (error, written) => {
      if (error !== null) onEnd(error);
      else if (written < pages.length) onEnd(makeShortWriteError());
      else if (HAS_SYNCHRONOUS_WRITES) onEnd(null);
      else fdatasync(this.#descriptor, onEnd);
    });
  }

  /** Preallocates zeros, because a write into allocated space needs no sync of file system metadata. */
  #grow(onEnd: WriteCallback): void {
    write(this.#descriptor, this.#zeros, 0, GROW_BYTES, this.#size, (error, written) => {
      if (error !== null || written < PAGE_BYTES) return onEnd(error ?? makeShortWriteError());
      this.#size += written - (written % PAGE_BYTES);
      onEnd(null);
    });
  }
}

/** Creates the file with its first page, durably. @returns its descriptor */
function createFile(file: string, firstPage: Uint8Array, isDirect: boolean): number {
  const { O_CREAT, O_RDWR, O_TRUNC, O_DSYNC, O_DIRECT } = constants;
  const flags = O_CREAT | O_RDWR | O_TRUNC | (HAS_SYNCHRONOUS_WRITES ? O_DSYNC : 0) | (isDirect ? O_DIRECT : 0);
  let descriptor: number | undefined;
  try {
    descriptor = openSync(file, flags, 0o600);
    writeSync(descriptor, firstPage);
    if (!HAS_SYNCHRONOUS_WRITES) fdatasyncSync(descriptor);
    syncDirectory(dirname(file));
    return descriptor;
  } catch (error) {
    if (descriptor !== undefined) closeSync(descriptor);
    // Retry without O_DIRECT: some file systems lack direct I/O, or need larger pages for it.
    const { code } = error as NodeJS.ErrnoException;
    if (isDirect && (code === "EINVAL" || code === "ENOTSUP")) return createFile(file, firstPage, false);
    throw error;
  }
}

/** Allocates page-aligned memory, which direct I/O needs. V8 maps whole pages for a resizable buffer. */
function allocateAligned(bytes: number): Uint8Array {
  return new Uint8Array(new ArrayBuffer(bytes, { maxByteLength: bytes }), 0, bytes);
}

function roundUpToPage(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

function makeShortWriteError(): Error {
  return Object.assign(new Error("only a part was written"), { code: "ENOSPC" });
}
