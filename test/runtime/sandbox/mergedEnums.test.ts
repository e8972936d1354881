/** Unpacked trusted code is compiled at each start, so it must not mean something else than under an earlier release. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { loadApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

function findFault(declarations: string): string | undefined {
  const dir = scratchDirectory();
  const definition = 'import { application } from "cairn-ledger/application"; export default application("a", {});';
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  writeFileSync(join(dir, "main.ts"), `${declarations}\n${definition}`);
  return loadApplication("./main.ts", dir).error;
}

test.each([
  "namespace N { export enum E { A } }\nnamespace N { export enum E { B = 1 } }",
  "export namespace M.N { export enum E { A } }\nexport namespace M { export namespace N { export enum E { B = 1 } } }",
])("Trusted sources are refused if two blocks of a namespace export the same enum: %#", (declarations) => {
  expect(findFault(declarations)).toMatch(/main\.ts: .* export [M.]*N\.E.*rename the first one \(2:/);
});

test.each([
  "namespace N { export enum E { A } export enum E { B = 1 } }",
  "namespace N { enum E { A } }\nnamespace N { export enum E { B } }",
  "namespace M { export enum E { A } }\nnamespace N { export enum E { B } }",
])("Trusted sources with other enums of one name load: %#", (declarations) => {
  expect(findFault(declarations)).toBeUndefined();
});
