/**
 * Asks the nodes about the approval requests of a transaction whose outcome the client has already. An answer can only
 * improve that outcome, so a question waits for a node that catches up, but not for one that is absent.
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
import type { PooledNode } from "../request/nodePool.ts";
import type { Platform } from "../request/platform.ts";
import { type Patience, retryUntil } from "../request/retryUntil.ts";
import { TimeLimit } from "../request/timeLimit.ts";
import { type Placed, UNTOLD_TEXT, type Warned } from "./outcome.ts";
import { type RequestReader, updateRequests } from "./repeatedRequests.ts";

const UNCONFIRMED_TEXT = `if this call was also sent earlier, its requests may have ended; ${UNTOLD_TEXT}`;

const NO_SUCH_QUERY: ReadonlySet<string | undefined> = new Set([
  "UNKNOWN_QUERY",
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "QUERY_FAILED",
]);

export class RequestQuestions {
  readonly #caller: HttpCaller;
  /** The open questions have their own pool, so that a proxy which refuses them holds up no submission. */
  #pool: { readonly caller: HttpCaller; readonly batcher: QueryBatcher; open: number } | undefined;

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
    const caller = this.#pool?.caller ?? new HttpCaller(nodes.copy(), platform);
    const pool = (this.#pool ??= { caller, batcher: new QueryBatcher(caller), open: 0 });
    pool.open++;
    try {
      return await question(createRequestReader(patience, caller, pool.batcher));
    } finally {
      if (--pool.open === 0) this.#pool = undefined;
    }
  }
}

/** Limits the time for a read that can only improve an outcome. */
export function shorten({ deadline, signal }: Patience, platform: Platform): Patience {
  return { deadline: Math.min(deadline, platform.now() + CATCH_UP_TIMEOUT_MS), signal };
}

function createRequestReader(patience: Patience, caller: HttpCaller, batcher: QueryBatcher): RequestReader {
  const { nodes, platform } = caller;
  const how = { ...patience, onStale: () => undefined };
  // Once a request is known to have run, its result is worth waiting for, and a node serves few searches at a time.
  const readFrom =
    (asked: HttpCaller, more = {}) =>
    (path: string) =>
      retryUntil({ ...how, ...more }, platform, () =>
        readWithFailover(path, { ...how, ...more }, asked, createResponseParser(isObject)),
      );
  return {
    findEnding: async (request, endHeight) => {
      const genesis = await readFrom(caller, { accept: WITHOUT_INITIAL_STATE })("/v1/genesis");
      const found = await fetchEndingTransaction(request, endHeight, genesis, readFrom(caller));
      if (found !== undefined) return found;
      // A node that has pruned the block answers with an empty page, so every node is asked.
      const limit = new TimeLimit(CATCH_UP_TIMEOUT_MS, patience.signal, platform);
      const searchAt = async (node: PooledNode) => {
        const get = readFrom(new HttpCaller(nodes.copy([node]), platform), { signal: limit.signal });
        return (await fetchEndingTransaction(request, endHeight, genesis, get)) ?? Promise.reject(new Error());
      };
      const other = await Promise.any(nodes.all.map(searchAt)).catch(() => undefined);
      limit.end();
      return other;
    },
    query: (name, input) =>
      sendQuery(
        { name, input: JSON.stringify(input) },
        { ...how, ...shorten(patience, platform), linearizable: true, batcher },
        caller,
      ).then(
        ({ result }) => result,
        // An application without version 2 of accounts lacks the query, or has another of that name.
        (error: ClientError) =>
          error.details.applicationCode !== undefined || NO_SUCH_QUERY.has(error.details.nodeCode)
            ? undefined
            : Promise.reject(error),
      ),
  };
}
