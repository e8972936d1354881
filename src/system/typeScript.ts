/** Runs TypeScript files of users. Node.js does that by itself only from 22.18 on. */
import { readFileSync } from "node:fs";
import module from "node:module";

/** Lets `import` load files that end with .ts or .mts. */
export function enableTypeScriptImports(): void {
  if (process.features.typescript !== false || (module.registerHooks as unknown) === undefined) return;
  module.registerHooks({
    load: (url, context, next) =>
      /^file:.*\.m?ts$/.test(url)
        ? { format: "module", source: stripTypes(readFileSync(new URL(url), "utf8")), shortCircuit: true }
        : next(url, context),
  });
}

/**
 * Strips TypeScript types, and suppresses Node.js's warning that this API is experimental. A test covers the use of the
 * API.
 */
export function stripTypes(source: string): string {
  const emitWarning = process.emitWarning.bind(process);
  process.emitWarning = () => undefined;
  try {
    return module.stripTypeScriptTypes(source);
  } finally {
    process.emitWarning = emitWarning;
  }
}
