/** Repeats a read on which a call depends, because a read alone gives up after two attempts at each node. */
import { ClientError, type ClientErrorCode } from "../errors.ts";
import { backoffMs, type Platform } from "./platform.ts";

const TRANSIENT_CODES: ReadonlySet<ClientErrorCode> = new Set(["UNREACHABLE", "BEHIND"]);

export interface Patience {
  /** Time at which the caller gives up, ms since the epoch. */
  readonly deadline: number;
  readonly signal?: AbortSignal | undefined;
}

/** The state of the nodes, as the reads of one kind have found it. */
export interface Outage {
  /** The reason why the last read has failed, until a node answers again. */
  error?: ClientError | undefined;
}

/**
 * Runs `read` until a node answers it. At the deadline, throws the error that says why none has.
 * @param outage is shared by the calls that need the same read, since the deadline of one may come before any attempt
 */
export async function retryUntil<T>(
  { deadline, signal }: Patience,
  platform: Platform,
  read: () => Promise<T>,
  outage: Outage = {},
): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      const answer = await read();
      outage.error = undefined;
      return answer;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      // The deadline has only ended the wait for a node that was known to be away.
      if (error.code === "TIMEOUT") throw outage.error ?? error;
      if (!TRANSIENT_CODES.has(error.code)) throw error;
      outage.error = error;
      await platform.sleep(backoffMs(attempt, platform, deadline - platform.now()), signal);
      if (platform.now() >= deadline) throw error;
    }
  }
}
