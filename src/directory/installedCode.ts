/**
 * Looks up application code by the hash that the chain references, and decides whether it may run. Files are loaded
 * when a block needs them, so upgrades need no restart and earlier versions use no memory.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { Application, ApplicationDescription, ApplicationRefusal } from "../../chain/execution/application.ts";
import { findIsolatedCallHandle, ISOLATE } from "../runtime/isolation/isolatedApplication.ts";
import { loadPackedApplication } from "../runtime/loading/loadApplication.ts";
import type { Packed } from "../runtime/loading/packedFile.ts";
import type { CodeSource } from "./codeSources.ts";

type LoadResult = Result<Application, string>;
type QueryResult = Result<unknown, ApplicationRefusal>;

/** An installed file. Until its hash is verified, only its header has been read. */
interface InstalledFile extends Pick<Packed, "code" | "name" | "version"> {
  readonly isChecked: boolean;
}

/**
 * Maximum number of loaded sandboxed applications. Unsandboxed (trusted) code is not limited, because Node.js cannot
 * unload it.
 */
export const LOADED_MAX = 8;

export class InstalledCode {
  /**
   * A facade over all installed code. Block execution selects its code with `withCode`; all other calls go to
   * {@link current}.
   */
  readonly application: Application;
  /** Chooses the application that checks transactions and answers queries. Default: {@link loadNewest}. */
  current: () => LoadResult = () => this.loadNewest();
  readonly #name: string;
  readonly #source: CodeSource;
  readonly #loadModule: () => LoadResult;
  #module: LoadResult | undefined;
  /** Installed files by hash, the oldest first. A damaged file maps to its error message. */
  readonly #files = new Map<string, Result<InstalledFile, string>>();
  /** LRU cache of loaded applications by hash, the most recently used last. */
  readonly #loaded = new Map<string, { readonly file: Packed; readonly found: LoadResult }>();
  #lastUsed: string | undefined;
  /** Hashes of all files that were ever loaded. */
  readonly #evaluated = new Set<string>();
  /** Cached lookups of received files, because decoding one takes long. {@link refresh} forgets the failed ones. */
  readonly #received = new BoundedMap<string, Packed | undefined>(LOADED_MAX);
  /** Files that a command has fetched from a node. */
  readonly #fetched = new Map<string, Packed>();
  /** Hashes that a block referenced while no runnable file was available. */
  readonly #missed = new Set<string>();
  /** Hashes for which the code folder has already been rescanned once, in case the file had just been installed. */
  readonly #rescannedFor = new Set<string | undefined>();
  readonly #listeners: ((application: Application) => void)[] = [];

  /**
   * @param name name of the chain's application
   * @param loadModule loads `application.module`, which executes the blocks that reference no code hash
   */
  constructor(name: string, source: CodeSource, loadModule = (): LoadResult => err("the chain names no packed code")) {
    this.#name = name;
    this.#source = source;
    this.#loadModule = loadModule;
    this.application = this.#createDispatchingApplication();
    this.refresh();
  }

  /** Hashes of the files in which no damage was found, the oldest first. */
  get codes(): string[] {
    return this.#listFiles().map(({ code }) => code);
  }

