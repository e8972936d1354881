/** Pinned states, compared with a simple model of the chain. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { overlayValues, packValues } from "../../../src/node/queries/pinnedStateOverlay.ts";
import { ReadInterrupted, StatePins } from "../../../src/node/queries/statePins.ts";
import { makeLedger } from "../../fixtures/memoryLedger.ts";
import { rangeOf, testGenesis } from "../../fixtures/naiveChain.ts";
import { Chain, KEYS } from "./modelChain.ts";

test("A pin keeps its state through later blocks, fork switches and flushes", async () => {
  const step = fc.tuple(fc.constantFrom("grow", "grow", "fork", "commit", "flush", "flush", "pin"), fc.nat(1_000));
  const show = (rows: ReturnType<typeof rangeOf>) => rows.map(({ key, value }) => `${key}=${value.join()}`).join(" ");
  const keepsStates = fc.property(fc.array(step, { minLength: 50, maxLength: 60 }), (steps) => {
    const chain = new Chain();
    for (const [index, [action, choice]] of steps.entries()) {
      chain[action](choice);
      // A pin caches what it reads, so the keys are read one at a time.
      const key = KEYS[index % KEYS.length]!;
      for (const [pin, { state }] of chain.pinned) {
        expect(pin.getView().get(key)?.join()).toBe(state.get(key)?.join());
        expect(show(pin.getView().range("", undefined, 3))).toBe(show(rangeOf(state, "", undefined, 3)));
      }
    }
  });
  await fc.assert(keepsStates, { numRuns: 60, seed: 1, endOnFailure: true });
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
  pin.assertStillPinned();
  flush("y", "w");
  expect(() => pin.getView()).toThrow(ReadInterrupted);
  expect(pins.open.size).toBe(0);
});
