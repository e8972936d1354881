/** Detects an event stream that is silent because the application defines no event with the requested name. */
import type { HttpCaller } from "../request/httpRequest.ts";
import { createResponseParser, readWithFailover } from "../request/failoverReads.ts";
import { isObject } from "../../../base/jsonGuards.ts";

const NAME_CHECK_DELAY_MS = 1_000;

/** Waits until a stream counts as silent, or until the signal aborts. */
export async function waitForSilence(signal: AbortSignal, { platform }: HttpCaller): Promise<void> {
  await platform.sleep(NAME_CHECK_DELAY_MS, signal);
}

/** Fetches the application's event names. Returns undefined on abort, or if no node reports them. */
export async function fetchEventNames(
  signal: AbortSignal,
  caller: HttpCaller,
): Promise<readonly unknown[] | undefined> {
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

/** Starts `check` on the stream's first read, and aborts it when the first element arrives or the stream ends. */
export async function* runCheckUntilFirstItem<T>(
  stream: AsyncIterable<T>,
  check: (signal: AbortSignal) => Promise<void>,
): AsyncGenerator<T, void, undefined> {
  const silence = new AbortController();
  // Ignore errors, because the check is not awaited and an unhandled rejection would end the process.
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
