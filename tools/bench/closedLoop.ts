/** Keeps a fixed number of calls in flight: each caller makes its next call when the last one is answered. */

export type LoadEnd = { readonly calls: number } | { readonly seconds: number } | { readonly signal: AbortSignal };

/** Runs the callers until the end, and waits for their last answers. A rejection ends all callers, and is thrown. */
export async function keepCalling(
  callers: number,
  end: LoadEnd,
  call: (caller: number) => Promise<void>,
): Promise<void> {
  const until = "seconds" in end ? performance.now() + 1_000 * end.seconds : Number.POSITIVE_INFINITY;
  const signal = "signal" in end ? end.signal : undefined;
  let left = "calls" in end ? end.calls : Number.POSITIVE_INFINITY;
  let failure: Error | undefined;
  const run = async (caller: number): Promise<void> => {
    while (failure === undefined && !signal?.aborted && left-- > 0) {
      await call(caller);
      if (performance.now() >= until) return;
    }
  };
  await Promise.all(
    Array.from({ length: callers }, (_, caller) => run(caller).catch((error: Error) => (failure ??= error))),
  );
  if (failure !== undefined) throw failure;
}
