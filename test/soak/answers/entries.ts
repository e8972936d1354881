/** The ways in which a program makes a call, one row each. Each reads its answer as the manual tells a user to. */
import { execFile } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { toHex } from "../../../base/bytes.ts";
import type { CairnClient, ClientError, Outcome, PreparedTransaction, Signer } from "../../../src/client/index.ts";
import type { Unknown } from "../../../src/client/submit/outcome.ts";
import { killOnExit } from "../../../tools/network/processes.ts";
import type { Batch } from "./batch.ts";
import type { Chain } from "./chain.ts";
import { postToGateway } from "./gateway.ts";
import { type Answer, type Call, readRefusal } from "./history.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

export interface OwnFields {
  readonly nonce: string;
  readonly expiresAt: number;
}

/** A call as its program makes it. */
export interface Request {
  readonly chain: Chain;
  readonly client: CairnClient;
  readonly urls: readonly string[];
  readonly signer: Signer;
  /** True if the signer does not answer. */
  readonly isSignerSilent: boolean;
  readonly operation: string;
  readonly input: Readonly<Record<string, unknown>>;
  readonly call: Pick<Call, "order" | "key" | "signer" | "limitMs" | "limitedBy" | "expiresInMs">;
  /** A program that chooses the nonce keeps these fields instead of the bytes. */
  readonly own: OwnFields | undefined;
  readonly batch: Batch<Outcome | Unknown>;
  /** Preparing and submitting are two calls, each with its own time limit. This marks the start of the second. */
  readonly onSubmit: () => void;
  /** Returns the transaction that the program has stored for the order, or stores a new one. */
  readonly store: (prepare: () => Promise<PreparedTransaction>) => Promise<PreparedTransaction>;
}

export const ENTRIES = {
  submit,
  outcome: askOutcome,
  nonce: askOutcome,
  prepare: async (request) => {
    const prepared = await prepare(request);
    request.onSubmit();
    return readOutcome(await request.client.submit(prepared, toLimit(request)));
  },
  submitMany: async (request) => {
    const submitMany = (all: PreparedTransaction[]) => request.client.submitMany(all, toLimit(request));
    return readOutcome(await request.batch.join(prepare(request), submitMany, request.onSubmit));
  },
  approval: submit,
  command: runCommand,
  http: post,
  gateway: async ({ chain, operation, input, call }) => {
    const answer = await postToGateway(chain, operation, input, call);
    return { ...answer, result: readResult(answer.result) };
  },
} satisfies Record<string, (request: Request) => Promise<Answer>>;

export type EntryName = keyof typeof ENTRIES;

export const READS = ["read", "proven read"] as const;
export type ReadName = (typeof READS)[number];

function connect({ chain, client, signer }: Request) {
  return client.for(chain.plan.application as string, { signer, onWarning: () => undefined });
}

const toOperations = ({ operation, input, own }: Request) => ({ [operation]: input, ...own });
const onRefusal = (): void => undefined;

function toLimit({ call: { limitMs, limitedBy } }: Request) {
  if (limitedBy === "signal") return { onRefusal, signal: AbortSignal.timeout(limitMs) };
  return { onRefusal, ...(limitedBy !== "default" && { timeoutMs: limitMs }) };
}

function toOptions(request: Request) {
  const { order, key, expiresInMs } = request.call;
  return { ...toLimit(request), expiresInMs, ...(key === "signed" && { idempotencyKey: order }) };
}

async function askOutcome(request: Request): Promise<Answer> {
  return readOutcome(await connect(request).outcome(toOperations(request), toOptions(request)));
}

async function submit(request: Request): Promise<Answer> {
  if (request.chain.plan.application === "kv")
    return readOutcome(await request.client.submit(toOperations(request) as never, toOptions(request)));
  const { id, height, result, waiting } = await connect(request).submit[request.operation](
    request.input,
    toOptions(request),
  );
  const { operation } = request;
  if (/^(?:withdrawApproval|suspendAccount)$/.test(operation) || Object(result).status === "declined")
    return { told: "not done", id, height, why: operation, isOfApplication: true, endsRequest: true };
  return { id, height, ...readSuccess(result, waiting) };
}

function prepare(request: Request): Promise<PreparedTransaction> {
  // Preparing has no default time limit.
  const options = { ...toOptions(request), timeoutMs: request.call.limitMs };
  return request.store(() => connect(request).prepare(toOperations(request), options));
}

