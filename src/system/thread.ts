/** The handle on each of a node's worker threads. */
import { type ResourceLimits, Worker } from "node:worker_threads";

/** Locates a thread's module from the URL of a module beside it, in the sources as well as in a build. */
export function locateWorker(builtPath: `./${string}.js`, from: string): URL {
  return new URL(from.endsWith(".ts") ? builtPath.replace(/js$/, "ts") : builtPath, from);
}

/** A worker that inherits no flags of the process, and whose uncaught error ends only itself. */
export class Thread extends Worker {
  /** Resolves when the thread has exited, with its uncaught error if there was one. */
  readonly ended = new Promise<unknown>((resolve) => {
    let failure: unknown;
    this.on("error", (error) => (failure = error)).once("exit", () => resolve(failure));
  });

  constructor(module: URL, workerData?: unknown, resourceLimits: ResourceLimits = { maxYoungGenerationSizeMb: 8 }) {
    super(module, { workerData, execArgv: [], resourceLimits });
  }
}
