/**
 * Asks the nodes about the approval requests of a transaction whose outcome the client has already. An answer can only
 * improve that outcome, so a question waits for a node that catches up, but not for one that is absent. Only the result
 * of a request that is known to have run is awaited until the call's deadline.
 */
import { isObject } from "../../../base/jsonGuards.ts";
import { fetchEndingTransaction } from "../approvalRequestHistory.ts";
import type { ClientError } from "../errors.ts";
import { sendQuery } from "../query/query.ts";
import { QueryBatcher } from "../query/queryBatcher.ts";
import {
  CATCH_UP_TIMEOUT_MS,
  createResponseParser,
  readWithFailover,
  WITHOUT_INITIAL_STATE,
} from "../request/failoverReads.ts";
import { HttpCaller } from "../request/httpRequest.ts";
import type { Platform } from "../request/platform.ts";
import { type Patience, retryUntil } from "../request/retryUntil.ts";
import { untilDeadline } from "../request/timeLimit.ts";
import { type Placed, UNTOLD_TEXT, type Warned } from "./outcome.ts";
import { type RequestReader, updateRequests } from "./repeatedRequests.ts";

const UNCONFIRMED_TEXT = `if this call was also sent earlier, its requests may have ended; ${UNTOLD_TEXT}`;

/** Number of searches that run at once. A node reserves memory for each, and refuses more than a few dozen. */
const PARALLEL_SEARCHES = 8;

const NO_SUCH_QUERY: ReadonlySet<string | undefined> = new Set([
  "UNKNOWN_QUERY",
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "QUERY_FAILED",
]);

export class RequestQuestions {
  readonly #caller: HttpCaller;
  /** The open questions have their own pool, so that a proxy which refuses them holds up no submission. */
  #pool: readonly [HttpCaller, QueryBatcher] | undefined;
  #open = 0;
  /** The latest searches, oldest first. A new one waits for the oldest. */
  readonly #searches: Promise<unknown>[] = [];

  constructor(caller: HttpCaller) {
    this.#caller = caller;
  }

  /** Gives an outcome the present state of its requests, or else a warning. Never rejects. */
  update(placed: Placed & Warned, patience: Patience): Promise<Placed & Warned> {
    return this.ask((reader) => updateRequests(placed, reader), patience).catch(({ message }: ClientError) => ({
      ...placed,
      warning: `${placed.warning ? `${placed.warning}; ` : ""}${UNCONFIRMED_TEXT}: ${message}`,
    }));
  }

  /** Throws ClientError if no node answers. */
  async ask<T>(question: (reader: RequestReader) => Promise<T>, patience: Patience): Promise<T> {
    const { nodes, platform } = this.#caller;
    const fresh = new HttpCaller(nodes.copy(), platform, () => undefined);
    const [caller, batcher] = (this.#pool ??= [fresh, new QueryBatcher(fresh)]);
    // Each attempt queues anew, so that a search which waits for an absent node holds up no other.
    const findEnding: RequestReader["findEnding"] = (request, endHeight) =>
      retryUntil(patience, platform, () => {
        const previous = this.#searches.length < PARALLEL_SEARCHES ? undefined : this.#searches.shift();
        const search = untilDeadline(Promise.resolve(previous), patience, platform).then(() =>
          searchEachNode(request, endHeight, caller, patience),
        );
        this.#searches.push(search.catch(() => undefined));
        return search;
      });
    const query: RequestReader["query"] = (name, input) =>
      sendQuery(
        { name, input: JSON.stringify(input) },
        { ...shorten(patience, platform), linearizable: true, batcher },
        caller,
      ).then(
        ({ result }) => result,
        // An application without version 2 of accounts lacks the query, or has another of that name.
        (error: ClientError) =>
          error.details.applicationCode !== undefined || NO_SUCH_QUERY.has(error.details.nodeCode)
            ? undefined
            : Promise.reject(error),
      );
    this.#open++;
    try {
      return await question({ findEnding, query });
    } finally {
      if (--this.#open === 0) this.#pool = undefined;
    }
  }
}

/** Limits the time for a read that can only improve an outcome. */
export function shorten({ deadline, signal }: Patience, platform: Platform): Patience {
  return { deadline: Math.min(deadline, platform.now() + CATCH_UP_TIMEOUT_MS), signal };
}

/** Finds the transaction that has ended a request; undefined only if every node has said that it lacks that. */
async function searchEachNode(
  request: string,
  endHeight: unknown,
  caller: HttpCaller,
  patience: Patience,
): ReturnType<RequestReader["findEnding"]> {
  const { nodes, platform } = caller;
  const readFrom =
    (asked: HttpCaller, more = {}) =>
    (path: string) =>
      readWithFailover(path, { ...patience, ...more }, asked, createResponseParser(isObject));
  const genesis = await readFrom(caller, { accept: WITHOUT_INITIAL_STATE })("/v1/genesis");
  let found = await fetchEndingTransaction(request, endHeight, genesis, readFrom(caller));
  let failure: ClientError | undefined;
  // A node that has pruned the block answers with an empty page, which speaks for no other node. In a copy of the pool,
  // the nodes that have failed come last.
  for (const node of nodes.copy().all) {
    const get = readFrom(new HttpCaller(nodes.copy([node]), platform, caller.onStale), shorten(patience, platform));
    found ??= await fetchEndingTransaction(request, endHeight, genesis, get).catch(
      (error: ClientError) => void (failure = error),
    );
  }
  if (found === undefined && failure) throw failure;
  return found;
}
