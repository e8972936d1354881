import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { BlockNode } from "../../../chain/blockNode.ts";
import {
  type AfterPersist,
  StepEffects,
  AWAITED_RECORD_DELAY_MS,
  DISK_LATENCY_WINDOW_MS,
  IRREVERSIBLE_DELAY_MS,
  OUTSTANDING_BYTES_MAX,
  OUTSTANDING_PERSISTS_MAX,
} from "../../../consensus/protocol/stepEffects.ts";
import type { StoredBlock } from "../../../chain/storedRecords.ts";
import type { Effect } from "../../../consensus/replica/types.ts";

const RECORD = Uint8Array.of(1);
const NODE = { height: 1 } as BlockNode;
const IRREVERSIBLE = { height: 1, id: "block 1", certificate: RECORD, frontier: RECORD };
const block = (height: number): StoredBlock => ({
  height,
  id: `block ${height}`,
  parent: `block ${height - 1}`,
  header: RECORD,
  signature: RECORD,
  body: RECORD,
});
const action = (height: number): AfterPersist => ({
  kind: "action",
  action: { kind: "ownAck", view: 1, height, id: `block ${height}` },
});
const finish = (step: StepEffects): Effect[] => step.finish(() => RECORD);
const persistOf = (effects: readonly Effect[]): Extract<Effect, { kind: "persist" }> | undefined =>
  effects.find((effect) => effect.kind === "persist");
const sendsOf = (effects: readonly Effect[]): Extract<Effect, { kind: "send" }>[] =>
  effects.filter((effect) => effect.kind === "send");

describe("Effects of a step", () => {
  it("A step writes once, before all its other effects", () => {
    const step = new StepEffects(() => 0);
    step.add({ kind: "continue" });
    step.send("a", "urgent", [], true);
    step.persistBlock(block(1));
    step.persistRecord();
    step.persistBlock(block(2));
    step.persistIrreversible(NODE, IRREVERSIBLE);
    const effects = finish(step);
    expect(effects.map((effect) => effect.kind)).toEqual(["persist", "send", "continue"]);
    expect(persistOf(effects)).toMatchObject({
      token: 1,
      record: RECORD,
      blocks: [block(1), block(2)],
      irreversible: { height: 1 },
    });
    expect(finish(step)).toEqual([]);
  });

  it("A changed vote record is written as it is at the end of the step", () => {
    const step = new StepEffects(() => 0);
    step.persistBlock(block(1));
    expect(persistOf(finish(step))).not.toHaveProperty("record");
    step.persistRecord();
    const late = Uint8Array.of(9);
    expect(persistOf(step.finish(() => late))).toMatchObject({ record: late, blocks: [] });
  });

  it("The disk is behind when too many writes, or too many bytes, are outstanding", () => {
    const step = new StepEffects(() => 0);
    for (let i = 0; i < OUTSTANDING_PERSISTS_MAX; i++) {
      step.persistRecord();
      finish(step);
    }
    expect(step.isDiskBehind).toBe(false);
    step.persistRecord();
    finish(step);
    expect(step.isDiskBehind).toBe(true);
    step.onPersisted(OUTSTANDING_PERSISTS_MAX);
    expect(step.isDiskBehind).toBe(false);
    step.persistBlock({ ...block(1), body: new Uint8Array(OUTSTANDING_BYTES_MAX) });
    finish(step);
    expect(step.isDiskBehind).toBe(true);
    step.onPersisted(OUTSTANDING_PERSISTS_MAX + 1);
    expect(step.isDiskBehind).toBe(true);
    step.onPersisted(OUTSTANDING_PERSISTS_MAX + 2);
    expect(step.isDiskBehind).toBe(false);
  });

  it("Only a durable message waits for the write of its step", () => {
    const step = new StepEffects(() => 0);
    step.send("a", "urgent", [], true);
    step.send("b", "urgent", [], false);
    step.persistRecord();
    expect(sendsOf(finish(step))).toEqual([
      { kind: "send", to: "a", lane: "urgent", parts: [], after: 1 },
      { kind: "send", to: "b", lane: "urgent", parts: [] },
    ]);
  });

  it("A durable message of a later step waits for earlier writes that are not on disk", () => {
    const step = new StepEffects(() => 0);
    step.persistRecord();
    finish(step);
    step.send("a", "urgent", [], true);
    expect(sendsOf(finish(step))).toMatchObject([{ after: 1 }]);
    step.onPersisted(1);
    step.send("a", "urgent", [], true);
    expect(sendsOf(finish(step))[0]).not.toHaveProperty("after");
  });
});

