/**
 * Canonical JSON (RFC 8785): equal values always give equal text, so a hash of the text identifies the value. The chain
 * id is the hash of the genesis written this way.
 *
 * Numbers must be safe integers, which is stricter than the RFC. A genesis needs no others, and two programs need not
 * agree on how to write a fraction.
 */
import { err, ok, type Result } from "./result.ts";

/**
 * Why a value has no canonical text. `path` leads to the offending part, such as `.producers[2].key`; it is empty for
 * the whole value.
 */
export interface CanonicalJsonError {
  readonly code: "NOT_CANONICAL_JSON";
  readonly message: string;
  readonly path: string;
  /** True if the fault is a number that is not a safe integer. */
  readonly isNumber: boolean;
}

/** Maximum depth of nested arrays and objects: more than a genesis needs, and far less than the stack holds. */
const MAX_DEPTH = 64;

/** Canonical text of a JSON value as `JSON.parse` gives it. */
export function toCanonicalJson(value: unknown): Result<string, CanonicalJsonError> {
  try {
    return ok(serializeValue(value, "", 0));
  } catch (error) {
    if (error instanceof Refusal)
      return err({ code: "NOT_CANONICAL_JSON", message: error.message, path: error.path, isNumber: error.isNumber });
    throw error;
  }
}

class Refusal extends Error {
  readonly path: string;
  readonly isNumber: boolean;
  constructor(path: string, message: string, isNumber = false) {
    super(message);
    this.isNumber = isNumber;
    this.path = path;
  }
}

function serializeValue(value: unknown, path: string, depth: number): string {
  if (depth > MAX_DEPTH) throw new Refusal(path, `more than ${MAX_DEPTH} levels`);
  switch (typeof value) {
    case "boolean":
      return value ? "true" : "false";
    case "number":
      if (!Number.isSafeInteger(value)) throw new Refusal(path, `${value} is not a safe integer`, true);
      return String(value); // -0 gives "0", as the RFC has it
    case "string":
      return serializeString(value, path);
    case "object":
      if (value === null) return "null";
      return Array.isArray(value) ? serializeArray(value, path, depth) : serializeObject(value, path, depth);
    default:
      throw new Refusal(path, `a ${typeof value} is not a JSON value`);
  }
}

/**
 * Writes a string with the escapes of `JSON.stringify`, as section 3.2.2.2 demands. A lone surrogate is refused,
 * because it is not Unicode text.
 */
function serializeString(text: string, path: string): string {
  if (!text.isWellFormed()) throw new Refusal(path, "not well-formed Unicode");
  return JSON.stringify(text);
}

function serializeArray(values: readonly unknown[], path: string, depth: number): string {
  // Reading by index turns a hole into undefined, which is refused.
  const parts = Array.from({ length: values.length }, (_, i) => serializeValue(values[i], `${path}[${i}]`, depth + 1));
  return `[${parts.join(",")}]`;
}

/**
 * Writes an object's members sorted by the UTF-16 code units of their names (section 3.2.3), as `sort` compares them.
 */
function serializeObject(object: object, path: string, depth: number): string {
  const prototype: unknown = Object.getPrototypeOf(object);
  // An object of another realm, as from `fetch` under Jest, has another `Object.prototype`.
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) throw new Refusal(path, "not a plain object");
  const members = Object.keys(object)
    .sort()
    .map((name) => {
      const value = (object as Record<string, unknown>)[name];
      return `${serializeString(name, path)}:${serializeValue(value, `${path}.${name}`, depth + 1)}`;
    });
  return `{${members.join(",")}}`;
}
