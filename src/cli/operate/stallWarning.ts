/** Tells a waiting user why the chain does not commit. */
import type { CairnClient } from "../../client/index.ts";
import { printError } from "../terminal.ts";

/** Codes of the problems that prevent the chain from committing. */
const STALLING_PROBLEMS: ReadonlySet<string> = new Set([
  "QUORUM_UNREACHABLE",
  "QUORUM_NOT_VOTING",
  "NO_LEADER",
  "UNDECIDED",
  "MIGRATION_STOPS_WRITES",
]);

/**
 * Asks a node why the chain cannot commit. Returns undefined if the node reports no such problem, or does not answer.
 */
export async function fetchStallReason(client: CairnClient): Promise<string | undefined> {
  try {
    const { problems } = await client.status();
    return problems.find(({ code }) => STALLING_PROBLEMS.has(code))?.message;
  } catch {
    return undefined;
  }
}

/** Time that a command waits for a commit before it prints why the chain is stalled. */
const STALL_NOTICE_DELAY_MS = 2_000;

/** Awaits `work`. If that takes long, prints why the chain does not commit. */
export async function withStallWarning<T>(client: CairnClient, work: Promise<T>): Promise<T> {
  let isDone = false;
  const explain = async (): Promise<void> => {
    const why = await fetchStallReason(client);
    if (why !== undefined && !isDone) printError(`waiting: ${why}`);
  };
  const timer = setTimeout(() => void explain(), STALL_NOTICE_DELAY_MS);
  return work.finally(() => {
    isDone = true;
    clearTimeout(timer);
  });
}
