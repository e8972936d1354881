/** Loads an application from a file or an installed package. */
import { existsSync, readFileSync } from "node:fs";
import inspector from "node:inspector";
import module from "node:module";
import { dirname, join, resolve, sep } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Application } from "../../../chain/execution/application.ts";
import { toHex } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { isolatedApplication } from "../isolation/isolatedApplication.ts";
import { printerFor } from "../isolation/printer.ts";
import { APPLICATION_NAMES, applicationByName } from "./applicationByName.ts";
import { messageOf } from "../../system/systemError.ts";
import { withoutTypes } from "../../system/typeScript.ts";
import { byRules, withStepLimit } from "../trusted/sandbox.ts";
import { installEarlierGlobals } from "../trusted/earlierGlobals.ts";
import { instrumentEarlier } from "../trusted/earlierInstrument.ts";
import { installGlobals } from "../trusted/globals.ts";
import { inEdition, runningEdition, sandboxedModules } from "../trusted/hiding.ts";
import { instrument, type NewerUse } from "../trusted/instrument.ts";
import { makeDeterministic } from "../trusted/deterministic.ts";
import { type Reports, withEngineResults } from "./engineResults.ts";
import { digestOf, filesFrom, noteImport } from "./importGraph.ts";
import { isPackedFile, type Packed, readPacked, type Source } from "./packedFile.ts";
import { shallow } from "../trusted/steps.ts";
import { mount, packedText, packedUrl } from "../trusted/packedModules.ts";

/** Folders of loaded applications, each with a separator at its end. */
const folders = new Set<string>();
const loaded = new Map<string, Application>();
/** Hashes of files by their paths; empty for files that do not exist. */
const files = new Map<string, string>();
/** Sources of own files as they were first read, by URL. Every edition gets the same source, whenever it is loaded. */
const sources = new Map<string, string>();
const newerUses = new Map<string, readonly NewerUse[]>();

/**
 * Files that applications have loaded, or tried to load, without those of installed packages. What an application does
 * can only change with one of them.
 */
export function filesOfApplications(): readonly string[] {
  return [...files.keys()];
}

/** Hashes of {@link filesOfApplications}, as they were when they were loaded. */
export function codeOfApplications(): ReadonlyMap<string, string> {
  return files;
}

/**
 * @param name a path, such as `./src/application.ts`, the name of a package, or that of a built-in application
 * @param from the folder from which the path or the package is resolved
 */
export function loadApplication(name: string, from: string): Result<Application, string> {
  const refuse = (why: string): Result<never, string> => err(`application ${name}: ${why}`);
  const builtIn = applicationByName(name);
  if (builtIn !== undefined) return ok(builtIn);
  if (isPackedFile(resolve(from, name))) {
    const packed = readPacked(resolve(from, name));
    return packed.ok ? loadPacked(packed.value) : packed;
  }
  const require = module.createRequire(resolve(from, "noop.js"));
  let file: string;
  try {
    file = require.resolve(name);
  } catch {
    files.set(resolve(from, name), "");
    const remedy = existsSync(join(from, name)) ? `; for the file, write ./${name}` : "";
    return refuse(`there is no such file or package, seen from ${from}${remedy}`);
  }
  const application = evaluate(file, join(packageOf(file), sep), () => digestOf(file, isOwnFile));
  if (!application.ok) return refuse(application.error);
  if (inEngine === undefined || application.value.unfit !== undefined) return application;
  const { reports, pairs } = inEngine;
  if (!pairs.has(file))
    pairs.set(file, withEngineResults(application.value, sourceAt(file, "default", application.value), reports));
  return ok(pairs.get(file) as Application);
}

let inEngine: { readonly reports: Reports; readonly pairs: Map<string, Application> } | undefined;

/** Makes {@link loadApplication} give source files the results of isolated code, in this process. */
export function useEngineResults(reports: Reports): void {
  inEngine = { reports, pairs: new Map() };
}

