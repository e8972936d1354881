/** Builds a gateway's answers. The status alone tells a caller what to do, and a problem has the form of RFC 9457. */
import { ClientError } from "../client/index.ts";

export const STATUS = {
  done: 200,
  waiting: 202,
  /** A request from before version 9 of the rules has used the key with this input, and the nodes lack its block. */
  resultPruned: 208,
  refused: 400,
  unauthorized: 401,
  forbidden: 403,
  notFound: 404,
  /** The same request is under way, so the caller repeats it later. */
  underWay: 409,
  tooLarge: 413,
  keyReused: 422,
  repeat: 503,
} as const;

export interface Answer {
  readonly status: number;
  readonly body: Readonly<Record<string, unknown>>;
}

export class Problem extends Error {
  override readonly name = "Problem";
  readonly answer: Answer;

  constructor(status: number, code: string, detail: string, more: Answer["body"] = {}) {
    super(detail);
    this.answer = { status, body: { status, code, detail, ...more } };
  }
}

/** The codes with which a node refuses what a caller has sent. Any other refusal is the gateway's own trouble. */
export const INPUT_FAULTS: ReadonlySet<string | undefined> = new Set([
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "UNKNOWN_OPERATION",
  "UNKNOWN_QUERY",
  "TRANSACTION_TOO_LARGE",
]);

/** Converts any error. Only a definite refusal gets a status below 500, since a caller gives up on that. */
export function toProblem(error: unknown): Problem {
  if (error instanceof Problem) return error;
  if (!(error instanceof ClientError))
    return new Problem(STATUS.repeat, "INTERNAL", "the gateway has failed; its log says why");
  const { code, message, details } = error;
  if (details.applicationCode !== undefined) return new Problem(STATUS.refused, details.applicationCode, message);
  if (INPUT_FAULTS.has(details.nodeCode)) return new Problem(STATUS.refused, details.nodeCode as string, message);
  return new Problem(STATUS.repeat, details.nodeCode ?? code, message);
}

/** Rethrows the error of a caller's query. One that the application fails to answer would fail again, so it is refused. */
export function throwQueryError(error: unknown): never {
  const code = error instanceof ClientError ? error.details.nodeCode : undefined;
  if (code !== "QUERY_FAILED" && code !== "QUERY_TOO_LARGE") throw error;
  throw new Problem(STATUS.refused, code, (error as ClientError).message);
}
