/**
 * Limits the connections that block streams use. If there are more streams than connections, the streams share them in
 * time slices.
 */
import type { Platform } from "../request/platform.ts";

/** Time that a stream keeps its connection while others wait, ms. */
const SLOT_HOLD_MS = 1_000;
const POLL_MS = 50;

/** A stream's right to one connection. The signal aborts when the slot is revoked or the stream ends. */
export class ConnectionSlot {
  readonly since: number;
  readonly #ended = new AbortController();
  readonly #stream: AbortSignal | undefined;
  readonly #abort = (): void => this.#ended.abort();
  isOver = false;

  constructor(since: number, stream: AbortSignal | undefined) {
    this.since = since;
    this.#stream = stream;
    stream?.addEventListener("abort", this.#abort);
    if (stream?.aborted) this.#abort();
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  end(): void {
    this.isOver = true;
    this.#stream?.removeEventListener("abort", this.#abort);
    this.#abort();
  }
}

export class ConnectionSlots {
  readonly #platform: Platform;
  /** Slots in use, oldest first. */
  readonly #activeSlots = new Set<ConnectionSlot>();

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  get most(): number {
    return Math.floor(this.#platform.connections / 2);
  }

  /** Waits for a connection slot, which the caller must release. */
  async acquire(stream: AbortSignal | undefined): Promise<ConnectionSlot> {
    const platform = this.#platform;
    while (this.#activeSlots.size >= this.most && !stream?.aborted) {
      const [oldest] = this.#activeSlots as Iterable<ConnectionSlot>;
      if (oldest !== undefined && platform.now() >= oldest.since + SLOT_HOLD_MS) this.release(oldest);
      else await platform.sleep(POLL_MS, stream);
    }
    const slot = new ConnectionSlot(platform.now(), stream);
    this.#activeSlots.add(slot);
    return slot;
  }

  release(slot: ConnectionSlot): void {
    this.#activeSlots.delete(slot);
    slot.end();
  }
}
