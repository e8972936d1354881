/**
 * Memory for many short byte strings. Allocating a `Uint8Array` of more than 64 bytes costs microseconds, because its
 * memory is outside the JavaScript heap. A view of existing memory costs a tenth of a microsecond. So
 * {@link SlabAllocator} returns views of one large array, the slab.
 *
 * A slab stays in memory as long as any of its views. So slabs serve short-lived data only, such as messages and values
 * that wait for the next flush. A short message that waits for a slow peer retains its whole slab. Queues are bounded
 * in bytes, so this multiplies their memory by at most the ratio of slab size to message size. Data that is stored with
 * a block is allocated separately.
 */
import { utf8 } from "./bytes.ts";

/** Largest array that is allocated from a slab (a large shared buffer). Longer arrays are allocated separately. */
const SLAB_ALLOCATION_MAX_BYTES = 4 * 1024;
const SLAB_BYTES = 64 * 1024;
/** Longest text that a loop copies faster than a call of `TextEncoder` does. */
const LOOP_COPY_MAX_CHARACTERS = 64;
const encoder = new TextEncoder();
/** Largest scratch array that is kept for reuse. */
const SCRATCH_BYTES = 1024 * 1024;

/**
 * Allocates short arrays as views of shared 64 KiB buffers (slabs). A slab is freed once none of its views is in use.
 */
export class SlabAllocator {
  #slab = new Uint8Array(0);
  #used = 0;

  /** Returns zeroed bytes that nobody else uses. */
  allocate(bytes: number): Uint8Array {
    if (bytes > SLAB_ALLOCATION_MAX_BYTES) return new Uint8Array(bytes);
    if (this.#used + bytes > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#used = 0;
    }
    const piece = this.#slab.subarray(this.#used, this.#used + bytes);
    this.#used += bytes;
    return piece;
  }

  /** Encodes text as UTF-8. Short ASCII, which most JSON is, takes a fifth of the time of `TextEncoder`. */
  encodeUtf8(text: string): Uint8Array {
    if (text.length > SLAB_ALLOCATION_MAX_BYTES) return utf8(text);
    const bytes = this.allocate(text.length);
    // The buffer has one byte per character, so only ASCII text fits. Other text is encoded again with `utf8`.
    if (text.length > LOOP_COPY_MAX_CHARACTERS)
      return encoder.encodeInto(text, bytes).read === text.length ? bytes : utf8(text);
    for (let i = 0; i < bytes.length; i++) {
      const code = text.charCodeAt(i);
      if (code > 0x7f) return utf8(text);
      bytes[i] = code;
    }
    return bytes;
  }
}

/** Reusable temporary memory, for data that is needed only until the next call. */
export class ScratchBuffer {
  #bytes = new Uint8Array(0);

  /** Returns `bytes` bytes with arbitrary content. The next call returns the same memory again. */
  borrow(bytes: number): Uint8Array {
    if (bytes > SCRATCH_BYTES) return new Uint8Array(bytes);
    if (bytes > this.#bytes.length) this.#bytes = new Uint8Array(Math.min(SCRATCH_BYTES, 2 * bytes));
    return this.#bytes.subarray(0, bytes);
  }
}