/** Evaluates a packed file. If it is trusted code, the caller has decided by its hash that it may run. */
export function loadPacked(packed: Packed): Result<Application, string> {
  if (packed.isIsolated) return loadIsolated(packed);
  const { code, name, version } = packed;
  const refuse = (why: string): Result<never, string> => err(`application code ${code}: ${why}`);
  const { file, folder } = mount(packed);
  const application = evaluate(file, folder, () => code);
  if (!application.ok) return refuse(application.error);
  const { value } = application;
  if (value.name === name && value.version === version) return application;
  return refuse(`it has version ${value.version} of ${value.name}, and its first line says ${version} of ${name}`);
}

function loadIsolated(packed: Packed): Result<Application, string> {
  try {
    return ok(isolatedApplication(packed, { print: printerFor(packed.name) }));
  } catch (error) {
    return err(`application code ${packed.code}: ${messageOf(error)}`);
  }
}

export function sourceAt(file: string, exported: string, { name, version }: Pick<Source, "name" | "version">): Source {
  return { name, version, file, exported, folder: join(packageOf(file), sep) };
}

/** Undefined unless the application was loaded from unpacked files. */
export function sourceOf(application: Application): Source | undefined {
  const [file] = [...loaded].find(([, each]) => each === application) ?? [];
  if (file === undefined || packedText(pathToFileURL(file).href) !== undefined) return undefined;
  return sourceAt(file, "default", application);
}

/** Whether a file belongs to a loaded application, and neither to a package nor to this program. */
export function isOwnFile(file: string): boolean {
  const url = pathToFileURL(file).href;
  return isOwn(url) && !isOfProgram(url);
}

/** Whether an import leads to this package. A packed file leaves it out, and gets it from the node that runs the file. */
export function isOfNode(specifier: string): boolean {
  return specifier.startsWith(`${PACKAGE}/`);
}

/** @param folder the folder of the application's own files, with a separator at its end */
function evaluate(file: string, folder: string, codeOf: () => string): Result<Application, string> {
  const known = loaded.get(file);
  if (known !== undefined) return ok(known);
  const edition = (copy: Copy): Result<Application, string> => {
    const exports = exportsOf(file, folder, copy);
    if (!exports.ok) return exports;
    const exported = exports.value["default"];
    if (!isApplication(exported))
      return err("its default export is not an application; docs/guides/applications.md explains how to write one");
    if (APPLICATION_NAMES.includes(exported.name))
      return err(`${exported.name} is the name of a built-in application; give it another one`);
    return ok(withStepLimit(exported, copy === "earlier" ? "earlier" : "present"));
  };
  const present = edition("present");
  // A chain under earlier rules may have an application that the present rules refuse.
  const fallback = present.ok ? present : edition("earlier");
  if (!fallback.ok) return present;
  const joined = byRules({
    present: present.ok ? present.value : undefined,
    // No earlier release has run an application that its rewriter breaks at load, so the present edition serves then.
    loadEarlier: () => {
      const earlier = present.ok ? edition("earlier") : fallback;
      return earlier.ok ? earlier.value : fallback.value;
    },
    unfit: present.ok ? whyTooNew(file) : present.error,
  });
  const application = { ...joined, code: codeOf() };
  loaded.set(file, application);
  return ok(application);
}

/** Evaluates a module that a test has imported once more, as a node would. @returns its exports */
export function loadForTest(file: string): Result<Readonly<Record<string, unknown>>, string> {
  const exports = exportsOf(file, join(packageOf(file), sep), "tested");
  const why = exports.ok ? whyTooNew(file) : undefined;
  return why === undefined ? exports : err(why);
}

/** Names the first use of something newer than Node.js 22.15, unless the application tests for it or replaces it. */
function whyTooNew(entry: string): string | undefined {
  const uses = filesFrom(entry, isOwnFile).flatMap(({ file }) =>
    (newerUses.get(pathToFileURL(file).href) ?? []).map((use) => ({ ...use, file })),
  );
  const use = uses.find(({ what }) => uses.every((each) => each.what !== what || each.isNeeded));
  return (
    use &&
    `${use.file}:${use.line}: Node.js 22.15 lacks ${use.what}, so applications lack it on every node; write it another way`
  );
}

/**
 * Purpose for which modules are evaluated. Node.js evaluates a URL only once, so the URLs of all copies but the first end
 * with a query.
 */
type Copy = "present" | "earlier" | "tested";
let query = "";
/** Beginning of the paths of modules that only export a copy: `require` takes no URL with a query. */
const COPIES = join(resolve("/cairn-copies"), sep);
/** URLs of the copies, by the URLs of those modules. */
const copies = new Map<string, string>();

