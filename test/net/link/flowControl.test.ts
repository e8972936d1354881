// Flow control of a lane by credit (docs/design/network.md, "Lanes"), on a path of known rate and round trip, in virtual time.

import { describe, expect, test } from "vitest";
import { encodeCredit, readCredit } from "../../../net/link/controlFrames.ts";
import { ReceiverFlowControl, SenderFlowControl } from "../../../net/link/flowControl.ts";
import { DEFAULT_LIMITS } from "../../../net/link/limits.ts";
import { CHUNK_BYTES } from "../../../net/link/outbox.ts";

const LIMITS = DEFAULT_LIMITS.credit;
const KiB = 1024;

interface Path {
  readonly roundTripMs: number;
  readonly megabytesPerSecond: number;
}

/** Lane that always has data to send, over a path with an unbounded queue in front of its bottleneck. */
class Flow {
  readonly window = new SenderFlowControl(LIMITS);
  readonly #grants = new ReceiverFlowControl(LIMITS);
  #now = 0;
  /** Time at which the bottleneck is free. */
  #freeAt = 0;
  /** Arrival time of the last byte. Later bytes never arrive earlier, even if the path becomes shorter. */
  #arrivesAt = 0;
  #creditAt = 0;
  #events: { readonly at: number; readonly happens: () => void }[] = [];
  arrivedBytes = 0;
  /** Longest time that a byte waited in front of the bottleneck. */
  longestQueueMs = 0;

  /** @returns MB/s that arrived in the second half of the time */
  run(path: Path, ms: number): number {
    const endAt = this.#now + ms;
    let halfBytes: number | undefined;
    this.#fill(path);
    for (;;) {
      this.#events.sort((a, b) => a.at - b.at);
      const next = this.#events[0];
      if (next === undefined || next.at > endAt) break;
      this.#events.shift();
      this.#now = next.at;
      if (halfBytes === undefined && this.#now > endAt - ms / 2) {
        halfBytes = this.arrivedBytes;
        this.longestQueueMs = 0;
      }
      next.happens();
      this.#fill(path);
    }
    this.#now = endAt;
    return (this.arrivedBytes - (halfBytes ?? 0)) / 1e6 / (ms / 2000);
  }

