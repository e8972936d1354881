/** Stores and checks the fingerprints (`inputFingerprints.ts`) of waiting work: approval requests, scheduled calls and jobs. */
import { type Guard, type GuardedCall, takesNoApprovals } from "./guard.ts";
import { type Differences, findDifferences } from "./inputDifferences.ts";
import {
  type Declaration,
  findDeparture,
  getDeclaration,
  readFingerprintTime,
  toDigits,
  toFingerprint,
} from "./inputFingerprints.ts";
import { callAtTime, takeClockRead } from "./running/fixedClock.ts";
import { type Schema, validate, type ValidationResult } from "./schema.ts";
import { isCompiled, tryPreview, tryValidate } from "./shortcuts.ts";
import { listUncheckedFields, stringifyOutput } from "./unknownFields.ts";

/**
 * Only isolated code makes and checks fingerprints, because its file contains this library. Trusted code runs with the
 * library of each node, so it must compute the same results as earlier releases.
 */
export const library = {
  isIsolated: false,
  /** Gives the number by which the running file names itself (`runtime/isolation/codeNumber.ts`), if all nodes run that file. */
  readCodeNumber: (): number | undefined => undefined,
};

/** A stamp has the length of two paths, so a fingerprint's readers need not tell it from those. */
const STAMP_DIGITS = 24;
/** The stamp of code without a number, whose work is always checked. */
const NO_STAMP = " ".repeat(STAMP_DIGITS);

let latestStamp = { number: undefined as number | undefined, version: 0, stamp: NO_STAMP };

/** Returns the end of the fingerprints that a version of the running file stores. */
export function makeStamp(version: number): string {
  const number = library.readCodeNumber();
  if (number === undefined) return NO_STAMP;
  if (number !== latestStamp.number || version !== latestStamp.version)
    latestStamp = { number, version, stamp: toDigits(number >>> 8) + toDigits((number << 16) ^ version) };
  return latestStamp.stamp;
}

/** Whether the running code has stored a fingerprint, or a payload that ends with one. It then reads the input as before. */
export function hasOwnStamp(fingerprint: string, version: number): boolean {
  const stamp = makeStamp(version);
  return stamp !== NO_STAMP && fingerprint.endsWith(stamp);
}

export function replaceStamp(fingerprint: string, version: number): string {
  return fingerprint.slice(0, -STAMP_DIGITS) + makeStamp(version);
}

interface Moment {
  readonly time: number;
  readonly version: number;
}

/** The query by which the trial of an upgrade calls {@link answerInputQuery} for a list of {@link StoredInput}. */
export const INPUT_QUERY = "cairn.inputs";

export interface StoredInput {
  readonly kind: "request" | "call" | "job";
  /** The name of the operation or job. */
  readonly name: string;
  readonly input: unknown;
  readonly fingerprint?: string | undefined;
}

/** The operation or job that runs waiting work. */
interface Handler {
  readonly schema: Schema;
  readonly guard?: Pick<Guard<never, never, {}, unknown>, "run"> | undefined;
}

/**
 * Returns the fingerprint of new work; undefined if the schema refuses its input, or JSON cannot represent that.
 * @param text the input as JSON, if the caller has it
 */
export function makeFingerprint(schema: Schema, input: unknown, now: Moment, text?: string): string | undefined {
  const declaration = getDeclaration(schema);
  takeClockRead();
  // A compiled schema leaves its argument alone, and the steps of the saved copy pay for the comparison.
  const compiled = declaration.mayFreeze ? undefined : tryValidate(schema, input);
  let found = compiled && findDifferences(input, compiled.value, declaration.top, !declaration.isClosed);
  found ??= compareWithCopy(schema, declaration, input, text ?? JSON.stringify(input));
  // JSON has null for an undefined element, or nothing, which the schema may read differently.
  if (found?.isJson && found.hasGap) {
    const json = text ?? JSON.stringify(input);
    found = compareWithCopy(schema, declaration, JSON.parse(json), json);
  }
  if (!found?.isJson) return undefined;
  return toFingerprint(declaration, found, takeClockRead() ? now.time : undefined) + makeStamp(now.version);
}

/** Validates a copy of the input, because a schema may change its argument. */
function compareWithCopy(schema: Schema, { top }: Declaration, input: unknown, json: string): Differences | undefined {
  const read = tryPreview(schema, json) ?? validate(schema, JSON.parse(json));
  return "value" in read ? findDifferences(input, read.value, top) : undefined;
}

