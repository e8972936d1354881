/** Tells a waiting user why the chain does not commit. */
import { setTimeout as sleep } from "node:timers/promises";
import { type CairnClient, ClientError } from "../../client/index.ts";
import { toPrintable } from "../../system/displayText.ts";
import { printError } from "../terminal.ts";

/** Codes of the problems that prevent the chain from committing. */
const STALLING_PROBLEMS: ReadonlySet<string> = new Set([
  "QUORUM_UNREACHABLE",
  "QUORUM_NOT_VOTING",
  "NO_LEADER",
  "UNDECIDED",
  "MIGRATION_STOPS_WRITES",
]);

interface Reason {
  readonly code: string;
  readonly message: string;
}

const SLOW_CHAIN: Reason = { code: "SLOW", message: "the chain has not decided yet, and reports no problem" };

/** Asks a node why the chain cannot commit. Returns undefined if the node reports no such problem. */
export async function fetchStallReason(client: CairnClient, signal?: AbortSignal): Promise<Reason | undefined> {
  try {
    const { problems } = await client.status({ signal });
    return problems.find(({ code }) => STALLING_PROBLEMS.has(code));
  } catch (error) {
    // A token that may only submit is no reason for the wait.
    return error instanceof ClientError && error.code !== "REFUSED" ? error : undefined;
  }
}

/** Time that a command waits for a commit before it asks why, and then between two questions, ms. */
const ASK_INTERVAL_MS = 2_000;
/** Time after which a command says that it waits, even if no node knows of a problem, ms. */
const QUIET_WAIT_MS = 10_000;

/** Awaits `work`. If that takes long, prints what the command waits for, and again whenever that changes. */
export async function withStallWarning<T>(client: CairnClient, work: Promise<T>): Promise<T> {
  const done = new AbortController();
  void reportWaiting(client, done.signal);
  return work.finally(() => done.abort());
}

async function reportWaiting(client: CairnClient, signal: AbortSignal): Promise<void> {
  const quietUntil = Date.now() + QUIET_WAIT_MS;
  for (let told: string | undefined; await sleep(ASK_INTERVAL_MS, true, { signal }).catch(() => false);) {
    const reason = await fetchStallReason(client, signal);
    if (signal.aborted) return;
    const { code, message } = reason ?? SLOW_CHAIN;
    if (code === told || (reason === undefined && Date.now() < quietUntil)) continue;
    printError(`waiting: ${toPrintable(message)}`);
    if (told === undefined) printError("Ctrl-C ends the wait, but does not withdraw what was sent");
    told = code;
  }
}
