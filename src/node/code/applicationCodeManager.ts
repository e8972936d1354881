/**
 * Manages a running node's application code: selects the code to run, stores code files, and resumes after a halt for
 * missing code.
 */
import type { Application } from "../../../chain/execution/application.ts";
import { resolveApplication, getCodeHash } from "../../../chain/execution/codeSelection.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import { type ProducerSets, type SetsFrom } from "../../../chain/producers/producerSets.ts";
import { evictMachines } from "../../runtime/isolation/loadMachine.ts";
import { decodePackedFile, type Packed } from "../../runtime/loading/packedFile.ts";
import {
  listCodeHashesByAge,
  findCode,
  readCodeHashList,
  moveCode,
  removeCode,
  writeCode,
  writeCodeHashList,
} from "../../directory/codeFiles.ts";
import { formatInstallAdvice, formatManualInstallAdvice } from "../../directory/installAdvice.ts";
import type { InstalledCode } from "../../directory/installedCode.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import type { StartOptions } from "../startTypes.ts";
import type { HaltReason } from "../../../consensus/reasonCodes.ts";
import type { CodeFacts, MissingCode } from "../health/codeProblems.ts";
import { CodePreloader } from "./codePreloader.ts";
import { ReferencedCodeHashes } from "./referencedCodeHashes.ts";
import { CODE_FILES_MAX, type CodeStore } from "../../../consensus/gossip/codeExchange.ts";

/** Maximum number of installed code hashes that a health report lists. */
export const REPORTED_CODES_MAX = 8;

/** Time after which a node reports that no peer has sent a code file, ms. One unresponsive peer uses up half of it. */
const FETCH_WARNING_MS = 30_000;

export interface CodeHost {
  /** Monotonic time, ms. */
  now(): number;
  isSynced(): boolean;
  /** Returns the code hash of an approved change that is in progress or is waiting for its new producers. */
  getApprovedCodeHash(): string | undefined;
  /** Lists the code hashes that open and approved proposals reference. */
  listProposedCodeHashes(): readonly string[];
  /** Hashes of the proposed code that is likely to come into force. */
  listNearlyApprovedCodeHashes(): readonly string[];
  /** Producer sets that vote on the next block. */
  getProducerSets(): ProducerSets;
  /** Producer sets of the irreversible chain. */
  getProducerSetHistory(): readonly SetsFrom[];
  /** Lists the code hashes that enough producers report running for at least one reporter to be honest. */
  listCodeHashesRunByPeers(): readonly string[];
  /** Restarts the node within the process. */
  restart(): void;
}

/** The running code, as health reports and the status show it. */
export interface RunningCode {
  /** Newest application version that the code implements. */
  readonly version: number;
  readonly code: string;
  /** Hashes of the packed files that were installed last. */
  readonly installed: readonly string[];
}

/** The node has halted for the missing `code`. `awaitsAnyFile` is true if it has not even a substitute. */
interface HaltedForCode {
  readonly kind: "halted";
  readonly code: string;
  readonly awaitsAnyFile: boolean;
  readonly logHalt: () => void;
}

/** A `resuming` node restarts in-process, and serves its last status meanwhile. */
type CodeState = { readonly kind: "running" } | HaltedForCode | { readonly kind: "resuming"; readonly code: string };

export class ApplicationCodeManager implements CodeStore {
  readonly #options: StartOptions;
  readonly #genesis: Genesis;
  readonly #installed: InstalledCode | undefined;
  readonly #host: CodeHost;
  readonly #referenced: ReferencedCodeHashes;
  readonly #preloader = new CodePreloader();
  #state: CodeState = { kind: "running" };
  /** The number of hashes that the chain referenced at the last refresh. */
  #referencedCount = 0;
  /** The code that was in force when the earlier code was last unloaded. */
  #lastInForce: string | undefined;
  /** The last logged state of the awaited code. */
  #lastLoggedState: MissingCode["state"] | undefined;
  /** The file that the chain needs next, and since when this node has lacked it. */
  #neededCode: { readonly code: string; readonly since: number } | undefined;
  /** The kind of each code file received from peers, by hash. */
  readonly #received = new Map<string, "isolated" | "trusted" | "unusable">();

