/** Checks a transaction before it enters a block. */
import { fromUtf8 } from "../../../base/bytes.ts";
import { findRepeatedName } from "../../../base/jsonText.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import {
  type ApplicationRefusal,
  type Checked,
  type ScreenContext,
  type StateView,
  type TrimmedPayload,
  UNSEEN_DATA_NOTE,
} from "../../../chain/execution/application.ts";
import { RULES_VERSION, STRICT_INPUT_RULES } from "../../../chain/versions.ts";
import { NOT_ADMITTED } from "../failureCode.ts";
import {
  describeMissingSupport,
  IDEMPOTENCY_KEY,
  isValidKey,
  KEY_RULE,
  splitKey,
} from "../../../chain/outcomes/keyedCalls.ts";
import { toOriginal } from "../legacy/checkedInheritance.ts";
import { JOB_OPERATION, NO_STATE } from "../jobs/jobRecords.ts";
import { refuseSubmittedJobPiece } from "../jobs/runJob.ts";
import { DEPTH_MAX, encodePayload, findNonJsonValue, type NamedValue, readOperations } from "../json.ts";
import { NOT_JSON, parseJson } from "../parseJson.ts";
import { AdmissionContextImpl, type Operation } from "../running/operations.ts";
import { validate } from "../schema.ts";
import { hasSurelyUniqueNames, isSurelyJsonPayload } from "../shortcuts.ts";
import { describeUnknownFields } from "../unknownFields.ts";
import { isMigrationComplete, MIGRATION_KEY, readStateVersion } from "../upgrading/migrationRecord.ts";
import { VersionDefinition } from "./versionDefinition.ts";
import { getMigrator } from "./upgrades.ts";

/** An operation of a transaction that has passed its schema. */
interface ParsedOperation {
  readonly name: string;
  readonly operation: Operation;
  /** The operation's input as its schema has returned it. */
  readonly input: unknown;
}

/** A transaction that has passed the schemas. Its `json` lacks the unknown fields. */
interface ParsedTransaction {
  readonly json: unknown;
  readonly operations: readonly ParsedOperation[];
  /** Description of the unknown fields; undefined if there are none. */
  readonly unknown: string | undefined;
  /** Describes a duplicate JSON key, whose first value no operation sees; undefined if there is none. */
  readonly repeated: string | undefined;
}

export function checkTransaction(
  definition: VersionDefinition,
  payload: Uint8Array,
  read: StateView,
  version: number,
  rules: number,
): Checked {
  const migration = version > 1 && read.get(MIGRATION_KEY);
  const inForce = definition.findInForce(migration ? getMigrator(definition).open(read, migration) : version);
  if (!(inForce instanceof VersionDefinition)) return inForce.check(payload, read, version, rules);
  const transaction = parseTransaction(definition, payload, inForce, !!migration);
  const checked = transaction.ok ? checkUnknownAndDuplicateFields(definition, transaction.value, rules) : transaction;
  return checked.ok || migration ? checked : retryWithStoredVersion(definition, checked, payload, read, version, rules);
}

/**
 * Rechecks a rejected transaction against the state's earlier version, before a new version's first block. Accepts it
 * if the earlier version may stay active during a background migration.
 */
function retryWithStoredVersion(
  definition: VersionDefinition,
  refusal: Checked,
  payload: Uint8Array,
  read: StateView,
  version: number,
  rules: number,
): Checked {
  const stored = version > 1 ? readStateVersion(read) : version;
  if (stored >= version || definition.findHandWritten()) return refusal;
  const earlier = checkTransaction(definition, payload, read, stored, rules);
  return earlier.ok && getMigrator(definition).mayBeginBuilding(read, version) ? earlier : refusal;
}

/** Whether any version has admission checks beyond its schemas: strict mode, `admit`, or a guard's `admit`. */
export function hasAdmissionChecks(definition: VersionDefinition): boolean {
  const screens = (each: VersionDefinition): boolean =>
    each.isStrict ||
    each.admits.length > 0 ||
    [...each.operations.values()].some(({ guard }) => guard?.admit !== undefined);
  const [found] = definition.listVersions((later) => !screens(later));
  return screens(found) || found.previous?.screen !== undefined;
}

export function runAdmissionChecks(
  definition: VersionDefinition,
  payload: Uint8Array,
  read: StateView,
  context: ScreenContext,
): Checked {
  const { rules = RULES_VERSION } = context;
  const isUnsettled = context.version > 1 && !isMigrationComplete(read, context.version);
  const migration = isUnsettled && read.get(MIGRATION_KEY);
  const inForce = definition.findInForce(migration ? getMigrator(definition).open(read, migration) : context.version);
  if (!(inForce instanceof VersionDefinition))
    return inForce.screen?.(payload, read, context) ?? inForce.check(payload, read, context.version, rules);
  const transaction = parseTransaction(definition, payload, inForce, !!migration);
  const checked = transaction.ok ? checkUnknownAndDuplicateFields(definition, transaction.value, rules) : transaction;
  if (!transaction.ok || !checked.ok)
    return migration ? checked : retryWithStoredVersion(definition, checked, payload, read, context.version, rules);
  // Skip the admission checks while the state awaits its migration: they cannot read it, and only a new block starts
  // the migration.
  if (isUnsettled && readStateVersion(read) < inForce.version) return checked;
  const { operations } = transaction.value;
  const state = inForce.states.getView(migration ? getMigrator(definition).state : read);
  const known = new AdmissionContextImpl(context);
  try {
    if (inForce.admits.length > 0) {
      const names = operations.map(({ name }) => name);
      for (const admit of inForce.admits) admit(names, state as never, known);
    }
    for (let i = 0; i < operations.length; i++) {
      const each = operations[i] as ParsedOperation;
      each.operation.guard?.admit?.(each.input, state, known);
    }
    return checked;
  } catch (error) {
    const { name, code = name, message } = Object(error) as Readonly<Record<string, string | undefined>>;
    // Rethrow a disk read error, since it does not mean that the transaction is invalid.
    if (name === "StateReadError") throw error;
    return err({ code: NOT_ADMITTED, message: `${code}: ${message}` });
  }
}

