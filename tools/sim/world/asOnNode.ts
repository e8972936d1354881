/**
 * Puts an application that a test has imported into the sandbox. Node.js has evaluated the imported module as it is, so
 * the module is evaluated once more by the loader of nodes.
 */
import { readFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Application } from "../../../chain/execution/application.ts";
import { definitionSites, type Site } from "../../../src/application/callSites.ts";
import { ApplicationFailed } from "../../../src/application/define.ts";
import { withEngineResults } from "../../../src/application/loading/engineResults.ts";
import { withGuardedGlobals } from "../../../src/application/trusted/globals.ts";
import { installHooks, isOfProgram, loadForTest, sourceAt } from "../../../src/application/loading/loadApplication.ts";
import type { Source } from "../../../src/application/loading/packedFile.ts";
import { withStepLimit } from "../../../src/application/trusted/sandbox.ts";

type Defined = Application & { readonly codes: ReadonlySet<string> | undefined };

export interface RunOptions {
  /** True gives the results of trusted code: unpacked files, or `cairn pack --trusted`. Default: those of isolated code. */
  readonly trusted?: boolean;
}

/** Sandboxed applications, by the last change of their definitions. */
const known = { trusted: new WeakMap<object, Application>(), isolated: new WeakMap<object, Application>() };

/** Returns the application as a node runs it. Throws if a node would not begin a chain with it. */
export function asOnNode(application: Defined, { trusted = false }: RunOptions): Application {
  const key = definitionSites.get(application) ?? application;
  const cache = trusted ? known.trusted : known.isolated;
  let sandboxed = cache.get(key);
  if (sandboxed === undefined) {
    installHooks();
    const { copy, source } = sandboxedCopy(application) ?? {};
    sandboxed = withStepLimit(copy ?? withoutClocks(application));
    if (source !== undefined && !trusted)
      sandboxed = withEngineResults(sandboxed, source, { warn: (text) => process.emitWarning(text) });
    cache.set(key, (sandboxed = withNamedCodes(sandboxed, application.codes)));
  }
  return sandboxed;
}

/** Undefined for an application that a test defines or changes itself, since a test cannot be evaluated once more. */
function sandboxedCopy(application: Defined): { readonly copy: Application; readonly source: Source } | undefined {
  const site = moduleOf(application);
  if (site === undefined || /\.(?:test|spec)\.\w+$/.test(site.file)) return undefined;
  if (/["'](?:cairn-ledger\/testing|[^"'\n]*\/sim\/test(?:ing|Chain)\.[jt]s)["']/.test(readFileSync(site.file, "utf8")))
    return undefined;
  const exports = loadForTest(site.file);
  if (!exports.ok) throw new Error(`a node cannot load the application: ${exports.error}`);
  const copies = [...new Set(Object.values(exports.value))].filter((each): each is Application => {
    const { name, version } = Object(each) as Partial<Application>;
    return name === application.name && version === application.version && definitionSites.has(each as object);
  });
  const copy =
    copies.find((each) => moduleOf(each)?.line === site.line) ?? (copies.length === 1 ? copies[0] : undefined);
  const [exported = ""] = Object.entries(exports.value).find(([, each]) => each === copy) ?? [];
  return copy && { copy, source: sourceAt(site.file, exported, copy) };
}

/** The top-level statement that has last changed the definition of an application. */
function moduleOf(application: object): Site | undefined {
  const sites = definitionSites.get(application) ?? [];
  const loader = sites.findIndex(({ file }) => file.startsWith("node:"));
  const outside = (loader < 0 ? sites : sites.slice(0, loader))
    .map(({ file, line }) => ({ file: file.startsWith("file:") ? fileURLToPath(file) : file, line }))
    .filter(({ file }) => !isOfProgram(pathToFileURL(file).href));
  // A test runner may have a loader of its own, which is a package.
  const site = outside.findLast(({ file }) => !file.includes("node_modules")) ?? outside[0];
  return site !== undefined && /\.[cm]?[jt]s$/.test(site.file) ? site : undefined;
}

/** Refuses the clock and random numbers to an application whose source was not rewritten. */
function withoutClocks(application: Application): Application {
  const guarded = <F>(method: F): F =>
    typeof method === "function"
      ? (((...given: unknown[]) => withGuardedGlobals(() => Reflect.apply(method, application, given) as unknown)) as F)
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
      return steps && { next: () => withGuardedGlobals(() => steps.next()) };
    },
  };
}

/** In a test, `fail` with a code that `failures` does not name is a mistake. */
function withNamedCodes(application: Application, codes: ReadonlySet<string> | undefined): Application {
  return {
    ...application,
    execute: (payload, state, context) => {
      try {
        return application.execute(payload, state, context);
      } catch (error) {
        if (!(error instanceof ApplicationFailed) || codes?.has(error.code) !== false) throw error;
        throw new TypeError(`fail("${error.code}"): failures() does not name this code`, { cause: error });
      }
    },
  };
}
