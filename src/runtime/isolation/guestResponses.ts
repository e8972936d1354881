/** Parses and validates the untrusted responses of an isolated application: `+` and a result, or `-` and an error. */
import { z } from "zod";
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { PLAIN_SUCCESS, RECEIPT_MAX_BYTES, readSingleKeyObject } from "../../application/json.ts";
import { parseGuestJson } from "./hostFunctions.ts";
import { createRuntimeFaultError } from "./runtimeErrors.ts";

/** Length to which codes, messages and stacks are cut. */
const TEXT_MAX = 2_000;
/** Maximum number of an application's operations, queries or collections, and maximum size of its description. */
const NAMES_MAX = 1_000;
const DESCRIPTION_MAX = 1024 * 1024;

/** A string that is truncated and copied, because a slice would keep the whole answer in memory. */
const textSchema = z.string().transform((whole) => Buffer.from(whole.slice(0, TEXT_MAX)).toString());
const nameSchema = z.string().regex(/^[A-Za-z]\w{0,63}$/);
const refusalSchema = z.object({
  ok: z.literal(false),
  error: z.object({ code: z.string().regex(/^\w{1,64}$/), message: textSchema }),
});

const schemas = z.record(nameSchema, z.looseObject({})).refine((all) => Object.keys(all).length <= NAMES_MAX);

const RESPONSE_SCHEMAS = {
  error: z.object({ name: textSchema, message: textSchema, stack: textSchema, code: textSchema.optional() }),
  outline: z.object({
    name: textSchema,
    version: z.int(),
    screens: z.boolean(),
    migratesInBackground: z.boolean().optional(),
    guardMistakes: z.string().max(DESCRIPTION_MAX).optional(),
  }),
  checked: z.union([z.object({ ok: z.literal(true), value: textSchema.optional() }), refusalSchema]),
  trimmed: z.object({ payload: z.string(), warning: textSchema }).nullable(),
  answered: z.union([z.object({ ok: z.literal(true), value: z.unknown().optional() }), refusalSchema]),
  described: z.object({
    operations: schemas,
    queries: schemas,
    events: schemas.default({}),
    failures: z.array(textSchema).max(NAMES_MAX).default([]),
    hasIdempotencyKeys: z.boolean().optional(),
    collections: z.array(nameSchema).max(NAMES_MAX),
    removed: z.array(nameSchema).max(NAMES_MAX).optional(),
    upcoming: z.array(nameSchema).max(NAMES_MAX).optional(),
    keyNames: z.record(nameSchema, z.array(textSchema).max(NAMES_MAX)),
    valueSchemas: schemas.optional(),
    versioned: z.array(nameSchema).max(NAMES_MAX).optional(),
    conversions: z.array(z.object({ version: z.int().positive(), collections: z.array(nameSchema) })).optional(),
    losses: z
      .array(z.object({ version: z.int(), kind: nameSchema, name: textSchema }))
      .max(NAMES_MAX)
      .optional(),
    indexes: z.array(textSchema).max(NAMES_MAX).default([]),
  }),
};

/** Parses and validates an application's answer. Throws Stopped if its shape is wrong. */
export function parseGuestResponse<K extends keyof typeof RESPONSE_SCHEMAS>(
  kind: K,
  result: string,
): z.output<(typeof RESPONSE_SCHEMAS)[K]> {
  const read =
    kind === "described" && result.length > DESCRIPTION_MAX
      ? undefined
      : RESPONSE_SCHEMAS[kind].safeParse(parseGuestJson(result));
  if (read?.success !== true) throw createRuntimeFaultError("the answer of the application has a wrong shape");
  return read.data as z.output<(typeof RESPONSE_SCHEMAS)[K]>;
}

/** Returns the result in an application's answer, or throws the error in it. */
export function unwrapGuestResponse(answer: string): string {
  if (answer.startsWith("+")) return answer.slice(1);
  const { name, message, stack, code } = parseGuestResponse("error", answer.slice(1));
  const isFailure = name === "TransactionFailed" && code !== undefined;
  // Skip capturing the host's stack trace, which is slow and is replaced by the application's.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  const error = isFailure ? new TransactionFailed(code, message) : Object.assign(new Error(message), { name, code });
  Error.stackTraceLimit = stackTraceLimit;
  error.stack = `${name}: ${message}\n${stack}`.trimEnd();
  throw error;
}

/** Throws Stopped unless a text is the receipt of a successful transaction. */
export function requireSuccessReceipt(receipt: string): void {
  if (receipt === PLAIN_SUCCESS) return;
  if (Buffer.byteLength(receipt) > RECEIPT_MAX_BYTES) throw createRuntimeFaultError("the receipt is too large");
  const {
    ok,
    result: _,
    events = [],
    ...others
  } = Object(parseGuestJson(receipt)) as Readonly<Record<string, unknown>>;
  if (ok !== true || Object.keys(others).length > 0 || !Array.isArray(events) || !events.every(readSingleKeyObject))
    throw createRuntimeFaultError("the receipt has a wrong shape");
}
