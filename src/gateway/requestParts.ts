/** Reads the body and the idempotency key of a caller's request, before anything is signed. */
import { fromUtf8 } from "../../base/bytes.ts";
import { isValidKey, KEY_RULE } from "../../chain/outcomes/keyedCalls.ts";
import { findJsonLoss } from "../application/jsonLoss.ts";
import { parseStrictJson } from "../application/parseJson.ts";
import { Problem, STATUS } from "./answers.ts";

/** Throws a Problem unless the body is JSON that keeps its meaning. An empty body is `{}`. */
export function readInput(body: unknown): unknown {
  if (!(body instanceof Uint8Array) || body.length === 0) return {};
  const text = fromUtf8(body);
  const parsed = text === undefined ? undefined : parseStrictJson(text);
  const fault = parsed === undefined ? "is not UTF-8" : parsed.ok ? findJsonLoss(parsed.value) : parsed.error;
  if (parsed?.ok === true && fault === undefined) return parsed.value;
  throw new Problem(STATUS.refused, "INVALID_JSON", `the body ${fault}; nothing was signed`);
}

/**
 * Reads the header `Idempotency-Key`. The IETF draft has it in quotes, and most programs send it without. Throws a Problem.
 * @param values the header's value for each time that it occurs
 */
export function readIdempotencyKey(values: readonly string[] = []): string {
  const [value] = values;
  if (value === undefined)
    throw new Problem(
      STATUS.refused,
      "KEY_MISSING",
      "name the call in the header Idempotency-Key, such as by its order's id",
    );
  const isQuoted = /^"(?:[^"\\]|\\["\\])*"$/.test(value);
  const key = isQuoted ? value.slice(1, -1).replace(/\\(.)/g, "$1") : value;
  // Programs encode other characters in a header in different ways, which would give one order two keys.
  if (values.length === 1 && isValidKey(key) && /^[ -~]+$/.test(key)) return key;
  throw new Problem(STATUS.refused, "KEY_INVALID", `send one Idempotency-Key, ${KEY_RULE} of printable ASCII`);
}
