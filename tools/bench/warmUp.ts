/** Warms a system up until its rate is steady. Code that V8 has not compiled yet costs about twice as much. */
import { logProgress } from "../script.ts";

const WINDOW_SECONDS = 2;
/** A rate is steady when so many windows in a row have not beaten the last rise by this factor. */
const STEADY = { windows: 3, factor: 1.03 };
const WINDOWS_MAX = 30;

/** @param measureRate runs the load for so many seconds, and returns its rate */
export async function warmUpUntilSteady(measureRate: (seconds: number) => Promise<number>): Promise<void> {
  let rise = { window: 0, rate: 0 };
  for (let window = 1; window <= WINDOWS_MAX; window++) {
    const rate = await measureRate(WINDOW_SECONDS);
    if (rate > STEADY.factor * rise.rate) rise = { window, rate };
    if (window === rise.window + STEADY.windows) return;
  }
  logProgress(
    `the rate still rises after a warm-up of ${WINDOWS_MAX * WINDOW_SECONDS} s, so the next result is too slow`,
  );
}

/** Warms up for the time that a flag gives, or without one until the rate is steady. */
export async function warmUpFor(
  seconds: number | undefined,
  measureRate: (seconds: number) => Promise<number>,
): Promise<void> {
  if (seconds === undefined) await warmUpUntilSteady(measureRate);
  else if (seconds > 0) await measureRate(seconds);
}
