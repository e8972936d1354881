/** The handle on each of a node's worker threads. */
import { type ResourceLimits, Worker } from "node:worker_threads";

/**
 * Locates a thread's module from the URL of a module beside it. In a build that is the thread's bundle, also for a
 * program that embeds a node: a thread shares no modules, and one file loads faster.
 */
export function locateWorker(builtPath: `./${string}.js`, from: string): URL {
  if (from.endsWith(".ts")) return new URL(builtPath.replace(/js$/, "ts"), from);
  return new URL(`../../command/${builtPath}`, import.meta.url);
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
