import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { hasMajority, makeJointSets, type ProducerSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { hasQuorum } from "../../../consensus/bft/safetyRules.ts";
import type { ClockReading } from "../../../consensus/messages/clockReading.ts";
import {
  CommonTime,
  CLOCK_SAMPLE_WINDOW_MS,
  CLOCK_READING_TTL_MS,
  CLOCK_SKEW_DEBOUNCE_MS,
} from "../../../consensus/protocol/commonTime.ts";
import { CLOCK_SKEW_WARN_MS } from "../../../consensus/constants.ts";

const TRUE_TIME = 1_700_000_000_000;
const HOUR_MS = 3_600_000;
/** Age of the newest irreversible block. */
const CHAIN_AGE_MS = 10 * HOUR_MS;

function ledgerOf(setsAfter: ProducerSets) {
  return { head: { setsAfter }, irreversible: { block: { header: { time: TRUE_TIME - CHAIN_AGE_MS } } } };
}

/** Nodes that tell each other their clocks; the first of them produce. */
class Nodes {
  #passedMs = 0;
  readonly #keys: readonly string[];
  readonly #times: CommonTime[];
  readonly #producers: number;
  /** Error of each node's clock, ms. */
  readonly off: number[];
  readonly logged: string[] = [];
  constructor(off: readonly number[], producers = off.length) {
    this.off = [...off];
    this.#producers = producers;
    this.#keys = off.map((_, index) => `${index}`.repeat(64));
    this.#times = off.map((_, index) => this.#start(index));
  }
  #start(index: number): CommonTime {
    const sets = makeSingleSet(makeConfiguration(this.#keys.slice(0, this.#producers)));
    const clocks = {
      // The `now` of each node begins at another value.
      now: () => 1_000 * index + this.#passedMs,
      getWallTime: () => TRUE_TIME + this.#passedMs + (this.off[index] as number),
    };
    const effects = { log: (level, _, message) => void this.logged.push(`${level}: ${message}`) };
    return new CommonTime({ self: this.#keys[index] }, clocks, effects, ledgerOf(sets), () => ({
      hasQuorum: hasMajority,
    }));
  }
  restart(index: number): void {
    this.#times[index] = this.#start(index);
  }
  reading(from: number): ClockReading {
    return (this.#times[from] as CommonTime).reading;
  }
  hear(to: number, from: number, reading: ClockReading): void {
    (this.#times[to] as CommonTime).onClockReading(this.#keys[from] as string, reading);
  }
  hearNotice(to: number, from: number, at: number, clock: ClockReading): void {
    (this.#times[to] as CommonTime).onLivenessNotice({ signer: this.#keys[from], at, clock });
  }
  /** @param lateMs time that the message needs */
  tell(from: number, to: number, lateMs = 0): void {
    const reading = this.reading(from);
    this.#passedMs += lateMs;
    this.hear(to, from, reading);
  }
  /** Lets time pass, in which the nodes of `up` regularly send their readings to all others. */
  pass(ms: number, up: readonly number[]): void {
    const end = this.#passedMs + ms;
    while (this.#passedMs < end) {
      this.#passedMs = Math.min(end, this.#passedMs + CLOCK_SAMPLE_WINDOW_MS);
      for (const from of up)
        for (const to of this.off.keys()) if (from !== to && from < this.#producers) this.tell(from, to);
    }
  }
  /** Error of the common time at a node, ms. */
  error(index: number): number {
    return (this.#times[index] as CommonTime).now - TRUE_TIME - this.#passedMs;
  }
  knows(index: number): boolean {
    return (this.#times[index] as CommonTime).agreed !== undefined;
  }
}

it("A producer keeps and reports the common time while the chain is ahead of the clocks", () => {
  const [self, other] = ["0", "1"].map((digit) => digit.repeat(64)) as [string, string];
  const clocks = { now: () => 5_000, getWallTime: () => TRUE_TIME };
  const ledger = {
    head: { setsAfter: makeSingleSet(makeConfiguration([self, other])) },
    irreversible: { block: { header: { time: TRUE_TIME + HOUR_MS } } },
  };
  const time = new CommonTime({ self }, clocks, {}, ledger, () => ({ hasQuorum: hasMajority }));
  time.onClockReading(other, { clock: TRUE_TIME, time: TRUE_TIME });
  expect([time.now, time.reading.time]).toEqual([TRUE_TIME, TRUE_TIME]);
});

describe("The common time", () => {
  it("A node with a wrong clock follows the accurate clocks, also after its own is adjusted", () => {
    const nodes = new Nodes([0, 0, HOUR_MS, -HOUR_MS], 3);
    expect([nodes.error(2), nodes.error(3), nodes.knows(2)]).toEqual([HOUR_MS, -HOUR_MS, false]);
    for (const off of [HOUR_MS, -HOUR_MS, 5_000, -5_000]) {
      nodes.off[2] = off;
      nodes.pass(1, [0, 1, 2]);
      expect([0, 1, 2, 3].map((index) => nodes.error(index))).toEqual([0, 0, 0, 0]);
    }
  });

  it("The common time lies between accurate clocks if most clocks are accurate", async () => {
    const world = fc.array(fc.integer({ min: -100 * HOUR_MS, max: 100 * HOUR_MS }), { maxLength: 3 }).chain((wrong) => {
      const right = fc.array(fc.integer({ min: -400, max: 400 }), {
        minLength: wrong.length + 1,
        maxLength: wrong.length + 4,
      });
      return fc.record({ wrong: fc.constant(wrong), right });
    });
    await fc.assert(
      fc.property(world, ({ wrong, right }) => {
        const nodes = new Nodes([...wrong, ...right]);
        const all = [...nodes.off.keys()];
        nodes.pass(10_000, all);
        for (const error of all.map((index) => nodes.error(index))) {
          expect(error).toBeGreaterThanOrEqual(Math.min(...right));
          expect(error).toBeLessThanOrEqual(Math.max(...right));
        }
      }),
    );
  });

  it.each([HOUR_MS, -HOUR_MS])(
    "Two nodes keep the common time after a restart although one clock is %i ms off",
    (off) => {
      const nodes = new Nodes([0, off, 0]);
      nodes.pass(1, [0, 1, 2]);
      nodes.pass(HOUR_MS, [0, 1]);
      for (const index of [0, 1]) {
        nodes.restart(index);
        nodes.tell(1 - index, index);
        expect([nodes.error(0), nodes.error(1)]).toEqual([0, 0]);
      }
    },
  );

  it("Two nodes that start with different clocks take the earlier time", () => {
    for (const off of [HOUR_MS, -HOUR_MS]) {
      const nodes = new Nodes([0, off, 0]);
      nodes.pass(1, [0, 1]);
      expect([nodes.error(0), nodes.error(1)]).toEqual([Math.min(0, off), Math.min(0, off)]);
    }
  });

  it("A producer's clock is estimated from its least delayed message", () => {
    const nodes = new Nodes([0, 0, 0]);
    for (const lateMs of [300, 10, 500]) for (const from of [0, 1]) nodes.tell(from, 2, lateMs);
    expect(nodes.error(2)).toBe(-10);
  });

  it("Repeated old messages do not set the common time back", () => {
    const nodes = new Nodes([0, 0, 0, 0]);
    const old = [1, 2, 3].map((from) => nodes.reading(from));
    nodes.pass(HOUR_MS, [0, 1, 2, 3]);
    for (let times = 0; times < 3; times++) {
      nodes.pass(CLOCK_SAMPLE_WINDOW_MS, []);
      for (const [index, reading] of old.entries()) nodes.hear(0, index + 1, reading);
      expect(nodes.error(0)).toBe(0);
      nodes.pass(1, [1, 2, 3]);
    }
  });

  it("Byzantine nodes do not set the common time, also while the producers change", () => {
    const keys = Array.from({ length: 9 }, (_, index) => `${index}`.repeat(64));
    const [byzantineNodes, newByzantine] = [keys.slice(0, 2), keys.slice(7)];
    const [before, after] = [keys.slice(0, 7), keys.slice(2)].map((each) => makeConfiguration(each)) as [
      Configuration,
      Configuration,
    ];
    const check = (producers: ProducerSets, told: readonly string[]): void => {
      const clocks = { now: () => 0, getWallTime: () => TRUE_TIME };
      const effects = { log: () => undefined };
      const time = new CommonTime({ self: keys[2] }, clocks, effects, ledgerOf(producers), () => ({ hasQuorum }));
      for (const key of told) {
        const clock = [...byzantineNodes, ...newByzantine].includes(key) ? Number.MAX_SAFE_INTEGER : TRUE_TIME;
        time.onClockReading(key, { clock, time: clock });
        expect(time.now).toBe(TRUE_TIME);
      }
    };
    check(makeSingleSet(before), [...byzantineNodes, ...keys.slice(3, 7)]);
    check(makeJointSets(before, after, 1), [...byzantineNodes, ...newByzantine, ...keys.slice(3, 7)]);
  });

  it("A node that hears no majority any more keeps the common time", () => {
    const nodes = new Nodes([0, HOUR_MS, 0]);
    nodes.pass(1, [0, 1, 2]);
    nodes.pass(2 * CLOCK_READING_TTL_MS, []);
    nodes.off[1] = -HOUR_MS;
    nodes.tell(1, 0);
    nodes.pass(2 * CLOCK_READING_TTL_MS, []);
    expect([nodes.error(0), nodes.error(1)]).toEqual([0, 0]);
  });
});

describe("The report of a wrong clock", () => {
  /** Returns the first node's log while its clock is off by so much, and it hears the others each second. */
  function logged(nodes: Nodes, off: number, forMs: number, others = [1, 2]): string[] {
    nodes.off[0] = off;
    for (let passed = 0; passed <= forMs; passed += 1_000) {
      for (const from of others) nodes.tell(from, 0);
      nodes.pass(1_000, []);
    }
    return nodes.logged.splice(0);
  }

  it("A clock that stays wrong is reported once, and once when it is right again", () => {
    const nodes = new Nodes([0, 0, 0]);
    expect(logged(nodes, CLOCK_SKEW_WARN_MS - 1, 60_000)).toEqual([]);
    expect(logged(nodes, -12_345, 60_000)).toEqual([
      "warn: this machine's clock is 12.3 s behind the other producers' clocks; set it right",
    ]);
    expect(logged(nodes, 0, 60_000, [])).toEqual([]);
    expect(logged(nodes, 0, 60_000)).toEqual(["info: this machine's clock is right again"]);
    expect(logged(nodes, CLOCK_SKEW_WARN_MS, 60_000)).toEqual([
      "warn: this machine's clock is 1.0 s ahead of the other producers' clocks; set it right",
    ]);
  });

  it("A node that reads all messages late for a minute does not blame its clock", () => {
    const nodes = new Nodes([0, 0, 0]);
    expect(logged(nodes, 0, 50_000)).toEqual([]);
    for (let i = 0; i < 15; i++) for (const from of [1, 2]) nodes.tell(from, 0, 2_000);
    expect(nodes.logged).toEqual([]);
  });

  it("A clock is reported within a few minutes after the other clocks were set back", () => {
    const nodes = new Nodes([HOUR_MS, HOUR_MS, HOUR_MS]);
    expect(logged(nodes, HOUR_MS, 10_000)).toEqual([]);
    nodes.off.fill(0, 1);
    expect(logged(nodes, HOUR_MS, 140_000)).toEqual([expect.stringContaining("3600.0 s ahead")]);
  });

  it("A clock that is wrong for a moment is not reported", () => {
    const nodes = new Nodes([0, 0, 0]);
    for (let i = 0; i < 10; i++) {
      expect(logged(nodes, 60_000, CLOCK_SKEW_DEBOUNCE_MS - 2_000)).toEqual([]);
      expect(logged(nodes, 0, 0)).toEqual([]);
    }
  });
});

it("A replayed notice with a wrong time is ignored while a direct link reports the producer's clock", () => {
  const nodes = new Nodes([0, HOUR_MS, 0]);
  const wrong = nodes.reading(1);
  nodes.off[1] = 0;
  nodes.pass(CLOCK_READING_TTL_MS, [0, 1, 2]);
  const { time } = nodes.reading(0);
  nodes.hear(0, 2, wrong);
  nodes.hearNotice(0, 1, wrong.clock, wrong);
  expect(nodes.reading(0).time).toBe(time);
});
