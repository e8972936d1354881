/** The error codes of the HTTP interface: the status of each, and its text. `/openapi.json` lists them. */
import { describeTransactionTooLarge } from "../application/transactionSize.ts";
import { CHANGE_REFUSALS } from "../../chain/producers/producerChange.ts";
import { EXAMPLE_ID, EXAMPLE_PEER_KEY } from "./schemas.ts";

export interface CodeDescription {
  readonly status: number;
  readonly meaning: string;
  /** Default message of errors with this code. */
  readonly message?: string;
  /** Example of the error's message, for codes whose message depends on the request. */
  readonly example?: string;
  /** Example of the error's `details` field. */
  readonly details?: unknown;
}

/** The HTTP section of the table in `codes.ts`. */
export const ERRORS = {
  INVALID_REQUEST: {
    status: 400,
    meaning: "A parameter or a header of the request is invalid.",
    example: "limit: must be a whole number",
    details: [{ path: "limit", message: "must be a whole number" }],
  },
  INVALID_URL: {
    status: 400,
    meaning: "The path is malformed.",
    message: "the path is not percent-encoded UTF-8, or a part of it is too long",
  },
  INVALID_CONTENT_LENGTH: {
    status: 400,
    meaning: "The length of the body differs from its Content-Length.",
    message: "the body is not as long as its Content-Length says",
  },
  AMBIGUOUS_ID: {
    status: 400,
    meaning: "The prefix matches several ids.",
    example: "more than one block's id begins with 32bacecd; give more digits",
  },
  NO_TOPICS: {
    status: 400,
    meaning: "The application cannot have this topic.",
    example: 'a topic of the application "accounts" is the name of an event, not "a/b"',
  },
  BODY_MISSING: {
    status: 400,
    meaning: "The route needs a body.",
    example: "the body must contain a transaction",
  },
  KEY_IN_HEADER: {
    status: 400,
    meaning: "The request has the header Idempotency-Key, which only a gateway takes.",
    example: "a node takes no header Idempotency-Key, because no signature covers it",
  },
  NOT_JSON: {
    status: 400,
    meaning: "The body is not valid JSON.",
    message: "the body is not JSON in UTF-8",
  },
  TRANSACTION_JSON_INVALID: {
    status: 400,
    meaning: "A field of the JSON transaction is invalid.",
    example: "nonce: must be 32 lower-case hex digits",
    details: { path: "nonce" },
  },
  TRANSACTION_UNDECODABLE: {
    status: 400,
    meaning: "The bytes are not an encoded transaction.",
    example: "these bytes are not a transaction",
    details: { id: EXAMPLE_ID },
  },
  TRANSACTION_EXPIRED: {
    status: 400,
    meaning: "The transaction expired, and will never be in the chain.",
    message: "the transaction expired before it was in a block; it is not in the chain and never will be",
    details: { id: EXAMPLE_ID },
  },
  EXPIRES_TOO_LATE: {
    status: 400,
    meaning: "The transaction's `expiresAt` is too far in the future.",
    example:
      "expiresAt 1795634850256 is 91 s after the chain's time, 1795634759256, and at most 60 s are allowed; " +
      "the producers can raise that by `cairn producers propose DIR --limit expiryAheadMs=MS`",
    details: { id: EXAMPLE_ID },
  },
  BUDGET_EXCEEDED: {
    status: 400,
    meaning: "The transaction exceeds an execution limit of the chain.",
    example: "more than 100000 operations on the state",
    details: { id: EXAMPLE_ID },
  },
  TRANSACTION_FAILED: {
    status: 400,
    meaning: "The application failed the transaction; `applicationCode` has its reason.",
    example: "NO_MONEY: the account has 3",
    details: { id: EXAMPLE_ID },
  },
  UNKNOWN_FIELD: {
    status: 400,
    meaning: "The input has a field that the schema of its operation or query lacks.",
    example: 'open: its schema does not have the field "dateOfBirth"',
  },
  NOT_ADMITTED: {
    status: 400,
    meaning: "The application does not admit the transaction to a block.",
    example: "NO_ACCOUNT: the key that has signed belongs to no account",
  },
  SIGNATURE_INVALID: {
    status: 400,
    meaning: "A signature of the transaction is invalid.",
    example: "the author did not sign this transaction",
    details: { id: EXAMPLE_ID },
  },
  AUTHOR_MISSING: {
    status: 400,
    meaning: "The chain accepts only signed transactions.",
    example: "the genesis requires signatures",
    details: { id: EXAMPLE_ID },
  },
  CAP_REACHED: {
    status: 400,
    meaning: "The node's member has used its cap, which does not recover before the transaction expires.",
    example: "this node's member has used its cap of 200000000 bytes a day; try again in 95 s",
    details: { id: EXAMPLE_ID },
  },
  CHANGE_UNDECODABLE: {
    status: 400,
    meaning: "The change of the producers is malformed.",
    example: CHANGE_REFUSALS.CHANGE_UNDECODABLE,
    details: { id: EXAMPLE_ID },
  },
  BASE_REPLACED: {
    status: 400,
    meaning: "The producers have changed since the proposal was made.",
    example: CHANGE_REFUSALS.BASE_REPLACED,
    details: { id: EXAMPLE_ID },
  },
  CHANGE_UNDER_WAY: {
    status: 400,
    meaning: "Another change of the producers is in progress.",
    example: CHANGE_REFUSALS.CHANGE_UNDER_WAY,
    details: { id: EXAMPLE_ID },
  },
  NO_VERSION: {
    status: 400,
    meaning: "The requested version is invalid, or this node lacks it.",
    example: "the chain has version 2 of the application, and this node has versions up to 2",
  },
  NO_PRODUCER_SET: {
    status: 400,
    meaning: "The proposed producers are not a valid set.",
    example: CHANGE_REFUSALS.NO_PRODUCER_SET,
    details: { id: EXAMPLE_ID },
  },
  NO_CHANGE: {
    status: 400,
    meaning: "The proposal changes nothing.",
    example: CHANGE_REFUSALS.NO_CHANGE,
    details: { id: EXAMPLE_ID },
  },
  CLAUSE_INVALID: {
    status: 400,
    meaning: "The proposal has a limit, a governance key or a barred node that the chain cannot have.",
    example: CHANGE_REFUSALS.CLAUSE_INVALID,
    details: { id: EXAMPLE_ID },
  },
  TOO_FEW_APPROVALS: {
    status: 400,
    meaning: "The change lacks approvals.",
    example: CHANGE_REFUSALS.TOO_FEW_APPROVALS,
    details: { id: EXAMPLE_ID },
  },
  PROPOSAL_EXPIRED: {
    status: 400,
    meaning: "The approvals of the change have expired.",
    example: CHANGE_REFUSALS.PROPOSAL_EXPIRED,
    details: { id: EXAMPLE_ID },
  },
  PROPOSAL_REFUSED: {
    status: 400,
    meaning: "The node refuses to publish the proposal.",
    example: "the proposer is not a current producer",
  },
  NO_ENGINE: {
    status: 400,
    meaning: "The proposal names an engine that does not exist.",
    example: CHANGE_REFUSALS.NO_ENGINE,
    details: { id: EXAMPLE_ID },
  },
  NOT_AWAITED: {
    status: 400,
    meaning: "No change of the producers waits for this confirmation.",
    example: CHANGE_REFUSALS.NOT_AWAITED,
    details: { id: EXAMPLE_ID },
  },
  NOT_AN_OPERATION: {
    status: 400,
    meaning: "The JSON is not an operation of an application.",
    example: "no transaction of tickets",
  },
  OPERATION_COUNT: {
    status: 400,
    meaning: "The transaction has no operations, or more than 1,000.",
    example: "0 operations, 1 to 1000",
  },
  UNKNOWN_OPERATION: {
    status: 400,
    meaning: "The application has no operation of this name.",
    example: "opn: tickets has no such operation",
  },
  BATCH_CUT_SHORT: {
    status: 400,
    meaning: "A batch ends within a transaction. The code is in the last line of the answer.",
    example: "at byte 70: no length, or fewer bytes than it says; the rest is not read",
  },
  KV_NOT_AN_OPERATION: {
    status: 400,
    meaning: "The JSON is not a key-value operation.",
    example: "an operation is an object",
    details: { path: "" },
  },
  KV_OPERATION_COUNT: {
    status: 400,
    meaning: "The transaction has no operations, or too many.",
    example: "1 to 1000 operations, not 0",
    details: { path: "" },
  },
  KV_MISSING_FIELD: {
    status: 400,
    meaning: "A key-value operation lacks a field.",
    example: "put.value: is missing",
    details: { path: "put.value" },
  },
  KV_UNKNOWN_FIELD: {
    status: 400,
    meaning: "A key-value operation has an unknown field.",
    example: "pt: unknown field, known: put, delete, compareAndSet",
    details: { path: "pt" },
  },
  KV_INVALID_VALUE: {
    status: 400,
    meaning: "A field of a key-value operation is invalid.",
    example: "put.key: must have 1 to 1024 bytes",
    details: { path: "put.key" },
  },
  KV_TOO_LARGE: {
    status: 400,
    meaning: "A key or value of a key-value operation is too large.",
    example: "put.key: has 2000 bytes, must have 1 to 1024",
    details: { path: "put.key" },
  },
  KV_VERSION: {
    status: 400,
    meaning: "The key-value operation needs a later version of the application.",
    example: "expecting a key of the genesis needs version 2 of kv; version 1 is in force",
  },
  KV_UNDECODABLE: {
    status: 400,
    meaning: "The payload is not a key-value transaction.",
    example: "the payload is not a transaction of kv",
    details: { id: EXAMPLE_ID },
  },
  KV_INVALID: {
    status: 400,
    meaning: "The payload decodes, but its operations are invalid.",
    example: "no operation",
    details: { id: EXAMPLE_ID },
  },
  UNAUTHORIZED: {
    status: 401,
    meaning: "The bearer token is missing or wrong.",
    example: "this node does not know the token; ask its operator for a current one",
  },
  FORBIDDEN: {
    status: 403,
    meaning: "The token lacks the right that the route needs.",
    example: "this endpoint needs a token that may operate; grafana may not",
  },
  FOREIGN_ORIGIN: {
    status: 403,
    meaning: "The web page's origin is not allowed (CORS).",
    message: "a page from another host may not write here; add its origin to http.origins",
  },
  NOT_FOUND: {
    status: 404,
    meaning: "The path is not a route, or names something unknown.",
    example: "there is nothing at /v2/status",
  },
  BLOCK_NOT_FOUND: {
    status: 404,
    meaning: "The node does not have the block.",
    example: "this node holds no block 99",
  },
  TRANSACTION_NOT_FOUND: {
    status: 404,
    meaning: "The node does not know the transaction.",
    example: `this node knows no transaction ${EXAMPLE_ID}`,
    details: {
      absentThrough: { height: 2, time: 1_795_634_729_256 },
      absentIfExpired: { from: 0, to: 1_795_634_729_256 },
    },
  },
  NO_KV: {
    status: 404,
    meaning: "The chain does not run the key-value application.",
    example: 'this chain runs the application "accounts", not kv',
  },
  UNKNOWN_COLLECTION: {
    status: 404,
    meaning: "The application has no collection of this name.",
    example: "tickets has no collection users, it has tickets",
  },
  NO_COLLECTIONS: {
    status: 404,
    meaning: "The application has no collections.",
    example: "the application kv has no collections",
  },
  NO_HISTORY: {
    status: 404,
    meaning:
      "The application has no collection of this name that is `versioned()`, or had removed it by that height or time.",
    example: "users keeps no history; collections that do: assets",
  },
  BEFORE_HISTORY: {
    status: 400,
    meaning:
      "The collection's history begins after this height or time, with an upgrade that switched it on or changed its keys.",
    example: "the history of assets begins with block 812",
  },
  AMBIGUOUS_HEIGHT: {
    status: 400,
    meaning: "A history got a plain height on a recovered chain. Add `chainId`, or give `applicationHeight` or `time`.",
    example: "height: this chain was recovered",
  },
  UNKNOWN_QUERY: {
    status: 404,
    meaning: "The application has no query of this name.",
    example: "the application kv has no queries",
  },
  INVALID_INPUT: {
    status: 400,
    meaning: "The input does not match its schema.",
    example: "list: after: Invalid input: expected string, received number",
  },
  QUERY_FAILED: {
    status: 400,
    meaning:
      "The application's query threw. After `fail`, the code is that of the application, also in `details.applicationCode`.",
    example: "list: it failed",
  },
  QUERY_TOO_LARGE: {
    status: 400,
    meaning: "The query reads or returns too much.",
    example: "list: it reads more than 10000 entries; ask for fewer at a time",
  },
  NO_SNAPSHOT: {
    status: 409,
    meaning: "The node cannot provide a snapshot.",
    example: "the node has no blocks yet; there is nothing to keep",
  },
  NO_CODE: {
    status: 404,
    meaning: "The node does not have the packed application.",
    example: "this node has no packed application with the hash c0de...",
  },
  KEY_NOT_FOUND: {
    status: 404,
    meaning: "The key does not exist.",
    example: "there is no such key at height 2",
    details: { height: 2 },
  },
  METHOD_NOT_ALLOWED: {
    status: 405,
    meaning: "The route does not support this method.",
    example: "PUT is not allowed at /v1/status, only GET, HEAD, OPTIONS",
  },
  REQUEST_TIMEOUT: {
    status: 408,
    meaning: "The request arrived too slowly.",
    message: "the request took too long to arrive",
  },
  ALREADY_IN_CHAIN: {
    status: 409,
    meaning: "The transaction is a duplicate of a transaction in the chain.",
    example: "this transaction is in the chain already, at height 2, index 0",
    details: { id: EXAMPLE_ID, height: 2, index: 0 },
  },
  OTHER_CHAIN: {
    status: 409,
    meaning: "The request refers to another chain.",
    example: `event 812 is of chain 20861894ca94f1d0..., and this node is of ${EXAMPLE_ID}. Read this chain with from=1`,
    details: { chainId: EXAMPLE_ID },
  },
  NOT_LEADER: {
    status: 409,
    meaning: "Only the leader can do this.",
    example: "this node is not the leader; ask node1",
  },
  BLOCK_IRREVERSIBLE: {
    status: 409,
    meaning: "An irreversible block cannot be rejected.",
    example: `block ${EXAMPLE_ID} is irreversible: it cannot be rejected`,
  },
  TOO_MANY_REJECTED: {
    status: 409,
    meaning: "The list of rejected blocks is full.",
    message: "the limit of rejected blocks is reached; undo a rejection first",
  },
  PEER_IS_SELF: {
    status: 409,
    meaning: "A node cannot ban itself.",
    example: `${EXAMPLE_PEER_KEY} is this node's own key: it has no link to itself`,
  },
  TOO_MANY_OFF: {
    status: 409,
    meaning: "The list of banned peers is full.",
    message: "the limit of banned peers is reached; lift a ban first",
  },
  BLOCKS_GONE: {
    status: 410,
    meaning: "The node has pruned the block or, with `backfilling`, has not copied it yet.",
    example: "block 5 is not kept here any more; the first is 100",
    details: { first: 100 },
  },
  CHANGES_GONE: {
    status: 410,
    meaning: "The node has no record of changes that old.",
    message: "this node does not know what has changed since then; read all entries again, without after and cursor",
  },
  BODY_TOO_LARGE: {
    status: 413,
    meaning: "The body exceeds the route's limit.",
    message: "the body is larger than this endpoint takes",
  },
  TRANSACTION_TOO_LARGE: {
    status: 413,
    meaning: "The transaction exceeds the node's or the chain's size limit.",
    example: describeTransactionTooLarge(70_000, 65_536, 1_048_576),
  },
  TOO_MANY_TRANSACTIONS: {
    status: 413,
    meaning: "The batch has too many transactions.",
    example: "more than 100000 transactions; none was submitted: send them in several batches",
  },
  URL_TOO_LONG: {
    status: 414,
    meaning: "A segment of the path is too long.",
    message: "a part of the path is too long",
  },
  UNSUPPORTED_MEDIA_TYPE: {
    status: 415,
    meaning: "The route does not accept this content type or encoding.",
    example: 'this endpoint takes application/json or application/octet-stream, not "text/plain"',
  },
  EXPECTATION_FAILED: {
    status: 417,
    meaning: "The node does not support this Expect header.",
    example: 'the expectation "tea" is not known',
  },
  MEMPOOL_FULL: {
    status: 429,
    meaning: "The node has not taken the transaction, because too much work waits. Send it again after `retryAfterMs`.",
    message: "too many transactions are waiting for a block; try again",
    details: { id: EXAMPLE_ID, retryAfterMs: 1_200 },
  },
  CLIENT_LIMIT: {
    status: 429,
    meaning: "This IP address has used up its share of a limit.",
    example: "10.0.0.7 has as many requests in work as one client may; try again",
  },
  HEADERS_TOO_LARGE: {
    status: 431,
    meaning: "The request headers are too large.",
    message: "the request headers are too large",
  },
  NOT_KEPT: {
    status: 500,
    meaning: "The node could not store the change, so it changed nothing.",
    example: "node0/off-peers.json cannot be written: no space left on the disk; nothing has changed",
  },
  INTERNAL: {
    status: 500,
    meaning: "The node failed unexpectedly.",
    message: "the node failed to answer; see its log",
  },
  NO_PROOF: {
    status: 409,
    meaning: "The node cannot prove this at present.",
    example: "there is no proof of this transaction here: its block is not irreversible yet; ask again later",
  },
  NOT_IMPLEMENTED: {
    status: 501,
    meaning: "This node or engine does not support the request.",
    example: "under bft, leaders take turns",
  },
  HOST_UNKNOWN: {
    status: 421,
    meaning: "The Host header is not a name of this node.",
    example: 'this node is not known as "example.org"; if that is one of its names, add it to http.names',
  },
  METHOD_UNKNOWN: {
    status: 501,
    meaning: "The HTTP method is unknown.",
    message: "there is no such method",
  },
  BUSY: {
    status: 503,
    meaning: "The node is overloaded, or cannot judge the transaction.",
    message: "too many requests at once; try again",
  },
  STOPPING: {
    status: 503,
    meaning: "The node is shutting down.",
    message: "this node is stopping; ask another node",
  },
  NO_LEADER: {
    status: 503,
    meaning: "The node knows no leader.",
    message: "no leader is known now; try again",
    details: { id: EXAMPLE_ID },
  },
  NO_QUORUM: {
    status: 503,
    meaning: "A linearizable read did not reach a quorum.",
    message:
      "too few producers answered for a linearizable read: they are down, cut off, or run a release without such reads under bft; try again, or see: cairn status",
  },
  BEHIND: {
    status: 503,
    meaning: "The node has not reached the height that the read needs.",
    message: "this node has not reached the height that the read needs; try again, or ask another node",
  },
  CONVERTING: {
    status: 503,
    meaning: "A migration is rewriting what the request reads.",
    message: "a migration is rewriting the stored entries; try again when cairn status shows that it has ended",
  },
  NOT_READY: {
    status: 503,
    meaning: "The node is starting, or its readiness check fails.",
    example: "300 blocks behind",
  },
  TOO_MANY_STREAMS: {
    status: 503,
    meaning: "The node is at its limit of streams.",
    example: "this node serves 200 streams at once; try again",
  },
  WAIT_TIMEOUT: {
    status: 504,
    meaning: "The wait timed out, and the transaction's outcome is still open.",
    message: "the wait timed out; the transaction is still pending: look it up by its id",
    details: { id: EXAMPLE_ID },
  },
  ACCOUNT_REQUIRED: {
    status: 401,
    meaning: "The request lacks a valid signature of an account.",
    example: "this endpoint needs the header Cairn-Account: KEY.EXPIRES.SIGNATURE",
  },
  NOT_A_RECIPIENT: {
    status: 403,
    meaning: "The account's organisation is not a recipient of the document.",
    example: "west is not a recipient of this document",
  },
  NOT_A_HOLDER: {
    status: 409,
    meaning: "This node does not hold the organisation's documents.",
    example: "this node holds no documents",
  },
  NO_DOCUMENT: {
    status: 404,
    meaning: "No operation has attached a document with this id.",
    message: "no operation has attached this document; its request may still wait for approvals",
  },
  DOCUMENT_MISSING: {
    status: 404,
    meaning: "This node does not have the document's file.",
    message: "this node does not have that file of the document",
  },
  DOCUMENT_ERASED: {
    status: 410,
    meaning: "An operation has erased the document.",
    message: "this document is erased",
  },
  UPLOAD_INVALID: {
    status: 400,
    meaning: "An upload is unknown or incomplete, or does not match its root.",
    example: "the parts do not match the root and the length; upload the file again",
  },
  UPLOAD_IN_USE: {
    status: 409,
    meaning: "An upload cannot be discarded, because an operation has attached it or may still do so.",
    example: "the call north/17 may still attach this upload; have an operation cancel it first",
  },
  DOCUMENT_QUOTA: {
    status: 507,
    meaning: "The node has no room for the upload.",
    example: "the node's disk for documents is nearly full",
  },
  DOCUMENTS_BEHIND: {
    status: 503,
    meaning: "The node serves no documents until it knows of all erasures.",
    message: "this node serves documents only while it is current and reaches a quorum of producers; try again",
  },
} as const satisfies Readonly<Record<string, CodeDescription>>;

