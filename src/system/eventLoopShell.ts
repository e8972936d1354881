/**
 * Connects the replica to the Node.js event loop: provides its clock, timer, deferred calls, and signature checks on
 * other threads.
 */
import { NodeFault } from "../../chain/nodeFault.ts";
import type { Shell } from "../../consensus/replica/driver.ts";
import { INLINE_VERIFY_MAX, verifySignature, verifySignatures } from "./signatureThreadPool.ts";
import type { Clock } from "./clock.ts";

/** A timer that fires at least this late indicates that the process was paused, ms. */
const PAUSE_THRESHOLD_MS = 50;

/** Longest delay of a timer in Node.js, ms. */
const DELAY_MAX_MS = 2 ** 31 - 1;

/**
 * Creates the driver's clock, timer and signature checks.
 * @param wake is called at the time given to `wakeAt`
 * @param fail is called for a bug or a damaged state, after which the node cannot continue
 */
export function createEventLoopShell(
  clock: Clock,
  wake: () => void,
  fail: (error: Error) => void,
): Pick<Shell, "now" | "getWallTime" | "wakeAt" | "defer" | "checkSignatures" | "onFatalError"> {
  let timer: NodeJS.Timeout | undefined;
  let firesAt = Number.POSITIVE_INFINITY;
  const failed = (cause: unknown): void => {
    if (cause instanceof NodeFault) return fail(cause);
    const what = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
    fail(new Error(`the core failed, which is a bug: ${what}`, { cause }));
  };
  return {
    now: () => clock.now(),
    getWallTime: () => clock.getWallTime(),
    wakeAt: (at) => {
      // Leaves an earlier timer running instead of resetting it, because most deadlines are postponed before they
      // expire. The next timer is set when that one fires.
      if (firesAt <= at && at !== Number.POSITIVE_INFINITY) return;
      clearTimeout(timer);
      firesAt = at;
      if (at === Number.POSITIVE_INFINITY) return;
      const onTimer = (): void => {
        firesAt = Number.POSITIVE_INFINITY;
        // After a process pause, timers run before sockets are read. Wake the replica after the reads, or peers would
        // look silent.
        if (clock.now() - at >= PAUSE_THRESHOLD_MS) setImmediate(wake);
        else wake();
      };
      timer = setTimeout(onTimer, Math.min(Math.max(0, at - clock.now()), DELAY_MAX_MS));
    },
    defer: (run) => void setImmediate(run),
    checkSignatures: (claims, done) => {
      if (claims.length <= INLINE_VERIFY_MAX) done(claims.map(verifySignature));
      else verifySignatures(claims).then(done, failed);
    },
    onFatalError: failed,
  };
}