/** Reads the answer of a transaction that has succeeded. */
function readSuccess(result: unknown, waiting: unknown): Answer {
  const { status } = Object(result);
  if ((status === "waiting") !== Boolean(waiting)) return { told: "other", why: "the result contradicts waiting" };
  return { told: waiting ? "waiting" : "done", result: readResult(result) };
}

/** Shortens a result. That of an approval has the result of the approved operation inside. */
function readResult(given: unknown): unknown {
  const { status, result, serial, text } = Object(given);
  if (status === "executed") return readResult(result);
  return text === undefined ? given : { serial, size: text.length };
}

function readFailure(id: string | undefined, code: string, message: string, applicationCode?: string): Answer {
  const told = readRefusal(applicationCode ?? code);
  const isOfApplication = applicationCode !== undefined || /^(?:INVALID_INPUT|UNKNOWN_FIELD)$/.test(code);
  return { told, id, why: applicationCode ?? code, message, isOfApplication };
}

function readOutcome(outcome: Outcome | Unknown): Answer {
  return { ...readStatus(outcome), ...("chainId" in outcome && { chainId: outcome.chainId }) };
}

function readStatus(outcome: Outcome | Unknown): Answer {
  const { id, status } = outcome;
  switch (outcome.status) {
    case "irreversible": {
      const { height, index, receipt, ended } = outcome;
      if (ended) return { told: "ended", id, height, why: `REQUEST_${ended[0].status.toUpperCase()}` };
      // A transaction in a known place may have failed. Only the record of a key lacks the place.
      if (typeof receipt !== "object")
        return index >= 0
          ? { told: "unknown", id, why: "no receipt" }
          : { told: "done", id, height, lacksResult: true };
      if (!receipt.ok) return readFailure(id, receipt.code!, receipt.message!, receipt.applicationCode);
      return { id, height, ...readSuccess(receipt.result ?? receipt.version, outcome.waiting) };
    }
    case "invalid":
    case "rejected":
      return readFailure(id, outcome.code, outcome.message, outcome.applicationCode);
    case "expired":
      return readFailure(id, status, outcome.refusal?.message ?? "", outcome.refusal?.applicationCode);
    case "unknown":
      return { told: "unknown", id, why: status, message: outcome.message, isPending: outcome.pending };
    default:
      return { told: "other", id, why: status };
  }
}

export function readError({ code, details, message, stack }: ClientError): Answer {
  const { id, height, nodeCode = code, applicationCode, pending: isPending } = { ...details };
  if (code === "ALREADY_DONE") return { told: "done", why: code, id, height, lacksResult: true };
  if (code === "NOT_DONE") return readFailure(id, nodeCode, message, applicationCode);
  if (code === "OUTCOME_UNKNOWN" || code === "ABORTED") return { told: "unknown", id, why: code, message, isPending };
  const isUnsent = /^(?:UNREACHABLE|BEHIND|TIMEOUT|INVALID_ARGUMENT|REFUSED)$/.test(code);
  return { told: isUnsent ? "unsent" : "other", why: nodeCode, message: isUnsent ? message : stack };
}

/** A signing program that prints nothing, and ends after the command that has started it. */
const SILENT_SIGNER = "while kill -0 $PPID 2>/dev/null; do sleep 1; done";

function runCommand({ chain, urls, signer, isSignerSilent, operation, input, call }: Request): Promise<Answer> {
  const words = [
    ...(operation === "put" ? ["kv", "put", call.order, ""] : ["call", operation, JSON.stringify(input)]),
    ...urls.flatMap((url) => ["--url", url]),
    ...(isSignerSilent ? ["--key", signer.publicKey, "--signer", SILENT_SIGNER] : ["--key", `${call.signer}.key`]),
    ...(call.key === "signed" ? ["--idempotency-key", call.order] : []),
    `--timeout=${call.limitMs}ms`,
    "--json",
  ];
  return new Promise((resolve) => {
    const how = { cwd: chain.dir, timeout: STEP_LIMIT_MS, killSignal: "SIGKILL" } as const;
    const child = execFile(process.execPath, [chain.command, ...words], how, (error, out, err) =>
      resolve(readCommandAnswer(Number(error?.code ?? 0), out, err)),
    );
    killOnExit(child, () => child.kill("SIGKILL"));
  });
}