/** URL of the file of which a module is a copy. */
function originalOf(url = ""): string {
  return url.replace(/\?cairn-(?:earlier|tested)$/, "");
}

function exportsOf(file: string, folder: string, copy: Copy): Result<Readonly<Record<string, unknown>>, string> {
  if ((module.registerHooks as unknown) === undefined)
    return err(`Node.js 22.15 or newer has to load it, this is ${process.versions.node}; run: npm install node@24`);
  installHooks();
  folders.add(folder);
  const require = module.createRequire(import.meta.url);
  query = copy === "present" ? "" : `?cairn-${copy}`;
  let entry = file;
  if (query !== "") {
    // CommonJS modules are known by their paths alone.
    for (const each of Object.keys(require.cache))
      if (COMMON_JS.test(each) && isOwnFile(each)) delete require.cache[each];
    if (!COMMON_JS.test(file)) {
      entry = `${COPIES}${copies.size}.mjs`;
      copies.set(pathToFileURL(entry).href, pathToFileURL(file).href + query);
    }
  }
  try {
    const exports = inEdition(copy === "earlier" ? "earlier" : "present", () =>
      shallow(() => require(entry) as { copy: never }),
    );
    return ok(entry === file ? exports : exports.copy);
  } catch (error) {
    const isMissing = messageOf(error).startsWith("Cannot find package ");
    const remedy = `; install the application's packages (npm install in ${folder}), or give the node one file that contains them (cairn pack)`;
    return err(messageOf(error) + (isMissing ? remedy : ""));
  } finally {
    query = "";
  }
}

const COMMON_JS = /\.c[jt]s$/;

function isApplication(value: unknown): value is Application {
  if (typeof value !== "object" || value === null) return false;
  const { name, version, initialize, check, execute } = value as Partial<Application>;
  return (
    typeof name === "string" &&
    typeof version === "number" &&
    [initialize, check, execute].every((method) => typeof method === "function")
  );
}

/** Folder of the nearest package.json above a file. */
function packageOf(file: string): string {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder)) {
    try {
      readFileSync(join(folder, "package.json"));
      return folder;
    } catch {
      // try the folder above
    }
  }
  return dirname(file);
}

/** True for files of an application itself, false for those of packages that it uses. */
function isOwn(url: string | undefined): boolean {
  if (url === undefined || !url.startsWith("file:")) return false;
  const file = fileURLToPath(url);
  return [...folders].some((folder) => file.startsWith(folder) && !file.slice(folder.length).includes("node_modules"));
}

const HOW_TO_HASH = ". To hash, import sha256 or saltedHash from cairn-ledger/application, or use @noble/hashes";

let isInstalled = false;