  /** The installed files whose code has been loaded at least once. */
  get evaluated(): Packed[] {
    return this.codes.filter((code) => this.#evaluated.has(code)).flatMap((code) => this.findFile(code) ?? []);
  }

  /** Finds an intact installed file by its hash. */
  findFile(code: string): Packed | undefined {
    if (this.#files.get(code)?.ok !== true) return undefined;
    return this.#loaded.get(code)?.file ?? this.#read(code);
  }

  /** Whether an intact file with this hash is installed. Only the first call reads and verifies the file. */
  has(code: string): boolean {
    const listed = this.#files.get(code);
    return listed?.ok === true && (listed.value.isChecked || this.#read(code) !== undefined);
  }

  /** Verifies the hash of the newest unverified file, so that damage is found before a backup needs the file. */
  verifyNextFile(): void {
    const next = this.#listFiles().findLast(({ isChecked }) => !isChecked);
    if (next !== undefined) this.#read(next.code);
  }

  /** Whether {@link findRunnable} finds a file for this hash. */
  canRun(code: string): boolean {
    return this.has(code) || this.findRunnable(code) !== undefined;
  }

  /**
   * Finds a runnable file by hash: an installed file, or else sandboxed code received from a peer, which needs no
   * operator approval.
   */
  findRunnable(code: string): Packed | undefined {
    const installed = this.findFile(code);
    if (installed !== undefined) return installed;
    if (!this.#received.has(code))
      this.#received.set(code, keepOnlyIfIsolated(this.#source.findUnapprovedFile?.(code)));
    return this.#received.get(code) ?? this.#fetched.get(code);
  }

  /** Like {@link findRunnable}, but downloads isolated code that is missing. */
  async fetch(code: string, download: (code: string) => Promise<Packed | undefined>): Promise<Packed | undefined> {
    const fetched = this.canRun(code) ? undefined : keepOnlyIfIsolated(await download(code));
    if (fetched !== undefined) this.#fetched.set(fetched.code, fetched);
    return this.findRunnable(code);
  }

  /**
   * Returns an application that executes blocks with stored code if there is any, and otherwise with the given code.
   */
  withFallback(given: Application): Application {
    const withCode: Application["withCode"] = (code, version) =>
      code !== undefined && this.canRun(code) ? this.loadByHash(code, version) : ok(given);
    return { ...given, withCode };
  }

  /** Whether a block has ever needed this code while it was unavailable. */
  wasNeededWhileMissing(code: string): boolean {
    return this.#missed.has(code);
  }

  /**
   * Rescans the code folder. Loaded code stays available, so that deleting a file does not interrupt block execution.
   */
  refresh(): void {
    const codes = new Set(this.#source.listCodeHashes());
    for (const [code, file] of this.#received) if (file === undefined || codes.has(code)) this.#received.delete(code);
    for (const code of this.#files.keys()) if (!codes.has(code) && !this.#loaded.has(code)) this.#files.delete(code);
    for (const code of codes) {
      const known = this.#files.get(code);
      if (known?.ok === true) continue;
      const head = known === undefined ? this.#source.readHeader?.(code) : undefined;
      if (head === undefined) this.#read(code);
      else this.#files.set(code, ok({ code, name: head.name, version: head.version, isChecked: false }));
    }
  }

  /** Calls a listener for each application that is already loaded, and for each application loaded later. */
  onLoad(listener: (application: Application) => void): void {
    this.#listeners.push(listener);
    for (const each of [this.#module, ...Array.from(this.#loaded.values(), ({ found }) => found)])
      if (each?.ok === true) listener(each.value);
  }

  /** Loads code by its hash, or a later version that may substitute for it if the file is missing. */
  loadByHash(code: string | undefined, version: number): LoadResult {
    if (code === undefined) return this.#loadByVersion(version);
    const loaded = this.#loaded.get(code);
    if (loaded !== undefined) return this.#load(loaded.file);
    if (!this.#rescannedFor.has(code)) this.refresh();
    this.#rescannedFor.add(code);
    const named = this.findRunnable(code);
    if (named === undefined) this.#missed.add(code);
    const file = named ?? this.#readFirstIntactFile(this.#listFallbackFiles().filter((each) => each.version > version));
    if (file !== undefined) return this.#load(file);
    const damaged = this.#files.get(code);
    const why = damaged?.ok === false ? damaged.error : "there is no such file here";
    return err(
      `the chain names the application code ${code}, and ${why}. ${this.#source.formatMissingFileAdvice(code)}`,
    );
  }

  /** Loads the highest application version among the files that may run in place of earlier versions. */
  loadNewest(): LoadResult {
    const file = this.#readFirstIntactFile(this.#listFallbackFiles().reverse());
    return file === undefined ? this.#loadByVersion(1) : this.#load(file);
  }

  #loadByVersion(version: number): LoadResult {
    this.#module ??= this.#notifyListeners(this.#loadModule());
    const file = this.#module.ok
      ? undefined
      : this.#readFirstIntactFile(this.#listFallbackFiles().filter((each) => each.version >= version));
    return file === undefined ? this.#module : this.#load(file);
  }

  /** Lists the files that may run in place of a missing earlier version, the lowest version first. */
  #listFallbackFiles(): InstalledFile[] {
    return this.#listFiles()
      .filter(({ code }) => this.#source.canReplaceEarlierVersion(code))
      .sort((a, b) => a.version - b.version);
  }

  #listFiles(): InstalledFile[] {
    return [...this.#files.values()].flatMap((each) => (each.ok && each.value.name === this.#name ? [each.value] : []));
  }

  /** Reads a whole file, and notes whether it is intact. */
  #read(code: string): Packed | undefined {
    const read = this.#source.read(code);
    this.#files.set(
      code,
      read.ok ? ok({ code, name: read.value.name, version: read.value.version, isChecked: true }) : read,
    );
    return read.ok ? read.value : undefined;
  }

  /** Reads the first intact file in `files`. */
  #readFirstIntactFile(files: readonly InstalledFile[]): Packed | undefined {
    for (const { code } of files) {
      const file = this.findFile(code);
      if (file !== undefined) return file;
    }
    return undefined;
  }

  #load(file: Packed): LoadResult {
    const loaded = this.#loaded.get(file.code) ?? { file, found: this.#evaluate(file) };
    // Update the LRU order only when the code changes, because this is a hot path and reordering allocates.
    if (this.#lastUsed !== file.code) this.#loaded.delete(file.code);
    this.#loaded.set(file.code, loaded);
    this.#lastUsed = file.code;
    return loaded.found;
  }

  #evaluate(file: Packed): LoadResult {
    const isolated = [...this.#loaded.values()].filter((each) => each.file.isIsolated);
    for (const old of isolated.slice(0, 1 - LOADED_MAX)) this.#loaded.delete(old.file.code);
    this.#evaluated.add(file.code);
    const isForeign = file.name !== this.#name;
    return this.#notifyListeners(
      isForeign ? err(`code ${file.code} has the application ${file.name}`) : loadPackedApplication(file),
    );
  }

  #notifyListeners(found: LoadResult): LoadResult {
    if (found.ok) for (const listener of this.#listeners) listener(found.value);
    return found;
  }

  /**
   * Adds a hint to an UNKNOWN_* error if a later application version is installed but not yet in force. Does not load
   * that version.
   */
  #withNewerVersionHint(answer: QueryResult, { version }: Application): QueryResult {
    if (answer.ok || !answer.error.code.startsWith("UNKNOWN_")) return answer;
    const newest = Math.max(...this.#listFiles().map((each) => each.version));
    if (newest <= version) return answer;
    const hint = `Version ${newest} is installed on this node, but is not in force yet: cairn producers shows its proposal`;
    return err({ ...answer.error, message: `${answer.error.message}. ${hint}` });
  }

  #createDispatchingApplication(): Application {
    let last: Application | undefined;
    // Falls back to the last loaded application, so that a node halted by missing code still answers queries.
    const now = (): Application => {
      const found = this.current();
      if (found.ok) return (last = found.value);
      if (last === undefined) throw new Error(found.error);
      return last;
    };
    const bound = (name: "prepare" | "trim") => ({ get: () => now()[name]?.bind(now()) });
    const hinted = (name: "check" | "screen" | "ask") => ({
      get: () => {
        const application = now();
        const method = application[name] as ((...given: unknown[]) => QueryResult) | undefined;
        return (
          method && ((...given: unknown[]) => this.#withNewerVersionHint(method.apply(application, given), application))
        );
      },
    });
    let described: { of: Application; version: number | undefined; as: ApplicationDescription | undefined } | undefined;
    const describe = (version?: number): ApplicationDescription | undefined => {
      if (described?.of !== now() || described.version !== version)
        described = { of: now(), version, as: now().describe?.(version) };
      return described.as;
    };
    const members: Omit<Application, "version" | "check"> = {
      name: this.#name,
      withCode: (code, version) => this.loadByHash(code, version),
      initialize: (...given) => now().initialize(...given),
      execute: (payload, state, context) => now().execute(payload, state, context),
    };
    return Object.defineProperties(members, {
      version: { get: () => now().version },
      code: { get: () => now().code },
      unfit: { get: () => now().unfit },
      json: { get: () => now().json },
      usedSteps: { get: () => now().usedSteps },
      [ISOLATE]: { get: () => findIsolatedCallHandle(now()) },
      prepare: bound("prepare"),
      check: hinted("check"),
      ask: hinted("ask"),
      screen: hinted("screen"),
      trim: bound("trim"),
      describe: { get: () => now().describe && describe },
    }) as Application;
  }
}

/** Returns the file only if it is sandboxed code, because unsandboxed (trusted) code needs the operator's approval. */
function keepOnlyIfIsolated(file: Packed | undefined): Packed | undefined {
  return file?.isIsolated === true ? file : undefined;
}

/** Returns the facade over all installed code, or an error if the newest file cannot be loaded. */
export function loadDispatchingApplication(installed: InstalledCode): LoadResult {
  const newest = installed.loadNewest();
  return newest.ok ? ok(installed.application) : newest;
}
