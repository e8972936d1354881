/** How a command ends when it does not end well. */
import type { Result } from "../../base/result.ts";
import type { DirectoryError } from "../directory/directory.ts";
import { Failure } from "../system/failure.ts";

/** 0 ok, 1 the answer is no, 2 wrong usage, 3 cannot reach or read. */
export const EXIT = { ok: 0, no: 1, usage: 2, unreachable: 3 } as const;
export type ExitStatus = (typeof EXIT)[keyof typeof EXIT];

/** Ends the command with an exit status and a message that says what is wrong, where, and what to do. */
export class CliError extends Error {
  override readonly name = "CliError";
  readonly status: ExitStatus;
  constructor(status: ExitStatus, message: string) {
    super(message);
    this.status = status;
  }
}

const STATUS_OF_KIND = { refused: EXIT.no, invalid: EXIT.usage, unavailable: EXIT.unreachable } as const;

/** The CliError for a Failure. Other errors stay as they are. */
export function asCliError(error: unknown): unknown {
  return error instanceof Failure ? new CliError(STATUS_OF_KIND[error.kind], error.message) : error;
}

/** Errors of directories that a user fixes on the command line. */
const WRONG_USAGE: ReadonlySet<DirectoryError["code"]> = new Set([
  "DIRECTORY_NOT_EMPTY",
  "APPLICATION_UNKNOWN",
  "INITIAL_STATE_INVALID",
  "CONFIG",
]);

/** The value of a result. Throws CliError for an error. @param status of errors that have no status of their own */
export function orThrow<T>(
  result: Result<T, string | { readonly message: string } | DirectoryError>,
  status: ExitStatus = EXIT.unreachable,
): T {
  if (result.ok) return result.value;
  const { error } = result;
  if (typeof error === "string") throw new CliError(status, error);
  if ("message" in error) throw new CliError(status, error.message);
  throw new CliError(WRONG_USAGE.has(error.code) ? EXIT.usage : EXIT.unreachable, error.messages.join("\n"));
}
