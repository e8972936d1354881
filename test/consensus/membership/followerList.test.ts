import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  type FollowerDecision,
  DECISIONS_MAX,
  mergeFollowerDecisions,
} from "../../../consensus/membership/followerList.ts";

const decision = (key: number, at: number, admitted: boolean): FollowerDecision => ({
  key: `${key}`,
  name: "",
  at,
  admitted,
});
const oneByOne = (all: readonly FollowerDecision[]): FollowerDecision[] =>
  all.reduce<FollowerDecision[]>((held, each) => mergeFollowerDecisions(held, [each]), []);

test("Nodes that get the same decisions in any order hold the same list", async () => {
  const any = fc.tuple(fc.nat(2 * DECISIONS_MAX), fc.nat(50), fc.boolean()).map((values) => decision(...values));
  const property = fc.property(fc.array(any, { maxLength: 3 * DECISIONS_MAX, size: "max" }), (all) => {
    expect(oneByOne(all.toReversed())).toEqual(oneByOne(all));
    expect(oneByOne(all).length).toBeLessThanOrEqual(DECISIONS_MAX);
  });
  await fc.assert(property, { seed: 1, numRuns: 20 });
});

test("A revocation wins against an admission of the same time", () => {
  expect(mergeFollowerDecisions([decision(1, 5, true)], [decision(1, 5, false)])).toEqual([decision(1, 5, false)]);
});

test("An old admission does not come back when its revocation has left a full list", () => {
  const later = Array.from({ length: DECISIONS_MAX }, (_, i) => decision(i + 1, 3, false));
  const list = oneByOne([decision(0, 1, true), decision(0, 2, false), ...later, decision(0, 1, true)]);
  expect(list.filter(({ key }) => key === "0")).toEqual([]);
});
