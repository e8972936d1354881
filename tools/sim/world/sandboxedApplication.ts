/**
 * Runs an application that a test has imported in the way a node would. Node.js has evaluated the module without a
 * sandbox, so it is evaluated again: in the QuickJS runtime, or in the sandbox for trusted code.
 */
import { readFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { provideCacheFolder } from "../../../bin/cacheFolder.js";
import { type Application, TransactionFailed } from "../../../chain/execution/application.ts";
import { getDefinitionSites, type Site } from "../../../src/application/callSites.ts";
import { ApplicationFailed } from "../../../src/application/define.ts";
import { enableImageCache } from "../../../src/runtime/isolation/loadMachine.ts";
import { openDiskCache } from "../../../src/runtime/isolation/memoryImageCache.ts";
import { RuntimeCallCache } from "../../../src/runtime/isolation/runtimeCallCache.ts";
import { loadIsolatedSource } from "../../../src/runtime/loading/isolatedSource.ts";
import { isFrozen } from "../../../src/runtime/packing/frozenVersions.ts";
import { explainPackFailure, packForTest } from "../../../src/runtime/packing/packIsolated.ts";
import { isCairnSource } from "../../../src/runtime/packing/sourceFiles.ts";
import { withGuardedGlobals } from "../../../src/runtime/trusted/globals.ts";
import { hasNodeLoader, installHooks, loadForTest } from "../../../src/runtime/trusted/loadTrusted.ts";
import { withStepLimit } from "../../../src/runtime/trusted/sandbox.ts";

type ApplicationWithCodes = Application & { readonly codes: ReadonlySet<string> | undefined };

export interface RunOptions {
  /**
   * True: runs the application as trusted code, like unpacked files or `cairn pack --trusted`. Default: as isolated
   * code.
   */
  readonly trusted?: boolean;
}

/** Cache of sandboxed applications, keyed by the call sites that last changed their definitions. */
const sandboxedCache = { trusted: new WeakMap<object, Application>(), isolated: new WeakMap<object, Application>() };

/** Returns the application as a node runs it. Throws if a node would not begin a chain with it. */
export function loadSandboxedCopy(application: ApplicationWithCodes, { trusted = false }: RunOptions): Application {
  const key = getDefinitionSites(application) ?? application;
  const cache = trusted ? sandboxedCache.trusted : sandboxedCache.isolated;
  return cache.getOrInsertComputed(key, () => {
    const site = findDefinitionSite(application);
    const mistakes = site && isFrozen(site.file) ? undefined : application.guardMistakes;
    if (mistakes !== undefined) throw new Error(mistakes);
    const copy =
      site && !isTestFile(site) ? (trusted ? loadTrustedCopy : loadIsolatedCopy)(application, site) : undefined;
    if (copy === undefined && !trusted) warnNotSandboxed(application);
    const sandboxed = copy ?? withStepLimit(withoutClockOrRandomness(application));
    return withDeclaredFailureCodeCheck(sandboxed, application.codes);
  });
}

/** Cache of the application instances that `cairn found` would run, keyed by the result of {@link loadSandboxedCopy}. */
const founderCopies = new WeakMap<Application, Application>();

/** Returns the application as `cairn found` runs it to load an initial state that is too large for the genesis. */
export function loadCopyForGenesisState(application: ApplicationWithCodes, options: RunOptions): Application {
  const [onNode, site] = [loadSandboxedCopy(application, options), findDefinitionSite(application)];
  if (options.trusted === true || site === undefined || isTestFile(site)) return onNode;
  return founderCopies.getOrInsertComputed(onNode, () => loadIsolatedCopy(application, site, true) ?? onNode);
}

/**
 * Returns whether an application's definition site is in a test file. A test file cannot be evaluated again, so such an
 * application gets no sandboxed copy.
 */
function isTestFile({ file }: Site): boolean {
  return (
    /\.(?:test|spec)\.\w+$/.test(file) ||
    /["'](?:cairn-ledger\/testing|[^"'\n]*\/sim\/test(?:ing|Chain)\.[jt]s)["']/.test(readFileSync(file, "utf8"))
  );
}

const warnedApplications = new Set<string>();

function warnNotSandboxed({ name }: Application): void {
  if (warnedApplications.has(name)) return;
  warnedApplications.add(name);
  const remedy = "Export it from the module that defines it, or pass trusted: true";
  process.emitWarning(
    `${name} is not isolated, because a test defines or changes it, or no module exports it. ${remedy}`,
  );
}

/** Loads the application's module as isolated code. Returns undefined if the module does not export the application. */
function loadIsolatedCopy(
  { name, version }: ApplicationWithCodes,
  { file, line }: Site,
  isFounding = false,
): Application | undefined {
  const options = isFounding ? { isFounding } : { callCache: new RuntimeCallCache() };
  const [request, cacheFolder] = [{ file, wanted: { name, version, line } }, provideCacheFolder()];
  enableImageCache(openDiskCache(cacheFolder));
  const loaded = loadIsolatedSource(request, undefined, { ...options, made: packForTest(request, cacheFolder) });
  if (loaded.ok) return loaded.value;
  if (loaded.error.code === "notExported") return undefined;
  throw new Error(
    `a node cannot load the application: ${explainPackFailure(loaded.error, "the option trusted: true")}`,
  );
}

function loadTrustedCopy(application: ApplicationWithCodes, site: Site): Application | undefined {
  if (!hasNodeLoader()) {
    const remedy = "Vitest and node --test run trusted code as a node does";
    console.warn(
      `${application.name} runs without the sandbox, because this test runner loads modules itself. ${remedy}`,
    );
    return undefined;
  }
  const exports = loadForTest(site.file);
  if (!exports.ok) throw new Error(`a node cannot load the application: ${exports.error}`);
  const copies = [...new Set(Object.values(exports.value))].filter((each): each is Application => {
    const { name, version } = Object(each) as Partial<Application>;
    return (
      name === application.name && version === application.version && getDefinitionSites(each as object) !== undefined
    );
  });
  const copy =
    copies.find((each) => findDefinitionSite(each)?.line === site.line) ??
    (copies.length === 1 ? copies[0] : undefined);
  return copy && withStepLimit(copy);
}

/** Returns the file and line of the top-level statement that last changed an application's definition. */
function findDefinitionSite(application: object): Site | undefined {
  const sites = getDefinitionSites(application) ?? [];
  const loader = sites.findIndex(({ file }) => /^node:|[\\/]jest-runtime[\\/]/.test(file));
  const outside = (loader < 0 ? sites : sites.slice(0, loader))
    .map(({ file, line }) => ({ file: file.startsWith("file:") ? fileURLToPath(file) : file, line }))
    .filter(({ file }) => !isCairnSource(pathToFileURL(file).href));
  // Prefer a file outside node_modules, because the stack may include a test runner's own module loader.
  const site = outside.findLast(({ file }) => !file.includes("node_modules")) ?? outside[0];
  return site !== undefined && /\.[cm]?[jt]s$/.test(site.file) ? site : undefined;
}

/** Wraps an application that runs outside the sandbox so that it cannot access the real clock or random numbers. */
function withoutClockOrRandomness(application: Application): Application {
  installHooks();
  const guarded = <F>(method: F): F =>
    typeof method === "function"
      ? (((...given: unknown[]) => runGuarded(() => Reflect.apply(method, application, given) as unknown)) as F)
      : method;
  const guardedMethod = <N extends keyof Application>(name: N): NonNullable<Application[N]> =>
    guarded(application[name]) as never;
  return {
    name: application.name,
    version: application.version,
    initialize: guardedMethod("initialize"),
    check: guardedMethod("check"),
    screen: guardedMethod("screen"),
    execute: guardedMethod("execute"),
    ask: guardedMethod("ask"),
    prepare: (...given) => {
      const steps = application.prepare?.(...given);
      return steps && { next: () => runGuarded(() => steps.next()) };
    },
  };
}

/** Also gives this library's classes to the failures of another copy of it, which an application has under Jest. */
function runGuarded<T>(run: () => T): T {
  try {
    return withGuardedGlobals(run);
  } catch (error) {
    if (error instanceof Error && error.name === "TransactionFailed" && !(error instanceof TransactionFailed)) {
      const { prototype } = error.constructor.name === "ApplicationFailed" ? ApplicationFailed : TransactionFailed;
      Object.setPrototypeOf(error, prototype);
    }
    throw error;
  }
}

/**
 * Returns whether `fail` threw this error. Checks the stack too, since an error loses its class when it leaves the
 * runtime.
 */
function isThrownByFail(error: unknown): error is TransactionFailed {
  if (!(error instanceof TransactionFailed)) return false;
  return error.stack?.includes(" at fail (node_modules/cairn-ledger/") === true || error instanceof ApplicationFailed;
}

/** Wraps an application so that `fail` with a code not declared in `failures` throws a TypeError in tests. */
function withDeclaredFailureCodeCheck(application: Application, codes: ReadonlySet<string> | undefined): Application {
  return {
    ...application,
    execute: (payload, state, context) => {
      try {
        return application.execute(payload, state, context);
      } catch (error) {
        if (!isThrownByFail(error) || codes?.has(error.code) !== false) throw error;
        throw new TypeError(`fail("${error.code}"): failures() does not name this code`, { cause: error });
      }
    },
  };
}
