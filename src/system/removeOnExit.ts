/** Unfinished files and directories that are deleted when the process ends, also by a signal. */
import { rmSync } from "node:fs";
import { constants } from "node:os";
import { TERMINATION_SIGNALS } from "./signals.ts";

const SIGNALS = [...TERMINATION_SIGNALS, "SIGHUP", "SIGUSR2"] as const;
const paths = new Set<string>();

export function removeOnExit(path: string): void {
  if (paths.size === 0) addExitListeners();
  paths.add(path);
}

/** Makes a path for {@link removeOnExit}. A signal that comes meanwhile waits until the path is known. */
export function makeUntilExit(make: () => string): string {
  if (paths.size === 0) addExitListeners();
  try {
    const path = make();
    paths.add(path);
    return path;
  } finally {
    if (paths.size === 0) removeExitListeners();
  }
}

/** Cancels {@link removeOnExit} for a path. */
export function cancelRemoveOnExit(path: string): void {
  paths.delete(path);
  if (paths.size === 0) removeExitListeners();
}

/** Deletes a path of {@link removeOnExit} at once, if it still exists. */
export function removeNow(path: string): void {
  remove(path);
  cancelRemoveOnExit(path);
}

function remove(path: string): void {
  // Retry, because a thread may still be creating files in the directory.
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}

function removeAll(): void {
  for (const path of paths) remove(path);
}

/** Exits with the signal's conventional status through `process.exit`, so that the exit listeners run. */
function onSignal(signal: NodeJS.Signals): void {
  process.exit(128 + constants.signals[signal]);
}

function addExitListeners(): void {
  process.on("exit", removeAll);
  for (const signal of SIGNALS) process.on(signal, onSignal);
}

function removeExitListeners(): void {
  process.off("exit", removeAll);
  for (const signal of SIGNALS) process.off(signal, onSignal);
}
