/**
 * Advances a page's runs in virtual time: slowly enough to follow messages, and quickly through idle periods. Pauses
 * while the viewer reads or answers a question.
 */
import type { QuizQuestion } from "../run/examples.ts";
import { estimateReadingMs } from "./captions.ts";
import { SAMPLE_INTERVAL_MS, type NarratedRun } from "./narratedRun.ts";

/** Wall-clock time in which a message crosses a link in the animation at normal speed, ms. */
const TRAVEL_MS = 700;
/** Ratio of virtual time to real time while only routine messages are in flight. */
const IDLE_RATE = 0.3;
/** Share of the playback speed that remains while people read a caption. */
const READING_SPEED_SHARE = 0.6;
/** Real time over which playback accelerates to a higher speed, ms. */
const SPEED_UP_MS = 400;
/**
 * Time that the viewer gets to answer a quiz question after reading it, ms. Playback then resumes without an answer.
 */
const ANSWER_TIMEOUT_MS = 3_000;

/** Returns the virtual time at which the quiz question is asked, just before the links are repaired, ms. */
function computeQuizTimeMs(stories: readonly NarratedRun[], question: QuizQuestion | undefined): number {
  const [story, ...others] = stories;
  if (question === undefined || story === undefined || others.length > 0) return Infinity;
  const repair = story.run.description.actions.find(({ action }) => action.kind === "heal");
  // The run pauses one microsecond before the repair.
  return repair === undefined ? Infinity : (repair.atUs - 1) / 1000;
}

export class Playback {
  readonly stories: readonly NarratedRun[];
  isPlaying = true;
  /** True in presentation mode, in which the presenter advances to each next caption manually. */
  isPresenting = false;
  /** Virtual time at which an example ends and playback pauses once, ms. */
  #endMs: number;
  #hasEnded = false;
  readonly #question: QuizQuestion | undefined;
  #questionMs: number;
  #thinkingMs = 0;
  #isAnswered = false;
  #rate = 0;

  constructor(stories: readonly NarratedRun[], endMs = Infinity, question?: QuizQuestion) {
    this.stories = stories;
    this.#endMs = endMs;
    this.#question = question;
    this.#questionMs = computeQuizTimeMs(stories, question);
    for (const story of stories) story.isHurried = this.#isCrowded || stories.length > 1;
  }

  get nowMs(): number {
    return Math.max(0, ...this.stories.map(({ run }) => run.nowMs));
  }
  /** True while playback is paused at the end of an example. */
  get isAtEnd(): boolean {
    return this.#hasEnded && this.nowMs <= this.#endMs;
  }
  /** The quiz question to display while playback waits for the viewer's answer; otherwise undefined. */
  get question(): QuizQuestion | undefined {
    return this.#isWaitingForAnswer && !this.#isBehind ? this.#question : undefined;
  }

