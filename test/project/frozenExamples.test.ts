// An edit across the repository can reach the frozen versions of the examples, which `cairn pack` would then refuse.

import { join } from "node:path";
import { expect, test } from "vitest";
import { listEditedFiles, listFrozenVersions } from "../../src/runtime/packing/frozenVersions.ts";

test.each(["registry", "supply"])("The frozen version of examples/%s matches its seal", (name) => {
  const frozen = listFrozenVersions(join(import.meta.dirname, "../../examples", name, "src/upgrade.ts"));
  expect(frozen.map(listEditedFiles)).toEqual([[]]);
});
