/** Checks and error messages for an application's source files, shared by isolated and trusted code. */
import { isBuiltin } from "node:module";
import type { AnyNode } from "acorn";
import { getErrorMessage } from "../../system/systemError.ts";

export const NOT_AN_APPLICATION =
  "its default export is not an application; docs/guides/applications.md explains how to write one";
const HASHING_HINT = ". To hash, import sha256 or saltedHash from cairn-ledger/application, or use @noble/hashes";

/** Throws if a file imports a module of Node.js. */
export function assertNotNodeBuiltIn(file: string, specifier: string): void {
  if (isBuiltin(specifier))
    throw new Error(
      `${file} imports ${specifier}: an application has no I/O${specifier.endsWith("crypto") ? HASHING_HINT : ""}`,
    );
}

/**
 * Returns why an AST node is unsupported: it is asynchronous, or exposes the file's path. Old blocks depend on these
 * checks, so they must not change.
 */
export function findUnsupportedReason(node: AnyNode): string | undefined {
  if (("async" in node && node.async) || ("await" in node && node.await) || node.type === "AwaitExpression")
    return "async and await: an operation is done when it returns";
  if (node.type === "ImportExpression") return "import() answers later; import at the top of the file";
  if (node.type === "MetaProperty" && node.meta.name === "import") return "import.meta differs among nodes";
  return undefined;
}

/**
 * Adds the file name and line number to a syntax error's message. Node.js gives the line only at the start of the
 * stack.
 */
export function addSyntaxErrorLocation(file: string, error: unknown): SyntaxError {
  const line = /^:\d+(?=\n)/.exec((error as Error).stack ?? "")?.[0] ?? "";
  return new SyntaxError(`${file}${line}: ${getErrorMessage(error)}`, { cause: error });
}

/** Gives the message of an error, with the remedy if a package is missing. */
export function explainImportError(error: unknown, folder: string): string {
  const remedy = `; install the application's packages (npm install in ${folder}), or give the node one file that contains them (cairn pack)`;
  return getErrorMessage(error) + (getErrorMessage(error).startsWith("Cannot find package ") ? remedy : "");
}
