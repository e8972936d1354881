/** Removes unknown fields from the payloads that this node encodes, without letting a batch of them block the node. */
import type { Application, TrimmedPayload } from "../../../chain/execution/application.ts";
import { BATCH_STEPS_MAX } from "../../../consensus/replica/requests/submissionThrottle.ts";

/**
 * Creates a payload trimmer. Once isolated code has used BATCH_STEPS_MAX steps in one turn of the event loop, further
 * payloads of that turn are not trimmed.
 * @param findVersion returns the application's version for the next block
 */
export function createPayloadTrimmer(
  application: Application,
  findVersion: () => number | undefined,
): (payload: Uint8Array) => TrimmedPayload | undefined {
  let end: number | undefined;
  return (payload) => {
    const version = findVersion();
    if (version === undefined) return undefined;
    const steps = application.usedSteps?.();
    if (steps !== undefined && end === undefined) {
      end = steps + BATCH_STEPS_MAX;
      setImmediate(() => (end = undefined));
    }
    return steps !== undefined && steps >= (end ?? 0) ? undefined : application.trim?.(payload, version, Date.now());
  };
}
