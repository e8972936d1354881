/** Handles operating system signals for a long-running process. */
import { isatty } from "node:tty";
import { hasTerminal } from "./controllingTerminal.ts";

/**
 * Signals that trigger a clean shutdown. The list includes those sent for power failures, resource limits and timers,
 * which would otherwise kill the process.
 */
export const TERMINATION_SIGNALS = [
  "SIGTERM",
  "SIGINT",
  "SIGQUIT",
  "SIGBREAK",
  "SIGPWR",
  "SIGXCPU",
  "SIGALRM",
  "SIGVTALRM",
  "SIGIO",
] as const;

/** Ignored signals. Without a listener, Node.js would open its debugger on SIGUSR1, and exit on SIGUSR2. */
const IGNORED_SIGNALS = ["SIGUSR1", "SIGUSR2"] as const;

/**
 * Delay after a SIGHUP before checking whether the terminal has closed, ms. An exiting shell sends SIGHUP before the
 * terminal closes.
 */
const HANGUP_CHECK_DELAY_MS = 1_000;

/**
 * Installs the signal handlers. SIGHUP ends the process if its terminal has closed. Otherwise, also under `nohup`, it
 * reloads the settings.
 * @returns a function that stops listening
 */
export function listenToSignals(end: (signal: string) => void, readAgain: () => void): () => void {
  const isOnTerminal = [0, 1, 2].some((stream) => isatty(stream)) && hasTerminal();
  let isEnding = false;
  let timer: NodeJS.Timeout | undefined;
  const endBy = (signal: string): void => {
    isEnding = true;
    end(signal);
  };
  const hangUp = (): void => {
    // Windows sends this signal only when the console closes, and kills the process some seconds later.
    if (process.platform === "win32") return endBy("SIGHUP");
    if (!isOnTerminal) return readAgain();
    timer ??= setTimeout(() => {
      timer = undefined;
      if (isEnding) return; // `end` would treat a second call as a repeated request to stop.
      if (hasTerminal()) readAgain();
      else endBy("SIGHUP");
    }, HANGUP_CHECK_DELAY_MS);
  };
  const listeners = [
    ...TERMINATION_SIGNALS.map((signal) => [signal, () => endBy(signal)] as const),
    ...IGNORED_SIGNALS.map((signal) => [signal, () => undefined] as const),
    ["SIGHUP", hangUp] as const,
  ];
  for (const [signal, listener] of listeners) process.on(signal, listener);
  return () => {
    clearTimeout(timer);
    for (const [signal, listener] of listeners) process.off(signal, listener);
  };
}
