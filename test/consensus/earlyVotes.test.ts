import { describe, expect, it } from "vitest";
import { EARLY_VOTE_TTL_MS, EARLY_VOTES_MAX } from "../../consensus/constants.ts";
import { EarlyVotes } from "../../consensus/earlyVotes.ts";

const block = (height: number, id = `b${height}`) => ({ view: 1, height, id });

class Bench {
  now = 0;
  readonly votes = new EarlyVotes<string>(() => this.now);
  hold(signer: string, height: number, vote: string, place = `${height}`, id?: string): void {
    this.votes.add({ signer, place, block: block(height, id), vote });
  }
  take(height: number): string[] {
    return this.votes.removeForBlock(`b${height}`).map(({ signer, vote }) => `${signer} ${vote}`);
  }
}

describe("votes that arrive before their block", () => {
  it("An early vote is counted once when its block arrives", () => {
    const bench = new Bench();
    bench.hold("a", 1, "prepare", "p1");
    bench.hold("b", 1, "prepare", "p1");
    bench.hold("a", 1, "commit", "c1");
    bench.hold("a", 2, "prepare", "p2");
    expect(bench.take(1)).toEqual(["a prepare", "a commit", "b prepare"]);
    expect(bench.take(1)).toEqual([]);
    expect(bench.votes.counts).toEqual({ waiting: 1, counted: 3, dropped: 0, expired: 0 });
  });

  it("A signer can have 1,024 early votes, and the oldest are dropped first", () => {
    const bench = new Bench();
    bench.hold("b", 1, "x");
    for (let height = 1; height <= EARLY_VOTES_MAX + 10; height++) bench.hold("a", height, "x");
    expect(EARLY_VOTES_MAX).toBe(1_024);
    expect(bench.votes.counts).toMatchObject({ waiting: EARLY_VOTES_MAX + 1, dropped: 10 });
    expect(bench.take(1)).toEqual(["b x"]);
    expect(bench.take(11)).toEqual(["a x"]);
  });

  it("An early vote expires, and can be sent again", () => {
    const bench = new Bench();
    bench.hold("a", 1, "x");
    bench.hold("a", 2, "x");
    bench.now = EARLY_VOTE_TTL_MS - 1;
    bench.hold("a", 2, "x");
    bench.now++;
    expect(bench.votes.expire().map((early) => early.block.height)).toEqual([1]);
    expect(bench.take(1)).toEqual([]);
    expect(bench.take(2)).toEqual(["a x"]);
    expect(bench.votes.counts).toEqual({ waiting: 0, counted: 1, dropped: 0, expired: 1 });
  });

  it("A signer has one early vote per place, the newest", () => {
    const bench = new Bench();
    bench.hold("a", 1, "x", "p1", "other");
    bench.hold("a", 1, "x", "p1");
    expect(bench.votes.counts.waiting).toBe(1);
    expect(bench.votes.removeForBlock("other")).toEqual([]);
    expect(bench.take(1)).toEqual(["a x"]);
  });

  it("Early votes are dropped when their height is committed", () => {
    const bench = new Bench();
    for (let height = 1; height <= 5; height++) bench.hold("a", height, "x");
    bench.votes.pruneUpTo(3);
    expect(bench.votes.counts).toMatchObject({ waiting: 2, dropped: 3 });
    expect(bench.take(3)).toEqual([]);
    expect(bench.take(4)).toEqual(["a x"]);
  });
});