  #fill(path: Path): void {
    for (;;) {
      const room = this.window.getSendableBytes(Number.MAX_SAFE_INTEGER, this.#now);
      if (room <= 0) return;
      const bytes = Math.min(CHUNK_BYTES, room);
      this.window.onSent(bytes, this.#now);
      this.longestQueueMs = Math.max(this.longestQueueMs, this.#freeAt - this.#now);
      this.#freeAt = Math.max(this.#freeAt, this.#now) + bytes / 1e3 / path.megabytesPerSecond;
      this.#arrivesAt = Math.max(this.#arrivesAt, this.#freeAt + path.roundTripMs / 2);
      this.#at(this.#arrivesAt, () => this.#arrives(bytes, path));
    }
  }

  #arrives(bytes: number, path: Path): void {
    this.arrivedBytes += bytes;
    expect(this.#grants.onBytesRead(bytes)).toBeUndefined();
    if (!this.#grants.isDue) return;
    const credit = this.#grants.grant();
    this.#creditAt = Math.max(this.#creditAt, this.#now + path.roundTripMs / 2);
    this.#at(this.#creditAt, () => {
      expect(this.window.onCredit(credit, this.#now)).toBeUndefined();
    });
  }

  #at(at: number, happens: () => void): void {
    this.#events.push({ at, happens });
  }
}

describe("the window follows the measured round trip", () => {
  test("The window fills a long path: 100 MB/s over 50 ms instead of 5 MB/s with 256 KiB", () => {
    const flow = new Flow();
    expect(flow.run({ roundTripMs: 50, megabytesPerSecond: 100 }, 4_000)).toBeGreaterThan(95);
    expect(flow.window.windowBytes).toBeLessThan(10 * 1024 * KiB);
  });

  test("A narrow path gets no long queue: an urgent message waits for about 50 ms at most", () => {
    const flow = new Flow();
    expect(flow.run({ roundTripMs: 50, megabytesPerSecond: 10 }, 8_000)).toBeGreaterThan(9.5);
    expect(flow.longestQueueMs).toBeLessThan(50);
  });

  test("On one machine the window stays near its minimum, and urgent messages hardly wait", () => {
    const flow = new Flow();
    expect(flow.run({ roundTripMs: 0.1, megabytesPerSecond: 400 }, 500)).toBeGreaterThan(390);
    expect(flow.window.windowBytes).toBeLessThan(160 * KiB);
    expect(flow.longestQueueMs).toBeLessThan(0.4);
  });

  test("The window grows after the path has become longer", () => {
    const flow = new Flow();
    flow.run({ roundTripMs: 1, megabytesPerSecond: 100 }, 1_000);
    expect(flow.run({ roundTripMs: 50, megabytesPerSecond: 100 }, 40_000)).toBeGreaterThan(90);
  });

  test("The window shrinks after the path has become shorter", () => {
    const flow = new Flow();
    flow.run({ roundTripMs: 50, megabytesPerSecond: 100 }, 2_000);
    flow.run({ roundTripMs: 2, megabytesPerSecond: 100 }, 26_000);
    expect(flow.longestQueueMs).toBeLessThan(10);
  });

  test("A lane that sends little keeps its window", () => {
    const window = new SenderFlowControl(LIMITS);
    const before = window.windowBytes;
    for (let i = 1; i <= 20; i++) {
      window.onSent(40 * KiB, i * 1_000);
      window.onCredit({ readBytes: i * 40 * KiB, windowBytes: LIMITS.maxBytes }, i * 1_000 + 50 * (i % 2));
    }
    expect(window.windowBytes).toBe(before);
  });
});

describe("a peer that misuses flow control", () => {
  const room = (window: SenderFlowControl): number => window.getSendableBytes(Number.MAX_SAFE_INTEGER, 0);

  test("A peer that gives no credit gets only the starting credit, and the waiting time is known", () => {
    const window = new SenderFlowControl(LIMITS);
    let sent = 0;
    for (let bytes = room(window); bytes > 0; bytes = room(window)) {
      window.onSent(Math.min(bytes, CHUNK_BYTES), 0);
      sent += Math.min(bytes, CHUNK_BYTES);
    }
    expect(sent).toBeLessThanOrEqual(LIMITS.startBytes);
    expect(window.waits).toBe(1);
    expect(window.getStalledMs(31_000)).toBe(31_000);
    window.onCredit({ readBytes: 1, windowBytes: 0 }, 31_000);
    expect(window.getStalledMs(31_000)).toBe(0);
  });

  test("A peer that gives too much credit gets only the window of the sender", () => {
    const window = new SenderFlowControl(LIMITS);
    window.onCredit({ readBytes: 0, windowBytes: 0xffff_ffff }, 0);
    expect(room(window)).toBe(window.windowBytes);
  });

  test.each([
    ["for bytes never sent", [{ readBytes: 1001, windowBytes: 5 }]],
    [
      "that goes back",
      [
        { readBytes: 1000, windowBytes: 5 },
        { readBytes: 999, windowBytes: 5 },
      ],
    ],
  ])("A peer that gives credit %s is at fault", (_what, credits) => {
    const window = new SenderFlowControl(LIMITS);
    window.onSent(1000, 0);
    expect(credits.map((credit) => window.onCredit(credit, 1)?.reason).at(-1)).toBe("misbehaviour");
  });

  test("A peer that sends more than its credit is at fault with the first byte", () => {
    const grants = new ReceiverFlowControl(LIMITS);
    expect(grants.onBytesRead(LIMITS.startBytes)).toBeUndefined();
    expect(grants.onBytesRead(1)?.reason).toBe("misbehaviour");
    const again = new ReceiverFlowControl(LIMITS);
    again.onBytesRead(LIMITS.startBytes);
    again.grant();
    expect(again.onBytesRead(LIMITS.maxBytes)).toBeUndefined();
    expect(again.onBytesRead(1)?.reason).toBe("misbehaviour");
  });
});

test("A credit frame with another length, lane or count is refused", () => {
  const credit = { readBytes: 2 ** 53 - 1, windowBytes: 0xffff_ffff };
  const frame = encodeCredit("bulk", credit);
  expect(readCredit(frame)).toEqual({ lane: "bulk", credit });
  expect(readCredit(frame.subarray(1))).toBeUndefined();
  expect(readCredit(Uint8Array.of(0, ...frame.subarray(1)))).toBeUndefined();
  expect(readCredit(Uint8Array.of(3, ...frame.subarray(1)))).toBeUndefined();
  expect(readCredit(Uint8Array.of(2, 255, ...frame.subarray(2)))).toBeUndefined();
});

test("A sender obeys a grant that is smaller than its own window", () => {
  const window = new SenderFlowControl(LIMITS);
  window.onCredit({ readBytes: 0, windowBytes: LIMITS.refillBytes }, 0);
  expect(window.windowBytes).toBeGreaterThan(LIMITS.refillBytes);
  expect(window.getSendableBytes(Number.MAX_SAFE_INTEGER, 0)).toBe(LIMITS.refillBytes);
  expect(() => window.onSent(LIMITS.refillBytes + 1, 0)).toThrow("no more than its credit");
});
