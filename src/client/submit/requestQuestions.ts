/**
 * Asks the nodes about the approval requests of a transaction whose outcome the client has already. An answer can only
 * improve that outcome, so a question waits for a node that catches up, but not for one that is absent.
 */
import { isObject } from "../../../base/jsonGuards.ts";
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
import type { Patience } from "../request/retryUntil.ts";
import type { Placed, Warned } from "./outcome.ts";
import { type RequestReader, updateRequests } from "./repeatedRequests.ts";

const UNCONFIRMED_TEXT = "if this transaction was submitted before, its requests may have ended; no node has told";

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
    const deadline = Math.min(patience.deadline, platform.now() + CATCH_UP_TIMEOUT_MS);
    const caller = this.#pool?.caller ?? new HttpCaller(nodes.copy(), platform);
    const pool = (this.#pool ??= { caller, batcher: new QueryBatcher(caller), open: 0 });
    pool.open++;
    try {
      return await question(createRequestReader({ ...patience, deadline }, caller, pool.batcher));
    } finally {
      if (--pool.open === 0) this.#pool = undefined;
    }
  }
}

function createRequestReader(patience: Patience, caller: HttpCaller, batcher: QueryBatcher): RequestReader {
  const how = { ...patience, onStale: () => undefined };
  const get = (path: string, more = {}) =>
    readWithFailover(path, { ...how, ...more }, caller, createResponseParser(isObject));
  return {
    get,
    getGenesis: () => get("/v1/genesis", { accept: WITHOUT_INITIAL_STATE }),
    query: (name, input) =>
      sendQuery({ name, input: JSON.stringify(input) }, { ...how, linearizable: true, batcher }, caller).then(
        ({ result }) => result,
        // An application without version 2 of accounts lacks the query, or has another of that name.
        (error: ClientError) =>
          error.details.applicationCode !== undefined || NO_SUCH_QUERY.has(error.details.nodeCode)
            ? undefined
            : Promise.reject(error),
      ),
  };
}
