import { expect, test } from "vitest";
import { DECISIONS_MAX } from "../../../consensus/membership/followerList.ts";
import { listPredecessorKeys, withInheritedRevocations } from "../../../consensus/membership/inheritedRevocations.ts";

const admitted = (key: string, at: number) => ({ key, name: "", at, admitted: true });
const revoked = (key: string, at: number) => ({ key, name: "", at, admitted: false });
const revocations = (count: number) => Array.from({ length: count }, (_, i) => revoked(`x${i}`, 500 - i));

test("A key's predecessors are the keys that it replaces, or else all keys that left before it joined", () => {
  const history = ["ab", "ac", "a", "ad", "d"].map((set) => set.split(""));
  expect("abcdz".split("").map((key) => listPredecessorKeys(history, key).join(""))).toEqual(["", "", "b", "cb", ""]);
});

test("A key inherits the newer revocations of its predecessor, and none of its admissions", () => {
  const earlier = [revoked("a", 5), revoked("b", 5), admitted("c", 5)];
  expect(withInheritedRevocations([admitted("a", 4), admitted("b", 6)], [earlier], 9)).toEqual([
    admitted("b", 6),
    revoked("a", 5),
  ]);
});

test("A revocation counts after its clock was set back, but not if a thief has dated it into the future", () => {
  const own = [admitted("a", 1e12), admitted("b", 4)];
  const earlier = [revoked("b", Number.MAX_SAFE_INTEGER), revoked("a", 1e12 + 1)];
  expect(withInheritedRevocations(own, [earlier], 9)).toEqual([revoked("a", 1e12 + 1), admitted("b", 4)]);
});

test("Inherited revocations push no admission out, but one that has left a full list stays revoked", () => {
  expect(withInheritedRevocations([admitted("a", 1)], [revocations(DECISIONS_MAX - 1)], 900)).toContainEqual(
    admitted("a", 1),
  );
  expect(withInheritedRevocations([admitted("a", 1)], [revocations(DECISIONS_MAX)], 900)).not.toContainEqual(
    admitted("a", 1),
  );
});
