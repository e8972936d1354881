/** Linearizable reads by read index on the leader [R2], and the heartbeat rounds behind them. */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { READ_ROUND_INTERVAL_MS } from "../../../consensus/constants.ts";
import { HeartbeatRounds, ReadIndex } from "../../../consensus/leading/readIndex.ts";
import { KEYS } from "../../fixtures/naiveChain.ts";

const [SELF, B, C, STRANGER] = KEYS as [string, string, string, string];

const SETS = makeSingleSet(makeConfiguration([SELF, B, C]));

class Leader {
  now = 1_000;
  committed: number | undefined = 7;
  readonly rounds = new HeartbeatRounds((key) => key === SELF);
  readonly begun: number[] = [];
  readonly answers: { reads: readonly number[]; height: number | undefined }[] = [];
  readonly reads = new ReadIndex(
    {
      now: () => this.now,
      onReadIndex: (reads, height) => void this.answers.push({ reads, height }),
    },
    {
      getCommittedHeight: () => this.committed,
      beginRound: () => {
        const round = this.rounds.begin();
        this.begun.push(round);
        return round;
      },
      getConfirmedRound: () => this.rounds.getConfirmedRound(SETS),
    },
  );
  reply(from: string, round: number): void {
    this.rounds.onReply(from, round, this.now);
    this.reads.advance();
  }
}

describe("linearizable reads [R2]", () => {
  it("A read needs answers to a heartbeat round that started after it arrived", () => {
    const leader = new Leader();
    leader.rounds.begin();
    leader.reads.add(1);
    leader.reply(B, 1);
    expect(leader.answers).toEqual([]);
    leader.rounds.begin();
    leader.reply(B, 3);
    expect(leader.answers).toEqual([{ reads: [1], height: 7 }]);
  });

  it("Reads that arrive during a round share the next one", () => {
    const leader = new Leader();
    leader.reads.add(1);
    leader.reads.add(2);
    leader.reads.add(3);
    leader.committed = 9;
    leader.reply(B, 1);
    expect(leader.answers).toEqual([{ reads: [1], height: 7 }]);
    expect(leader.begun).toEqual([1]);
    expect(leader.reads.deadline).toBe(1_000 + READ_ROUND_INTERVAL_MS);
    leader.now += READ_ROUND_INTERVAL_MS;
    leader.reads.advance();
    leader.reply(C, 2);
    expect(leader.answers[1]).toEqual({ reads: [2, 3], height: 9 });
  });

  it("Reads wait until a block of the leader's view is committed", () => {
    const leader = new Leader();
    leader.committed = undefined;
    leader.reads.add(1);
    leader.rounds.begin();
    leader.reply(B, 1);
    leader.reply(C, 1);
    expect([leader.begun, leader.answers, leader.reads.deadline]).toEqual([[], [], Number.POSITIVE_INFINITY]);
    leader.committed = 8;
    leader.reads.advance();
    leader.reply(B, 2);
    expect(leader.answers).toEqual([{ reads: [1], height: 8 }]);
  });

  it("A leader that steps down refuses all waiting reads", () => {
    const leader = new Leader();
    leader.reads.add(1);
    leader.reads.add(2);
    leader.reads.rejectAll();
    leader.reply(B, 1);
    expect(leader.answers).toEqual([{ reads: [1, 2], height: undefined }]);
  });
});

describe("heartbeat rounds", () => {
  it("Only producers and rounds that were started count, and the leader counts itself", () => {
    const { rounds } = new Leader();
    rounds.begin();
    rounds.onReply(STRANGER, 1, 1_000);
    expect(rounds.getConfirmedRound(SETS)).toBe(0);
    rounds.onReply(B, 9, 1_000);
    expect(rounds.getConfirmedRound(SETS)).toBe(0);
    rounds.onReply(B, 1, 1_000);
    expect(rounds.getConfirmedRound(SETS)).toBe(1);
  });

  it("A late answer to an older round has no effect", () => {
    const { rounds } = new Leader();
    rounds.begin();
    rounds.begin();
    rounds.onReply(B, 2, 1_000);
    rounds.onReply(B, 1, 1_001);
    expect(rounds.getConfirmedRound(SETS)).toBe(2);
  });
});
