/** Signals of the operating system for a program that runs until it is asked to end. */
import { closeSync, openSync } from "node:fs";
import { isatty } from "node:tty";

/**
 * Signals that ask for an end. They come from people and service managers, from a failing power supply, and from limits and
 * timers, which would end the process without a clean stop.
 */
export const TERMINATION_SIGNALS = [
  "SIGTERM",
  "SIGINT",
  "SIGQUIT",
  "SIGPWR",
  "SIGXCPU",
  "SIGALRM",
  "SIGVTALRM",
  "SIGIO",
] as const;

/** Ignored signals. Without a listener, Node.js would open its debugger on SIGUSR1, and exit on SIGUSR2. */
const IGNORED_SIGNALS = ["SIGUSR1", "SIGUSR2"] as const;

/**
 * Delay after a SIGHUP before checking whether the terminal has closed, ms. An exiting shell sends the signal first.
 */
const HANGUP_CHECK_DELAY_MS = 1_000;

/**
 * Listens to signals. SIGHUP has two meanings. A terminal that closes sends it to end its programs. Anybody else asks with it
 * for the settings to be read again, also under `nohup`, where no stream is the terminal.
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
    if (!isOnTerminal) return readAgain();
    timer ??= setTimeout(() => {
      timer = undefined;
      if (isEnding) return; // to `end`, a late signal would be somebody who loses patience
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

/** Whether the process has a terminal that can send it signals. The end of the terminal or of its first shell takes it away. */
function hasTerminal(): boolean {
  try {
    closeSync(openSync("/dev/tty", "r"));
    return true;
  } catch {
    return false;
  }
}
