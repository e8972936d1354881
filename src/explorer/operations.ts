/**
 * Describes transactions in words. Key-value operations become sentences, and other operations are shown by name with
 * their first input fields.
 */
import { describeProducerChange } from "../application/producerChangeJson.ts";
import {
  describeEnding,
  describeFailedApprovals,
  listRequestIds,
  type RequestState,
  describeApproversAndDecliners,
  type RequestStep,
  requestStepsOf,
  describeRequestStep,
} from "../application/approvalRequestSteps.ts";
import { describeRequestCall } from "../application/requestCallText.ts";
import { describeBytes } from "../application/displayJson.ts";
import { IDEMPOTENCY_KEY, isValidKey } from "../../chain/outcomes/keyedCalls.ts";
import { isObject } from "../../base/jsonGuards.ts";
import { isBytesJson } from "../client/stream/kvWatch.ts";
import type { BytesJson } from "../kv/kvJson.ts";
import { buildPageRoute } from "./pageRoutes.ts";
import type { TransactionBody } from "./nodeApi.ts";
import { renderShortValue } from "./application/values.ts";
import {
  renderBlockLink,
  versionToHeight,
  type Child,
  createElement,
  renderLink,
  renderUntrustedName,
  renderShortId,
  renderUserText,
  truncateText,
} from "./dom.ts";
import { isSuccessReceipt } from "../client/receiptJson.ts";

interface KeyOperation {
  readonly kind: "put" | "delete" | "compareAndSet";
  readonly key: BytesJson;
  readonly value?: BytesJson;
  readonly expectedVersion?: number | "genesis";
}

/** Display limits: characters of a text, operations of a transaction, and fields of an operation. */
const TEXT_MAX_LENGTH = 200;
const OPERATIONS_SHOWN = 3;
const FIELDS_SHOWN = 4;

export type OperationContent = Pick<TransactionBody, "payload"> &
  Partial<Pick<TransactionBody, "producerChange" | "undecoded">> & { readonly operations?: readonly unknown[] };

/** The present state of each approval request, by request id. */
export type RequestStates = ReadonlyMap<string, RequestState>;

/**
 * Renders the headline of a transaction. It is green only for a successful, irreversible change.
 * @param who the author's name or link
 * @param states present states of the approval requests that the transaction left waiting
 */
export function renderTransactionHeadline(
  content: OperationContent,
  receipt: unknown,
  isFinal: boolean,
  who?: Child,
  states?: RequestStates,
): HTMLElement[] {
  const effect = isSuccessReceipt(receipt);
  if (effect === false)
    return [
      createElement(
        "h2",
        "outcome",
        ...(who === undefined ? ["The transaction"] : ["The transaction of ", who]),
        " changed nothing: ",
        ...renderFailureReason(content, receipt),
      ),
    ];
  if (receipt === undefined && isFinal) {
    const why = "This node has no receipts for the block. Use a node that has all blocks. The transaction requested:";
    return [
      createElement("h2", "outcome", "The result is not available on this node"),
      createElement("p", "", why),
      ...renderOperationLines(content),
    ];
  }
  const steps = requestStepsOf(receipt);
  const missed = describeFailedApprovals(receipt);
  if (missed.length > 0)
    return [
      createElement("h2", "outcome bad", `${missed.length} of the approvals did not count`),
      createElement("p", "", ...renderTruncatedList(missed, (line) => [renderUserText(line)])),
      createElement("p", "", ...renderTruncatedList(steps, renderRequestStepInList)),
    ];
  if (steps.length > 0) return renderApprovalHeadline(content, steps, isFinal, who, states);
  const [first, ...others] = renderTransactionEffects(content, who);
  const kind = effect === true && isFinal ? "outcome good" : "outcome";
  return [
    createElement("h2", kind, ...(first?.childNodes ?? [])),
    ...others.map((other) => createElement("p", kind, other)),
  ];
}

/**
 * Renders the headline of a transaction that opened, approved or ended approval requests, whose operations may not have
 * run.
 */