export type ErrorCode = keyof typeof ERRORS;

/** Error codes that have a default message. */
type CodeWithMessage = {
  [Code in ErrorCode]: (typeof ERRORS)[Code] extends { readonly message: string } ? Code : never;
}[ErrorCode];

/** Errors that every endpoint may answer with. */
export const COMMON_ERRORS: readonly ErrorCode[] = [
  "INVALID_REQUEST",
  "INVALID_URL",
  "UNAUTHORIZED",
  "FORBIDDEN",
  "REQUEST_TIMEOUT",
  "HOST_UNKNOWN",
  "URL_TOO_LONG",
  "HEADERS_TOO_LARGE",
  "INTERNAL",
  "BUSY",
  "CLIENT_LIMIT",
  "STOPPING",
  "NOT_READY",
  "UNSUPPORTED_MEDIA_TYPE",
];

/** Additional errors of every POST route. The body is read even if the route expects none. */
export const BODY_ERRORS: readonly ErrorCode[] = ["BODY_TOO_LARGE", "INVALID_CONTENT_LENGTH", "NOT_JSON"];

/** Further errors of a POST that needs more than the right to read. */
export const WRITE_ERRORS: readonly ErrorCode[] = ["FOREIGN_ORIGIN", "MEMPOOL_FULL"];

/** An HTTP error as plain data. */
export interface Failure {
  readonly statusCode: number;
  /** Stable error code in upper case. */
  readonly code: string;
  readonly message: string;
  readonly details?: unknown;
}

export type FailureArguments =
  | readonly [code: CodeWithMessage]
  | readonly [code: ErrorCode, message: string, details?: unknown];

export function createFailure(...[code, message, details]: FailureArguments): Failure {
  const { status, message: fixed = "" }: CodeDescription = ERRORS[code];
  return { statusCode: status, code, message: message ?? fixed, ...(details === undefined ? {} : { details }) };
}
