/**
 * Bundles source files in memory and runs them in the QuickJS runtime: for tests, `cairn dev` and replays of a chain.
 */
import inspector from "node:inspector";
import { join } from "node:path";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { loadIsolatedApplication, type IsolationOptions } from "../isolation/isolatedApplication.ts";
import { Stopped } from "../isolation/runtimeErrors.ts";
import { type PackFailure, packIsolated, type PackRequest, type PackResult } from "../packing/packIsolated.ts";
import { findProjectFolder } from "../packing/sourceFiles.ts";
import { runDeterministically } from "../trusted/deterministic.ts";
import { loadForTest } from "../trusted/loadTrusted.ts";
import { repeatInNode } from "./repeatInNode.ts";

export interface SourceListeners {
  /** Receives a warning if the call that a debugger sees in Node.js is missing, or differs from the call in QuickJS. */
  readonly warn: (text: string) => void;
  /** Receives the error and source location of a call that the runtime has aborted. */
  readonly stopped?: (text: string) => void;
}

const ERROR_CLASSES = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

interface SourceOptions extends Pick<IsolationOptions, "isFounding" | "callCache"> {
  /** The packed application, if the caller has packed it already. */
  readonly made?: PackResult | undefined;
}

export function loadIsolatedSource(
  request: PackRequest,
  { warn, stopped }: SourceListeners = { warn: (text) => process.emitWarning(text) },
  { made = packIsolated(request), ...options }: SourceOptions = {},
): Result<Application, PackFailure> {
  if (!made.ok) return made;
  const { packed, exported } = made.value;
  const folder = findProjectFolder(request.file);
  let isRepeated = false;
  const isolated = loadIsolatedApplication(packed, {
    ...options,
    print: (line) => (isRepeated ? undefined : console.log(line)),
    tracesStops: true,
    onError: (error) => {
      restoreErrorDetails(error, folder);
      if (error instanceof Stopped) stopped?.(formatErrorWithLocation(error));
    },
  });
  if (isolated.unfit !== undefined) return err({ code: "notIsolated", message: isolated.unfit });
  if (!hasDebuggerOrCoverage() || options.isFounding === true) return ok(isolated);
  // The process keeps its own time zone and language outside the repeated calls.
  const exports = runDeterministically(() => loadForTest(request.file));
  isRepeated = exports.ok;
  if (exports.ok) return ok(repeatInNode(isolated, exports.value[exported] as Application, warn));
  warn(`breakpoints and coverage do not work in ${packed.name}, because Node.js cannot load it: ${exports.error}`);
  return ok(isolated);
}

/** Whether this process runs under a debugger or with coverage. Only then is isolated code also run in Node.js. */
export function hasDebuggerOrCoverage(): boolean {
  return inspector.url() !== undefined || Boolean(process.env["NODE_V8_COVERAGE"]);
}

/** Restores the built-in class of an error from the runtime, and makes the file paths in its stack trace absolute. */
function restoreErrorDetails(error: Error, folder: string): void {
  const { prototype } = ERROR_CLASSES.find(({ name }) => name === error.name) ?? {};
  if (prototype !== undefined) Object.setPrototypeOf(error, prototype);
  error.stack = (error.stack ?? "").replaceAll(
    /\((?!node_modules\/|[/<])([^():\n]+:\d+:\d+)\)$/gm,
    (_, place: string) => `(${join(folder, place)})`,
  );
}
