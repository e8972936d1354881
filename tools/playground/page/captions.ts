/** Queues the captions of a simulated network, and shows each until the viewer has had time to read it. */
import type { Sentence } from "./narrator.ts";

/** Silent reading speed of most adults, which determines how long a caption is shown. */
export const WORDS_PER_MINUTE = 240;

/** Estimates the time to read a text, ms. */
export function estimateReadingMs(text: string): number {
  return (text.split(" ").length * 60_000) / WORDS_PER_MINUTE;
}

/** Reading time for a sentence that differs from the shown one in a few words, ms. */
const REREAD_MS = 1_000;

/**
 * Captions less than this far apart in virtual time count as simultaneous, ms. A caption with the example's main point
 * (`isPoint`) then replaces the displayed caption immediately.
 */
const SIMULTANEOUS_MS = 8;

export interface Caption extends Sentence {
  /** Virtual time, ms. */
  readonly atMs: number;
  /** Whether the sentence states the main point of the example scenario. Playback pauses for its reading time. */
  readonly isPoint: boolean;
}

const EMPTY_CAPTION: Caption = { text: "", atMs: 0, isKey: false, isPoint: false };

export class CaptionQueue {
  #shown = EMPTY_CAPTION;
  #leftMs = 0;
  #waiting: Caption[] = [];

  get shown(): Caption {
    return this.#shown;
  }
  /** Whether the reading time of the current caption is still running. */
  get isReading(): boolean {
    return this.#leftMs > 0;
  }
  /**
   * Whether playback must pause: captions are queued, or a caption with the example's main point is still being read.
   */
  get isFull(): boolean {
    return this.#waiting.length > 0 || (this.isReading && this.#shown.isPoint);
  }

  /**
   * Queues a caption.
   * @param isHurried true if there is too much to read; queued captions are then dropped, except those with `isPoint`
   */
  add(caption: Caption, isHurried: boolean): void {
    const last = this.#waiting.at(-1) ?? this.#shown;
    const isSameTopic = last.topic !== undefined && last.topic === caption.topic && !last.isPoint;
    if (isSameTopic && last === this.#shown && !caption.isPoint) {
      // Replace the caption in place, because only a few words differ, such as the name of one more node.
      this.#shown = caption;
      this.#leftMs = Math.max(this.#leftMs, REREAD_MS);
      return;
    }
    // A caption with the example's main point drops the ordinary captions queued before it. They remain in the page's
    // list of past captions.
    if (isHurried || caption.isPoint) this.#waiting = this.#waiting.filter(({ isPoint }) => isPoint);
    else if (isSameTopic) this.#waiting.pop();
    this.#waiting.push(caption);
    const isAtOnce = isHurried || (caption.isPoint && caption.atMs - this.#shown.atMs < SIMULTANEOUS_MS);
    if (!this.isReading || (isAtOnce && !this.#shown.isPoint)) this.#showNext();
  }

  /** Advances the reading time by `ms`, and shows the next queued caption once the current one has been read. */
  advance(ms: number): void {
    this.#leftMs = Math.max(0, this.#leftMs - ms);
    if (!this.isReading && this.#waiting.length > 0) this.#showNext();
  }

  /** Shows a caption immediately, and drops all queued captions. */
  show(caption: Caption | undefined): void {
    this.#waiting = [];
    this.#shown = caption ?? EMPTY_CAPTION;
    this.#leftMs = estimateReadingMs(this.#shown.text);
  }

  #showNext(): void {
    this.#shown = this.#waiting.shift() ?? EMPTY_CAPTION;
    this.#leftMs = estimateReadingMs(this.#shown.text);
  }
}
