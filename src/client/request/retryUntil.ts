/** Repeats a read on which a call depends, because a read alone gives up after two attempts at each node. */
import { ClientError, type ClientErrorCode } from "../errors.ts";
import { backoffMs, type Platform } from "./platform.ts";

const TRANSIENT_CODES: ReadonlySet<ClientErrorCode> = new Set(["UNREACHABLE", "BEHIND"]);

export interface Patience {
  /** Time at which the caller gives up, ms since the epoch. */
  readonly deadline: number;
  readonly signal?: AbortSignal | undefined;
}

/** Runs `read` until a node answers it. At the deadline, throws the error that says why none has. */
export async function retryUntil<T>(
  { deadline, signal }: Patience,
  platform: Platform,
  read: () => Promise<T>,
): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof ClientError) || !TRANSIENT_CODES.has(error.code)) throw error;
      await platform.sleep(backoffMs(attempt, platform, deadline - platform.now()), signal);
      if (platform.now() >= deadline) throw error;
    }
  }
}
