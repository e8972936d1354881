/** The bounds of pins, and a read that races with a flush. test/chain/ledger.test.ts compares pins with a model. */
import { expect, test } from "vitest";
import { overlayValues, packValues } from "../../../src/node/queries/savedValues.ts";
import { ReadInterrupted, StatePins } from "../../../src/node/queries/statePins.ts";
import { makeLedger } from "../../fixtures/memoryLedger.ts";
import { testGenesis } from "../../fixtures/naiveChain.ts";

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
