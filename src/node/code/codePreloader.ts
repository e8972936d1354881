/**
 * Loads isolated code before it comes into force. That takes a second or more, for which writes would wait at the upgrade's
 * block. No result depends on it.
 */
import { Worker } from "node:worker_threads";
import { type IsolatedCode, restoreMachine } from "../../application/isolation/loadMachine.ts";
import type { Packed } from "../../application/loading/packedFile.ts";

const WORKER = new URL(import.meta.url.endsWith(".ts") ? "./imageWorker.ts" : "./imageWorker.js", import.meta.url);

export class CodePreloader {
  /** Hashes of the proposed code that has had its one attempt. */
  #attempted: string[] = [];
  #worker: Worker | undefined;

  /**
   * Begins to load the next expected file, unless one is loading.
   * @param proposed hashes of all proposed code @param expected those that are likely to come into force
   */
  update(
    proposed: readonly string[],
    expected: readonly string[],
    findFile: (code: string) => Packed | undefined,
  ): void {
    this.#attempted = this.#attempted.filter((code) => proposed.includes(code));
    for (const code of expected) {
      const file = this.#worker !== undefined || this.#attempted.includes(code) ? undefined : findFile(code);
      if (file === undefined) continue;
      this.#attempted.push(code);
      if (file.isIsolated && !restoreMachine(code)) this.#startWorker(file);
    }
  }

  async stop(): Promise<void> {
    await this.#worker?.terminate();
  }

  #startWorker({ name, version, code, entry, modules }: Packed): void {
    const workerData: IsolatedCode = { name, version, code, entry, modules };
    this.#worker = new Worker(WORKER, { workerData, execArgv: [] });
    // The block that needs the code meets the same failure, and reports it.
    this.#worker.on("error", () => undefined);
    this.#worker.on("exit", (status) => {
      this.#worker = undefined;
      if (status === 0) restoreMachine(code);
    });
  }
}
