import { expect, test } from "vitest";
import { type CodeFacts, findCodeProblem } from "../../../src/node/health/codeProblems.ts";

const [A, B] = ["a".repeat(64), "b".repeat(64)];
const own = { version: 1, code: A };
const problemOf = (facts: Partial<CodeFacts>, isSynced = true) =>
  findCodeProblem(
    { dir: "d", own, producers: [], inForce: undefined, awaited: undefined, lacking: undefined, ...facts },
    isSynced,
  );

test("other code under the same version is a warning that names the nodes; another version is an upgrade", () => {
  expect(problemOf({ producers: [{ ...own, name: "x" }] })).toBeUndefined();
  expect(
    problemOf({
      producers: [
        { ...own, name: "x" },
        { version: 1, code: B, name: "y" },
      ],
    }),
  ).toMatchObject({
    code: "CODE_DIFFERS",
    message: expect.stringContaining("aaaaaaaaaaaa on this node, x; bbbbbbbbbbbb on y"),
  });
  expect(problemOf({ producers: [{ version: 2, code: B, name: "y" }] })?.code).toBe("CODE_VERSIONS_DIFFER");
});

test("on a chain that names its code, a node is compared with the chain once it has caught up", () => {
  expect(problemOf({ inForce: A, producers: [{ version: 1, code: B, name: "y" }] })).toBeUndefined();
  const lacking = { code: B, state: "notInstalled" } as const;
  expect(problemOf({ inForce: B, lacking }, false)).toBeUndefined();
  expect(problemOf({ inForce: B, lacking })).toMatchObject({
    code: "CODE_NOT_INSTALLED",
    action: expect.stringContaining(`install d ${B}`),
  });
});

test("the operator is asked for a file only when no peer has sent it", () => {
  const [fetching, notGiven] = [{ code: B, state: "fetching" } as const, { code: B, state: "notGiven" } as const];
  expect(problemOf({ inForce: A, lacking: fetching })).toBeUndefined();
  expect(problemOf({ inForce: B, awaited: fetching })?.action).toContain("No action is needed");
  for (const facts of [{ lacking: notGiven }, { awaited: notGiven }])
    expect(problemOf({ inForce: B, ...facts })?.action).toContain("cairn code install d FILE");
});
