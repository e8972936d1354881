/** `npm run test:changed` chooses the tests that belong to a change. */
import { expect, test } from "vitest";
import { selectTests } from "../changedTests.ts";

const ALWAYS = "test/project/manual.test.ts";
const [CHAIN, STATE, HTTP, SIM] = ["chain/a", "chain/state/b", "http/c", "sim/d"].map((name) => `test/${name}.test.ts`);
const TESTS = new Map([
  [ALWAYS, ""],
  [CHAIN, ""],
  [STATE, ""],
  [HTTP, 'import "../fixtures/shop.ts";'],
  [SIM, 'import "../../chain/state/root.ts";'],
]);

test.each([
  ["chain/genesis.ts", [CHAIN, STATE]],
  ["chain/state/root.ts", [STATE, SIM]],
  ["src/http/routes/blocks.ts", [HTTP]],
  ["tools/sim/command.ts", [SIM]],
  ["test/fixtures/shop.ts", [HTTP]],
  ["test/http/fakeNode.ts", [HTTP]],
  [CHAIN, [CHAIN]],
  ["docs/limits.md", []],
  ["README.md", []],
])("A change of %s runs the checks of the repository and %j", (file, expected) => {
  expect(selectTests([file], TESTS)).toEqual([ALWAYS, ...expected]);
});
