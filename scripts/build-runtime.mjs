// Writes each runtime of isolated code into dist/: QuickJS with its licence, so that an installed Cairn does not need the
// npm package, and the metered binary, so that no process has to meter it again.
//
//   node scripts/build-runtime.mjs

import { copyFileSync, readFileSync, writeFileSync } from "node:fs";

const NOTICE = `quickjs-*.wasm come from the npm package quickjs-wasi, and runtime-*.wasm are derived from them. All contain QuickJS-NG
(https://github.com/quickjs-ng/quickjs), which has the same MIT licence as that package, and these copyright holders:

Copyright (c) 2017-2026 Fabrice Bellard
Copyright (c) 2017-2024 Charlie Gordon
Copyright (c) 2023-2026 Ben Noordhuis
Copyright (c) 2023-2026 Saúl Ibarra Corretgé

`;

const dist = new URL("../dist/", import.meta.url);
const { RUNTIMES } = await import(new URL("chain/execution/runtimes.js", dist).href);
const { buildRuntime, getPackageName, locateBuiltFiles } = await import(
  new URL("src/runtime/isolation/runtime.js", dist).href
);
for (const runtime of RUNTIMES) {
  const source = new URL(import.meta.resolve(`${getPackageName(runtime)}/quickjs.wasm`));
  const { original, metered } = locateBuiltFiles(runtime);
  copyFileSync(source, original);
  writeFileSync(new URL("quickjs.LICENSE", original), NOTICE + readFileSync(new URL("LICENSE", source), "utf8"));
  writeFileSync(metered, buildRuntime(runtime));
}