export function trimTransaction(
  definition: VersionDefinition,
  payload: Uint8Array,
  version: number,
): TrimmedPayload | undefined {
  const inForce = definition.findInForce(version);
  if (definition.isStrict || !(inForce instanceof VersionDefinition)) return undefined;
  const transaction = parseTransaction(definition, payload, inForce);
  if (!transaction.ok || transaction.value.unknown === undefined) return undefined;
  const { json, unknown } = transaction.value;
  return { payload: encodePayload(json), warning: `${unknown}; the node has left it out` };
}

/** Reads a payload by the schemas of the version in force. */
function parseTransaction(
  definition: VersionDefinition,
  payload: Uint8Array,
  inForce: VersionDefinition,
  isMigrating = false,
): Result<ParsedTransaction, ApplicationRefusal> {
  const text = fromUtf8(payload) ?? "";
  const parsed = parseJson(text);
  if (!parsed.ok && parsed.error !== NOT_JSON)
    return err({ code: "NOT_AN_OPERATION", message: `the transaction's JSON ${parsed.error}` });
  const json = parsed.ok ? parsed.value : undefined;
  const named = readOperations(json);
  if (!named.ok) return err({ code: "NOT_AN_OPERATION", message: named.error.message });
  // Only the nesting depth remains to be checked, and a short text cannot exceed it, as each level takes two
  // characters.
  const lost = text.length > 2 * DEPTH_MAX && !isSurelyJsonPayload(payload) ? findNonJsonValue(json) : undefined;
  if (lost !== undefined) return err({ code: "NOT_AN_OPERATION", message: `the transaction's JSON${lost}` });
  const isUnique = hasSurelyUniqueNames(payload) || text === JSON.stringify(json);
  const repeated = isUnique ? undefined : findRepeatedName(text)?.message;
  const keyed = named.value.length > 1 && inForce.hasIdempotencyKeys ? splitKey(named.value) : undefined;
  if (keyed && !isValidKey(keyed.key))
    return err({ code: "INVALID_INPUT", message: `an idempotency key is ${KEY_RULE}` });
  const elements = keyed ? keyed.operations : named.value;
  const operations: ParsedOperation[] = [];
  let unknown: string | undefined;
  for (let i = 0; i < elements.length; i++) {
    const { name, value } = elements[i] as NamedValue;
    const operation = inForce.operations.get(name);
    const isChanged =
      inForce !== definition &&
      definition.operations.has(name) &&
      toOriginal(definition.operations.get(name)) !== toOriginal(operation);
    if (operation === undefined) {
      if (name === JOB_OPERATION)
        return err(refuseSubmittedJobPiece(inForce.parts, inForce.states.getView(NO_STATE), value));
      if (name === IDEMPOTENCY_KEY) return err(refuseMisplacedKey(inForce));
      const why = isChanged
        ? ` yet. ${definition.explainNotInForce("has it", inForce.version, isMigrating)}`
        : `, it has ${[...inForce.operations.keys()].join(", ")}`;
      return err({
        code: "UNKNOWN_OPERATION",
        message: `${name}: ${definition.application.name} has no such operation${why}`,
      });
    }
    const later = isChanged
      ? ` (${definition.explainNotInForce("changes this operation", inForce.version, isMigrating)})`
      : "";
    const input = validate(operation.schema, value);
    if ("problem" in input) return err({ code: "INVALID_INPUT", message: `${name}: ${input.problem}${later}` });
    operations.push({ name, operation, input: input.value });
    const problem = describeUnknownFields(operation.schema, value, input.value);
    if (problem !== undefined) unknown ??= `${name}: ${problem}${later}`;
  }
  return ok({ json, operations, unknown, repeated });
}

function refuseMisplacedKey({ application, hasIdempotencyKeys }: VersionDefinition): ApplicationRefusal {
  const message = hasIdempotencyKeys
    ? `${IDEMPOTENCY_KEY}: a transaction has one key, as the last element after its operations`
    : describeMissingSupport(application.name);
  return { code: "UNKNOWN_OPERATION", message };
}

/** Refuses unknown fields and repeated JSON names. Before rules 9, an application without `strict()` only warns. */
function checkUnknownAndDuplicateFields(
  definition: VersionDefinition,
  { unknown, repeated }: ParsedTransaction,
  rules: number,
): Checked {
  const twice = repeated && `the transaction's JSON ${repeated}`;
  if (rules < STRICT_INPUT_RULES && !definition.isStrict) {
    const hidden = unknown ?? twice;
    return ok(hidden && hidden + UNSEEN_DATA_NOTE);
  }
  if (unknown !== undefined) return err({ code: "UNKNOWN_FIELD", message: unknown });
  return twice === undefined ? ok(undefined) : err({ code: "NOT_AN_OPERATION", message: twice });
}
