/**
 * Loads sandboxed application code before an upgrade activates it. Loading takes a second or more, which would
 * otherwise delay writes at the upgrade block. Preloading affects no result, so its failures are ignored: the block
 * that needs the code reports them.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import { restoreMachine } from "../../runtime/isolation/loadMachine.ts";
import type { Packed } from "../../runtime/loading/packedFile.ts";
import { locateWorker, Thread } from "../../system/thread.ts";

const WORKER = locateWorker("./imageWorker.js", import.meta.url);
/** Maximum number of remembered preload attempts. Each attempt requires approvals from several producers. */
const ATTEMPTS_MAX = 256;
const SYSTEM = { Thread, restoreMachine };

export class CodePreloader {
  /**
   * Hashes of code whose one preload attempt has been made. They are retained after the proposal ends, so that a
   * producer cannot force repeated preloads by reopening it.
   */
  readonly #attempted = new BoundedMap<string, true>(ATTEMPTS_MAX);
  #worker: Thread | undefined;
  readonly #system: typeof SYSTEM;

  constructor(system = SYSTEM) {
    this.#system = system;
  }

  /**
   * Starts preloading the next expected code file, unless a preload is running.
   * @param expected hashes of the proposed code that is likely to come into force
   */
  update(expected: readonly string[], findFile: (code: string) => Packed | undefined): void {
    if (this.#worker !== undefined) return;
    for (const code of expected) {
      const file = this.#attempted.has(code) ? undefined : findFile(code);
      if (file === undefined) continue;
      this.#attempted.set(code, true);
      if (file.isIsolated) return ignoreErrors(() => this.#preload(file));
    }
  }

  async stop(): Promise<void> {
    await this.#worker?.terminate();
  }

  #preload(file: Packed): void {
    if (this.#system.restoreMachine(file.code)) return;
    this.#worker = new this.#system.Thread(WORKER, file);
    this.#worker.on("exit", (status) => {
      this.#worker = undefined;
      if (status === 0) ignoreErrors(() => this.#system.restoreMachine(file.code));
    });
  }
}

function ignoreErrors(run: () => unknown): void {
  try {
    run();
  } catch {
    // The system may have no room for another thread or machine. The code in force needs neither.
  }
}
