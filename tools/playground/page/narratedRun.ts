/** Advances one run, and collects the sentences that narrate it. Does not use the DOM. */
import type { Action, Description } from "../run/runDescription.ts";
import { PlaygroundRun } from "../run/playgroundRun.ts";
import type { NetworkState } from "../run/runView.ts";
import { type Caption, CaptionQueue } from "./captions.ts";
import { Narrator, type Sentence } from "./narrator.ts";
import { describeMessage } from "./labels.ts";

/** Maximum number of narration sentences to retain. The oldest are dropped first. */
const SENTENCES_MAX = 200;
/**
 * Virtual time between two samples of the run, ms. The interval does not depend on the playback speed, so the narration
 * is always the same.
 */
export const SAMPLE_INTERVAL_MS = 8;
/** Virtual time by which the narration starts before the run's first action, ms. */
const LEAD_IN_MS = 50;

/**
 * Virtual time by which a fault-free network has elected a leader, ms. Sets the narration's start in a run without
 * actions.
 */
const LEADER_ELECTED_MS = 1_000;

/** Returns the virtual time at which an example's narration begins, ms: shortly before the first action. */
export function computeNarrationStartMs({ actions }: Pick<Description, "actions">): number {
  const [first] = actions;
  return Math.max(0, (first === undefined ? LEADER_ELECTED_MS : first.atUs / 1000) - LEAD_IN_MS);
}

export class NarratedRun {
  readonly run: PlaygroundRun;
  readonly captions = new CaptionQueue();
  /**
   * True when captions arrive too fast to read, under load or with several networks. Queued captions are then dropped.
   */
  isHurried = false;
  /** Feedback on the viewer's quiz answer, prepended to the caption that states the example's main point. */
  verdict = "";
  #point: string | undefined;
  readonly #narrator: Narrator;
  readonly #told: Caption[] = [];

  /**
   * Starts a simulation run, and advances it to `beginMs`.
   * @param beginMs virtual time at which the narration begins, ms
   * @param point substring that identifies the sentence with the example's main point
   */
  constructor(description: Description, beginMs = 0, point?: string) {
    this.run = new PlaygroundRun(description);
    this.#narrator = new Narrator(this.run);
    this.runUntil(beginMs);
    this.#point = point;
    this.#addSentence(this.#narrator.describeInitialState());
    this.skipToLatestCaption();
  }

  /** The sentences so far, oldest first. */
  get sentences(): readonly Caption[] {
    return this.#told;
  }
  get state(): NetworkState {
    return this.#narrator.state;
  }
  /** Whether a message other than routine traffic is in flight. */
  get isBusy(): boolean {
    const { messages, nowMs } = this.state.view;
    return messages.some((message) => message.arrivesMs >= nowMs && describeMessage(message) !== undefined);
  }

  /** Runs up to this virtual time, ms. */
  runUntil(ms: number): void {
    // Stop when less than a microsecond remains, because virtual time advances in whole microseconds.
    while (ms - this.run.nowMs >= 0.001 && !this.run.isOver) {
      const { changes } = this.run;
      this.run.runUntil(Math.min(ms, this.run.nowMs + SAMPLE_INTERVAL_MS));
      if (this.run.changes !== changes || this.run.nowMs >= ms) this.#collectSentences();
    }
  }

  /** Runs to the next notable event. */
  step(): void {
    this.run.step();
    this.#collectSentences();
    this.skipToLatestCaption();
  }

  /**
   * Rewinds the run to this virtual time, ms, and drops the later sentences. Earlier ones stay valid, since replay is
   * deterministic.
   */
  rewindTo(ms: number): void {
    this.run.rewindTo(ms);
    this.#narrator.rewind();
    while ((this.#told.at(-1)?.atMs ?? 0) > ms) this.#told.pop();
    this.skipToLatestCaption();
  }

  /**
   * Performs a user action, ignoring nodes that this network lacks. Another network on the page may have more nodes.
   */
  performAction(action: Action): string | undefined {
    const fitting = fitActionToNetwork(action, this.state.view.nodes.length);
    if (fitting === undefined) return undefined;
    const refused = this.run.performAction(fitting);
    this.#collectSentences();
    this.skipToLatestCaption();
    return refused;
  }

  /** Shows the latest important (`isKey`) sentence as the caption, and drops the queued captions. */
  skipToLatestCaption(): void {
    this.captions.show(this.#told.findLast(({ isKey }) => isKey));
  }

  /** Shows the caption with the example's main point again. */
  showLesson(): void {
    const point = this.#told.findLast(({ isPoint }) => isPoint);
    if (point !== undefined) this.captions.show(point);
  }

  #collectSentences(): void {
    for (const sentence of this.#narrator.describeChangesSinceLastCall()) this.#addSentence(sentence);
  }

  #addSentence(sentence: Sentence): void {
    // Several nodes may cause a matching sentence, so mark only the first match as the example's main point.
    const isPoint =
      this.#point !== undefined && sentence.text.includes(this.#point) && !this.#told.some((each) => each.isPoint);
    const caption = { ...sentence, atMs: this.run.nowMs, isPoint };
    const last = this.#told.at(-1);
    if (last?.text === sentence.text) return;
    if (last !== undefined && !last.isPoint && last.topic !== undefined && last.topic === sentence.topic)
      this.#told.pop();
    this.#told.push(caption);
    if (this.#told.length > SENTENCES_MAX) this.#told.shift();
    if (!sentence.isKey) return;
    const text = isPoint && this.verdict !== "" ? `${this.verdict} ${sentence.text}` : sentence.text;
    this.captions.add({ ...caption, text }, this.isHurried);
  }
}

function fitActionToNetwork(action: Action, count: number): Action | undefined {
  const isHere = (node: number): boolean => node < count;
  if ("these" in action) {
    const [these, those] = [action.these.filter(isHere), action.those.filter(isHere)];
    return these.length > 0 && those.length > 0 ? { ...action, these, those } : undefined;
  }
  if ("a" in action) return isHere(action.a) && isHere(action.b) ? action : undefined;
  return !("node" in action) || isHere(action.node) ? action : undefined;
}
