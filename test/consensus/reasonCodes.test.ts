import { expect, test } from "vitest";
import { toInvalidBlockHaltReason } from "../../consensus/reasonCodes.ts";

test.each([
  ["EXECUTION_DIFFERS", "EXECUTION_DIFFERS"],
  ["OPERATOR_REJECTED", "OPERATOR_REJECTED"],
  ["WRONG_HEIGHT", "CERTIFIED_BLOCK_INVALID"],
])("A certified descendant of a block with the fault %s halts the node with %s", (fault, code) => {
  const cause = { code: fault, detail: "" };
  const inherited = { code: "ANCESTOR_INVALID", detail: "" };
  const first = { id: "a", invalid: cause, parent: { id: "valid" } };
  const certified = { id: "c", invalid: inherited, parent: { id: "b", invalid: inherited, parent: first } };
  expect(toInvalidBlockHaltReason(certified)).toEqual({ code, id: "c", cause });
});
