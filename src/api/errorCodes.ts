/** The error codes of the HTTP interface: the status of each, and its text. `/openapi.json` lists them. */
import { tooLargeText } from "../application/tooLarge.ts";
import { CHANGE_REFUSALS } from "../../chain/producers/producerChange.ts";
import { ID, PEER_KEY } from "./schemas.ts";

export interface CodeDescription {
  readonly status: number;
  /** Text of every error with this code, unless the code that answers gives another one. */
  readonly message?: string;
  /** Example of a text that depends on the request. */
  readonly example?: string;
  /** Example of the details. */
  readonly details?: unknown;
}

/** The comment of each code is its meaning in docs/reference/errors.md. */
export const ERRORS = {
  /** A parameter or a header of the request is invalid. */
  INVALID_REQUEST: {
    status: 400,
    example: "limit: must be a whole number",
    details: [{ path: "limit", message: "must be a whole number" }],
  },
  /** The path is malformed. */
  INVALID_URL: { status: 400, message: "the path is not percent-encoded UTF-8, or a part of it is too long" },
  /** The length of the body differs from its Content-Length. */
  INVALID_CONTENT_LENGTH: { status: 400, message: "the body is not as long as its Content-Length says" },
  /** The prefix matches several ids. */
  AMBIGUOUS_ID: { status: 400, example: "more than one block's id begins with 32bacecd; give more digits" },
  /** The application cannot have this topic. */
  NO_TOPICS: {
    status: 400,
    example: 'a topic of the application "accounts" is the name of an event, not "a/b"',
  },
  /** The route needs a body. */
  BODY_MISSING: { status: 400, example: "the body must contain a transaction" },
  /** The body is not valid JSON. */
  NOT_JSON: { status: 400, message: "the body is not JSON in UTF-8" },
  /** A field of the JSON transaction is invalid. */
  TRANSACTION_JSON_INVALID: {
    status: 400,
    example: "nonce: must be 32 lower-case hex digits",
    details: { path: "nonce" },
  },
  /** The bytes are not an encoded transaction. */
  TRANSACTION_UNDECODABLE: { status: 400, example: "these bytes are not a transaction", details: { id: ID } },
  /** The transaction expired, and will never be in the chain. */
  TRANSACTION_EXPIRED: {
    status: 400,
    message: "the transaction expired before it was in a block; it is not in the chain and never will be",
    details: { id: ID },
  },
  /** The transaction's `expiresAt` is too far in the future. */
  EXPIRES_TOO_LATE: {
    status: 400,
    example:
      "expiresAt 1795634850256 is 91 s after the chain's time, 1795634759256, and at most 60 s are allowed; " +
      "the clock of the machine that chose it may be wrong",
    details: { id: ID },
  },
  /** The transaction exceeds an execution limit of the chain. */
  BUDGET_EXCEEDED: { status: 400, example: "more than 100000 operations on the state", details: { id: ID } },
  /** The application failed the transaction; `applicationCode` has its reason. */
  TRANSACTION_FAILED: { status: 400, example: "NO_MONEY: the account has 3", details: { id: ID } },
  /** The input has a field that the operation's schema lacks. */
  UNKNOWN_FIELD: { status: 400, example: 'open: its schema does not have the field "dateOfBirth"' },
  /** The application does not admit the transaction to a block. */
  NOT_ADMITTED: { status: 400, example: "NO_ACCOUNT: the key that has signed belongs to no account" },
  /** A signature of the transaction is invalid. */
  SIGNATURE_INVALID: { status: 400, example: "the author did not sign this transaction", details: { id: ID } },
  /** The chain accepts only signed transactions. */
  AUTHOR_MISSING: { status: 400, example: "the genesis requires signatures", details: { id: ID } },
  /** The change of the producers is malformed. */
  CHANGE_UNDECODABLE: { status: 400, example: CHANGE_REFUSALS.CHANGE_UNDECODABLE, details: { id: ID } },
  /** The producers have changed since the proposal was made. */
  BASE_REPLACED: { status: 400, example: CHANGE_REFUSALS.BASE_REPLACED, details: { id: ID } },
  /** Another change of the producers is in progress. */
  CHANGE_UNDER_WAY: { status: 400, example: CHANGE_REFUSALS.CHANGE_UNDER_WAY, details: { id: ID } },
  /** The requested version is invalid, or this node lacks it. */
  NO_VERSION: {
    status: 400,
    example: "the chain has version 2 of the application, and this node has versions up to 2",
  },
  /** The proposed producers are not a valid set. */
  NO_PRODUCER_SET: { status: 400, example: CHANGE_REFUSALS.NO_PRODUCER_SET, details: { id: ID } },
  /** The proposal changes nothing. */
  NO_CHANGE: { status: 400, example: CHANGE_REFUSALS.NO_CHANGE, details: { id: ID } },
  /** The change lacks approvals. */
  TOO_FEW_APPROVALS: { status: 400, example: CHANGE_REFUSALS.TOO_FEW_APPROVALS, details: { id: ID } },
  /** The approvals of the change have expired. */
  PROPOSAL_EXPIRED: { status: 400, example: CHANGE_REFUSALS.PROPOSAL_EXPIRED, details: { id: ID } },
  /** The node refuses to publish the proposal. */
  PROPOSAL_REFUSED: { status: 400, example: "the proposer is not a current producer" },
  /** The JSON is not a key-value operation. */
  KV_NOT_AN_OPERATION: { status: 400, example: "an operation is an object", details: { path: "" } },
  /** The transaction has no operations, or too many. */
  KV_OPERATION_COUNT: { status: 400, example: "1 to 1000 operations, not 0", details: { path: "" } },
  /** A key-value operation lacks a field. */
  KV_MISSING_FIELD: { status: 400, example: "put.value: is missing", details: { path: "put.value" } },
  /** A key-value operation has an unknown field. */
  KV_UNKNOWN_FIELD: {
    status: 400,
    example: "pt: unknown field, known: put, delete, compareAndSet",
    details: { path: "pt" },
  },
  /** A field of a key-value operation is invalid. */
  KV_INVALID_VALUE: { status: 400, example: "put.key: must have 1 to 1024 bytes", details: { path: "put.key" } },
  /** The payload is not a key-value transaction. */
  KV_UNDECODABLE: { status: 400, example: "the payload is not a transaction of kv", details: { id: ID } },
  /** The payload decodes, but its operations are invalid. */
  KV_INVALID: { status: 400, example: "no operation", details: { id: ID } },
  /** The bearer token is missing or wrong. */
  UNAUTHORIZED: { status: 401, example: "this endpoint needs the header Authorization: Bearer TOKEN" },
  /** The token lacks the right that the route needs. */
  FORBIDDEN: { status: 403, example: "this endpoint needs a token that may operate; grafana may not" },
  /** The web page's origin is not allowed (CORS). */
  FOREIGN_ORIGIN: {
    status: 403,
    message: "a page from another host may not write here; add its origin to http.origins",
  },
  /** The path is not a route, or names something unknown. */
  NOT_FOUND: { status: 404, example: "there is nothing at /v2/status" },
  /** The node does not have the block. */
  BLOCK_NOT_FOUND: { status: 404, example: "this node holds no block 99" },
  /** The node does not know the transaction. */
  TRANSACTION_NOT_FOUND: {
    status: 404,
    example: `this node knows no transaction ${ID}`,
    details: {
      absentThrough: { height: 2, time: 1_795_634_729_256 },
      absentIfExpired: { from: 0, to: 1_795_634_729_256 },
    },
  },
  /** The chain does not run the key-value application. */
  NO_KV: { status: 404, example: 'this chain runs the application "accounts", not kv' },
  /** The application has no collection of this name. */
  UNKNOWN_COLLECTION: { status: 404, example: "tickets has no collection users, it has tickets" },
  /** The application has no collections. */
  NO_COLLECTIONS: { status: 404, example: "the application kv has no collections" },
  /** The application has no query of this name. */
  UNKNOWN_QUERY: { status: 404, example: "the application kv has no queries" },
  /** The input does not match its schema. */
  INVALID_INPUT: { status: 400, example: "list: after: Invalid input: expected string, received number" },
  /** The application's query failed. */
  QUERY_FAILED: { status: 400, example: "list: it failed" },
  /** The query reads or returns too much. */
  QUERY_TOO_LARGE: { status: 400, example: "list: it reads more than 10000 entries; ask for fewer at a time" },
  /** The node cannot provide a snapshot. */
  NO_SNAPSHOT: { status: 409, example: "the node has no blocks yet; there is nothing to keep" },
  /** The node does not have the packed application. */
  NO_CODE: { status: 404, example: "this node has no packed application with the hash c0de..." },
  /** The key does not exist. */
  KEY_NOT_FOUND: { status: 404, example: "there is no such key at height 2", details: { height: 2 } },
  /** The route does not support this method. */
  METHOD_NOT_ALLOWED: { status: 405, example: "PUT is not allowed at /v1/status, only GET, HEAD, OPTIONS" },
  /** The request arrived too slowly. */
  REQUEST_TIMEOUT: { status: 408, message: "the request took too long to arrive" },
  /** The transaction is a duplicate of a transaction in the chain. */
  ALREADY_IN_CHAIN: {
    status: 409,
    example: "this transaction is in the chain already, at height 2, index 0",
    details: { id: ID, height: 2, index: 0 },
  },
  /** The request refers to another chain. */
  OTHER_CHAIN: {
    status: 409,
    example: `event 812 is of chain 20861894ca94f1d0..., and this node is of ${ID}. Read this chain with from=1`,
    details: { chainId: ID },
  },
  /** Only the leader can do this. */
  NOT_LEADER: { status: 409, example: "this node is not the leader; ask node1" },
  /** An irreversible block cannot be rejected. */
  BLOCK_IRREVERSIBLE: { status: 409, example: `block ${ID} is irreversible: it cannot be rejected` },
  /** The list of rejected blocks is full. */
  TOO_MANY_REJECTED: { status: 409, message: "the limit of rejected blocks is reached; undo a rejection first" },
  /** A node cannot ban itself. */
  PEER_IS_SELF: { status: 409, example: `${PEER_KEY} is this node's own key: it has no link to itself` },
  /** The list of banned peers is full. */
  TOO_MANY_OFF: { status: 409, message: "the limit of banned peers is reached; lift a ban first" },
  /** The node has pruned the block, or began with a later snapshot. */
  BLOCKS_GONE: {
    status: 410,
    example: "block 5 is not kept here any more; the first is 100",
    details: { first: 100 },
  },
  /** The node has no record of changes that old. */
  CHANGES_GONE: {
    status: 410,
    message: "this node does not know what has changed since then; read all entries again, without after and cursor",
  },
  /** The body exceeds the route's limit. */
  BODY_TOO_LARGE: { status: 413, message: "the body is larger than this endpoint takes" },
  /** The transaction exceeds the node's or the chain's size limit. */
  TRANSACTION_TOO_LARGE: {
    status: 413,
    example: tooLargeText(70_000, 65_536, 1_048_576),
  },
  /** The batch has too many transactions. */
  TOO_MANY_TRANSACTIONS: {
    status: 413,
    example: "more than 100000 transactions; none was submitted: send them in several batches",
  },
  /** A segment of the path is too long. */
  URL_TOO_LONG: { status: 414, message: "a part of the path is too long" },
  /** The route does not accept this content type or encoding. */
  UNSUPPORTED_MEDIA_TYPE: {
    status: 415,
    example: 'this endpoint takes application/json or application/octet-stream, not "text/plain"',
  },
  /** The node does not support this Expect header. */
  EXPECTATION_FAILED: { status: 417, example: 'the expectation "tea" is not known' },
  /** The node has too many pending transactions. */
  MEMPOOL_FULL: {
    status: 429,
    message: "too many transactions are waiting for a block; try again",
    details: { id: ID },
  },
  /** This IP address has used up its share of a limit. */
  CLIENT_LIMIT: { status: 429, example: "10.0.0.7 has as many requests in work as one client may; try again" },
  /** The request headers are too large. */
  HEADERS_TOO_LARGE: { status: 431, message: "the request headers are too large" },
  /** The node could not store the change, so it changed nothing. */
  NOT_KEPT: {
    status: 500,
    example: "node0/off-peers.json cannot be written: no space left on the disk; nothing has changed",
  },
  /** The node failed unexpectedly. */
  INTERNAL: { status: 500, message: "the node failed to answer; see its log" },
  /** The node cannot prove this at present. */
  NO_PROOF: {
    status: 409,
    example: "there is no proof of this transaction here: its block is not irreversible yet; ask again later",
  },
  /** This node or engine does not support the request. */
  NOT_IMPLEMENTED: { status: 501, example: "under bft, leaders take turns" },
  /** The Host header is not a name of this node. */
  HOST_UNKNOWN: {
    status: 421,
    example: 'this node is not known as "example.org"; if that is one of its names, add it to http.names',
  },
  /** The HTTP method is unknown. */
  METHOD_UNKNOWN: { status: 501, message: "there is no such method" },
  /** The node is overloaded. */
  BUSY: { status: 503, message: "too many requests at once; try again" },
  /** The node is shutting down. */
  STOPPING: { status: 503, message: "this node is stopping; ask another node" },
  /** The node knows no leader. */
  NO_LEADER: { status: 503, message: "no leader is known now; try again", details: { id: ID } },
  /** A linearizable read did not reach a quorum. */
  NO_QUORUM: {
    status: 503,
    message:
      "too few producers answered for a linearizable read: they are down, cut off, or run a release without such reads under bft; try again, or see: cairn status",
  },
  /** The node has not reached the height that the read needs. */
  BEHIND: {
    status: 503,
    message: "this node has not reached the height that the read needs; try again, or ask another node",
  },
  /** The readiness check fails. */
  NOT_READY: { status: 503, example: "300 blocks behind" },
  /** The node is at its limit of streams. */
  TOO_MANY_STREAMS: { status: 503, example: "this node serves 200 streams at once; try again" },
  /** The wait timed out, and the transaction's outcome is still open. */
  WAIT_TIMEOUT: {
    status: 504,
    message: "the wait timed out; the transaction is still pending: look it up by its id",
    details: { id: ID },
  },
} as const satisfies Readonly<Record<string, CodeDescription>>;

export type ErrorCode = keyof typeof ERRORS;

/** Codes that have a usual text. */
type FixedCode = {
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
];

/** Further errors of endpoints that take a body. */
export const BODY_ERRORS: readonly ErrorCode[] = [
  "FOREIGN_ORIGIN",
  "BODY_TOO_LARGE",
  "UNSUPPORTED_MEDIA_TYPE",
  "INVALID_CONTENT_LENGTH",
  "BODY_MISSING",
];

/** An error before it is thrown or written. */
export interface Failure {
  readonly statusCode: number;
  /** Stable, upper-case. */
  readonly code: string;
  readonly message: string;
  readonly details?: unknown;
}

export type FailureArguments =
  readonly [code: FixedCode] | readonly [code: ErrorCode, message: string, details?: unknown];

export function failure(...[code, message, details]: FailureArguments): Failure {
  const { status, message: fixed = "" }: CodeDescription = ERRORS[code];
  return { statusCode: status, code, message: message ?? fixed, ...(details === undefined ? {} : { details }) };
}
