/** Packs source files as isolated code. Nothing of the application or of its packages runs outside the runtime. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { deserialize } from "node:v8";
import { err, type Result } from "../../../base/result.ts";
import { PACKED_CODE_MAX_BYTES } from "../../../chain/constants.ts";
import type { PackedApplication } from "./bundle.ts";
import { recordFileHashes } from "./sourceFiles.ts";

export interface PackRequest {
  /** The module that exports the application. */
  readonly file: string;
  /**
   * Selects one exported application by name, version and the source line that last extended its definition. Default:
   * the default export.
   */
  readonly wanted?: { readonly name: string; readonly version: number; readonly line: number };
  readonly findsOldForm?: boolean;
  /** Whether an earlier result may be returned while none of its inputs has changed. */
  readonly mayBeCached?: boolean;
}

export interface PackFailure {
  /**
   * With `notIsolated`, the code may still work as trusted code. With `notBundled`, it may work as unpacked trusted
   * code.
   */
  readonly code: "invalid" | "notExported" | "notBundled" | "notIsolated";
  readonly message: string;
}

export type PackResult = Result<PackedApplication & { readonly exported: string }, PackFailure>;

export interface PackResponse {
  readonly result: PackResult;
  /** Hashes of the files that were read; empty for files that were not found. */
  readonly hashes: ReadonlyMap<string, string>;
}

/** Path of the packing process's entry, which the build bundles with the command. */
const PACK_PROCESS_PATH = import.meta.url.endsWith(".ts") ? "packProcess.ts" : "../../../command/packProcess.mjs";

/**
 * Returns the arguments and environment of the packing process. Packing needs its own process, because the bundler is
 * asynchronous, and no environment variable may change the hash.
 */
export function getPackProcessOptions(cacheFolder = process.env["NODE_COMPILE_CACHE"]): {
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
} {
  const { NODE_DISABLE_COMPILE_CACHE } = process.env;
  return {
    // Pauses do not matter while packing, so the garbage collector is tuned for the least CPU time.
    args: ["--no-memory-reducer", "--single-threaded-gc", fileURLToPath(new URL(PACK_PROCESS_PATH, import.meta.url))],
    env: { NODE_COMPILE_CACHE: cacheFolder, NODE_DISABLE_COMPILE_CACHE },
  };
}

export function packIsolated(request: PackRequest): PackResult {
  const { result, hashes } = runPackProcess(request);
  recordFileHashes(hashes);
  return result;
}

/**
 * Packs an application for a test, or returns the cached result if none of its inputs has changed. A file for a chain
 * must come from {@link packIsolated}, so that its hash follows from the sources alone.
 */
export function packForTest(request: PackRequest, cacheFolder: string | undefined): PackResult {
  return runPackProcess({ ...request, mayBeCached: true }, cacheFolder).result;
}

function runPackProcess(request: PackRequest, cacheFolder?: string): PackResponse {
  const { args, env } = getPackProcessOptions(cacheFolder);
  const { status, signal, output, error } = spawnSync(process.execPath, [...args, JSON.stringify(request)], {
    env,
    stdio: ["ignore", "ignore", "pipe", "pipe"],
    maxBuffer: 8 * PACKED_CODE_MAX_BYTES,
  });
  const [, , errors, written] = output ?? [];
  if (status === 0 && written) return deserialize(written) as PackResponse;
  const message = `it cannot be packed: ${error?.message ?? signal ?? String(errors)}`;
  return { result: err({ code: "invalid", message }), hashes: new Map() };
}

/** @param option the flag or option by which the user asks for trusted code */
export function explainPackFailure({ code, message }: PackFailure, option: string): string {
  const remedy = `Fix that, or do without it. Code that needs Node.js runs only with ${option}, and then has all your rights`;
  return code === "notIsolated" || code === "notBundled" ? `${message}\n${remedy}` : message;
}
