/**
 * Runs a worker thread that answers HTTP and logs progress while a node starts, since the start can block the main
 * thread for hours. Only the main thread gets signals, so their default handling is restored while it may be blocked.
 */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import type { Config } from "../../directory/config.ts";
import type { StartOptions } from "../../node/startTypes.ts";
import { locateWorker, Thread } from "../../system/thread.ts";
import type { StartupMonitorData } from "./startWatchWorker.ts";

const WORKER = locateWorker("./startWatchWorker.js", import.meta.url);
const LOG_INTERVAL_MS = 2_000;
/** If all of a node's files are smaller than this, its startup is expected to be quick. */
const SMALL_FILE_BYTES = 64 * 1024 * 1024;

export interface StartupMonitor {
  /** Reports the current phase of the start, such as "reads the state to make its tree: 5000 entries". */
  readonly progress: NonNullable<StartOptions["onProgress"]>;
  /** Terminates the worker thread. The HTTP port is free when this resolves. */
  readonly end: () => Promise<void>;
}

export async function monitorStartup(
  dir: string,
  { http, log }: Pick<Config, "http" | "log">,
  logEveryMs = LOG_INTERVAL_MS,
): Promise<StartupMonitor> {
  const { host, port, tls } = http;
  const colours = process.stderr.isTTY && !process.env["NO_COLOR"];
  const isLarge = hasLargeFile(dir);
  const servesAfterMs = isLarge ? 0 : logEveryMs;
  const workerData: StartupMonitorData = { host, port, tls, log: { ...log, colours }, logEveryMs, servesAfterMs };
  const worker = new Thread(WORKER, workerData);
  // As PID 1 in a container, the process would ignore signals without a handler, so the listeners stay installed.
  const listenAgain = process.pid !== 1 && isLarge ? await useDefaultSignalHandling() : () => undefined;
  return {
    progress: (doing, pauses = false) => {
      if (pauses) listenAgain();
      worker.postMessage(doing);
    },
    end: async () => {
      listenAgain();
      await worker.terminate();
    },
  };
}

/** Whether the directory, or a folder in it, has a file large enough to make startup slow. */
function hasLargeFile(dir: string, depth = 1): boolean {
  try {
    return readdirSync(dir).some((name) => {
      const stats = statSync(join(dir, name), { throwIfNoEntry: false });
      if (stats?.isDirectory()) return depth > 0 && hasLargeFile(join(dir, name), depth - 1);
      return stats !== undefined && stats.size >= SMALL_FILE_BYTES;
    });
  } catch {
    return false; // Ignore an unreadable folder, such as lost+found.
  }
}

/**
 * Removes the SIGTERM and SIGINT listeners, so that these signals kill the process even while its main thread is
 * blocked. The node loses no data.
 * @returns a function that restores the listeners
 */
async function useDefaultSignalHandling(): Promise<() => void> {
  await turn(); // Lets the listeners handle signals that have already arrived.
  const taken = (["SIGTERM", "SIGINT"] as const).flatMap((signal) =>
    process.listeners(signal).map((listener) => ({ signal, listener })),
  );
  for (const { signal, listener } of taken) process.off(signal, listener);
  return () => {
    for (const { signal, listener } of taken.splice(0)) process.on(signal, listener);
  };
}
