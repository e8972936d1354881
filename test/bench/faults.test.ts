/**
 * The faulty producer of `cairn bench faults` does what its rows say, and the report names the worst one.
 * test/installed/benchmarks.test.ts runs it on real nodes.
 */
import { describe, expect, it } from "vitest";
import type { Payload } from "../../consensus/replica/protocols.ts";
import { findWorstByzantineScenario } from "../../tools/bench/faults/command.ts";
import { FaultyProducer, STRATEGIES, type StrategyName } from "../../tools/bench/faults/strategies.ts";

describe("A faulty producer", () => {
  /** Times of the blocks in a turn of 900 ms, in which the engine wants to close from 100 ms on. */
  function blocksOf(name: StrategyName, view = 1, faulty = new FaultyProducer(STRATEGIES[name], 500)): string {
    const made: string[] = [];
    for (let ms = 0; ms < 900; ms += 50) {
      const next = faulty.nextBlock({ view, opening: ms === 0, closing: ms >= 100 }, 1_000 * view + ms);
      if (next?.opening !== true) continue;
      faulty.onBlockProduced(1_000 * view + ms);
      made.push(`${ms}${next.closing === true ? " closing" : ""}`);
      if (next.closing === true) break;
    }
    return made.join(", ");
  }

  it.each([
    ["silent", ""],
    ["no-blocks", ""],
    ["open", "0"],
    ["empty", "0, 200, 400, 600, 800"],
    ["late", "0, 200, 400, 500 closing"],
  ] as const)("%s makes the same blocks in each turn: %s", (name, blocks) => {
    const faulty = new FaultyProducer(STRATEGIES[name], 500);
    expect([blocksOf(name, 1, faulty), blocksOf(name, 5, faulty)]).toEqual([blocks, blocks]);
  });

  it("It withholds view changes, and votes only outside its own view", () => {
    const votesIn = (view: number) => ({ kind: "votes", votes: { votes: [{ vote: { view } }] } });
    const signed = (kind: string) => ({ kind: "signed", message: { kind } });
    const payloads = [votesIn(1), votesIn(2), signed("viewChange"), signed("summary")] as unknown as Payload[];
    const withheldBy = (name: StrategyName): boolean[] => {
      const faulty = new FaultyProducer(STRATEGIES[name], 500);
      blocksOf(name, 1, faulty);
      return payloads.map((payload) => faulty.shouldDropOutgoing(payload));
    };
    expect(withheldBy("late")).toEqual([false, false, true, false]);
    expect(withheldBy("late-no-votes")).toEqual([false, true, true, false]);
  });
});

it("The worst row is the slowest Byzantine one", () => {
  const rows = [
    { name: "dead", transactionsPerSecond: 1 },
    { name: "open", transactionsPerSecond: 30 },
    { name: "late", transactionsPerSecond: 20 },
  ] as const;
  expect([findWorstByzantineScenario(rows)?.name, findWorstByzantineScenario(rows.slice(0, 1))]).toEqual([
    "late",
    undefined,
  ]);
});