function renderApprovalHeadline(
  content: OperationContent,
  steps: readonly RequestStep[],
  isFinal: boolean,
  who?: Child,
  states?: RequestStates,
): HTMLElement[] {
  const ordered = [...steps].sort((a, b) => STATUS_PRIORITY.indexOf(b.status) - STATUS_PRIORITY.indexOf(a.status));
  const [{ status, request }] = ordered as [RequestStep];
  const sent = createElement(
    "p",
    "",
    ...(who === undefined ? ["Submitted:"] : [who, " submitted:"]),
    ...renderOperationLines(content),
  );
  const sentences = renderTruncatedList(ordered, (step) => {
    const since = states?.get(step.request);
    if (step.status !== "waiting" || since?.status === "waiting") return renderRequestStepSentence(step);
    const later = since === undefined ? "" : `, and ${describeLaterState(since)}`;
    return [createElement("strong", "", step.operation), " was only requested here", renderUntrustedName(later)];
  });
  // A transaction only voids or expires approval requests as a side effect, so the headline then shows its own effects
  // instead.
  const isInPassing = status === "void" || status === "expired";
  const [first, ...others] = isInPassing ? [...renderTransactionEffects(content, who), ...sentences] : sentences;
  const willNotRun = hasRequestEndedUnexecuted(states?.get(request)?.status ?? status);
  const kind =
    isFinal && (isInPassing || status === "executed") ? "outcome good" : willNotRun ? "outcome bad" : "outcome";
  const lines = [
    createElement("h2", kind, ...(first?.childNodes ?? [])),
    ...others.map((other) => createElement("p", "", other)),
  ];
  return isInPassing ? lines : [...lines, sent];
}

/** Approval request statuses in ascending priority. The request with the highest priority provides the headline. */
const STATUS_PRIORITY: readonly RequestStep["status"][] = ["withdrawn", "declined", "executed", "waiting"];

/** Says what has become of a request after a transaction: "was declined". */
export function describeLaterState(state: RequestState): string {
  if (state.status !== "waiting") return state.status === "executed" ? "was executed later" : describeEnding(state);
  return state.blockedBy === undefined ? "still waits for approval" : `is blocked by ${state.blockedBy}`;
}

/** Whether an approval request has ended without running its operation. */
export function hasRequestEndedUnexecuted(status: unknown): boolean {
  return status !== "waiting" && status !== "executed";
}

/**
 * Renders what a transaction did to an approval request, for a list. A request left waiting may have ended since, so
 * `addCurrentRequestStatuses` fills in its current status.
 */
function renderRequestStepInList(step: RequestStep): Child[] {
  if (step.status !== "waiting") return [...renderRequestStepSentence(step), ...renderRequestSigners(step)];
  return [
    createElement("strong", "", step.operation),
    " was only requested here",
    renderLaterState(step.request, ", and"),
  ];
}

/** Makes the place in which `addCurrentRequestStatuses` says, after `lead`, what has become of a request. */
function renderLaterState(request: string, lead: string): HTMLElement {
  const place = createElement("span", "");
  Object.assign(place.dataset, { request, lead });
  return place;
}

/**
 * Renders the "approved by" and "declined by" lines of an approval request, or of an entry version that such a request
 * wrote.
 */
export function renderRequestSigners(record: unknown): HTMLElement[] {
  return describeApproversAndDecliners(record).map((line) => createElement("div", "faint", renderUntrustedName(line)));
}

function renderRequestStepSentence(step: RequestStep): Child[] {
  const input = step.status === "waiting" ? undefined : step.input;
  const [name, , ...fields] = renderNameAndFields({ [step.operation]: input }, "");
  return [
    step.status === "waiting" ? "Waiting: " : "",
    name as Child,
    " ",
    renderUntrustedName(describeRequestStep(step)),
    ...fields,
  ];
}

/** Renders a transaction's effects as sentences: "`invoice/2026-117` was set to `paid`". */
function renderTransactionEffects(
  { operations, producerChange, payload, undecoded }: OperationContent,
  who?: Child,
): HTMLElement[] {
  if (producerChange !== undefined)
    return [
      createElement(
        "span",
        "",
        "A committed change sets ",
        renderUntrustedName(describeProducerChange(producerChange)),
      ),
    ];
  if (!Array.isArray(operations))
    return [
      createElement("span", "", renderUserText(describeBytes(payload, undecoded), TEXT_MAX_LENGTH), " was recorded"),
    ];
  return renderOperations(operations, (operation) => {
    const kv = parseKeyOperation(operation);
    const purpose = describeRequestCall(operation);
    if (purpose !== undefined) return ["The chain ran its call to ", renderUntrustedName(purpose)];
    if (kv === undefined && who === undefined) return renderNameAndFields(operation, " was executed");
    if (kv === undefined)
      return [who instanceof Node ? who.cloneNode(true) : (who ?? ""), " ran ", ...renderNameAndFields(operation, "")];
    if (kv.kind === "delete") return [renderKeyLink(kv.key), " was deleted"];
    return [renderKeyLink(kv.key), " was set to ", renderUserText(toDisplayText(kv.value ?? ""), TEXT_MAX_LENGTH)];
  });
}

