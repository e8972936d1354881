/** Waits for a proposal's code file, which a node fetches from its peers. */
import { setTimeout as sleep } from "node:timers/promises";

/** Time allowed for a running node to fetch the code file of a new proposal, ms. */
const FETCH_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 100;

/** Polls for a packed file while a node fetches it; undefined after the timeout. */
export async function pollForCode<T>(look: () => T | undefined | Promise<T | undefined>): Promise<T | undefined> {
  for (const until = Date.now() + FETCH_TIMEOUT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    const found = await look();
    if (found !== undefined || Date.now() >= until) return found;
  }
}
