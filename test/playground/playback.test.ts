/** The pace of the playground: people see soon what an example is about, and have time to read it. */
import { describe, expect, it } from "vitest";
import { type Caption, WORDS_PER_MINUTE } from "../../tools/playground/page/captions.ts";
import { Playback } from "../../tools/playground/page/playback.ts";
import { computeNarrationStartMs, NarratedRun } from "../../tools/playground/page/narratedRun.ts";
import { readDescription } from "../../tools/playground/run/runDescription.ts";
import { type Situation, SITUATIONS } from "../../tools/playground/run/examples.ts";

const FRAME_MS = 16;
const DURATION_MAX_MS = 300_000;
/** The example that the page opens first. */
const FIRST = SITUATIONS.find(({ name }) => name === "cut-off-leader") as Situation;

interface Shown {
  readonly caption: Caption;
  readonly fromMs: number;
  readonly forMs: number;
}

function open({ beginMs, point, question }: Situation, run: string): Playback {
  const read = readDescription(run);
  if (!read.ok) throw new Error(read.error);
  const story = new NarratedRun(
    { ...read.value, lengthMs: 60_000 },
    beginMs ?? computeNarrationStartMs(read.value),
    point,
  );
  return new Playback([story], read.value.lengthMs, question);
}

/** Plays an example to its end, as a page without a visitor does. Returns all captions with their real times. */
function play(playback: Playback): Shown[] {
  const shown: Shown[] = [];
  const captions = playback.stories[0]?.captions;
  let [last, fromMs, ms] = [captions?.shown as Caption, 0, 0];
  for (; playback.isPlaying && ms < DURATION_MAX_MS; ms += FRAME_MS) {
    playback.advanceFrame(FRAME_MS);
    const caption = captions?.shown as Caption;
    if (caption === last) continue;
    shown.push({ caption: last, fromMs, forMs: ms - fromMs });
    [last, fromMs] = [caption, ms];
  }
  // The last sentence stays until somebody does something.
  return [...shown, { caption: last, fromMs, forMs: Infinity }];
}

describe("the pace of the playground", () => {
  it("The leader is cut off within 10 s, and its block is dropped within 30 s", () => {
    const shown = play(open(FIRST, FIRST.runs.raft as string));
    const cutOff = shown.find(({ caption }) => caption.text.includes("is cut off from"));
    const dropped = shown.find(({ caption }) => caption.text.includes("discards its block 2a"));
    expect(cutOff?.fromMs).toBeLessThan(10_000);
    expect(dropped?.fromMs).toBeLessThan(30_000);
  });

  const examples = SITUATIONS.flatMap((situation) =>
    Object.entries(situation.runs).map(([engine, run]) => ({ title: situation.title, engine, situation, run })),
  );
  it.each(examples)(
    "$title, $engine: its point is shown long enough, and again at the end",
    { tags: ["release"] },
    ({ situation, run }) => {
      const shown = play(open(situation, run));
      const points = shown.filter(({ caption }) => caption.isPoint);
      expect(points.length).toBeGreaterThan(0);
      for (const { caption, forMs } of points)
        expect(forMs).toBeGreaterThanOrEqual((caption.text.split(" ").length / WORDS_PER_MINUTE) * 60_000 - FRAME_MS);
      expect(shown.at(-1)?.caption.text).toContain(situation.point);
    },
  );

  it("A question stops the time until somebody answers, and the point says who was right", () => {
    for (const [choice, verdict] of [
      [0, "The other answer is right."],
      [1, "You were right."],
    ] as const) {
      const playback = open(FIRST, FIRST.runs.raft as string);
      while (playback.question === undefined) playback.advanceFrame(FRAME_MS);
      const { nowMs } = playback;
      playback.advanceFrame(1_000);
      expect(playback.nowMs).toBe(nowMs);
      playback.answerQuiz(choice);
      const point = play(playback).find(({ caption }) => caption.isPoint);
      expect(point?.caption.text).toMatch(new RegExp(`^${verdict} A discards`));
    }
  });

  it("In a presentation each sentence stays until the next key", () => {
    const playback = open(FIRST, FIRST.runs.raft as string);
    const captions = playback.stories[0]?.captions;
    playback.isPresenting = true;
    const told: string[] = [];
    while (playback.question === undefined) {
      for (let i = 0; i < 2_000; i++) playback.advanceFrame(FRAME_MS);
      if (playback.question !== undefined) break;
      const text = captions?.shown.text as string;
      expect(told).not.toContain(text);
      told.push(text);
      playback.showNextSentence();
    }
    expect(told).toContain("A is cut off from B, C, D and E.");
    expect(told.length).toBeGreaterThan(4);
    for (const text of [told.at(-1), told.at(-2)]) {
      playback.rewindToPreviousSentence();
      expect(captions?.shown.text).toBe(text);
    }
  });
});
