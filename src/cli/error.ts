/** Exit statuses, and the mapping from errors to them. */
import type { Result } from "../../base/result.ts";
import { LinkError } from "../../net/link/error.ts";
import { ClientError } from "../client/errors.ts";
import type { DirectoryError } from "../directory/nodeDirectory.ts";
import { Failure, type FailureKind } from "../system/failure.ts";
import { describeWriteError, getFirstError } from "../system/systemError.ts";

/**
 * Exit statuses: 0 success, 1 negative result or refusal, 2 usage error, 3 node unreachable or file unreadable, 4 an
 * operation waits for approvals.
 */
export const EXIT = { ok: 0, no: 1, usage: 2, unreachable: 3, waiting: 4 } as const;
export type ExitStatus = (typeof EXIT)[keyof typeof EXIT];

export const EXIT_BY_KIND = { refused: EXIT.no, invalid: EXIT.usage, unavailable: EXIT.unreachable } as const;

/** Errors are recognized by the names of their classes, because importing those would load them for every command. */
const KIND_BY_ERROR_NAME = new Map<string, FailureKind>([
  ["AuditError", "refused"],
  ["BackupError", "refused"],
  ["SnapshotError", "refused"],
  ["RestoreError", "unavailable"],
  ["StorageError", "unavailable"],
]);

/**
 * Converts an expected error to a Failure; returns undefined for a bug. `main` applies this to everything that a
 * command throws, so commands catch errors only to add detail.
 */
export function toFailure(thrown: unknown): Failure | undefined {
  const error = getFirstError(thrown);
  if (error instanceof Failure) return error;
  if (error instanceof ClientError) return explainClientError(error);
  if (!(error instanceof Error)) return undefined;
  const kind = error instanceof LinkError ? "unavailable" : KIND_BY_ERROR_NAME.get(error.name);
  return kind === undefined ? undefined : new Failure(kind, error.message);
}

export function explainClientError({ code, message, details }: ClientError): Failure {
  switch (code) {
    case "REFUSED": {
      const hint = details.nodeCode === "UNAUTHORIZED" ? "; commands take it with --token-file or --token" : "";
      return new Failure(
        "refused",
        `the node refused the request (${details.httpStatus} ${details.nodeCode}): ${message}${hint}`,
      );
    }
    case "UNREACHABLE":
      return new Failure(
        "unavailable",
        `${message}${getConnectionHint(details.systemCode)}${getProxyHint(details.systemCode)}`,
      );
    case "INVALID_ARGUMENT":
    case "STREAM_PRUNED":
    case "UNSUPPORTED":
      return new Failure("refused", message);
    case "OUTCOME_UNKNOWN":
      return new Failure(details.pending ? "refused" : "unavailable", message);
    default:
      return new Failure("unavailable", message);
  }
}

function getConnectionHint(systemCode = ""): string {
  if (systemCode === "ECONNREFUSED") return "; is the node running? Use --url to ask another node";
  if (systemCode === "ECONNRESET") return "; if that is a node's peer port, its HTTP port is usually the next one";
  if (systemCode === "UND_ERR_SOCKET") return "; a node that serves TLS needs https://...";
  if (systemCode === "ERR_TLS_CERT_ALTNAME_INVALID")
    return "; use a host in the URL that the node's certificate names, or add this host to the certificate";
  if (systemCode === "CERT_HAS_EXPIRED" || systemCode === "CERT_NOT_YET_VALID")
    return "; check this machine's clock, or renew the node's certificate";
  return /CERT|^UNABLE_TO_VERIFY/.test(systemCode)
    ? "; to trust a private CA, set NODE_EXTRA_CA_CERTS to its PEM file"
    : "";
}

/** Errors of a direct connection from a network that reaches others only through a proxy. */
const BLOCKED_CODES = /^(?:ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT|UND_ERR_CONNECT_TIMEOUT)$/;

function getProxyHint(systemCode = ""): string {
  const variable = ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"].find((name) => process.env[name]);
  if (variable === undefined || process.env["NODE_USE_ENV_PROXY"] === "1" || !BLOCKED_CODES.test(systemCode)) return "";
  return `; to connect through the proxy in ${variable}, set NODE_USE_ENV_PROXY=1`;
}

export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && "syscall" in error;
}

/** Reports a system error as a failed write to `path` (exit status 3). Rethrows any other error. */
export function throwWriteError(path: string, thrown: unknown): never {
  const error = getFirstError(thrown);
  throw isSystemError(error) ? new Failure("unavailable", describeWriteError(path, error)) : error;
}

/** The DirectoryError codes that are reported as usage errors (exit status 2). */
const USAGE_ERROR_CODES: ReadonlySet<DirectoryError["code"]> = new Set([
  "RULES_OUTDATED",
  "DIRECTORY_NOT_EMPTY",
  "APPLICATION_UNKNOWN",
  "INITIAL_STATE_INVALID",
  "CONFIG",
]);

/** Returns the value of a result, or throws its DirectoryError as a Failure of the kind that its code implies. */
export function unwrapDirectoryResult<T>(result: Result<T, DirectoryError>): T {
  if (result.ok) return result.value;
  const { code, messages } = result.error;
  throw new Failure(USAGE_ERROR_CODES.has(code) ? "invalid" : "unavailable", messages.join("\n"));
}
