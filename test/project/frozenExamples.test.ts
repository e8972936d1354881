// The examples keep the manifests that release 0.6.0 has written for their frozen versions.

import { join } from "node:path";
import { expect, test } from "vitest";
import { resolveSource } from "../../src/runtime/loading/loadApplication.ts";

test.each(["registry", "supply"])("The paths that examples/%s had in release 0.5.0 lead to its versions", (name) => {
  const find = (file: string) => resolveSource(`./src/${file}`, join(import.meta.dirname, "../../examples", name));
  expect(find("version1.ts").ok).toBe(true);
  expect(find("application.ts")).toEqual(find("upgrade.ts"));
});
