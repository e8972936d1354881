/**
 * Describes transactions in words. Key-value operations become sentences, and other operations are shown by name with
 * their first input fields.
 */
import { changeText } from "../application/producerChangeJson.ts";
import {
  describeMissedApprovals,
  describeSigners,
  type RequestStep,
  requestStepsOf,
  stepText,
} from "../application/requestSteps.ts";
import { describeBytes } from "../application/shownJson.ts";
import { hadEffect, isObject } from "../client/shape.ts";
import { isBytesJson } from "../client/stream/watch.ts";
import type { BytesJson } from "../kv/kvJson.ts";
import { addressOf } from "./address.ts";
import type { ShownContent } from "./answers.ts";
import { shortValue } from "./application/values.ts";
import { blockLink, blockOfVersion, type Child, element, link, nameText, shortId, userText, cutText } from "./dom.ts";

interface KeyOperation {
  readonly kind: "put" | "delete" | "compareAndSet";
  readonly key: BytesJson;
  readonly value?: BytesJson;
  readonly expectedVersion?: number | "genesis";
}

/** Length of a text, and number of operations and of fields, that are shown. */
const TEXT_SHOWN = 200;
const OPERATIONS_SHOWN = 3;
const FIELDS_SHOWN = 4;

export type Content = Pick<ShownContent, "payload"> &
  Partial<Pick<ShownContent, "producerChange" | "undecoded">> & { readonly operations?: readonly unknown[] };

/** The present status of requests, by their ids. */
export type Statuses = ReadonlyMap<string, RequestStep["status"]>;

/**
 * Renders the headline of a transaction. It is green only for a successful, irreversible change.
 * @param who names the author
 * @param statuses of the requests that the transaction has left waiting
 */
export function headline(
  content: Content,
  receipt: unknown,
  isFinal: boolean,
  who?: Child,
  statuses?: Statuses,
): HTMLElement[] {
  const effect = hadEffect(receipt);
  if (effect === false)
    return [
      element(
        "h2",
        "outcome",
        ...(who === undefined ? ["The transaction"] : ["The transaction of ", who]),
        " changed nothing: ",
        ...reasonOf(content, receipt),
      ),
    ];
  if (receipt === undefined && isFinal) {
    const why = "This node has no receipts for the block. Use a node that has all blocks. The transaction requested:";
    return [
      element("h2", "outcome", "The result is not available on this node"),
      element("p", "", why),
      ...operationLines(content),
    ];
  }
  const steps = requestStepsOf(receipt);
  const missed = describeMissedApprovals(receipt);
  if (missed.length > 0)
    return [
      element("h2", "outcome bad", `${missed.length} of the approvals changed nothing`),
      element("p", "", ...shortened(missed, (line) => [userText(line)])),
      element("p", "", ...shortened(steps, stepInList)),
    ];
  if (steps.length > 0) return requestHeadline(content, steps, isFinal, who, statuses);
  const [first, ...others] = effectSentences(content, who);
  const kind = effect === true && isFinal ? "outcome good" : "outcome";
  return [element("h2", kind, ...(first?.childNodes ?? [])), ...others.map((other) => element("p", kind, other))];
}

/**
 * Renders the headline of a transaction that opened, approved or ended approval requests, whose operations may not have
 * run.
 */
function requestHeadline(
  content: Content,
  steps: readonly RequestStep[],
  isFinal: boolean,
  who?: Child,
  statuses?: Statuses,
): HTMLElement[] {
  const ordered = [...steps].sort((a, b) => RANKS.indexOf(b.status) - RANKS.indexOf(a.status));
  const [{ status, request }] = ordered as [RequestStep];
  const sent = element(
    "p",
    "",
    ...(who === undefined ? ["Submitted:"] : [who, " submitted:"]),
    ...operationLines(content),
  );
  const sentences = shortened(ordered, (step) => {
    const since = statuses?.get(step.request) ?? "waiting";
    if (step.status !== "waiting" || since === "waiting") return stepSentence(step);
    return [element("strong", "", step.operation), ` was only requested here${SINCE_TEXTS[since]}`];
  });
  // A transaction that changes an account succeeds even if it voids requests as a side effect.
  const isInPassing = status === "void" || status === "expired";
  const [first, ...others] = isInPassing ? [...effectSentences(content, who), ...sentences] : sentences;
  const willNotRun = isDropped(statuses?.get(request) ?? status);
  const kind =
    isFinal && (isInPassing || status === "executed") ? "outcome good" : willNotRun ? "outcome bad" : "outcome";
  const lines = [element("h2", kind, ...(first?.childNodes ?? [])), ...others.map((other) => element("p", "", other))];
  return isInPassing ? lines : [...lines, sent];
}