/** Returns the fingerprint of a running call that has none. The clock counts as read if the call has read it so far. */
export function makeLateFingerprint(schema: Schema, call: GuardedCall<unknown>, payload: string, now: Moment): string {
  const declaration = getDeclaration(schema);
  // Only a compiled schema surely leaves its argument alone.
  const sent = isCompiled(schema) ? call.sent : (JSON.parse(payload) as Record<string, unknown>)[call.name];
  const found = findDifferences(sent, call.input, declaration.top);
  return toFingerprint(declaration, found, takeClockRead() ? now.time : undefined) + makeStamp(now.version);
}

/** Returns the member to store beside the input of a request; none in trusted code. */
export function makeRequestFingerprint({ schema }: Handler, input: unknown, now: Moment): { fingerprint?: string } {
  const fingerprint = library.isIsolated && makeFingerprint(schema, input, now);
  return fingerprint ? { fingerprint } : {};
}

/**
 * Validates a waiting input, and returns the schema's output, or else why the work must end.
 * @param copy returns another copy of the input, because a schema may change its argument
 */
export function readWaitingInput(
  schema: Schema | undefined,
  input: unknown,
  fingerprint: string | undefined,
  copy = (): unknown => JSON.parse(JSON.stringify(input)),
): ValidationResult {
  const compiled = schema && tryValidate(schema, input);
  const read = compiled ?? (schema && validate(schema, copy()));
  if (!read || "problem" in read) return { problem: "the present code refuses its input" };
  if (fingerprint === undefined) return read;
  const declaration = getDeclaration(schema as Schema);
  const check = (output: unknown) =>
    findDeparture(declaration, findDifferences(input, output, declaration.top), fingerprint);
  const departure = check(read.value);
  if (departure === undefined) return read;
  // A schema that reads the clock is the same as before if it gives the same output at the same time.
  const time = readFingerprintTime(fingerprint);
  const then = time === undefined ? undefined : callAtTime(time, () => validate(schema as Schema, copy()));
  if (then && "value" in then && !check(then.value)) return read;
  return { problem: `the present code ${departure} its input` };
}

/** Returns why waiting work must end instead of running; undefined if it may run. */
function findEnd(handler: Handler | undefined, { kind, name, input, fingerprint }: StoredInput): string | undefined {
  if (handler === undefined) return `the present code has no ${kind === "job" ? "job" : "operation"} ${name}`;
  if (kind === "request" && takesNoApprovals(handler.guard)) return `${name} takes no approvals in the present code`;
  const read = readWaitingInput(handler.schema, input, fingerprint);
  return "problem" in read ? read.problem : undefined;
}

/** Like {@link findEnd}, but trusted code lets all work run. */
export function findReasonToEnd(handler: Handler | undefined, stored: StoredInput): string | undefined {
  return library.isIsolated ? findEnd(handler, stored) : undefined;
}

/**
 * A request stores its input as it was sent. So isolated code validates a copy if the schema may change its argument, or
 * passes a part of it on to the policy, which may change that.
 */
export function validateRequestInput(schema: Schema, sent: unknown): ValidationResult {
  if (!library.isIsolated) return validate(schema, sent);
  const own = isCompiled(schema) && getDeclaration(schema).isClosed ? sent : JSON.parse(JSON.stringify(sent));
  return tryValidate(schema, own) ?? validate(schema, own);
}

/** Says how the code reads a stored input, and whether it departs from the given fingerprint. */
export function answerInputQuery(handler: Handler | undefined, stored: StoredInput, time: number): object {
  const departure = findEnd(handler, stored);
  takeClockRead();
  const read = handler ? validate(handler.schema, JSON.parse(JSON.stringify(stored.input))) : { problem: departure };
  if ("problem" in read) return read;
  const [output] = JSON.parse(stringifyOutput(read.value) ?? "[]") as unknown[];
  const { schema } = handler as Handler;
  const declaration = getDeclaration(schema);
  const found = findDifferences(stored.input, read.value, declaration.top);
  const added = Object.keys(found.added ?? {});
  return {
    output,
    fingerprint: toFingerprint(declaration, found, takeClockRead() ? time : undefined),
    departure,
    lacksGuard: stored.kind === "request" && takesNoApprovals(handler?.guard),
    addsFields: added.length > 0,
    computesFields: added.some((path) => !declaration.optional.has(path)),
    // The fingerprint has these fields only if a JSON Schema shows them.
    ...(!schema["~standard"].jsonSchema && { unchecked: listUncheckedFields(schema, JSON.stringify(stored.input)) }),
    checks: library.isIsolated,
  };
}

/** Returns the fingerprint with which the payload of a call ends. */
export function readCallFingerprint(payload: string): string | undefined {
  return payload.slice(payload.lastIndexOf("}") + 1) || undefined;
}