describe("Reports of irreversible blocks", () => {
  const nodeOf = (height: number): BlockNode => ({ height, id: `block ${height}` }) as BlockNode;

  it("An irreversible block is reported when this disk has it and all blocks before it", () => {
    const step = new StepEffects(() => 0);
    expect(step.holdUntilPersisted([nodeOf(1)])).toBe(false);
    step.persistBlock(block(3));
    finish(step);
    step.persistBlock(block(2));
    expect(step.holdUntilPersisted([nodeOf(2)])).toBe(true);
    finish(step);
    expect(step.holdUntilPersisted([nodeOf(3)])).toBe(true);
    expect(step.onPersisted(1).irreversible).toEqual([]);
    expect(step.onPersisted(2).irreversible).toEqual([nodeOf(2), nodeOf(3)]);
    expect(step.holdUntilPersisted([nodeOf(3)])).toBe(false);
  });
});

describe("The record that a block is irreversible", () => {
  const release = { kind: "irreversible", node: NODE };

  it("The record goes with the next write, and the block is released when that is on disk", () => {
    const step = new StepEffects(() => 0);
    step.persistIrreversible(NODE, IRREVERSIBLE);
    expect([persistOf(finish(step)), step.drainReadyActions()]).toEqual([undefined, []]);
    step.persistBlock(block(2));
    expect(persistOf(finish(step))).toMatchObject({ token: 1, irreversible: IRREVERSIBLE });
    expect([step.onPersisted(1).after, step.deadline]).toEqual([[release], Number.POSITIVE_INFINITY]);
  });

  it.each([
    ["The record is written alone after a moment without another write", (): number => IRREVERSIBLE_DELAY_MS],
    [
      "The record is written soon if the engine waits for it",
      (step: StepEffects): number => (step.persistIrreversibleSooner(), AWAITED_RECORD_DELAY_MS),
    ],
    ["The record is written at once when the node stops", (step: StepEffects): number => (step.onStopping(), 0)],
  ])("%s", (_, happens) => {
    let now = 0;
    const step = new StepEffects(() => now);
    step.persistIrreversible(NODE, IRREVERSIBLE);
    expect([persistOf(finish(step)), step.deadline]).toEqual([undefined, IRREVERSIBLE_DELAY_MS]);
    now = happens(step);
    expect(persistOf(finish(step))).toMatchObject({ token: 1, blocks: [], irreversible: IRREVERSIBLE });
    expect(step.onPersisted(1).after).toEqual([release]);
  });
});

describe("Actions that wait for the disk [S5]", () => {
  it("Each deferred action is returned once, in order, when its write is durable", async () => {
    const step = fc.record({
      kind: fc.constantFrom("persist", "after", "finish", "finish", "persisted"),
      n: fc.nat(3),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const step = new StepEffects(() => 0);
        const given: { readonly token: number; readonly height: number }[] = [];
        let open: number[] = [];
        let [token, durable, next, dirty] = [0, 0, 1, false];
        for (const { kind, n } of steps) {
          if (kind === "persist") {
            step.persistBlock(block(next));
            dirty = true;
          } else if (kind === "after") {
            step.whenDurable(action(next));
            open.push(next++);
          } else if (kind === "finish") {
            const immediate = step.drainReadyActions();
            expect(immediate).toEqual(dirty || token > durable ? [] : open.map(action));
            if (immediate.length > 0) open = [];
            const persist = persistOf(finish(step));
            expect(persist?.token).toBe(dirty ? token + 1 : undefined);
            token = persist?.token ?? token;
            for (const height of open) given.push({ token, height });
            [open, dirty] = [[], false];
          } else {
            durable = Math.min(token, durable + n);
            const ready = given.filter((each) => each.token <= durable);
            expect(step.onPersisted(durable).after).toEqual(ready.map((each) => action(each.height)));
            given.splice(0, ready.length);
          }
          expect(step.outstanding).toBe(token - durable);
        }
      }),
      { numRuns: 300 },
    );
  });

  it("Confirming a write that was never issued throws", () => {
    expect(() => new StepEffects(() => 0).onPersisted(1)).toThrow();
  });

  it("The disk's latency is that of the slowest recent write, without the delay of its notification", () => {
    let now = 0;
    const step = new StepEffects(() => now);
    step.persistRecord();
    finish(step);
    now += 1_000;
    step.onPersisted(1);
    expect(step.diskMs).toBe(0);
    step.onStored(1, 4);
    expect(step.diskMs).toBe(4);
  });

  it("The disk's latency is that of the slowest recent write, or of the pending one", () => {
    let now = 0;
    const step = new StepEffects(() => now);
    let token = 0;
    const write = (ms: number): number => {
      step.persistRecord();
      finish(step);
      now += ms;
      const underWay = step.diskMs;
      step.onPersisted(++token);
      step.onStored(token, ms);
      return underWay;
    };
    expect([step.diskMs, write(50), step.diskMs]).toEqual([0, 50, 50]);
    expect([write(20), step.diskMs, write(80)]).toEqual([50, 50, 80]);
    now = DISK_LATENCY_WINDOW_MS;
    expect([write(7), step.diskMs]).toEqual([80, 80]);
    now = 2 * DISK_LATENCY_WINDOW_MS + 7;
    expect([write(3), step.diskMs]).toEqual([80, 7]);
    now += 2 * DISK_LATENCY_WINDOW_MS;
    expect(step.diskMs).toBe(0);
  });
});
