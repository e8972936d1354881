/** With `node --import cairn-ledger/register`, Node.js imports all TypeScript that `cairn pack` takes. */
import "../../system/requireNodeRelease.ts";
import { enableTypeScriptImports } from "../packing/importHooks.ts";

enableTypeScriptImports();
