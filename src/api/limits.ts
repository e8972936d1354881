/** The limits that routes declare. Those of the server are in `src/directory/httpLimits.ts`. */
import { HARD_LIMITS } from "../../chain/constants.ts";

// Limits on one request.

/** Maximum body with one transaction: the largest transaction in base64url, plus the JSON around it. */
export const SINGLE_BODY_BYTES = Math.ceil((HARD_LIMITS.transactionBytes * 4) / 3) + 64 * 1024;
/**
 * Maximum body of a query, enough for 1,000 ids of 250 characters. The node does nothing else while it validates the
 * input.
 */
export const QUERY_BODY_BYTES = 256 * 1024;
/** Most queries in one request to /v1/queries. */
export const QUERIES_PER_BATCH = 100;
/** Maximum body with a batch of transactions. */
export const BATCH_BODY_BYTES = 16 * 1024 * 1024;
/** Maximum body with a proposal, enough for 200 producers with all signatures. */
export const PROPOSAL_BODY_BYTES = 256 * 1024;
/** Maximum time that a submission waits for a block. */
export const WAIT_MAX_MS = 300_000;
/** Default time that a submission waits for a block. */
export const WAIT_DEFAULT_MS = 10_000;
/** Highest `limit` of a list of blocks. */
export const BLOCKS_LIMIT = 100;
/** Highest `limit` of a list of keys or entries. */
export const KV_LIMIT = 1_000;
/** Highest `limit` of a search. */
export const SEARCH_LIMIT = 100;
/** Maximum number of live queries in one stream. */
export const LIVE_QUERIES_PER_STREAM = 100;
