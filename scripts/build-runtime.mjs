// Writes the runtime of isolated code into dist/: QuickJS with its licence, so that an installed Cairn does not need the
// npm package, and the metered binary, so that no process has to meter it again.
//
//   node scripts/build-runtime.mjs

import { copyFileSync, readFileSync, writeFileSync } from "node:fs";

const NOTICE = `quickjs.wasm comes from the npm package quickjs-wasi, and runtime.wasm is derived from it. Both contain QuickJS-NG
(https://github.com/quickjs-ng/quickjs), which has the same MIT licence as that package, and these copyright holders:

Copyright (c) 2017-2026 Fabrice Bellard
Copyright (c) 2017-2024 Charlie Gordon
Copyright (c) 2023-2026 Ben Noordhuis
Copyright (c) 2023-2026 Saúl Ibarra Corretgé

`;

const compiled = new URL("../dist/src/runtime/isolation/runtime.js", import.meta.url);
const { buildRuntime, METERED_FILE, QUICKJS_FILE } = await import(compiled.href);
const original = new URL(import.meta.resolve("quickjs-wasi-3.7.1/quickjs.wasm"));
copyFileSync(original, QUICKJS_FILE);
writeFileSync(new URL("quickjs.LICENSE", QUICKJS_FILE), NOTICE + readFileSync(new URL("LICENSE", original), "utf8"));
writeFileSync(METERED_FILE, buildRuntime());
