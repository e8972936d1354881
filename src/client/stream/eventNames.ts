/** Finds out whether a stream of events is silent because the application has no event of its name. */
import type { HttpCaller } from "../request/httpRequest.ts";
import { createResponseParser, readWithFailover } from "../request/reads.ts";
import { isObject } from "../shape.ts";

const NAME_CHECK_DELAY_MS = 1_000;

/** Waits, and then asks for the names of the events. Gives undefined after an abort, or if no node names them. */
export async function listEventsAfterDelay(
  signal: AbortSignal,
  caller: HttpCaller,
): Promise<readonly unknown[] | undefined> {
  await caller.platform.sleep(NAME_CHECK_DELAY_MS, signal);
  if (signal.aborted) return undefined;
  const asked = readWithFailover(
    "/v1/collections",
    { signal, onStale: () => undefined },
    caller,
    createResponseParser(isObject),
  );
  const events = (await asked.catch(() => undefined))?.["events"];
  return Array.isArray(events) ? events : undefined;
}

/** Runs a check from the first read of a stream, and aborts it at the first element or the end. */
export async function* checkUntilFirstItem<T>(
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
