/**
 * Flow control for the lanes `chain` and `bulk` (docs/design/network.md, "Lanes"). The receiver says how much it has read, and
 * how much more it accepts. The sender has no more than that in flight, and no more than its own window. The window
 * follows the measured round trip, because urgent messages may have to wait behind everything that is in flight.
 *
 * The window holds what the path delivers in a round trip and a quarter. A round trip near the shortest known one means
 * that the path can carry more, so the window grows. A longer one means that data is waiting in a queue, so it shrinks.
 * From time to time the shortest round trip is measured again with the smallest window, so that a queue is not mistaken
 * for the path itself.
 *
 * The code is deterministic: times are arguments, in ms of any steady clock.
 */

import { invariant } from "../../base/invariant.ts";
import type { ProtocolViolation } from "./frame.ts";

/** Sizes for flow control. `limits.ts` contains the values. */
export interface CreditLimits {
  /**
   * Number of bytes that a sender may send before the first credit frame. Both sides must use the same value, because
   * it is part of the protocol.
   */
  readonly startBytes: number;
  /** Minimum and maximum window of a sender. */
  readonly floorBytes: number;
  readonly maxBytes: number;
  /** Number of bytes that a receiver reads before it sends new credit. */
  readonly refillBytes: number;
}

/**
 * Content of a flow control (credit) frame: the receiver has read `readBytes` from the stream since the link began, and
 * accepts `windowBytes` more.
 */
export interface Credit {
  readonly readBytes: number;
  readonly windowBytes: number;
}

/** Growth of the window per round trip. It also determines how far above the shortest round trip the window settles. */
const WINDOW_GAIN = 1.25;
const WINDOW_SHRINK_FACTOR = 0.5;
/** Number of recent round trips whose minimum adjusts the window, so that one outlier has no effect. */
const RECENT_ROUND_TRIPS = 4;
const BASE_RTT_LIFETIME_MS = 10_000;

interface Sample {
  /** The round-trip measurement ends when the peer has read this many bytes. */
  readonly endBytes: number;
  readonly sentAtMs: number;
  /** Whether the window limited sending during the measurement. If not, the sample does not adjust the window. */
  limited: boolean;
}

/** The receiver's side of flow control: counts received bytes, and grants credit. */
export class ReceiverFlowControl {
  readonly #limits: CreditLimits;
  #readBytes = 0;
  #saidBytes = 0;
  #grantedBytes: number;

  constructor(limits: CreditLimits) {
    this.#limits = limits;
    this.#grantedBytes = limits.startBytes;
  }

