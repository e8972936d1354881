/** Error codes of the client. Their meanings are stable, and documented in docs/reference/errors.md. */
import { isError, shareErrorClass } from "../../base/errorClasses.ts";

export type ClientErrorCode =
  | "UNREACHABLE"
  | "TIMEOUT"
  | "ABORTED"
  | "OUTCOME_UNKNOWN"
  | "NOT_DONE"
  | "ALREADY_DONE"
  | "REFUSED"
  | "ANSWER_INVALID"
  | "BEHIND"
  | "STALE"
  | "INVALID_ARGUMENT"
  | "UNSUPPORTED"
  | "STREAM_NOT_CONSECUTIVE"
  | "STREAM_FORKED"
  | "STREAM_OTHER_CHAIN"
  | "STREAM_PRUNED"
  | "RECEIPTS_MISSING";

export interface ClientErrorDetails {
  readonly id?: string;
  readonly url?: string;
  readonly httpStatus?: number;
  /** Node.js error code of the last failed connection, such as ECONNREFUSED. Undefined in browsers. */
  readonly systemCode?: string | undefined;
  /** True if a node last reported the transaction as pending, although its outcome is unknown. */
  readonly pending?: boolean;
  /** Error code of the node, such as KEY_NOT_FOUND. */
  readonly nodeCode?: string;
  /** The code that the application gave to `fail`. */
  readonly applicationCode?: string;
  /** The transaction that has used the key, if the code is IDEMPOTENCY_KEY_CONFLICT. */
  readonly usedBy?: { readonly id: string; readonly height: number };
  /** Details of the node's error. */
  readonly nodeDetails?: unknown;
  readonly height?: number;
  /** Id of the chain that the node runs. */
  readonly chainId?: string;
  /** Cursor from which a stream can resume, skipping the missing blocks that caused this error. */
  readonly cursor?: string;
  /** Reasons of earlier failed attempts, newest last. */
  readonly causes?: readonly string[];
}

/**
 * The only type of error that the client throws. docs/reference/errors.md explains its codes.
 * @example
 * import { CairnClient, ClientError } from "cairn-ledger/client";
 *
 * const client = new CairnClient("http://127.0.0.1:26601");
 * try {
 *   await client.submit({ put: { key: "greeting", value: "hello" } });
 * } catch (error) {
 *   if (!(error instanceof ClientError) || error.code !== "OUTCOME_UNKNOWN") throw error;
 *   console.log("ask later for the transaction", error.details.id);
 * }
 */
export class ClientError extends Error {
  override readonly name = "ClientError";
  readonly code: ClientErrorCode;
  readonly details: ClientErrorDetails;

  constructor(code: ClientErrorCode, message: string, details: ClientErrorDetails = {}) {
    super(message);
    this.code = code;
    this.details = details;
  }

  toJSON(): Record<string, unknown> {
    return { code: this.code, message: this.message, ...this.details };
  }
}
shareErrorClass(ClientError, "ClientError");

export function createArgumentError(message: string, details?: ClientErrorDetails): ClientError {
  return new ClientError("INVALID_ARGUMENT", message, details);
}

/** Returns the Node.js error code behind a failed `fetch`, if there is one. */
export function findSystemErrorCode(error: unknown): string | undefined {
  const code = isError(error) ? (error.cause as { readonly code?: unknown } | undefined)?.code : undefined;
  return typeof code === "string" ? code : undefined;
}

/** Short message of anything that was thrown. */
export function formatShortMessage(error: unknown): string {
  if (!isError(error)) return String(error);
  // The message of `fetch` is only "fetch failed"; its cause has the reason.
  const { cause } = error;
  const code = findSystemErrorCode(error);
  if (code === "ECONNREFUSED") return "nothing listens there";
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return "it does not speak TLS, so its address begins with http://";
  // `fetch` calls a proxy's refusal of CONNECT "cancelled", and keeps the status one cause deeper.
  const [, status] = /Proxy response \((\d{3})\)/.exec(String(Object(cause).cause)) ?? [];
  if (status === "407" || status === "401")
    return `the proxy requires a valid user and password in its URL (${status})`;
  if (status !== undefined) return `the proxy does not connect to it (${status})`;
  return isError(cause) ? cause.message || (code ?? error.message) : error.message;
}
