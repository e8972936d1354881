/** Pinned states, compared with a simple model of the chain. */
import fc from "fast-check";
import { expect, test } from "vitest";
import type { Flush } from "../../../chain/ledger.ts";
import { overlayValues, packValues } from "../../../src/node/queries/savedValues.ts";
import { ReadInterrupted, type StatePin, StatePins } from "../../../src/node/queries/statePins.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import {
  makeTransaction,
  type NaiveBlock,
  naiveChild,
  naiveGenesis,
  rangeOf,
  testGenesis,
} from "../../fixtures/naiveChain.ts";

const KEYS = ["a", "b", "c", "d", "e", "f"];

class Chain {
  readonly genesis = testGenesis();
  readonly node = makeLedger(this.genesis);
  readonly pins = new StatePins(this.node.ledger, this.node.database);
  /** The best branch, by height. */
  readonly blocks = [naiveGenesis(this.genesis)];
  readonly pinned: [StatePin, NaiveBlock][] = [];
  #view = 0;
  #flush: Flush | "written" | undefined;

  grow(choice: number): void {
    const parent = this.blocks.at(-1)!;
    const [view, time, key] = [++this.#view, parent.block.header.time + 1, KEYS[choice % KEYS.length]];
    const transactions = [makeTransaction(choice % 5 < 2 ? `delete ${key}` : `put ${key} ${view}`, view, time)];
    this.blocks.push(naiveChild(this.genesis, parent, { time, view, transactions }));
    this.node.ledger.add(this.blocks.at(-1)!.block);
    settle(this.node.ledger);
  }

  fork(choice: number): void {
    this.blocks.length = this.node.ledger.irreversible.height + 1;
    this.grow(choice);
  }

  commit(): void {
    const { ledger } = this.node;
    if (ledger.head === ledger.irreversible) return;
    ledger.commit(ledger.head);
    settle(ledger);
    ledger.reportIrreversible(ledger.head);
    ledger.release(ledger.head);
  }

  /** Begins, writes or ends a flush. */
  flush(choice: number): void {
    const { ledger, database } = this.node;
    if (this.#flush === undefined) {
      this.#flush = ledger.takeFlush(() => choice % 3 === 0);
      if (this.#flush) this.pins.onFlush({ ...this.#flush, height: this.#flush.nodes.at(-1)!.height });
    } else if (this.#flush === "written") {
      ledger.flushed();
      this.#flush = undefined;
    } else {
      database.apply(this.#flush.changes);
      this.#flush = "written";
    }
  }

  pin(choice: number): void {
    const at = choice % 3 === 0 ? "head" : "irreversible";
    const pin = this.pins.pin(at);
    if (choice % 3 < 2) pin.subscribe(() => undefined);
    this.pinned.push([pin, this.blocks[this.node.ledger[at].height]!]);
  }
}

test("A pin keeps its state through later blocks, fork switches and flushes", () => {
  const step = fc.tuple(fc.constantFrom("grow", "grow", "fork", "commit", "flush", "flush", "pin"), fc.nat(1_000));
  const show = (rows: ReturnType<typeof rangeOf>) => rows.map(({ key, value }) => `${key}=${value.join()}`).join(" ");
  const keepsStates = fc.property(fc.array(step, { minLength: 50, maxLength: 60 }), (steps) => {
    const chain = new Chain();
    for (const [index, [action, choice]] of steps.entries()) {
      chain[action](choice);
      // A pin caches what it reads, so the keys are read one at a time.
      const key = KEYS[index % KEYS.length]!;
      for (const [pin, { state }] of chain.pinned) {
        expect(pin.view().get(key)?.join()).toBe(state.get(key)?.join());
        expect(show(pin.view().range("", undefined, 3))).toBe(show(rangeOf(state, "", undefined, 3)));
      }
    }
  });
  fc.assert(keepsStates, { numRuns: 60, seed: 1, endOnFailure: true });
});

test("A read that a flush overtakes gives the saved value", () => {
  const arrived: ArrayBuffer[] = [];
  const get = (key: string) => (arrived.push(packValues([{ key, value: Buffer.from("old") }])), Buffer.from("new"));
  expect(overlayValues({ get, range: () => [] }, () => arrived.shift()).get("a")).toEqual(Buffer.from("old"));
});

test.each([
  { keysAtOnce: 1, bytes: 1e6 },
  { keysAtOnce: 100, bytes: 200 },
])("A flush that exceeds %j goes on, and interrupts the pin", (limits) => {
  const { ledger, database } = makeLedger(testGenesis());
  const pins = new StatePins(ledger, database, limits);
  const pin = pins.pin("irreversible");
  const flush = (...keys: string[]) => pins.onFlush({ height: 1, changes: keys.map((key) => ({ key, value: null })) });
  flush("x");
  flush("x");
  pin.assertHeld();
  flush("y", "w");
  expect(() => pin.view()).toThrow(ReadInterrupted);
  expect(pins.open.size).toBe(0);
});
