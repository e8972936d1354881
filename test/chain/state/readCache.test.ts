import { expect, it, vi } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { State } from "../../../chain/state/state.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";

function makeState() {
  const base = new MemoryState();
  base.apply([{ key: "account", value: utf8("first") }]);
  const state = new State(base, 0);
  let height = 0;
  /** Writes each value in a block of its own, and flushes them together. */
  const write = (key: string, ...values: (string | null)[]): void => {
    const undos = values.map((value) => {
      state.beginBlock(++height);
      if (value === null) state.delete(key);
      else state.put(key, utf8(value));
      state.commitTransaction();
      return state.endBlock();
    });
    base.apply(state.computeNetChanges(undos, [], height));
    state.onFlushed(height, undos);
  };
  const { mock } = vi.spyOn(base, "get");
  return { state, write, countReads: (key: string) => mock.calls.filter(([each]) => each === key).length };
}

it.each(["account", "absent"])("The key %s is read from the database once, however often it changes", (key) => {
  const { state, write, countReads } = makeState();
  expect(state.get(key)).toEqual(state.getPastValue(key, []));
  for (const value of ["second", null, "third"]) {
    write(key, "earlier", value);
    expect(state.get(key)).toEqual(value === null ? undefined : utf8(value));
  }
  expect(countReads(key)).toBe(1);
});

it("A scan drops unused values from the cache, but not one that is in use", () => {
  const { state, countReads } = makeState();
  for (let i = 0; i < 40_000; i++) state.get(i % 10_000 === 0 ? "account" : `k${i}`);
  state.get("k1");
  expect([countReads("account"), countReads("k1")]).toEqual([1, 2]);
});

it("A change reaches a cached value of any age", () => {
  const { state, write } = makeState();
  for (let i = 0; i < 20_000; i++) state.get(`k${i}`);
  for (const key of ["k0", "k19999"]) {
    write(key, "new");
    expect(state.get(key)).toEqual(utf8("new"));
  }
});
