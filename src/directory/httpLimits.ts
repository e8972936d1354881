/** Limits of the HTTP server, each with its unit and reason. docs/reference/limits.md omits the internal limits. */
import { BATCH_BODY_BYTES, WAIT_MAX_MS } from "../api/limits.ts";
import { scaleToMemoryLimit } from "../system/memoryLimits.ts";

const MIB = 1024 * 1024;

// Limits on request bodies.

/** Total of the bodies not yet in the mempool. Above it, retry. Bodies up to 256 KiB may exceed it by an eighth. */
export const BODIES_TOTAL_BYTES = Math.max(2 * BATCH_BODY_BYTES, scaleToMemoryLimit(64 * MIB));
/**
 * Bodies up to this size do not count towards BODIES_TOTAL_BYTES, so that large requests cannot lock out small ones.
 * Small bodies take at most 64 MiB together.
 */
export const SMALL_BODY_BYTES = 16 * 1024;
/** Time for which the rest of a refused body is read and discarded, so that the client can read the response. */
export const LINGER_MS = 30_000;
/** The node stops reading a refused body after this time without data. @internal */
export const LINGER_IDLE_MS = 2_000;
/** Maximum number of transactions in a batch: as many as the mempool holds by default. */
export const BATCH_TRANSACTIONS = 100_000;
/**
 * Transactions of a batch that are read in one turn of the event loop: 2 to 4 ms, so that a batch delays no heartbeat.
 * @internal
 */
export const BATCH_SLICE = 500;
/**
 * Transactions of a batch that are read per event loop iteration if the application is sandboxed, which makes checks
 * ten times slower.
 * @internal
 */
export const ISOLATED_BATCH_SLICE = 50;
/** Bytes of a batch that are read in one turn of the event loop. @internal */
export const BATCH_SLICE_BYTES = 256 * 1024;

/** Largest transaction in a stream of submissions. A partly received transaction is held in memory. */
export const STREAMED_TRANSACTION_BYTES = 64 * 1024;
/** Maximum number of pending transactions of a stream. At this number the node pauses reading. */
export const STREAMED_TRANSACTIONS_WAITING = 10_000;
/**
 * Transactions of a stream that are read per event loop iteration: as many as the consensus core accepts at once.
 * @internal
 */
export const STREAM_SLICE = 250;
/** Number of undecodable transactions after which the node ends a stream. */
export const STREAMED_UNDECODABLE_MAX = 100;

// Limits on connections and requests.

/** Time for the headers of a request to arrive. */
export const HEADERS_TIMEOUT_MS = 10_000;
/** Time for a whole request to arrive: 16 MiB at 280 kB/s. */
export const REQUEST_TIMEOUT_MS = 60_000;
/** Interval at which HEADERS_TIMEOUT_MS and REQUEST_TIMEOUT_MS are checked. @internal */
export const TIMEOUT_CHECK_MS = 1_000;
/**
 * Time for which an idle connection stays open. It exceeds the idle timeout of load balancers (up to 600 s), which
 * would otherwise reuse a closing connection and answer 502. At the connection limit, the longest idle connection is
 * closed.
 */
export const KEEP_ALIVE_MS = 620_000;
/** Time after which a connection without any data is closed: longer than the longest wait. */
export const IDLE_SOCKET_MS = WAIT_MAX_MS + 30_000;
/** Interval at which the TLS certificate is reloaded. */
export const CERTIFICATE_CHECK_MS = 60_000;
/** Maximum number of open client connections, plus one extra for each live query that `http.liveQueries` allows. */
export const CONNECTIONS_MAX = 2_000;
/** Share of connections, requests, streams and memory that one client may have, in percent. */
export const CLIENT_PERCENT = 50;
/** Listen backlog: connections that the operating system queues until the node accepts them. */
export const BACKLOG = 1_024;
/** Requests in progress, including pipelined requests. Further requests have to be retried. */
export const REQUESTS_MAX = 4_000;
/**
 * Maximum concurrent submissions per author under load, that is once 7/8 of all request slots, or of a client's share,
 * are in use.
 */
export const REQUESTS_PER_AUTHOR = 16;
/** A client that reads less than SLOW_READER_BYTES of a response in this time is disconnected: 2 kB/s. */
export const SLOW_READER_MS = 30_000;
/** Minimum number of response bytes that a client has to read in SLOW_READER_MS. */
export const SLOW_READER_BYTES = 64 * 1024;
/** Interval at which the node checks for slow readers. @internal */
export const SLOW_READER_CHECK_MS = 5_000;
/** Least value of Retry-After in responses with status 429 and 503. */
export const RETRY_AFTER_SECONDS = 1;
/** Time that responses in progress get to finish when the server closes. */
export const CLOSE_GRACE_MS = 1_000;

