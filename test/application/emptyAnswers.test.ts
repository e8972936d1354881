/** The explanation of an empty answer by the neighbours of a missing key. */
import { expect, test } from "vitest";
import {
  describeKeyMismatch,
  findKeyMismatch,
  findStoredKeyMismatch,
  type KeyFilter,
} from "../../src/application/emptyAnswers.ts";
import { encodeKey, encodeKeyParts, type Key } from "../../src/application/key.ts";

const place = "c\0";

/** Makes a state with these keys, between those of two other collections. */
function makeState(keys: readonly Key[]) {
  const all = [`b\0${encodeKey(true)}`, ...keys.map((key) => place + encodeKey(key)), `d\0${encodeKey("")}`].sort();
  return {
    range(start: string, end = "\xff", limit = 1, reverse = false) {
      const found = all.filter((key) => start <= key && key < end).map((key) => ({ key, value: new Uint8Array() }));
      return (reverse ? found.toReversed() : found).slice(0, limit);
    },
  };
}

test.each<[KeyFilter["name"], Key, Key[], string]>([
  ["value", 2040, ["2039"], 'value 2040 is a number, but the nearest keys of c begin with a string: write "2040"'],
  ["value", 2040, ["2040", "a", 7], 'write "2040"'],
  ["key", "true", [false], "begin with a boolean: write true"],
  ["key", "007", [7], "begin with a number: compare it"],
  ["prefix", "7", [7], "begin with a number: compare it"],
  [
    "from",
    ["a", 1],
    [["a", "x"]],
    'has a number as element 2, but the nearest keys of c have a string there: write ["a","1"]',
  ],
  ["key", "a", [["a", 1]], "is too short, since the nearest keys of c have 2 elements"],
  ["key", ["a", 1], ["a"], "is too long, since the nearest keys of c have no element 2"],
])("The %s %j does not fit the keys %j", (name, key, keys, text) => {
  const mismatch = findStoredKeyMismatch({ place, name, key }, makeState(keys));
  expect(mismatch && describeKeyMismatch(mismatch)).toContain(text);
});

test.each<[KeyFilter["name"], Key, Key[]]>([
  ["key", 7, []],
  ["key", 7, ["a", 8, true]],
  [
    "key",
    ["a", 7],
    [
      ["a", "x"],
      ["a", 8],
    ],
  ],
  ["value", "a", [["a", 1]]],
  ["value", [], ["a"]],
])("The %s %j fits the keys %j", (name, key, keys) => {
  expect(findStoredKeyMismatch({ place, name, key }, makeState(keys))).toBeUndefined();
});

test("The two neighbours of a missing key report it exactly if all keys together do", () => {
  const universe: Key[] = ["a", "a\0", 1, true, ["a", "x"], ["a", 1], ["a", 1, false], [1, "x"]];
  for (let subset = 0; subset < 2 ** universe.length; subset++) {
    const keys = universe.filter((_, index) => (subset >> index) & 1);
    const all = keys.map((key) => place + encodeKey(key)).sort();
    for (const key of [...universe.filter((each) => !keys.includes(each)), "b", 0, ["a", 2], ["a", true]]) {
      const position = place + encodeKeyParts([key].flat());
      const two = [all.findLast((each) => each < position) ?? "", all.find((each) => each > position) ?? ""];
      const isReported = (nearby: string[]) => findKeyMismatch({ place, name: "key", key }, nearby) !== undefined;
      expect(isReported(two), JSON.stringify({ key, keys })).toBe(isReported(all));
    }
  }
});
