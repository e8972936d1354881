/** Comparison of two chains by the last blocks that their former producer sets certified. */
import { expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { findChainConflict, type ChainSummary } from "../../../consensus/sync/chainComparison.ts";
import type { ProducerSetEnd } from "../../../consensus/certificate.ts";
import { KEYS } from "../../fixtures/naiveChain.ts";

const FIRST = makeConfiguration(KEYS.slice(0, 3));
const SECOND = makeConfiguration(KEYS.slice(1, 4));
const THIRD = makeConfiguration(KEYS.slice(2, 5));
const FALSE = makeConfiguration(KEYS.slice(0, 1));

const end = (
  height: number,
  next = SECOND,
  { isJoint = false, id = `${height}`, of = FIRST } = {},
): ProducerSetEnd => ({
  height,
  id,
  of: of.hash,
  next,
  isJoint,
  signers: [],
});
const chain = (newest: number, ...ends: readonly ProducerSetEnd[]): ChainSummary => ({
  ends,
  newest: { height: newest, id: `${newest}`, historyRoot: "" },
});

/** Conflict between two chains. The result must not depend on their order. */
function found(first: ChainSummary, second: ChainSummary): string {
  const verdicts = [findChainConflict(first, second), findChainConflict(second, first)].map((conflict) => {
    if (conflict === undefined) return "fits";
    return conflict.kind === "changes" ? "changes" : conflict.wrong;
  });
  const opposite = { first: "second", second: "first", fits: "fits", changes: "changes" }[verdicts[1] ?? "fits"];
  expect(verdicts[0]).toBe(opposite);
  return verdicts[0] as string;
}

it("A producer set that has signed its own end commits nothing above it", () => {
  expect(found(chain(1_000_000), chain(129, end(10)))).toBe("first");
  expect(found(chain(500, end(10)), chain(90, end(10), end(40, THIRD)))).toBe("first");
});

it("A chain that shows fewer changes does not conflict, because its node may only be behind", () => {
  expect(found(chain(9), chain(129, end(10)))).toBe("fits");
  expect(found(chain(10), chain(129, end(10)))).toBe("fits");
  expect(found(chain(39, end(10)), chain(90, end(10), end(40, THIRD)))).toBe("fits");
  expect(found(chain(200), chain(129))).toBe("fits");
});

it("A change can be shown by its first block, or by a later one that both sets have signed", () => {
  expect(found(chain(90, end(10)), chain(95, end(12, SECOND, { isJoint: true })))).toBe("fits");
  expect(found(chain(90, end(10)), chain(95, end(12)))).toBe("changes");
  expect(found(chain(90, end(10)), chain(95, end(10, SECOND, { id: "other" })))).toBe("changes");
});

it("Two different changes signed by one set are a conflict, regardless of their heights", () => {
  expect(found(chain(129, end(10)), chain(500, end(17, FALSE)))).toBe("changes");
  expect(found(chain(129, end(10)), chain(500, end(5, FALSE)))).toBe("changes");
  expect(found(chain(129, end(10), end(40, THIRD)), chain(500, end(10), end(41, FALSE)))).toBe("changes");
});

it("A proof may omit the change that is under way at the node that asks", () => {
  const later = end(42, THIRD, { of: SECOND });
  expect(found(chain(39, end(39)), chain(42, later))).toBe("fits");
  expect(found(chain(50, end(39), end(41, FALSE, { of: SECOND })), chain(42, later))).toBe("changes");
  expect(found(chain(50, end(39)), chain(42, later))).toBe("first");
});

it("A proof may omit changes that lead back to the same set, and the ends after them are still compared", () => {
  const loop = [end(10), end(20, FIRST, { of: SECOND }), end(30, THIRD)];
  expect(found(chain(90, ...loop), chain(90, end(30, THIRD)))).toBe("fits");
  expect(found(chain(90, ...loop), chain(90, end(31, FALSE)))).toBe("changes");
  expect(found(chain(90, ...loop), chain(90, end(15, THIRD)))).toBe("changes");
  const after = (next) => end(40, next, { of: THIRD });
  expect(found(chain(90, ...loop, after(SECOND)), chain(90, end(30, THIRD), after(FALSE)))).toBe("changes");
});

it("No choice of omitted changes makes the whole proof look false, or like another chain", () => {
  const sets = [FIRST, SECOND, FIRST, SECOND, THIRD, SECOND, FIRST, THIRD, FIRST, SECOND];
  const endAt = (i, isJoint) => end(10 * i + Number(isJoint), sets[i], { of: sets[i - 1], isJoint });
  const wholes = [false, true].map((isJoint) => chain(200, ...sets.slice(1).map((_, i) => endAt(i + 1, isJoint))));
  const verdicts = new Set();
  const extend = (ends, last) => {
    for (const whole of wholes) verdicts.add(found(whole, chain(10 * last + 5, ...ends)));
    for (let i = last + 1; i < sets.length; i++)
      if (sets[i - 1] === sets[last]) for (const isJoint of [false, true]) extend([...ends, endAt(i, isJoint)], i);
  };
  extend([], 0);
  expect([...verdicts].filter((verdict) => verdict !== "second")).toEqual(["fits"]);
});
