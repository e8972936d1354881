/** The code of a running node: which application runs, which files it holds, and when it goes on after a halt. */
import type { Application } from "../../../chain/execution/application.ts";
import { applicationUnder, codeOf } from "../../../chain/execution/code.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import type { Configuration } from "../../../chain/producers/configuration.ts";
import type { ProducerSets } from "../../../chain/producers/producerSets.ts";
import { decodePacked, type Packed } from "../../application/loading/packedFile.ts";
import {
  codesIn,
  findCode,
  installAdvice,
  namedIn,
  removeCode,
  writeCode,
  writeNamed,
} from "../../directory/codeFiles.ts";
import type { InstalledCode } from "../../directory/installedCode.ts";
import { messageOf } from "../../system/systemError.ts";
import type { StartOptions } from "../startTypes.ts";
import type { Halt } from "../../../consensus/reasons.ts";
import { CODE_FILES_MAX, type CodeStore } from "../../../consensus/replica/gossip/codeExchange.ts";

/** Most hashes of installed files in a report. */
export const REPORTED_CODES_MAX = 8;

export interface CodeHost {
  /** Producer sets that vote on the next block. */
  sets(): ProducerSets;
  /** Configurations of the irreversible chain. */
  earlier(): readonly Configuration[];
  /** Hashes of the code that so many producers say they run that one of them is honest. */
  reported(): readonly string[];
  /** Opens the node again within the process. */
  startAgain(): void;
}

/** The code of a node, as its reports and its status tell it. */
export interface RunningCode {
  /** Newest version in the code. */
  readonly version: number;
  readonly code: string;
  /** Hashes of the packed files that were installed last. */
  readonly installed: readonly string[];
}

export class NodeCode implements CodeStore {
  readonly #options: StartOptions;
  readonly #genesis: Genesis;
  readonly #installed: InstalledCode | undefined;
  readonly #host: CodeHost;
  /** Hash of the code for lack of which the node has halted. */
  #awaited: string | undefined;
  /** True if the node has halted because no file at all could execute the next block. */
  #awaitsAnyFile = false;
  /** Hashes of received files, and of those that proved not to be packed applications. */
  #received: Set<string>;
  #earlier: { readonly sets: ProducerSets; readonly codes: readonly (string | undefined)[] } | undefined;

  /** @param installed undefined for a built-in application */
  constructor(options: StartOptions, genesis: Genesis, installed: InstalledCode | undefined, host: CodeHost) {
    this.#options = options;
    this.#genesis = genesis;
    this.#installed = installed;
    this.#host = host;
    this.#received = new Set(codesIn(options.dir, "received").filter((code) => this.file(code) !== undefined));
  }

