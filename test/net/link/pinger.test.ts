/**
 * Failure detector of a link (docs/design/network.md, "Links"): a ping every 5 s, and three resends before the link is closed.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { DEFAULT_LIMITS } from "../../../net/link/index.ts";
import { Pinger } from "../../../net/link/pinger.ts";

const { pingIntervalMs, pingTimeoutsMs } = DEFAULT_LIMITS;

class Bench {
  /** Times at which pings were sent, in ms. */
  readonly pings: number[] = [];
  ids: number[] = [];
  /** The time and the value of each reported round trip, in ms. */
  readonly roundTrips: [number, number][] = [];
  /** Delay of the answer to each ping. Undefined stands for no answer. */
  answersAfterMs: number | undefined;
  silentAt: number | undefined;
  readonly #start = performance.now();
  readonly pinger = new Pinger({
    intervalMs: pingIntervalMs,
    timeoutsMs: pingTimeoutsMs,
    send: (id) => {
      this.pings.push(this.now);
      this.ids.push(id);
      if (this.answersAfterMs !== undefined) setTimeout(() => this.answer(id), this.answersAfterMs);
    },
    onRoundTrip: (ms) => this.roundTrips.push([this.now, ms]),
    onUnresponsive: () => {
      this.silentAt = this.now;
    },
  });
  get now(): number {
    return performance.now() - this.#start;
  }
  /** Answers twice, and once more with an unknown id. */
  answer(id: number): void {
    this.pinger.onDataReceived();
    for (const each of [id, id, 4_000]) this.pinger.onPong(each);
  }
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  vi.stubGlobal("setImmediate", (then: () => void) => then());
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

function started(answersAfterMs?: number): Bench {
  const bench = new Bench();
  bench.answersAfterMs = answersAfterMs;
  bench.pinger.start();
  return bench;
}

describe("a silent peer", () => {
  test("A silent peer is pinged again after 2, 3 and 4.5 s, and given up 4.5 s later", () => {
    expect([pingIntervalMs, pingTimeoutsMs]).toEqual([5_000, [2_000, 3_000, 4_500]]);
    const bench = started();
    vi.advanceTimersByTime(60_000);
    expect(bench.pings).toEqual([0, 2_000, 5_000, 9_500]);
    expect(bench.silentAt).toBe(14_000);
  });

  test("Any message before the last timeout keeps the link, and the next ping follows after 5 s", () => {
    const bench = started();
    vi.advanceTimersByTime(13_999);
    bench.pinger.onDataReceived();
    vi.advanceTimersByTime(501);
    expect(bench.silentAt).toBeUndefined();
    expect(bench.pings.at(-1)).toBe(14_500);
    // The count starts again, with three more resends.
    vi.advanceTimersByTime(60_000);
    expect(bench.silentAt).toBe(28_500);
  });

  test("Pings end with the link", () => {
    const bench = started();
    bench.pinger.stop();
    vi.advanceTimersByTime(60_000);
    expect([bench.pings, bench.silentAt]).toEqual([[0], undefined]);
  });
});

describe("a peer that answers", () => {
  test("A new link is pinged three times, and then every 5 s", () => {
    const bench = started(80);
    vi.advanceTimersByTime(4_000 + 40 * pingIntervalMs - 1);
    expect(bench.pings).toEqual([0, 2_000, ...Array.from({ length: 40 }, (_, i) => 4_000 + i * pingIntervalMs)]);
    expect(bench.pinger.rttMs).toBe(80);
    bench.answersAfterMs = 160;
    vi.advanceTimersByTime(161);
    expect(bench.pinger.rttMs).toBe(90);
  });

  test("The round trip falls at once when a slow peer answers faster", () => {
    const bench = started(800);
    vi.advanceTimersByTime(800);
    expect(bench.pinger.rttMs).toBe(800);
    bench.answersAfterMs = 20;
    vi.advanceTimersByTime(1_220);
    expect(bench.pinger.rttMs).toBe(20);
  });
});

describe("an idle link", () => {
  test("A round trip is reported when it changes, and a slow one while a ping is unanswered for a second", () => {
    const bench = started(40);
    vi.advanceTimersByTime(100);
    bench.answersAfterMs = 41;
    vi.advanceTimersByTime(8_000);
    bench.answersAfterMs = undefined;
    vi.advanceTimersByTime(4_900);
    bench.pinger.onDataReceived();
    expect(bench.roundTrips).toEqual([
      [40, 40],
      [10_000, 1_000],
      [13_000, bench.pinger.rttMs],
    ]);
  });

  test("An answered ping leaves only the timer of the next ping", () => {
    const bench = started(40);
    vi.advanceTimersByTime(4_100);
    expect(vi.getTimerCount()).toBe(1);
    vi.advanceTimersToNextTimer();
    expect([bench.now, bench.pings.at(-1)]).toEqual([9_000, 9_000]);
  });

  test("Peers that exchange a message each second send only the regular pings, each along with a message", () => {
    const bench = started(1);
    vi.advanceTimersByTime(4_300);
    for (let second = 0; second < 15; second++) {
      bench.pinger.onDataSent();
      vi.advanceTimersByTime(100);
      bench.pinger.onDataReceived();
      vi.advanceTimersByTime(900);
    }
    expect(bench.pings.slice(3)).toEqual([8_300, 12_300, 16_300]);
  });

  test.each([
    [100, 1_500],
    [1_000, 2_000],
  ])("With a message every %i ms, a peer counts as slow after %i ms of silence", (everyMs, silentMs) => {
    const bench = started(40);
    vi.advanceTimersByTime(4_040);
    bench.answersAfterMs = undefined;
    while (bench.now < 7_000) {
      vi.advanceTimersByTime(everyMs);
      bench.pinger.onDataSent();
    }
    expect(bench.roundTrips.at(-1)).toEqual([4_040 + silentMs, 1_000]);
  });
});

describe("a probe", () => {
  test("A probe sends a ping, and says whether anything arrived in time", async () => {
    const bench = started();
    const first = bench.pinger.probe(100);
    expect(bench.pings).toEqual([0, 0]);
    bench.pinger.onDataReceived();
    expect(await first).toBe(true);
    const second = bench.pinger.probe(100);
    vi.advanceTimersByTime(100);
    expect(await second).toBe(false);
    bench.pinger.stop();
    expect(await bench.pinger.probe(100)).toBe(false);
  });
});

test("A probe counts an answer that is still unread when its time is up", async () => {
  const bench = new Bench();
  vi.stubGlobal("setImmediate", (then: () => void) => {
    if (bench.now >= 2_000) bench.answer(1);
    then();
  });
  const lives = bench.pinger.probe(2_000);
  vi.advanceTimersByTime(2_000);
  expect(await lives).toBe(true);
});
