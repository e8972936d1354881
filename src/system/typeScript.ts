/** Strips the types of TypeScript with Node.js. */
import module from "node:module";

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