const STEP_LIMIT_MS = 90_000;
/** Every other answer of a command has the exit status 1. */
const EXIT_STATUSES: Partial<Record<Answer["told"], number>> = { done: 0, unknown: 3, waiting: 4 };

function readCommandAnswer(exitStatus: number, out: string, err: string): Answer {
  const printed = out.startsWith("{") ? JSON.parse(out) : {};
  const { status, error } = printed;
  if (status === undefined) {
    const message = error?.message ?? err;
    return { told: exitStatus === 1 || exitStatus === 3 ? "unsent" : "other", why: `exit ${exitStatus}`, message };
  }
  const answer = readOutcome({
    ...printed,
    ...error,
    refusal: error,
    pending: status === "pending",
    status: status === "pending" ? "unknown" : status,
  });
  const isConsistent = exitStatus === (EXIT_STATUSES[answer.told] ?? 1);
  return isConsistent ? answer : { ...answer, told: "other", why: `${status}, exit ${exitStatus}` };
}

/** Signs and posts a call as docs/guides/other-languages.md and docs/reference/http.md say. */
async function post({ chain, urls: [url], operation, input, call }: Request): Promise<Answer> {
  const signal = AbortSignal.timeout(call.limitMs);
  const key = chain.keys[call.signer as "ann"];
  const ask = async (path: string, body?: unknown, headers = {}) => {
    const how = {
      method: "POST",
      body: JSON.stringify(body),
      headers: { "content-type": "application/json", ...headers },
    };
    const answer = await fetchAsOwner(`${url}/v1/${path}`, { signal, ...(body !== undefined && how) });
    return { status: answer.status, headers: answer.headers, json: JSON.parse(await answer.text()) };
  };
  const query = async (name: string, input: unknown) => {
    const { status, json } = await ask(`query/${name}?linearizable=true`, input);
    if (status !== 200) throw new Error(`${json.error.code}: ${json.error.message}`);
    return json.result;
  };
  const sign = ({ headers }: { readonly headers: Headers }) => {
    const list = [{ [operation]: input }, { "cairn.idempotencyKey": call.order }];
    const operations = JSON.stringify(call.key === "signed" ? list : list[0]);
    const [author, nonce] = [key.publicKey, randomBytes(16).toString("hex")];
    const expiresAt = Number(headers.get("cairn-time")) + Math.min(30_000, 0.9 * Number(headers.get("cairn-lifetime")));
    const text = ["cairn/1/transactionText", headers.get("cairn-chain"), author, nonce, expiresAt, operations].join(
      "\n",
    );
    return {
      operations,
      author,
      nonce,
      expiresAt,
      signature: toHex(key.sign(createHash("sha256").update(text).digest())),
    };
  };
  try {
    const body = operation === "put" ? { put: input } : sign(await ask("operations"));
    const header = call.key === "header" ? { "idempotency-key": call.order } : {};
    const { status, json } = await ask("transactions?wait=irreversible", body, header);
    if (status === 200) return readOutcome(json);
    const { code, message, applicationCode, details } = json.error;
    if (status !== 400) return { told: "unknown", why: code, message };
    const failure = readFailure(details?.id, code, message, applicationCode);
    if (call.key !== "signed" || failure.told === "conflict") return failure;
    const use = await query("cairn.idempotencyKey", { author: key.publicKey, key: call.order });
    if (use === null) return failure;
    // The node that has refused the call for another reason may have lagged, so a program asks it again.
    if (applicationCode !== "IDEMPOTENCY_KEY_USED") return { ...failure, told: "unsent" };
    const { id, block: height = use.height, receipt } = use;
    if (receipt === undefined) return { told: "done", id, height, lacksResult: true };
    if (operation !== "grant") return { id, height, ...readSuccess(receipt.result, undefined) };
    const now = await query("cairn.request", { request: receipt.result.request });
    if (now.status === "waiting" || now.blockedBy !== undefined) return { told: "waiting", id, height };
    if (now.status !== "executed") return { told: "ended", id, height, why: `REQUEST_${now.status.toUpperCase()}` };
    return { told: "done", id, height, result: readResult(now.approval), lacksResult: now.approval === undefined };
  } catch (error) {
    return { told: "unknown", why: "no answer", message: String(error) };
  }
}