/** Says why a transaction changed nothing: "`invoice/2026-117` had been written since, in block 12". */
function renderFailureReason({ operations }: OperationContent, receipt: unknown): Child[] {
  const { code, message, applicationCode, failedOperation, version } = receipt as FailureReceipt;
  if (message !== undefined)
    return [renderUserText(applicationCode === undefined ? message : message.slice(applicationCode.length + 2))];
  const failed = Array.isArray(operations) ? parseKeyOperation(operations[failedOperation ?? 0]) : undefined;
  if (failed === undefined) return [code === undefined ? "its condition did not hold" : `it was refused (${code})`];
  const key = renderKeyLink(failed.key);
  if (failed.expectedVersion === 0) return [key, " already existed"];
  if (version === 0) return [key, " no longer existed"];
  const block = versionToHeight(version ?? 0);
  if (block === 0) return [key, " had been written since"];
  return [key, " had been written since, in ", renderBlockLink(block, `block ${block}`)];
}

/** Returns the key that a transaction wrote or deleted; undefined unless it has exactly one key-value operation. */
export function findSingleKeyOperation({
  operations,
}: OperationContent): Pick<KeyOperation, "kind" | "key"> | undefined {
  return Array.isArray(operations) && operations.length === 1 ? parseKeyOperation(operations[0]) : undefined;
}

/** Renders the events in the receipt of an application: "opened: id `a`". */
export function renderEvents(receipt: unknown): HTMLElement[] {
  const events = isObject(receipt) ? receipt["events"] : undefined;
  return Array.isArray(events) ? renderTruncatedList(events, (event) => renderNameAndFields(event, "")) : [];
}

/**
 * Renders a transaction's table cell: its operations and, if it failed, the reason.
 * @param receipt the transaction's receipt
 * @param key if given, only operations on this key are shown, without the key's name
 */
export function renderOperationsCell(content: TransactionBody, receipt: unknown, key?: string): HTMLElement {
  const failure =
    isSuccessReceipt(receipt) === false
      ? [createElement("div", "bad", "no effect: ", ...renderFailureReason(content, receipt))]
      : [];
  const missed = renderTruncatedList(describeFailedApprovals(receipt), (line) => [
    createElement("span", "bad", renderUserText(line)),
  ]);
  const own = requestStepsOf(receipt);
  const steps = renderTruncatedList(listRequestIds(receipt, content.operations), (request) => {
    const step = own.findLast((each) => each.request === request);
    return step === undefined ? [renderLaterState(request, "its request")] : renderRequestStepInList(step);
  });
  return createElement("div", "does", ...renderOperationLines(content, key), ...failure, ...missed, ...steps);
}

/** Renders one short line per operation: "`invoice/2026-117` = `paid`". */
export function renderOperationLines(
  { operations, producerChange, payload, undecoded }: OperationContent,
  key?: string,
): HTMLElement[] {
  if (producerChange !== undefined)
    return [createElement("span", "", "sets ", renderUntrustedName(describeProducerChange(producerChange)))];
  if (!Array.isArray(operations)) return [renderUserText(describeBytes(payload, undecoded), TEXT_MAX_LENGTH)];
  const wanted =
    key === undefined
      ? operations
      : operations.filter((each) => toDisplayText(parseKeyOperation(each)?.key ?? "") === key);
  return renderOperations(wanted, (operation) => {
    const kv = parseKeyOperation(operation);
    const purpose = describeRequestCall(operation);
    if (purpose !== undefined) return [renderUntrustedName(purpose)];
    return kv === undefined ? renderNameAndFields(operation, "") : renderKeyOperation(kv, key !== undefined);
  });
}

