// An edit across the repository can reach the frozen versions of the examples, which `cairn pack` would then refuse.

import { join } from "node:path";
import { expect, test } from "vitest";
import { resolveSource } from "../../src/runtime/loading/loadApplication.ts";
import { listEditedFiles, listFrozenVersions } from "../../src/runtime/packing/frozenVersions.ts";

test.each(["registry", "supply"])("The frozen version of examples/%s matches its seal", (name) => {
  const frozen = listFrozenVersions(join(import.meta.dirname, "../../examples", name, "src/upgrade.ts"));
  expect(frozen.map(listEditedFiles)).toEqual([[]]);
});

test.each(["registry", "supply"])("The paths that examples/%s had in release 0.5.0 lead to its versions", (name) => {
  const find = (file: string) => resolveSource(`./src/${file}`, join(import.meta.dirname, "../../examples", name));
  expect(find("version1.ts").ok).toBe(true);
  expect(find("application.ts")).toEqual(find("upgrade.ts"));
});