/** Installs the sandbox and the hooks of Node's loader, once. */
export function installHooks(): void {
  if (isInstalled) return;
  isInstalled = true;
  makeDeterministic();
  installEarlierGlobals();
  installGlobals();
  module.registerHooks({
    resolve: (specifier, context, next) => {
      if (specifier.startsWith(COPIES)) return { url: pathToFileURL(specifier).href, shortCircuit: true };
      const copy = copies.get(context.parentURL ?? "");
      if (copy !== undefined) return { url: copy, shortCircuit: true };
      const found = resolveImport(
        specifier,
        { ...context, parentURL: context.parentURL && originalOf(context.parentURL) },
        next,
      );
      const isImported = [...(context.conditions ?? [])].includes("import");
      const isCopied =
        isImported &&
        /^file:[^?#]*$/.test(found.url) &&
        !isOfProgram(found.url) &&
        !isOfProgram(context.parentURL ?? "");
      return isCopied && !isOfNode(specifier) ? { ...found, url: found.url + query } : found;
    },
    load: loadModule,
  });
}

const resolveImport: module.ResolveHookSync = (specifier, context, next) => {
  const isOfApplication =
    runningEdition() !== undefined && isOwn(context.parentURL) && !isOfProgram(context.parentURL ?? "");
  if (isOfApplication && module.isBuiltin(specifier))
    throw new Error(
      `${fileURLToPath(context.parentURL as string)} imports ${specifier}: an application has no I/O${specifier.endsWith("crypto") ? HOW_TO_HASH : ""}`,
    );
  if (isOfNode(specifier) && packedText(context.parentURL ?? "") !== undefined)
    return next(specifier, { ...context, parentURL: import.meta.url });
  const packed = packedUrl(specifier, context.parentURL);
  if (packed !== undefined) {
    if (isOfApplication) noteImport(context.parentURL as string, specifier, packed);
    return { url: packed, shortCircuit: true };
  }
  try {
    const found = next(specifier, context);
    if (isOfApplication && !isOfNode(specifier)) noteImport(context.parentURL as string, specifier, found.url);
    return found;
  } catch (error) {
    if (/^\.{1,2}\//.test(specifier)) note(new URL(specifier, context.parentURL).href);
    // The application imports this package, which may be installed globally only.
    if (!isOfNode(specifier)) throw error;
    return next(specifier, { ...context, parentURL: import.meta.url });
  }
};

const loadModule: module.LoadHookSync = (urlOfCopy, context, next) => {
  const copy = copies.get(urlOfCopy);
  if (copy !== undefined)
    return { format: "module", source: `export * as copy from ${JSON.stringify(copy)};`, shortCircuit: true };
  const url = originalOf(urlOfCopy);
  const packed = packedText(url);
  if (packed === undefined && !sources.has(url)) note(url);
  const edition = runningEdition();
  if (edition === undefined || !url.startsWith("file:") || isOfProgram(url)) return next(urlOfCopy, context);
  const file = fileURLToPath(url);
  if (edition === "present")
    for (const name of [urlOfCopy, file]) sandboxedModules.set(name, isOwn(url) ? "own" : "package");
  if (!isOwn(url) || !(edition === "present" ? /\.[cm]?[jt]s$/ : /\.m?[jt]s$/).test(url)) {
    if (packed === undefined) return next(urlOfCopy, context);
    return { format: url.endsWith(".json") ? "json" : "module", source: packed, shortCircuit: true };
  }
  const format = COMMON_JS.test(url) ? "commonjs" : "module";
  const text = packed ?? sources.get(url) ?? readFileSync(file, "utf8");
  sources.set(url, text);
  try {
    const plain = url.endsWith("ts") ? withoutTypes(text) : text;
    const rewritten = edition === "present" ? instrument(plain, format) : undefined;
    if (rewritten !== undefined) newerUses.set(url, rewritten.newer);
    const source = rewritten?.source ?? instrumentEarlier(plain);
    const map = inspector.url() === undefined ? "" : mapOfLines(url, source);
    return { format, source: source + map, shortCircuit: true };
  } catch (error) {
    throw new SyntaxError(`${file}${placeOf(error)}: ${messageOf(error)}`, { cause: error });
  }
};

/** Adds the file of a URL to {@link filesOfApplications}. */
function note(url: string): void {
  if (!url.startsWith("file:") || url.includes("/node_modules/") || isOfProgram(url)) return;
  const file = fileURLToPath(url);
  files.set(file, existsSync(file) ? toHex(sha256(readFileSync(file))) : "");
}

/** Whether a URL is that of a file of this package. */
export function isOfProgram(url: string): boolean {
  return PROGRAM.some((folder) => url.startsWith(folder));
}

/**
 * A source map for debuggers, which otherwise show the changed code. Each line is that of the file with the same number.
 */
export function mapOfLines(url: string, source: string): string {
  const lines = source.split("\n").length;
  const map = { version: 3, sources: [url], names: [], mappings: `AAAA${";AACA".repeat(lines - 1)}` };
  const text = Buffer.from(JSON.stringify(map)).toString("base64");
  return `\n//# sourceMappingURL=data:application/json;base64,${text}\n`;
}

/** Line number of a syntax error, which Node.js gives only at the start of the stack. */
function placeOf(error: unknown): string {
  return /^:\d+(?=\n)/.exec((error as Error).stack ?? "")?.[0] ?? "";
}

const PACKAGE = "cairn-ledger";
/** Folders of this package. Their files are not applications, but its examples and tests can be. */
const PROGRAM = ["base", "chain", "src", "dist"].map(
  (folder) => pathToFileURL(join(packageOf(fileURLToPath(import.meta.url)), folder, sep)).href,
);