/** Shows the operations of a transaction. Its idempotency key is no operation, and follows them as a note. */
function renderOperations(all: readonly unknown[], tell: (each: unknown) => readonly Child[]): HTMLElement[] {
  const last = all.length > 1 ? all.at(-1) : undefined;
  const key = isObject(last) ? last[IDEMPOTENCY_KEY] : undefined;
  if (!isValidKey(key)) return renderTruncatedList(all, tell);
  const note = createElement("div", "faint", "with the idempotency key ", renderUserText(key, TEXT_MAX_LENGTH));
  return [...renderTruncatedList(all.slice(0, -1), tell), note];
}

/** Shows the first elements of a list, each on a line of its own, and how many more there are. */
function renderTruncatedList<T>(all: readonly T[], tell: (each: T) => readonly Child[]): HTMLElement[] {
  const lines = all.slice(0, OPERATIONS_SHOWN).map((each) => createElement("div", "", ...tell(each)));
  const more = all.length - lines.length;
  return more > 0 ? [...lines, createElement("div", "faint", `and ${more} more`)] : lines;
}

function renderKeyOperation({ kind, key, value, expectedVersion }: KeyOperation, isWithoutKey: boolean): Child[] {
  const name = isWithoutKey ? [] : [renderKeyLink(key)];
  if (kind === "delete") return [...name, createElement("span", "faint", isWithoutKey ? "deleted" : " deleted")];
  const condition =
    kind === "put" ? "" : ` if ${expectedVersion === 0 ? "it was absent" : `its version was ${expectedVersion}`}`;
  return [
    ...name,
    ...(isWithoutKey ? [] : [createElement("span", "faint", " = ")]),
    renderUserText(toDisplayText(value ?? ""), TEXT_MAX_LENGTH),
    createElement("span", "faint", condition),
  ];
}

/** Renders `{"open": {"id": "a", "size": 3}}` as "open: id a, size 3". */
function renderNameAndFields(operation: unknown, verb: string): Child[] {
  const [[name, value] = ["", undefined]] = isObject(operation) ? Object.entries(operation) : [];
  const fields = isObject(value) ? Object.entries(value) : value === undefined ? [] : [["", value] as const];
  const told = fields
    .slice(0, FIELDS_SHOWN)
    .flatMap(([field, of], index): Child[] => [
      createElement(
        "span",
        "faint",
        `${index === 0 ? ": " : ", "}${truncateText(field, TEXT_MAX_LENGTH)}${field === "" ? "" : " "}`,
      ),
      renderField(of, field),
    ]);
  const more = fields.length > FIELDS_SHOWN ? [createElement("span", "faint", ", …")] : [];
  return [createElement("strong", "", truncateText(name, TEXT_MAX_LENGTH)), verb, ...told, ...more];
}

function renderField(value: unknown, field: string): HTMLElement {
  if (typeof value !== "string") return renderShortValue(value, field);
  return field === "request" && /^[0-9a-f]{64}$/.test(value)
    ? renderShortId(value)
    : renderUserText(value, TEXT_MAX_LENGTH);
}

function parseKeyOperation(operation: unknown): KeyOperation | undefined {
  const [[kind, value] = []] = isObject(operation) ? Object.entries(operation) : [];
  if ((kind !== "put" && kind !== "delete" && kind !== "compareAndSet") || !isObject(value)) return undefined;
  // A custom application may use the same operation names with any input, so validate the input's shape.
  const { key, value: content = "", expectedVersion = 0 } = value;
  const isVersion = typeof expectedVersion === "number" || expectedVersion === "genesis";
  if (!isBytesJson(key) || !toDisplayText(key).isWellFormed() || !isBytesJson(content) || !isVersion) return undefined;
  return { ...value, kind, key };
}

function renderKeyLink(key: BytesJson): HTMLElement {
  return renderLink(buildKeyRoute(key), renderUserText(toDisplayText(key), TEXT_MAX_LENGTH));
}

/** Returns a key or value as text, or as base64url if it is binary. */
export function toDisplayText(bytes: BytesJson): string {
  return typeof bytes === "string" ? bytes : bytes.base64url;
}

export function buildKeyRoute(key: BytesJson): string {
  return typeof key === "string"
    ? buildPageRoute("key", key)
    : buildPageRoute("key", key.base64url, { encoding: "base64url" });
}

/** Fields of a failed transaction's receipt. */
interface FailureReceipt {
  readonly code?: string;
  readonly message?: string;
  readonly applicationCode?: string;
  readonly failedOperation?: number;
  /** The key's actual version when a compare-and-set failed; 0 for an absent key. */
  readonly version?: number;
}
