/** Playback controls (pause, step forward, go back), for the normal page and for presentation mode. */
import { getElement, setText } from "./dom.ts";
import { Playback } from "./playback.ts";

/** Initial range of the timeline slider for a run that has no end time, ms. */
const TIMELINE_MS = 10_000;
/** Keys and the buttons that they press. A presenter's remote control sends PageUp and PageDown. */
const KEY_BINDINGS: Readonly<Record<string, string>> = {
  " ": "play",
  ArrowRight: "step",
  ArrowLeft: "back",
  PageDown: "step",
  PageUp: "back",
  Home: "restart",
};

export class PlaybackControls {
  playback = new Playback([]);
  #beginMs = 0;
  #furthestMs = 0;
  readonly #nextExample: () => void;
  readonly #at = getElement<HTMLInputElement>("at");
  readonly #speed = getElement<HTMLInputElement>("speed");

  /**
   * Connects the playback buttons and keyboard shortcuts.
   * @param nextExample opens the next example when a presentation reaches the end of the current one
   */
  constructor(nextExample: () => void) {
    this.#nextExample = nextExample;
    const actions: Readonly<Record<string, () => void>> = {
      play: () => this.#togglePlay(),
      step: () => this.#step(),
      back: () => this.#goBack(),
      restart: () => this.playback.goTo(this.#beginMs),
    };
    for (const [id, run] of Object.entries(actions)) getElement(id).addEventListener("click", run);
    this.#at.addEventListener("input", () => this.playback.goTo(Number(this.#at.value)));
    addEventListener("keydown", (event) => {
      const { key, target, defaultPrevented } = event;
      const id = KEY_BINDINGS[key];
      const isForPage = key.startsWith("Page") && !this.playback.isPresenting;
      const isInControl = (target as Element).closest("input, select, button, summary") !== null;
      if (id === undefined || defaultPrevented || isForPage || isInControl) return;
      event.preventDefault();
      actions[id]?.();
    });
  }

  /**
   * Attaches the controls to a new playback.
   * @param beginMs virtual time to which the "Back to the start" button rewinds, ms
   */
  begin(playback: Playback, beginMs: number, endMs: number): void {
    playback.isPresenting = this.playback.isPresenting;
    this.playback = playback;
    this.#beginMs = beginMs;
    this.#furthestMs = Number.isFinite(endMs) ? endMs : TIMELINE_MS;
  }

  /** Advances playback by one animation frame, and updates the timeline slider, the clock and the play button. */
  advanceFrame(realMs: number): void {
    const { playback } = this;
    playback.advanceFrame(realMs, 2 ** Number(this.#speed.value));
    const ms = playback.nowMs;
    if (ms > this.#furthestMs) this.#furthestMs = 1.5 * ms;
    if (this.#at.max !== `${this.#furthestMs}`) this.#at.max = `${this.#furthestMs}`;
    if (document.activeElement !== this.#at || playback.isPlaying) this.#at.value = `${ms}`;
    setText(getElement("clock"), `${(ms / 1000).toFixed(2)} s`);
    setText(getElement("play"), playback.isPlaying ? "Pause" : "Play");
  }

  #togglePlay(): void {
    if (this.playback.isPresenting) this.#step();
    else this.playback.isPlaying = !this.playback.isPlaying;
  }

  #step(): void {
    const { playback } = this;
    if (playback.isPresenting) {
      if (playback.isAtEnd) this.#nextExample();
      else playback.showNextSentence();
      return;
    }
    playback.isPlaying = false;
    playback.stories[0]?.step();
    playback.goTo(playback.nowMs);
  }

  #goBack(): void {
    this.playback.isPlaying = this.playback.isPresenting;
    this.playback.rewindToPreviousSentence();
  }
}