  /** Counts received bytes. @returns a protocol violation if the peer sent more than its flow control credit allows */
  onBytesRead(bytes: number): ProtocolViolation | undefined {
    this.#readBytes += bytes;
    if (this.#readBytes <= this.#grantedBytes) return undefined;
    return { reason: "misbehaviour", detail: `${this.#readBytes - this.#grantedBytes} bytes above the lane's credit` };
  }

  get isDue(): boolean {
    return this.#readBytes - this.#saidBytes >= this.#limits.refillBytes;
  }

  /** Grants more credit, and returns the content of the credit frame. */
  grant(): Credit {
    const windowBytes = this.#limits.maxBytes;
    this.#saidBytes = this.#readBytes;
    this.#grantedBytes = this.#readBytes + windowBytes;
    return { readBytes: this.#readBytes, windowBytes };
  }
}

/** The sender's side of flow control: a window that adapts to the round-trip time. */
export class SenderFlowControl {
  readonly #limits: CreditLimits;
  #sentBytes = 0;
  #readBytes = 0;
  #grantedBytes: number;
  #windowBytes: number;
  #sample: Sample | undefined;
  #recentMs: number[] = [];
  #baseMs = Number.POSITIVE_INFINITY;
  #baseAtMs = 0;
  /** The window size to restore once the shortest round trip has been measured again. */
  #windowBeforeProbe: number | undefined;
  #waitsSinceMs: number | undefined;
  /** Number of times that data had to wait for credit. */
  waits = 0;

  constructor(limits: CreditLimits) {
    this.#limits = limits;
    this.#grantedBytes = limits.startBytes;
    this.#windowBytes = Math.max(limits.floorBytes, Math.min(limits.startBytes, limits.maxBytes));
  }

  get windowBytes(): number {
    return this.#windowBytes;
  }

  /**
   * Returns the number of bytes that may be sent. It is 0, and counts as a wait, unless the credit covers all queued
   * bytes or a large chunk.
   */
  getSendableBytes(queuedBytes: number, nowMs: number): number {
    const room = Math.min(this.#grantedBytes, this.#readBytes + this.#windowBytes) - this.#sentBytes;
    if (room >= Math.min(queuedBytes, this.#limits.refillBytes)) return room;
    if (this.#sample !== undefined) this.#sample.limited = true;
    if (this.#waitsSinceMs === undefined) {
      this.#waitsSinceMs = nowMs;
      this.waits += 1;
    }
    return 0;
  }

  /** Time for which data has been waiting without any credit, ms. */
  getStalledMs(nowMs: number): number {
    return this.#waitsSinceMs === undefined ? 0 : nowMs - this.#waitsSinceMs;
  }

  onSent(bytes: number, nowMs: number): void {
    this.#sentBytes += bytes;
    invariant(this.#sentBytes <= this.#grantedBytes, "a lane sends no more than its credit");
    this.#waitsSinceMs = undefined;
    // Measure the round trip only for a chunk this large, because only then is the receiver sure to reply with credit.
    if (this.#sample === undefined && bytes >= this.#limits.refillBytes) {
      this.#sample = { endBytes: this.#sentBytes, sentAtMs: nowMs, limited: false };
    }
  }

  /** Applies a credit frame. Credit above this node's maximum window is accepted but not used. */
  onCredit({ readBytes, windowBytes }: Credit, nowMs: number): ProtocolViolation | undefined {
    if (readBytes > this.#sentBytes) return { reason: "misbehaviour", detail: "credit for bytes that were never sent" };
    if (readBytes < this.#readBytes) return { reason: "misbehaviour", detail: "credit that goes back" };
    if (readBytes > this.#readBytes) this.#waitsSinceMs = undefined;
    this.#readBytes = readBytes;
    this.#grantedBytes = readBytes + Math.min(windowBytes, this.#limits.maxBytes);
    const sample = this.#sample;
    if (sample !== undefined && readBytes >= sample.endBytes) {
      this.#sample = undefined;
      this.#onRoundTrip(nowMs - sample.sentAtMs, sample.limited, nowMs);
    }
    return undefined;
  }

  #onRoundTrip(roundTripMs: number, limited: boolean, nowMs: number): void {
    if (this.#windowBeforeProbe !== undefined) {
      this.#windowBytes = this.#windowBeforeProbe;
      this.#windowBeforeProbe = undefined;
      this.#recentMs = [];
    }
    if (roundTripMs <= this.#baseMs) {
      this.#baseMs = roundTripMs;
      this.#baseAtMs = nowMs;
    }
    this.#recentMs.push(roundTripMs);
    if (this.#recentMs.length > RECENT_ROUND_TRIPS) this.#recentMs.shift();
    if (nowMs - this.#baseAtMs > BASE_RTT_LIFETIME_MS) this.#probeBaseRtt();
    else if (limited) this.#adaptWindow();
  }

  #adaptWindow(): void {
    const { floorBytes, maxBytes } = this.#limits;
    // Avoid a division by zero: a coarse clock can measure a round trip of 0.
    const ratio = this.#baseMs / Math.max(Math.min(...this.#recentMs), Number.EPSILON);
    const wanted = this.#windowBytes * Math.max(WINDOW_SHRINK_FACTOR, WINDOW_GAIN * ratio);
    this.#windowBytes = Math.max(floorBytes, Math.min(maxBytes, Math.round(wanted)));
  }

  /**
   * Measures the shortest round trip again. Nothing is sent until the data in flight fits the smallest window. The next
   * chunk then measures the path.
   */
  #probeBaseRtt(): void {
    this.#windowBeforeProbe = this.#windowBytes;
    this.#windowBytes = this.#limits.floorBytes;
    this.#baseMs = Number.POSITIVE_INFINITY;
  }
}
