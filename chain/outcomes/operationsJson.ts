/**
 * Reads the JSON of payloads and receipts. The chain's rules and the library of applications both use these functions, so
 * their results must never change.
 */
import { fromUtf8 } from "../../base/bytes.ts";
import { err, ok, type Result } from "../../base/result.ts";

/** Maximum number of operations in a transaction. */
export const OPERATIONS_MAX = 1_000;

/**
 * Maximum nesting of arrays and objects, so that recursive functions succeed on all nodes, whatever their stack size.
 */
export const DEPTH_MAX = 100;
const TOO_DEEP_MESSAGE = ` is nested deeper than ${DEPTH_MAX}`;

/** An operation with its input, or an event with its data. */
export interface NamedValue {
  readonly name: string;
  readonly value: unknown;
}

interface JsonFault {
  readonly code: "NOT_AN_OPERATION" | "OPERATION_COUNT";
  readonly message: string;
  /** JSON path of the error, such as `[2]`; empty for the root. */
  readonly path: string;
}

/** Reads one operation, or an array of them, from parsed JSON. */
export function readOperations(json: unknown): Result<readonly NamedValue[], JsonFault> {
  const only = readSingleKeyObject(json);
  if (only !== undefined) return ok([only]);
  const list: readonly unknown[] = Array.isArray(json) ? json : [json];
  if (list.length === 0 || list.length > OPERATIONS_MAX) {
    return err({ code: "OPERATION_COUNT", message: `${list.length} operations, 1 to ${OPERATIONS_MAX}`, path: "" });
  }
  const operations: NamedValue[] = [];
  for (const [index, item] of list.entries()) {
    const operation = readSingleKeyObject(item);
    if (operation === undefined) {
      const path = Array.isArray(json) ? `[${index}]` : "";
      const message = 'an operation is an object with one member, {"name": input}';
      return err({ code: "NOT_AN_OPERATION", message: path === "" ? message : `${path}: ${message}`, path });
    }
    operations.push(operation);
  }
  return ok(operations);
}

export function readSingleKeyObject(item: unknown): NamedValue | undefined {
  if (typeof item !== "object" || item === null || Array.isArray(item)) return undefined;
  const names = Object.keys(item);
  return names.length === 1 ? { name: names[0] as string, value: item[names[0] as never] } : undefined;
}

/**
 * Describes a value that JSON cannot represent, such as `.price is NaN`; undefined if there is none.
 * @param depth the levels around the value that count towards {@link DEPTH_MAX}
 */
export function findNonJsonValueAt(value: unknown, depth: number): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : ` is ${value}`;
  if (typeof value === "bigint" || typeof value === "function" || typeof value === "symbol")
    return ` is a ${typeof value}`;
  if (typeof value !== "object" || value === null) return undefined;
  if (!Array.isArray(value) && !isPlainObject(value)) {
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    return ` is ${kind === "Object" ? "an object of a class" : `a ${kind}`}`;
  }
  if (depth === DEPTH_MAX) return TOO_DEEP_MESSAGE;
  for (const name of Object.keys(value)) {
    const lost = findNonJsonValueAt((value as Readonly<Record<string, unknown>>)[name], depth + 1);
    if (lost !== undefined) return lost === TOO_DEEP_MESSAGE ? lost : `.${name}${lost}`;
  }
  return undefined;
}

export function isPlainObject(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Parses a payload or receipt; undefined if it is not JSON. */
export function decodeJson(bytes: Uint8Array): unknown {
  return parseJsonOrNothing(fromUtf8(bytes));
}

export function parseJsonOrNothing(text: string | undefined): unknown {
  if (text === undefined) return undefined;
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}

/** Formats JSON with sorted fields, so that equal values give the same text. */
export function stringifySorted(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(stringifySorted).join(",")}]`;
  if (typeof value !== "object" || value === null) return JSON.stringify(value) ?? "null";
  const names = Object.keys(value).sort();
  let fields = "";
  for (let i = 0; i < names.length; i++) {
    const field: unknown = value[names[i] as never];
    if (field !== undefined) fields += (fields && ",") + JSON.stringify(names[i]) + ":" + stringifySorted(field);
  }
  return "{" + fields + "}";
}
