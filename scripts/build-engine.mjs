// Writes the metered engine for isolated code into dist/, so that no process has to meter it again.
//
//   node scripts/build-engine.mjs

import { copyFileSync, writeFileSync } from "node:fs";

const compiled = new URL("../dist/src/application/isolation/engine.js", import.meta.url);
const { BUILT_ENGINE, engineBinary } = await import(compiled.href);
writeFileSync(BUILT_ENGINE, engineBinary());
copyFileSync(
  new URL("LICENSE", import.meta.resolve("quickjs-wasi/quickjs.wasm")),
  new URL("engine.LICENSE", BUILT_ENGINE),
);
