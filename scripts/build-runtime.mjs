// Writes the metered runtime for isolated code into dist/, so that no process has to meter it again.
//
//   node scripts/build-runtime.mjs

import { copyFileSync, writeFileSync } from "node:fs";

const compiled = new URL("../dist/src/application/isolation/runtime.js", import.meta.url);
const { METERED_FILE, buildRuntime } = await import(compiled.href);
writeFileSync(METERED_FILE, buildRuntime());
copyFileSync(
  new URL("LICENSE", import.meta.resolve("quickjs-wasi/quickjs.wasm")),
  new URL("runtime.LICENSE", METERED_FILE),
);