/** Request statuses in ascending priority for the headline. */
const RANKS: readonly RequestStep["status"][] = ["withdrawn", "declined", "executed", "waiting"];

/** Suffix that describes the current status of a request which a transaction left waiting. */
export const SINCE_TEXTS: Readonly<Record<RequestStep["status"], string>> = {
  waiting: ", and still waits for approval",
  executed: ", and was executed later",
  declined: ", and was declined later",
  withdrawn: ", and was withdrawn later",
  expired: ", and has expired",
  void: ", and has become void",
};

/** Whether a request has ended without running its operation. */
export function isDropped(status: unknown): boolean {
  return status !== "waiting" && status !== "executed";
}

/**
 * Renders a request's step in a list. A waiting request may have ended since, so `tellSinceThen` fills in its current
 * status.
 */
function stepInList(step: RequestStep): Child[] {
  if (step.status !== "waiting") return [...stepSentence(step), ...listSigners(step)];
  const since = element("span", "");
  since.dataset["request"] = step.request;
  return [element("strong", "", step.operation), " was only requested here", since];
}

/** Names the accounts that have approved and declined a request, or the operation behind a version. */
export function listSigners(record: unknown): HTMLElement[] {
  return describeSigners(record).map((line) => element("div", "faint", nameText(line)));
}

function stepSentence(step: RequestStep): Child[] {
  const input = step.status === "waiting" ? undefined : step.input;
  const [name, , ...fields] = namedValue({ [step.operation]: input }, "");
  return [step.status === "waiting" ? "Waiting: " : "", name as Child, " ", nameText(stepText(step)), ...fields];
}

/** Renders a transaction's effects as sentences: "`invoice/2026-117` was set to `paid`". */
function effectSentences({ operations, producerChange, payload, undecoded }: Content, who?: Child): HTMLElement[] {
  if (producerChange !== undefined)
    return [element("span", "", "A committed change sets ", nameText(changeText(producerChange)))];
  if (!Array.isArray(operations))
    return [element("span", "", userText(describeBytes(payload, undecoded), TEXT_SHOWN), " was recorded")];
  return shortened(operations, (operation) => {
    const kv = keyOperationOf(operation);
    if (kv === undefined && who === undefined) return namedValue(operation, " was executed");
    if (kv === undefined)
      return [who instanceof Node ? who.cloneNode(true) : (who ?? ""), " ran ", ...namedValue(operation, "")];
    if (kv.kind === "delete") return [keyLink(kv.key), " was deleted"];
    return [keyLink(kv.key), " was set to ", userText(textOf(kv.value ?? ""), TEXT_SHOWN)];
  });
}

/** Says why a transaction changed nothing: "`invoice/2026-117` had been written since, in block 12". */
function reasonOf({ operations }: Content, receipt: unknown): Child[] {
  const { code, message, applicationCode, failedOperation, version } = receipt as Failure;
  if (message !== undefined)
    return [userText(applicationCode === undefined ? message : message.slice(applicationCode.length + 2))];
  const failed = Array.isArray(operations) ? keyOperationOf(operations[failedOperation ?? 0]) : undefined;
  if (failed === undefined) return [code === undefined ? "its condition did not hold" : `it was refused (${code})`];
  const key = keyLink(failed.key);
  if (failed.expectedVersion === 0) return [key, " already existed"];
  if (version === 0) return [key, " no longer existed"];
  const block = blockOfVersion(version ?? 0);
  if (block === 0) return [key, " had been written since"];
  return [key, " had been written since, in ", blockLink(block, `block ${block}`)];
}

/** The key that a transaction wrote or deleted. Undefined if it has several operations, or is of another application. */
export function onlyKey({ operations }: Content): Pick<KeyOperation, "kind" | "key"> | undefined {
  return Array.isArray(operations) && operations.length === 1 ? keyOperationOf(operations[0]) : undefined;
}

/** Renders the events in the receipt of an application: "opened: id `a`". */
export function eventLines(receipt: unknown): HTMLElement[] {
  const events = isObject(receipt) ? receipt["events"] : undefined;
  return Array.isArray(events) ? shortened(events, (event) => namedValue(event, "")) : [];
}

/**
 * Describes a transaction in a row of a table, and why it changed nothing if it did not.
 * @param receipt of the transaction
 * @param key limits the description to operations on this key, and leaves out its name
 */
export function operationsText(content: ShownContent, receipt: unknown, key?: string): HTMLElement {
  const failure =
    hadEffect(receipt) === false ? [element("div", "bad", "no effect: ", ...reasonOf(content, receipt))] : [];
  const missed = shortened(describeMissedApprovals(receipt), (line) => [element("span", "bad", userText(line))]);
  const steps = shortened(requestStepsOf(receipt), stepInList);
  return element("div", "does", ...operationLines(content, key), ...failure, ...missed, ...steps);
}

