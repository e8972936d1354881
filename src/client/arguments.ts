/**
 * Validates arguments that are never sent to a node. An invalid argument could otherwise throw in a timer or a shared
 * request, or make a stream skip elements. All functions throw ClientError INVALID_ARGUMENT.
 */
import { fromBase64Url } from "../../base/base64url.ts";
import { isValidKey, KEY_RULE } from "../../chain/outcomes/keyedCalls.ts";
import { createArgumentError } from "./errors.ts";
import { isHexId, isObject, isText } from "../../base/jsonGuards.ts";

/** Validation rule for an option. `convert` runs before the check, and returns undefined to select the default. */
type OptionRule = readonly [
  expected: string,
  accepts: (value: unknown) => boolean,
  convert?: (value: unknown) => unknown,
];

const isFunction = (value: unknown): boolean => typeof value === "function";
const isNumber = (value: unknown): boolean => typeof value === "number" && !Number.isNaN(value);
const isRecord = (value: unknown): value is object => Object.prototype.toString.call(value) === "[object Object]";
const isFilterValue = (value: unknown): boolean =>
  value === undefined || value === null || isText(value) || typeof value === "boolean" || Number.isFinite(value);

/**
 * Converts a string or bigint to a number, because environment variables and databases supply numbers in these forms.
 */
function coerceToNumber(value: unknown): unknown {
  if (value === "") return undefined;
  return isText(value) || typeof value === "bigint" ? Number(value) : value;
}

const NUMBER_RULE: OptionRule = ["a number", isNumber, coerceToNumber];
/** Rule for an optional numeric limit. NaN, which `Number(undefined)` produces, means no limit. */
const BOUND_RULE: OptionRule = [
  "a number",
  isNumber,
  (value) => (Number.isNaN(value) ? undefined : coerceToNumber(value)),
];
const FUNCTION_RULE: OptionRule = ["a function", isFunction, (value) => value || undefined];
const TEXT_RULE: OptionRule = ["a string", (value) => isText(value) && value.isWellFormed()];

const CALL_RULES: Readonly<Record<string, OptionRule>> = {
  timeoutMs: NUMBER_RULE,
  giveUpMs: NUMBER_RULE,
  maxBytes: BOUND_RULE,
  minHeight: BOUND_RULE,
  refreshMs: BOUND_RULE,
  expiresInMs: [
    "a whole number",
    (value) => Number.isInteger(value) && Math.abs(value as number) < 1e12,
    coerceToNumber,
  ],
  idempotencyKey: [KEY_RULE, isValidKey],
  wait: [
    "accepted, included or irreversible",
    (value) => ["accepted", "included", "irreversible"].includes(value as string),
  ],
  signal: ["an AbortSignal", (value) => isObject(value) && isFunction(value["addEventListener"])],
  signer: [
    "a signer, such as await newSigner()",
    (value) => isObject(value) && isHexId(value["publicKey"]) && isFunction(value["sign"]),
    (value) => value || undefined,
  ],
  platform: [
    "an object",
    isObject,
    (value) => Object.fromEntries(Object.entries(value as object).filter(([, member]) => member !== undefined)),
  ],
  onError: FUNCTION_RULE,
  onRefusal: FUNCTION_RULE,
  onStale: FUNCTION_RULE,
  onWarning: FUNCTION_RULE,
};

const STREAM_RULES: Readonly<Record<string, OptionRule>> = {
  ...CALL_RULES,
  name: ["the name of one event", (value) => isText(value) && /^\w+$/.test(value)],
  where: [
    "an object of strings, numbers and booleans",
    (value) => isRecord(value) && Object.values(value).every(isFilterValue),
  ],
  topic: ["base64url", (value) => isText(value) && fromBase64Url(value) !== undefined],
  chainId: TEXT_RULE,
  onCursor: FUNCTION_RULE,
};