  /** @param installed undefined for a built-in application */
  constructor(options: StartOptions, genesis: Genesis, installed: InstalledCode | undefined, host: CodeHost) {
    this.#options = options;
    this.#genesis = genesis;
    this.#installed = installed;
    this.#host = host;
    this.#referenced = new ReferencedCodeHashes(genesis, () => host.getProducerSetHistory());
    this.#scanReceivedFiles();
  }

  /**
   * Starts selecting the installed code to run from the current producer sets. Call it once the host has producer sets.
   */
  start(): void {
    const installed = this.#installed;
    if (installed === undefined) return;
    installed.current = () => resolveApplication(installed.application, this.#host.getProducerSets(), this.#genesis);
    this.refresh();
  }

  stop(): Promise<void> {
    return this.#preloader.stop();
  }

  /** Hash of the code that the chain specifies for the next block. */
  get inForce(): string | undefined {
    return getCodeHash(this.#host.getProducerSets(), this.#genesis);
  }

  /**
   * The missing code that has halted the node (`awaited`), or else required code that this node cannot run (`lacking`).
   */
  get wanted(): Pick<CodeFacts, "awaited" | "lacking"> {
    const lacking = [this.#host.getApprovedCodeHash(), this.inForce].find(
      (code) => code !== undefined && !this.canRun(code),
    );
    if (this.#state.kind !== "running") return { awaited: this.#describeMissing(this.#state.code), lacking: undefined };
    return { awaited: undefined, lacking: lacking === undefined ? undefined : this.#describeMissing(lacking) };
  }

  #describeMissing(code: string): MissingCode {
    if (this.has(code)) return { code, state: this.canRun(code) ? "fetching" : "notInstalled" };
    const now = this.#host.now();
    if (this.#neededCode?.code !== code) this.#neededCode = { code, since: now };
    return { code, state: now < this.#neededCode.since + FETCH_WARNING_MS ? "fetching" : "notGiven" };
  }

  /** The running code; undefined for a built-in application, and for one that an embedding program supplies. */
  get running(): RunningCode | undefined {
    const { code, version } = (this.#installed?.application ?? {}) as Partial<Application>;
    if (code === undefined || version === undefined) return undefined;
    const newest = this.#installed?.codes.slice(-REPORTED_CODES_MAX) ?? [];
    return { version, code, installed: newest.filter((each) => this.isInstalled(each)) };
  }

  isInstalled(code: string): boolean {
    return this.#installed?.has(code) === true;
  }

  /** Whether the code file is stored locally and may run, because it is installed or sandboxed. */
  canRun(code: string): boolean {
    return this.#installed?.canRun(code) === true;
  }

  /** Finds a locally stored code file, whether it is installed or not. */
  findFile(code: string): Packed | undefined {
    return this.#installed?.findFile(code) ?? findCode(this.#options.dir, code);
  }

  /**
   * Records newly referenced code before the node reports its block. A start reads that record before it opens the
   * chain, and without it needs the earlier code.
   */
  onIrreversible(): void {
    if (this.#installed !== undefined && this.#referenced.size !== this.#referencedCount) this.refresh();
  }

  /** Rescans the code folders, and installs or uninstalls files according to the chain and the proposals. */
  refresh(): void {
    try {
      this.#referencedCount = this.#referenced.size;
      this.#scanReceivedFiles();
      this.#installReferencedCode();
      this.#uninstallAbandonedCode();
      this.#installed?.refresh();
      if (this.#saveReferencedCodeHashes()) this.#installed?.refresh();
    } catch (error) {
      this.#options.log.write("warn", "application", `the installed code cannot be read: ${getErrorMessage(error)}`);
    }
  }

  /** Records the kind of each new file in the "received" folder. Uninstalled files are moved there too. */
  #scanReceivedFiles(): void {
    for (const code of listCodeHashesByAge(this.#options.dir, "received")) {
      const file = this.#received.has(code) ? undefined : this.findFile(code);
      if (file !== undefined) this.#received.set(code, getCodeKind(file));
    }
  }

  /** Installs received isolated (sandboxed) code files once the irreversible chain references their hash. */
  #installReferencedCode(): void {
    for (const [code, kind] of this.#received) {
      if (kind !== "isolated" || !this.isReferenced(code)) continue;
      moveCode(this.#options.dir, "installed", code);
      this.#received.delete(code);
    }
  }

  /**
   * Uninstalls code whose last proposal ended without taking effect. Waits until the node is synced, since it cannot
   * know the outcome before.
   */
  #uninstallAbandonedCode(): void {
    const { dir, log } = this.#options;
    const [before, proposed] = [readCodeHashList(dir, "proposed") ?? [], this.#host.listProposedCodeHashes()];
    if (before.length + proposed.length === 0) return;
    const after = listCodeHashesByAge(dir, "installed").filter((code) => {
      if (this.isReferenced(code)) return false;
      if (proposed.includes(code)) return true;
      if (!before.includes(code)) return false;
      if (code === this.inForce || code === this.#host.getApprovedCodeHash() || !this.#host.isSynced()) return true;
      moveCode(dir, "received", code);
      log.write("info", "application", "has uninstalled code whose proposal has ended", { code });
      return false;
    });
    if (after.join() !== before.join()) writeCodeHashList(dir, "proposed", after);
  }

  /**
   * Saves the hashes that the chain references, and those of the installed files that enough producers run. Only these
   * files may run in place of a missing code file. A referenced file can be installed while the node is stopped.
   * @returns whether the list changed
   */
  #saveReferencedCodeHashes(): boolean {
    const codes = this.#installed?.codes ?? [];
    const { dir } = this.#options;
    const [known, reported] = [readCodeHashList(dir, "named"), this.#host.listCodeHashesRunByPeers()];
    const named = codes.filter((code) => this.isReferenced(code) || reported.includes(code));
    if (known === undefined && named.length === 0 && (codes.length === 0 || !this.#beganUnpacked)) return false;
    const all = new Set([...(known ?? []), ...named, ...this.#referenced.list()]);
    if (all.size === known?.length) return false;
    writeCodeHashList(dir, "named", [...all]);
    return true;
  }

  /** Whether this node executes the chain's first blocks with unpacked code instead of an installed file. */
  get #beganUnpacked(): boolean {
    const { terms, versions } = this.#genesis;
    const first = this.#installed?.loadByHash(terms?.code, versions.application);
    return first?.ok === true && !this.isInstalled(first.value.code ?? "");
  }

  /**
   * Refreshes and preloads code, and restarts a halted node whose code has arrived. The node calls this every second.
   */
  tick(): void {
    if (this.#installed === undefined) return;
    this.refresh();
    this.#installed.verifyNextFile();
    this.#unloadReplacedCode();
    this.#preloader.update(this.#host.listNearlyApprovedCodeHashes(), (code) =>
      this.has(code) ? this.findFile(code) : undefined,
    );
    if (this.#state.kind !== "halted") return;
    const { code, awaitsAnyFile } = this.#state;
    if (!this.canRun(code) && !(awaitsAnyFile && this.#installed.current().ok)) return this.#logWaitReason(this.#state);
    this.#options.log.write("info", "application", "continues with the installed code", { code });
    this.#state = { kind: "resuming", code };
    this.#host.restart();
  }

  /** Runs once for each upgrade, because readers of the irreversible state may need the earlier code a little longer. */
  #unloadReplacedCode(): void {
    const { inForce } = this;
    if (inForce === undefined || inForce === this.#lastInForce || !this.isReferenced(inForce)) return;
    this.#lastInForce = inForce;
    evictMachines((code) => code !== inForce && this.isReferenced(code));
  }

  /**
   * Handles a halt of the replica.
   * @param logHalt is called once the operator has to act
   * @returns whether the node only waits for code
   */
  onHalt(reason: HaltReason, logHalt: () => void): boolean {
    const code = this.inForce;
    // EXECUTION_DIFFERS can mean missing code too: a newer file used in its place may execute an old block differently.
    const isAwaited = reason.code === "CODE_MISSING" ? reason.hash === code : reason.code === "EXECUTION_DIFFERS";
    // Checks whether the code lookup failed, not whether the file exists, because the file may have arrived since.
    if (!isAwaited || code === undefined || this.#installed?.wasNeededWhileMissing(code) !== true) return false;
    this.#state = { kind: "halted", code, logHalt, awaitsAnyFile: !this.#installed.current().ok };
    this.#logWaitReason(this.#state);
    return true;
  }

  /** Logs why the node waits for code, if the reason has changed. */
  #logWaitReason({ code, logHalt }: HaltedForCode): void {
    const { dir, log } = this.#options;
    const { state } = this.#describeMissing(code);
    if (state === this.#lastLoggedState) return;
    this.#lastLoggedState = state;
    if (state === "fetching")
      return log.write("info", "application", "fetches the code that the chain names from its peers", { code });
    logHalt();
    const until = "HALTED until the application code that the chain names is installed";
    const advice =
      state === "notInstalled"
        ? formatInstallAdvice(dir, code)
        : `No peer has sent it. ${formatManualInstallAdvice(dir, code)}`;
    log.write("error", "node", `${until}. ${advice}. The node then continues automatically`, { code });
  }

  has(code: string): boolean {
    return this.isInstalled(code) || this.#received.has(code);
  }

  read(code: string): Uint8Array | undefined {
    return this.findFile(code)?.bytes;
  }

  isReferenced(code: string): boolean {
    return this.#referenced.has(code);
  }

  /**
   * Lists earlier code that this node lacks because it started from a snapshot or with newer code. Backups and new
   * nodes need that code.
   */
  listEarlierCodeHashes(): string[] {
    const held = new Set(this.#installed?.codes);
    return this.#referenced.listFetchable().filter((code) => !held.has(code));
  }

  /**
   * Stores a received code file, and deletes the oldest received files that neither the chain nor `named` references.
   */
  storeReceivedFile(code: string, bytes: Uint8Array, named: readonly string[]): void {
    const { dir, log } = this.#options;
    const packed = decodePackedFile(bytes);
    const isNeeded = (each: string): boolean => named.includes(each) || this.isReferenced(each);
    try {
      const unnamed = listCodeHashesByAge(dir, "received").filter((each) => !isNeeded(each));
      for (const old of unnamed.slice(0, -CODE_FILES_MAX)) removeCode(dir, "received", old);
      const held = listCodeHashesByAge(dir, "received");
      for (const each of this.#received.keys())
        if (!held.includes(each) && !isNeeded(each)) this.#received.delete(each);
      if (packed.ok) writeCode(dir, "received", packed.value);
      const kind = packed.ok ? getCodeKind(packed.value) : "unusable";
      this.#received.set(code, kind);
      this.#installed?.refresh();
      if (!packed.ok) log.write("warn", "application", `the file of code ${code} is unusable: ${packed.error}`);
      else if (kind === "isolated") log.write("info", "application", "has received isolated code", { code });
      else log.write("info", "application", "has received code, which does not run unless it is installed", { code });
    } catch (error) {
      log.write("warn", "application", `received code cannot be stored: ${getErrorMessage(error)}`, { code });
    }
  }
}

function getCodeKind({ isIsolated }: Packed): "isolated" | "trusted" {
  return isIsolated ? "isolated" : "trusted";
}
