/** Decides whether an entry fits the schemas of its collection, which must accept it and return it unchanged. */
import { TransactionFailed } from "../../chain/execution/application.ts";
import { decodeKey } from "./key.ts";
import { type Schema, validate } from "./schema.ts";
import { fitsSurely, parseValue, tryDecodeKey } from "./shortcuts.ts";
import { library } from "./libraryMode.ts";

/** @internal The schemas of a collection. Without one for the key, keys are strings. */
export interface EntrySchemas {
  readonly value: Schema;
  readonly key: Schema | undefined;
}

const DISPLAY_LENGTH_MAX = 60;

/** Returns why an entry does not fit; undefined if it does. */
export function findEntryProblem(schemas: EntrySchemas, encodedKey: string, stored: Uint8Array): string | undefined {
  const readKey = () => tryDecodeKey(encodedKey) ?? decodeKey(encodedKey);
  if (!schemas.key && typeof readKey() !== "string") return "its key is no string, and the collection has no keySchema";
  const ofKey = schemas.key && findProblem(schemas.key, readKey);
  return ofKey ? `its key does not fit: ${ofKey}` : findProblem(schemas.value, () => parseValue(stored));
}

/** Whether the fast paths of the runtime show that an entry fits. False means that {@link requireFittingEntry} must decide. */
export function isSurelyFitting(schemas: EntrySchemas, key: unknown, value: unknown): boolean {
  return (schemas.key ? fitsSurely(schemas.key, key) : typeof key === "string") && fitsSurely(schemas.value, value);
}

/** Fails the transaction that writes an entry which does not fit. */
export function requireFittingEntry(name: string, schemas: EntrySchemas, encodedKey: string, stored: Uint8Array): void {
  const problem = findEntryProblem(schemas, encodedKey, stored);
  if (problem === undefined) return;
  const key = JSON.stringify(decodeKey(encodedKey)).slice(0, DISPLAY_LENGTH_MAX);
  const misfit = `entry ${key} of ${name} does not fit its schema`;
  if (library.isIsolated) throw new TransactionFailed("INVALID_ENTRY", `${misfit}: ${problem}`);
  // Nodes with trusted code can have different releases of a schema library, whose words must stay out of the receipt.
  throw Object.assign(new TransactionFailed("INVALID_ENTRY", misfit), { cause: problem });
}

/** @param read returns a fresh copy, because a schema may change its argument */
function findProblem(schema: Schema, read: () => unknown): string | undefined {
  const checked = validate(schema, read());
  return "problem" in checked ? checked.problem : describeChange(read(), checked.value, "");
}

/**
 * Describes the first difference between a stored value and the schema's output. Reads return the stored value, so code
 * that relies on the output's type would misread it.
 */
function describeChange(stored: unknown, output: unknown, path: string): string | undefined {
  if (stored === output) return undefined;
  if (output === undefined) return `the schema would drop ${path ? `the stored field ${path}` : "the value"}`;
  if (stored === undefined) return `${path} is missing, and reads do not apply the schema's default`;
  if (!isContainer(stored) || !isContainer(output) || Array.isArray(stored) !== Array.isArray(output)) {
    const shown = JSON.stringify(stored).slice(0, DISPLAY_LENGTH_MAX);
    return `the schema would change ${path || "the value"}, but reads return the stored ${shown}`;
  }
  // A dropped field comes last, because it does no harm when a chain goes back to earlier code.
  let dropped: string | undefined;
  for (const name of Object.keys({ ...stored, ...output })) {
    const before = Object.hasOwn(stored, name) ? stored[name] : undefined;
    const after = Object.hasOwn(output, name) ? output[name] : undefined;
    const change = before === after ? undefined : describeChange(before, after, path ? `${path}.${name}` : name);
    if (change?.startsWith("the schema would drop")) dropped ??= change;
    else if (change) return dropped ? `${change}; ${dropped}` : change;
  }
  return dropped;
}

function isContainer(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