/** Option names that users may mistake for `from` or `after`. */
const MISNAMED_START_OPTIONS =
  /^(?:from|after|start|since|last)?_?(?:cursor|height|block|position|offset|eventId|at)?$/i;

export function throwInvalidArgument(name: string, expected: string): never {
  throw createArgumentError(`${name}: must be ${expected}`);
}

/**
 * Validates and converts options, and replaces null by undefined. A value that is not an object counts as no options,
 * because `ids.map(app.query.get)` passes an index.
 */
export function checkKeyedOptions<T extends object>(options: T, rules = CALL_RULES): T {
  if (!isObject(options)) return {} as T;
  let checked: T = options;
  for (const name in options) {
    const given: unknown = options[name];
    if (given === undefined) continue;
    if (!Object.hasOwn(rules, name)) {
      if (/^idempoten/i.test(name)) throwInvalidArgument(name, "spelled idempotencyKey");
      continue;
    }
    const [expected, accepts, convert = () => given] = rules[name] as OptionRule;
    // A key that is missing in the caller's database must not turn the protection off.
    const value = given === null && name !== "idempotencyKey" ? undefined : convert(given);
    if (value !== undefined && !accepts(value)) throwInvalidArgument(name, expected);
    if (value !== given) checked = { ...checked, [name]: value };
  }
  return checked;
}

/** Validates the options of a read or of a client, among which an idempotency key would have no effect. */
export function checkOptions<T extends object>(options: T, rules = CALL_RULES): T {
  const checked = checkKeyedOptions(options, rules);
  if ((checked as { readonly idempotencyKey?: string }).idempotencyKey !== undefined) throw refuseOption(KEY_OPTION);
  return checked;
}

const KEY_OPTION = "idempotencyKey";
export const SUBMIT_OPTIONS = ["wait", "timeoutMs", "expiresInMs", "signal", "onRefusal"] as const;
export const KEYED_OPTIONS = [...SUBMIT_OPTIONS, KEY_OPTION] as const;

/** Validates the options of a call that writes. An unknown one is refused, because it may be meant to protect the call. */
export function checkCallOptions<T extends object>(options: T, known: readonly string[]): T {
  if (!isObject(options) && (options as unknown) !== null)
    throwInvalidArgument("the options of a call", `an object, such as { ${KEY_OPTION}: "order 7" }. Nothing was sent`);
  const checked = checkKeyedOptions(options);
  for (const name in checked) if (checked[name] !== undefined && !known.includes(name)) throw refuseOption(name);
  return checked;
}

export function refuseOption(name: string): Error {
  const why =
    name === KEY_OPTION
      ? "it has no effect here; give it to each call of submit, outcome or prepare of client.for(...)"
      : `a call has no such option; it has ${KEYED_OPTIONS.join(", ")}`;
  return createArgumentError(`${name}: ${why}. Nothing was sent`);
}

/**
 * Validates the options of a stream. A misnamed start option is an error, because the stream would silently begin at
 * the newest block.
 */
export function checkStreamOptions<T extends { readonly after?: unknown; readonly from?: unknown }>(options: T): T {
  const start = "{ from: height } or { after: cursor }";
  if (!isRecord(options)) throwInvalidArgument("the options of a stream", `an object, such as ${start}`);
  const unknown = Object.keys(options).find(
    (name) => name !== "from" && name !== "after" && MISNAMED_START_OPTIONS.test(name),
  );
  if (unknown !== undefined && options.after === undefined && options.from === undefined)
    throw createArgumentError(`${unknown}: a stream has no such option; its start is ${start}`);
  return checkOptions(options, STREAM_RULES);
}

/** Opens a stream immediately, but defers an error from opening to the first read, like all other stream errors. */
export function deferErrorsToFirstRead<T>(
  open: () => AsyncGenerator<T, void, undefined>,
): AsyncGenerator<T, void, undefined> {
  try {
    return open();
  } catch (error) {
    return (async function* () {
      yield await Promise.reject<T>(error);
    })();
  }
}
