/** Finds out whether a stream of events is silent because the application has no event of its name. */
import type { Caller } from "../request/httpRequest.ts";
import { expecting, read } from "../request/reads.ts";
import { isObject } from "../shape.ts";

const SILENCE_MS = 1_000;

/** Waits, and then asks for the names of the events. Gives undefined after an abort, or if no node names them. */
export async function listEventsLater(signal: AbortSignal, caller: Caller): Promise<readonly unknown[] | undefined> {
  await caller.platform.sleep(SILENCE_MS, signal);
  if (signal.aborted) return undefined;
  const asked = read("/v1/collections", { signal, onStale: () => undefined }, caller, expecting(isObject));
  const events = (await asked.catch(() => undefined))?.["events"];
  return Array.isArray(events) ? events : undefined;
}

/** Runs a check from the first read of a stream, and aborts it at the first element or the end. */
export async function* checkWhileSilent<T>(
  stream: AsyncIterable<T>,
  check: (signal: AbortSignal) => Promise<void>,
): AsyncGenerator<T, void, undefined> {
  const silence = new AbortController();
  // Nobody awaits the check, so its error would end the process.
  check(silence.signal).catch(() => undefined);
  try {
    for await (const element of stream) {
      if (!silence.signal.aborted) silence.abort();
      yield element;
    }
  } finally {
    silence.abort();
  }
}