// Limits on responses.

/** Size at which a list ends before its `limit`. The response says where the next page begins. */
export const LIST_BYTES = 8 * MIB;
/**
 * Maximum threads for long queries and dry runs of isolated code: one for each 256 of `node.memoryMegabytes`, fewer than
 * the cores, and at least one.
 */
export const READER_THREADS = 8;
/** Total memory of the cache of query answers. It is smaller if `node.memoryMegabytes` is below 1024. */
export const ANSWER_CACHE_BYTES = 16 * MIB;
/** Total memory of responses that clients have not read yet. */
export const ANSWERS_TOTAL_BYTES = scaleToMemoryLimit(128 * MIB);
/**
 * Responses up to this size do not count towards ANSWERS_TOTAL_BYTES, because they fit into a socket's buffer.
 * @internal
 */
export const SMALL_ANSWER_BYTES = 64 * 1024;
/**
 * Amount by which responses in progress may exceed ANSWERS_TOTAL_BYTES. Beyond this, they pause until other clients
 * have read their responses.
 * @internal
 */
export const ANSWER_TEXT_BYTES = 32 * MIB;
/** Memory for the result of a submitted transaction, without its receipt or error. @internal */
export const RESULT_BYTES = 256;
/** Maximum length of an error message, in characters. A message can quote a request of several megabytes. */
export const ERROR_MESSAGE_LENGTH = 2_000;
/** Number of state entries read at a time. It is small because a value can be up to 1 MiB. @internal */
export const KV_PAGE = 16;
/** Concurrent requests for changes of the state. Each request delays writes of the state to the disk by a few ms. */
export const CHANGES_READERS = 16;
/** Transactions that are written as JSON in one turn of the event loop. @internal */
export const JSON_SLICE = 500;
/** Size of the chunks of a response. A few chunks stay in memory while a client is slow. @internal */
export const CHUNK_BYTES = 64 * 1024;
/**
 * Period of each sample in `/v1/hour`, ms: short enough to show an election, long enough for an hour to fit a screen.
 */
export const SAMPLE_MS = 5_000;

// Limits on streams of irreversible blocks.

/** Open streams of all clients. */
export const STREAMS_MAX = 200;
/** Additional streams and live queries reserved for clients that have a token. */
export const STREAMS_RESERVED = 200;
/** Total JSON that streams are sending, about 60 MiB of blocks. Above it, the slowest streams are disconnected. */
export const STREAM_TEXT_BYTES = scaleToMemoryLimit(256 * MIB);
/**
 * Size of the cached JSON of recent blocks that no stream is sending. It covers a few seconds of most chains. @internal
 */
export const STREAM_CACHE_BYTES = 8 * MIB;
/**
 * Pause between two rounds of sending new blocks, per open stream. A write takes 0.03 ms, so streams use at most a
 * sixth of a CPU at any block rate.
 * @internal
 */
export const STREAM_PAUSE_MS = 0.2;
/**
 * Chunks that streams write or send in one turn of the event loop: 1 to 2 ms, so that they delay no heartbeat.
 * @internal
 */
export const STREAM_CHUNKS_PER_TURN = 16;
/** Time after which an idle stream sends a comment, so that proxies keep it open. */
export const STREAM_KEEP_ALIVE_MS = 15_000;
/** Number of blocks without a match for a stream's topic after which the stream reports its height. */
export const STREAM_PROGRESS_BLOCKS = 1_000;
/** Time after which a stream that has passed blocks without a match for its topic reports its height. */
export const STREAM_PROGRESS_MS = 500;
/** Interval at which open streams check whether the node is stale (may lack the newest blocks). @internal */
export const STALE_CHECK_MS = 1_000;
/** Interval at which a stale node reports its staleness on idle streams. */
export const STALE_KEEP_ALIVE_MS = 5_000;
/** Time that a browser waits before it connects again. */
export const STREAM_RETRY_MS = 1_000;

// Limits on live queries, whose answers are streamed to clients as they change.

/** Default of `http.liveQueries`. */
export const LIVE_QUERIES = 4_000;
/**
 * Total memory of the inputs, answers and read sets of live queries. If a query does not fit, its clients must poll.
 */
export const LIVE_BYTES = scaleToMemoryLimit(64 * MIB);
/** Shortest pause between two rounds of running live queries and sending their answers. */
export const LIVE_PAUSE_MS = 50;
/** Default time after which a live query that reads the present time runs again. */
export const LIVE_REFRESH_MS = 1_000;
/** Shortest refresh interval that a client can request for a live query. */
export const LIVE_REFRESH_MIN_MS = 100;
