/** Some fast mutations, which must be found. `npm run mutations` checks all of them. */
import { describe, expect, it } from "vitest";
import { CONTROL, MUTATIONS, testsControl } from "./mutations.ts";
import { runMutation } from "./runner.ts";

/** Mutations that a sweep finds with the first seeds. */
const SWEPT = new Set(["a producer votes twice in a view"]);

/** Mutations that quick test files find. */
const TESTED = new Set(["the last piece of a frame is lost"]);

const FAST = [...SWEPT, ...TESTED];

describe("mutations", () => {
  it("The mutations of this file exist", () =>
    expect(FAST.filter((name) => MUTATIONS.every((each) => each.name !== name))).toEqual([]));

  it("A sweep of unchanged sources finds nothing", { timeout: 300_000 }, async () =>
    expect((await runMutation(CONTROL)).how).toBe(""),
  );

  it.each(MUTATIONS.filter(({ name, check }) => check === "sweep" && SWEPT.has(name)))(
    "The simulator finds that $name [$tag]",
    { timeout: 300_000 },
    async (mutation) => {
      const { caughtAt, how } = await runMutation(mutation);
      expect(caughtAt).toBeDefined();
      expect(how).not.toContain("exception");
    },
  );

  const fast = MUTATIONS.filter(({ check, name }) => check === "tests" && TESTED.has(name));
  it("The tests pass in an unchanged copy of the sources", { timeout: 300_000 }, async () =>
    expect((await runMutation(testsControl(fast))).how).toBe(""),
  );

  it.each(fast)("A test finds that $name [$tag]", { timeout: 300_000 }, async (mutation) =>
    expect((await runMutation(mutation)).caughtAt).toBeDefined(),
  );
});