  /** Lets the chain choose among the installed files. To be called when the host has producer sets. */
  begin(): void {
    const installed = this.#installed;
    if (installed === undefined) return;
    installed.current = () => applicationUnder(installed.application, this.#host.sets(), this.#genesis);
    this.refresh();
  }

  /** Hash of the code that the chain names for the next block. */
  get inForce(): string | undefined {
    return codeOf(this.#host.sets(), this.#genesis);
  }

  /** Hash of the code for lack of which the node has halted. */
  get awaited(): string | undefined {
    return this.#awaited;
  }

  /** Undefined for a built-in application, and for one that the program of an embedded node brings. */
  get running(): RunningCode | undefined {
    const { code, version } = (this.#installed?.application ?? {}) as Partial<Application>;
    if (code === undefined || version === undefined) return undefined;
    return { version, code, installed: this.#installed?.codes.slice(-REPORTED_CODES_MAX) ?? [] };
  }

  isInstalled(code: string): boolean {
    return this.#installed?.file(code) !== undefined;
  }

  /** A file that this node holds, whether it is installed or not. */
  file(code: string): Packed | undefined {
    return this.#installed?.file(code) ?? findCode(this.#options.dir, code);
  }

  /** Looks for files that the operator has installed, and notes those that the chain names. */
  refresh(): void {
    try {
      this.#installed?.refresh();
      if (this.#noteNamed()) this.#installed?.refresh();
    } catch (error) {
      this.#options.log.write("warn", "application", `the installed code cannot be read: ${messageOf(error)}`);
    }
  }

  /** Writes down the installed files that the chain names, because no others may stand in. @returns whether that is news */
  #noteNamed(): boolean {
    const codes = this.#installed?.codes ?? [];
    if (codes.length === 0) return false;
    const { dir } = this.#options;
    const [known, reported] = [namedIn(dir), this.#host.reported()];
    const named = codes.filter((code) => this.wasNamed(code) || reported.includes(code));
    const added = named.filter((code) => known?.includes(code) !== true);
    if (added.length === 0 && (known !== undefined || !this.#beganUnpacked)) return false;
    writeNamed(dir, [...(known ?? []), ...added]);
    return true;
  }

  /** Whether the chain's first blocks run with unpacked code here. */
  get #beganUnpacked(): boolean {
    const { terms, versions } = this.#genesis;
    const first = this.#installed?.withCode(terms?.code, versions.application);
    return first?.ok === true && !this.isInstalled(first.value.code ?? "");
  }

  /** To be called every second. */
  tick(): void {
    if (this.#installed === undefined) return;
    this.refresh();
    if (this.#awaited === undefined) return;
    if (!this.isInstalled(this.#awaited) && !(this.#awaitsAnyFile && this.#installed.current().ok)) return;
    this.#options.log.write("info", "application", "continues with the installed code", { code: this.#awaited });
    this.#awaited = undefined;
    this.#host.startAgain();
  }

  /** Takes note of a halt. @returns the words for the log if the node goes on once its operator installs code */
  halted(reason: Halt): string | undefined {
    const code = this.inForce;
    // A later file that stands in may give another result for an old block.
    const isAwaited = reason.code === "CODE_MISSING" ? reason.hash === code : reason.code === "EXECUTION_DIFFERS";
    if (!isAwaited || code === undefined || this.isInstalled(code)) return undefined;
    this.#awaited = code;
    this.#awaitsAnyFile = this.#installed?.current().ok === false;
    const advice = installAdvice(this.#options.dir, code);
    return (
      `HALTED until the application code that the chain names is installed. ${advice}. The node then continues ` +
      "automatically"
    );
  }

  has(code: string): boolean {
    return this.isInstalled(code) || this.#received.has(code);
  }

  read(code: string): Uint8Array | undefined {
    return this.file(code)?.bytes;
  }

  wasNamed(code: string): boolean {
    const sets = this.#host.sets();
    if (this.#earlier?.sets !== sets) this.#earlier = { sets, codes: this.#host.earlier().map((each) => each.code) };
    return code === this.#genesis.terms?.code || this.#earlier.codes.includes(code);
  }

  /** Stores a received file, and deletes old ones that are not `named`. */
  keep(code: string, bytes: Uint8Array, named: readonly string[]): void {
    const { dir, log } = this.#options;
    const packed = decodePacked(bytes);
    try {
      const unnamed = codesIn(dir, "received").filter((each) => !named.includes(each));
      for (const old of unnamed.slice(0, -CODE_FILES_MAX)) removeCode(dir, "received", old);
      const refused = [...this.#received].filter((each) => named.includes(each));
      if (packed.ok) writeCode(dir, "received", packed.value);
      this.#received = new Set([...codesIn(dir, "received"), ...refused, code]);
      if (packed.ok)
        log.write("info", "application", "has received code, which does not run unless it is installed", { code });
      else log.write("warn", "application", `the file of code ${code} is unusable: ${packed.error}`);
    } catch (error) {
      log.write("warn", "application", `received code cannot be stored: ${messageOf(error)}`, { code });
    }
  }
}
