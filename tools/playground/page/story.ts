/** Advances one run, and collects the sentences that narrate it. Does not use the DOM. */
import type { Action, Description } from "../run/description.ts";
import { PlaygroundRun } from "../run/playgroundRun.ts";
import type { NetworkState } from "../run/view.ts";
import { type Caption, Captions } from "./captions.ts";
import { Narrator, type Sentence } from "./narrator.ts";
import { describeMessage } from "./texts.ts";

/** Largest number of sentences that are kept. */
const SENTENCES_MAX = 200;
/**
 * Virtual time between two samples of the run, ms. It does not depend on the playback speed, so the story is always the
 * same.
 */
export const SAMPLE_INTERVAL_MS = 8;
/** Virtual time between the beginning of a story and the first action, ms. */
const LEAD_IN_MS = 50;

/** Time by which a network without actions has a leader, ms. */
const LEADER_ELECTED_MS = 1_000;

/** Returns the virtual time at which an example's narration begins, ms: shortly before the first action. */
export function computeStartMs({ actions }: Pick<Description, "actions">): number {
  const [first] = actions;
  return Math.max(0, (first === undefined ? LEADER_ELECTED_MS : first.atUs / 1000) - LEAD_IN_MS);
}

export class Story {
  readonly run: PlaygroundRun;
  readonly captions = new Captions();
  /** True when there is too much to read: under load, or in several networks at once. */
  isHurried = false;
  /** Text before the example's lesson that says whether the viewer's answer was right. */
  verdict = "";
  #point: string | undefined;
  readonly #narrator: Narrator;
  readonly #told: Caption[] = [];

  /**
   * @param beginMs time at which the narration begins, ms
   * @param point substring that identifies the sentence with the example's lesson
   */
  constructor(description: Description, beginMs = 0, point?: string) {
    this.run = new PlaygroundRun(description);
    this.#narrator = new Narrator(this.run);
    this.runUntil(beginMs);
    this.#point = point;
    this.#add(this.#narrator.begin());
    this.catchUp();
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
    // Virtual time counts whole microseconds.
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
    this.catchUp();
  }

  /** Goes back to this virtual time, ms. Earlier sentences stay, because the run repeats them. */
  rewindTo(ms: number): void {
    this.run.rewindTo(ms);
    this.#narrator.rewind();
    while ((this.#told.at(-1)?.atMs ?? 0) > ms) this.#told.pop();
    this.catchUp();
  }

  /** Performs an action, limited to the nodes that exist in this network. Another network on the page may have more. */
  act(action: Action): string | undefined {
    const fitting = fitActionToNetwork(action, this.state.view.nodes.length);
    if (fitting === undefined) return undefined;
    const refused = this.run.act(fitting);
    this.#collectSentences();
    this.catchUp();
    return refused;
  }

  /** Shows the latest key sentence, and drops the queued captions. */
  catchUp(): void {
    this.captions.show(this.#told.findLast(({ isKey }) => isKey));
  }

  /** Shows the example's lesson again. */
  conclude(): void {
    const point = this.#told.findLast(({ isPoint }) => isPoint);
    if (point !== undefined) this.captions.show(point);
  }

  #collectSentences(): void {
    for (const sentence of this.#narrator.next()) this.#add(sentence);
  }

  #add(sentence: Sentence): void {
    // Several nodes may produce the same sentence. Only the first counts as the example's lesson.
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