  /** Whether the run has a workload, and therefore more events than people can read. */
  get #isCrowded(): boolean {
    const { load, sweep } = this.stories[0]?.run.description ?? { load: 0 };
    return load > 0 || sweep !== undefined;
  }
  get #isWaitingForAnswer(): boolean {
    return !this.#isAnswered && this.nowMs >= this.#questionMs;
  }
  get #isReading(): boolean {
    return this.stories.some(({ captions }) => captions.isReading);
  }
  get #isBehind(): boolean {
    return this.stories.some(({ captions }) => captions.isFull) || (this.#isWaitingForAnswer && this.#isReading);
  }

  answerQuiz(choice: number | undefined): void {
    const { question } = this;
    if (question === undefined) return;
    this.#isAnswered = true;
    for (const story of this.stories)
      story.verdict =
        choice === undefined ? "" : choice === question.right ? "You were right." : "The other answer is right.";
  }

  goTo(ms: number): void {
    for (const story of this.stories) {
      if (ms < story.run.nowMs) story.rewindTo(ms);
      else story.runUntil(ms);
      story.skipToLatestCaption();
    }
    this.#isAnswered = ms >= this.#questionMs;
    this.#hasEnded = ms >= this.#endMs;
  }

  /** Skips to the next caption, running the simulation until there is one. Dismisses an open quiz question. */
  showNextSentence(): void {
    this.isPlaying = true;
    if (this.question !== undefined) return this.answerQuiz(undefined);
    if (this.#isReading) return this.#advanceCaptions(Infinity);
    while (this.nowMs < this.#limitMs && !this.#isReading && !this.stories.every(({ run }) => run.isOver))
      this.#runUntil(this.nowMs + SAMPLE_INTERVAL_MS);
  }

  /** Rewinds to the previous caption, or to the start of the current caption if playback has moved well past it. */
  rewindToPreviousSentence(): void {
    const shownMs = Math.max(0, ...this.stories.map(({ captions }) => captions.shown.atMs));
    const isRecent = this.nowMs - shownMs <= 2 * SAMPLE_INTERVAL_MS;
    const beforeMs = (isRecent ? shownMs : this.nowMs) - 1;
    const moments = this.stories.flatMap(({ sentences }) =>
      sentences.filter(({ isKey }) => isKey).map(({ atMs }) => atMs),
    );
    this.goTo(Math.max(0, ...moments.filter((moment) => moment < beforeMs)));
  }

  /** Advances the runs and the captions by one animation frame. */
  advanceFrame(realMs: number, speed = 1): void {
    if (!this.isPlaying) return;
    if (!this.isPresenting) this.#advanceCaptions(realMs * speed);
    if (this.question !== undefined) {
      this.#rate = 0;
      if (!this.isPresenting) this.#advanceQuizTimer(realMs * speed);
      return;
    }
    this.#thinkingMs = 0;
    const wanted = speed * this.#computeTargetSpeed();
    // Time slows down at once, so that people miss nothing, and speeds up gradually.
    this.#rate = Math.min(wanted, this.#rate + (wanted * realMs) / SPEED_UP_MS);
    const before = this.nowMs;
    this.#runUntil(before + this.#rate * realMs);
    if (this.#hasEnded || before < this.#endMs || this.#isReading) return;
    this.isPlaying = false;
    this.#hasEnded = true;
    for (const story of this.stories) story.showLesson();
  }

  /** Cancels an example's end time and quiz question, because the user has changed the run. */
  cancelExampleEndAndQuiz(): void {
    this.#endMs = Infinity;
    this.#questionMs = Infinity;
  }

  #computeTargetSpeed(): number {
    const isStopped = this.#isBehind || (this.isPresenting && this.#isReading);
    if (isStopped) return 0;
    const latencyMs = this.stories[0]?.run.description.latencyMs ?? 1;
    const busyRate = ((this.#isCrowded ? 4 : 1) * latencyMs) / TRAVEL_MS;
    const isBusy = this.stories.some((story) => story.isBusy);
    const isHurried = this.stories.some((story) => story.isHurried);
    return (isBusy ? busyRate : IDLE_RATE) * (this.#isReading && !isHurried ? READING_SPEED_SHARE : 1);
  }

  /**
   * Virtual time at which playback must pause, ms: the example's end or an unanswered quiz question, whichever is
   * first.
   */
  get #limitMs(): number {
    return Math.min(this.#hasEnded ? Infinity : this.#endMs, this.#isAnswered ? Infinity : this.#questionMs);
  }

  #runUntil(ms: number): void {
    for (const story of this.stories) story.runUntil(Math.min(ms, this.#limitMs));
  }

  #advanceCaptions(ms: number): void {
    for (const { captions } of this.stories) captions.advance(ms);
  }

  #advanceQuizTimer(ms: number): void {
    const { text, answers } = this.#question as QuizQuestion;
    this.#thinkingMs += ms;
    if (this.#thinkingMs >= estimateReadingMs([text, ...answers].join(" ")) + ANSWER_TIMEOUT_MS)
      this.answerQuiz(undefined);
  }
}
