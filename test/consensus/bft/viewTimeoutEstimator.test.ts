/** The view timeout of BFT follows the time that commits take (docs/design/protocol.md, section 7, "View changes"). */
import { expect, it } from "vitest";
import { ViewTimeoutEstimator } from "../../../consensus/bft/viewTimeoutEstimator.ts";

/** Seven producers, of which two may be Byzantine. */
const producers = ["a", "b", "c", "d", "e", "f", "g"];

class Chain {
  readonly timeout = new ViewTimeoutEstimator(1_000, () => ({ producers }));
  now = 0;
  block = { view: 1, height: 0, id: "" };

  get leader(): string {
    return producers[this.block.view % producers.length];
  }
  /** Commits blocks that take this long each. @returns the timeout after them, ms */
  commit(tookMs: number, blocks = 1): number {
    for (let i = 0; i < blocks; i++) {
      this.block = { ...this.block, height: this.block.height + 1 };
      this.timeout.onBlockArrived(this.block, this.now);
      this.now += tookMs;
      this.timeout.onCommit(this.block, this.leader, this.now);
    }
    return Math.round(this.timeout.ms);
  }
  handOver(): void {
    this.block = { ...this.block, view: this.block.view + 1 };
  }
}

/** Lets leaders commit this slowly, one after the other. @returns the timeout after each turn, ms */
function slowTurns(chain: Chain, tookMs: number, turns: number): number[] {
  return Array.from({ length: turns }, () => {
    chain.handOver();
    return chain.commit(tookMs, 5);
  });
}

it("A leader that delays every block does not raise the timeout while it leads", () => {
  expect(new Chain().commit(990, 100)).toBe(1_000);
});

it("Byzantine leaders do not raise the timeout, although they lead in a row, round after round", () => {
  const chain = new Chain();
  for (let view = 0; view < 21; view++) {
    const isByzantine = view % 7 < 2;
    expect(chain.commit(isByzantine ? 990 : 50, 5)).toBe(1_000);
    chain.handOver();
  }
});

it("The timeout is three times a commit when more than f leaders were that slow", () => {
  expect(slowTurns(new Chain(), 1_600, 4)).toEqual([1_000, 1_000, 4_800, 4_800]);
});

it("The timeout is at most eight times the setting, and comes down with fast commits", () => {
  const chain = new Chain();
  expect(slowTurns(chain, 60_000, 3).at(-1)).toBe(8_000);
  expect(chain.commit(5, 20)).toBe(1_000);
});

it("The time that a block waits for a view change teaches nothing", () => {
  const chain = new Chain();
  for (let turn = 0; turn < 7; turn++) {
    chain.timeout.onBlockArrived({ ...chain.block, height: chain.block.height + 1 }, chain.now);
    chain.handOver();
    chain.now += 1_200;
    chain.timeout.onCommit({ ...chain.block, height: chain.block.height + 1 }, chain.leader, chain.now);
  }
  expect(chain.timeout.ms).toBe(1_000);
});
