/** Unfinished files and directories that are deleted when the process ends, also by a signal. */
import { rmSync } from "node:fs";
import { constants } from "node:os";
import { ENDING_SIGNALS } from "./signals.ts";

const SIGNALS = [...ENDING_SIGNALS, "SIGHUP", "SIGUSR2"] as const;
const paths = new Set<string>();

export function removeAtEnd(path: string): void {
  if (paths.size === 0) watch();
  paths.add(path);
}

/** Cancels {@link removeAtEnd} for a path. */
export function keepAtEnd(path: string): void {
  paths.delete(path);
  if (paths.size === 0) unwatch();
}

/** Deletes a path of {@link removeAtEnd} at once, if it still exists. */
export function removeNow(path: string): void {
  remove(path);
  keepAtEnd(path);
}

function remove(path: string): void {
  // A thread may still be making files in a directory.
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}

function removeAll(): void {
  for (const path of paths) remove(path);
}

/** Ends the process as the signal would do, but runs the listeners of the exit before. */
function end(signal: NodeJS.Signals): void {
  process.exit(128 + constants.signals[signal]);
}

function watch(): void {
  process.on("exit", removeAll);
  for (const signal of SIGNALS) process.on(signal, end);
}

function unwatch(): void {
  process.off("exit", removeAll);
  for (const signal of SIGNALS) process.off(signal, end);
}