/** Operations in short: "`invoice/2026-117` = `paid`". */
export function operationLines(
  { operations, producerChange, payload, undecoded }: Content,
  key?: string,
): HTMLElement[] {
  if (producerChange !== undefined) return [element("span", "", "sets ", nameText(changeText(producerChange)))];
  if (!Array.isArray(operations)) return [userText(describeBytes(payload, undecoded), TEXT_SHOWN)];
  const wanted =
    key === undefined ? operations : operations.filter((each) => textOf(keyOperationOf(each)?.key ?? "") === key);
  return shortened(wanted, (operation) => {
    const kv = keyOperationOf(operation);
    return kv === undefined ? namedValue(operation, "") : keyOperationText(kv, key !== undefined);
  });
}

/** Shows the first elements of a list, each on a line of its own, and how many more there are. */
function shortened<T>(all: readonly T[], tell: (each: T) => readonly Child[]): HTMLElement[] {
  const lines = all.slice(0, OPERATIONS_SHOWN).map((each) => element("div", "", ...tell(each)));
  const more = all.length - lines.length;
  return more > 0 ? [...lines, element("div", "faint", `and ${more} more`)] : lines;
}

function keyOperationText({ kind, key, value, expectedVersion }: KeyOperation, isWithoutKey: boolean): Child[] {
  const name = isWithoutKey ? [] : [keyLink(key)];
  if (kind === "delete") return [...name, element("span", "faint", isWithoutKey ? "deleted" : " deleted")];
  const condition =
    kind === "put" ? "" : ` if ${expectedVersion === 0 ? "it was absent" : `its version was ${expectedVersion}`}`;
  return [
    ...name,
    ...(isWithoutKey ? [] : [element("span", "faint", " = ")]),
    userText(textOf(value ?? ""), TEXT_SHOWN),
    element("span", "faint", condition),
  ];
}

/** Renders `{"open": {"id": "a", "size": 3}}` as "open: id a, size 3". */
function namedValue(operation: unknown, verb: string): Child[] {
  const [[name, value] = ["", undefined]] = isObject(operation) ? Object.entries(operation) : [];
  const fields = isObject(value) ? Object.entries(value) : value === undefined ? [] : [["", value] as const];
  const told = fields
    .slice(0, FIELDS_SHOWN)
    .flatMap(([field, of], index): Child[] => [
      element("span", "faint", `${index === 0 ? ": " : ", "}${cutText(field, TEXT_SHOWN)}${field === "" ? "" : " "}`),
      fieldText(of, field),
    ]);
  const more = fields.length > FIELDS_SHOWN ? [element("span", "faint", ", …")] : [];
  return [element("strong", "", cutText(name, TEXT_SHOWN)), verb, ...told, ...more];
}

function fieldText(value: unknown, field: string): HTMLElement {
  if (typeof value !== "string") return shortValue(value, field);
  return field === "request" && /^[0-9a-f]{64}$/.test(value) ? shortId(value) : userText(value, TEXT_SHOWN);
}

function keyOperationOf(operation: unknown): KeyOperation | undefined {
  const [[kind, value] = []] = isObject(operation) ? Object.entries(operation) : [];
  if ((kind !== "put" && kind !== "delete" && kind !== "compareAndSet") || !isObject(value)) return undefined;
  // Another application can have operations of these names, with any input.
  const { key, value: content = "", expectedVersion = 0 } = value;
  const isVersion = typeof expectedVersion === "number" || expectedVersion === "genesis";
  if (!isBytesJson(key) || !textOf(key).isWellFormed() || !isBytesJson(content) || !isVersion) return undefined;
  return { ...value, kind, key };
}

function keyLink(key: BytesJson): HTMLElement {
  return link(keyAddress(key), userText(textOf(key), TEXT_SHOWN));
}

/** Returns a key or value as text, or as base64url if it is binary. */
export function textOf(bytes: BytesJson): string {
  return typeof bytes === "string" ? bytes : bytes.base64url;
}

export function keyAddress(key: BytesJson): string {
  return typeof key === "string" ? addressOf("key", key) : addressOf("key", key.base64url, { encoding: "base64url" });
}

/** Fields of the receipts of transactions that changed nothing. */
interface Failure {
  readonly code?: string;
  readonly message?: string;
  readonly applicationCode?: string;
  readonly failedOperation?: number;
  /** Version that a compare-and-set found; 0 for an absent key. */
  readonly version?: number;
}
