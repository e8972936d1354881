/** Finds the holders of an organisation's documents, and sends them requests signed by one of its accounts. */
import { toBase64Url } from "../../../base/base64url.ts";
import { describeForeignResponse, isTransientStatus, parseRetryAfterMs } from "../../../base/httpSemantics.ts";
import { utf8 } from "../../../base/bytes.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { sendQuery } from "../query/query.ts";
import { formatShortMessage } from "../errors.ts";
import { findRedirectFailure, readBoundedText, type HttpCaller, REDIRECT } from "../request/httpRequest.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { backoffMs } from "../request/platform.ts";
import { TimeLimit, untilAborted } from "../request/timeLimit.ts";
import {
  type Guard,
  isNonNegativeInteger,
  isHexId,
  isObject,
  isText,
  listOf,
  objectWith,
  orNull,
  parseJson,
} from "../../../base/jsonGuards.ts";
import { parseRefusal } from "../submit/outcome.ts";
import type { Signer } from "../submit/signer.ts";
import { DocumentError, NODE_CODES, throwIfAborted } from "./errors.ts";

/** Time for which a request is retried after its first failure. */
const RETRY_WINDOW_MS = 30_000;
export const RESPONSE_TIMEOUT_MS = 60_000;
const DISCOVERY_TIMEOUT_MS = 5_000;
/**
 * Lifetime of the signature that authenticates a document request. Nodes accept five minutes; the margin allows for
 * clock drift.
 */
const SIGNATURE_TTL_MS = 240_000;
const RESPONSE_MAX_BYTES = 16 * 2 ** 20;

type Signal = AbortSignal | undefined;

interface HolderInfo {
  readonly node: string;
  readonly chainId: string;
  readonly time: number;
  readonly organisations: readonly string[];
}

export interface Holder extends HolderInfo {
  readonly entry: PooledNode;
  readonly aheadMs: number;
}

export interface HolderRequest {
  /** The path relative to `/v1/documents`. */
  readonly path: string;
  readonly scope: string;
  readonly body?: Uint8Array | string;
  readonly signal: Signal;
}

const isHolderInfo = objectWith<HolderInfo>({
  node: isHexId,
  chainId: isHexId,
  time: isNonNegativeInteger,
  organisations: listOf(isText),
});
const isAccount = orNull(objectWith<{ organisation: string }>({ organisation: isText }));

export class DocumentNodePool {
  readonly caller: HttpCaller;
  readonly #signer: Signer;
  /** The signer's organisation, cached because a key never moves to another organisation. */
  #organisation: string | undefined;
  #holder: Holder | undefined;
  /** Index of the node that discovery tries first. */
  #preferredIndex = 0;
  /** The last signed authentication header, reused because a hardware key may need a touch for each signature. */
  #cachedAccessHeader: { holder: Holder; scope: string; time: number; header: Promise<string> } | undefined;

  constructor(caller: HttpCaller, signer: Signer) {
    this.caller = caller;
    this.#signer = signer;
  }

  async query<T>(name: string, input: object, isResult: Guard<T>, signal: Signal): Promise<T> {
    const query = { name, input: JSON.stringify(input) };
    const { result } = await sendQuery(query, { linearizable: true, signal }, this.caller).catch((error: unknown) => {
      throwIfAborted(signal);
      throw new DocumentError(
        isObject(error) && error["code"] === "REFUSED" ? "REFUSED" : "UNREACHABLE",
        formatShortMessage(error),
      );
    });
    if (isResult(result)) return result;
    throw new DocumentError("REFUSED", `the application's query ${name} is not that of cairn-ledger/accounts/v2`);
  }

  async findOrganisation(signal: Signal): Promise<string> {
    const key = this.#signer.publicKey;
    this.#organisation ??= (await this.query("accountOfKey", { key }, isAccount, signal))?.organisation;
    if (this.#organisation !== undefined) return this.#organisation;
    throw new DocumentError("ACCOUNT_REQUIRED", `the key ${key} signs for no account, or its login has ended`);
  }

  /** Selects a reachable node that stores the organisation's documents, ignoring the cached choice. */
  selectNode(signal: Signal): Promise<Holder> {
    this.#holder = undefined;
    return this.retryWithFailover((holder) => Promise.resolve(holder), signal);
  }

  /**
   * Retries `work` after transient errors. @param only pins all attempts to one node; by default they fail over to
   * other nodes
   */
  async retryWithFailover<T>(work: (holder: Holder) => Promise<T>, signal: Signal, only?: Holder): Promise<T> {
    const { platform, nodes } = this.caller;
    const organisation = await this.findOrganisation(signal);
    for (let attempt = 0, deadline: number | undefined; ; attempt++) {
      let holder = only ?? this.#holder;
      try {
        throwIfAborted(signal);
        holder ??= this.#holder = await this.#discoverDocumentNode(organisation, signal);
        return await work(holder);
      } catch (error) {
        throwIfAborted(signal);
        const code = error instanceof DocumentError ? error.code : undefined;
        // These errors may mean that the node's key, clock, files or role changed since discovery, so they are retried
        // too.
        const mayBeOutdated = code === "NOT_A_HOLDER" || code === "ACCOUNT_REQUIRED" || code === "DOCUMENT_MISSING";
        if (!mayBeOutdated && code !== "UNREACHABLE" && code !== "DOCUMENTS_BEHIND") throw error;
        if (holder !== undefined) this.failOver(holder);
        deadline ??= platform.now() + RETRY_WINDOW_MS;
        if (mayBeOutdated ? attempt >= nodes.all.length : platform.now() >= deadline) throw error;
        const pauseMs = Math.min(...(only ? [only.entry] : nodes.all).map((entry) => entry.pauseMs));
        await platform.sleep(Math.max(pauseMs, backoffMs(attempt, platform)), signal);
      }
    }
  }

  /** Makes the next request go to another node that stores the organisation's documents, if there is one. */
  failOver(holder = this.#holder): void {
    if (holder !== undefined) this.#preferredIndex = this.caller.nodes.all.indexOf(holder.entry) + 1;
    this.#holder = undefined;
  }

  requestJson<T>(request: HolderRequest, isAnswer: Guard<T>, only?: Holder): Promise<T> {
    const work = async (holder: Holder): Promise<T> => {
      const connection = new AbortController();
      try {
        const response = await this.send(holder, request, connection.signal);
        const text = await this.awaitDataWithTimeout(
          holder,
          readBoundedText(response, RESPONSE_MAX_BYTES),
          request.signal,
        );
        const answer = parseJson(text ?? "");
        if (isAnswer(answer)) return answer;
        throw parseErrorResponse(holder.entry, response.status, "");
      } finally {
        connection.abort();
      }
    };
    return this.retryWithFailover(work, request.signal, only);
  }

  /**
   * Sends a request once, and throws unless it succeeds.
   * @param connection the caller aborts it to release the response
   */
  async send(holder: Holder, { path, scope, body, signal }: HolderRequest, connection: AbortSignal): Promise<Response> {
    const { entry } = holder;
    const { platform } = this.caller;
    // Another request, such as another part of the same upload, may have been told to pause.
    while (entry.pauseMs > 0 && !signal?.aborted) await platform.sleep(entry.pauseMs, signal);
    throwIfAborted(signal);
    const access = await untilAborted(this.#signAccessHeader(holder, scope), signal);
    throwIfAborted(signal);
    const headers = {
      "cairn-account": access as string,
      ...(body !== undefined && { "content-type": isText(body) ? "application/json" : "application/octet-stream" }),
    };
    const post = body !== undefined && { method: "POST", body: body as NonNullable<RequestInit["body"]> };
    const sent = entry.fetch(`/v1/documents${path}`, {
      ...post,
      headers,
      redirect: REDIRECT,
      signal: connection,
    });
    const response = await this.awaitDataWithTimeout(holder, sent, signal);
    if (response.ok) return response;
    entry.heedRetryAfter({
      status: response.status,
      retryAfterMs: parseRetryAfterMs(response.headers, platform.now()),
    });
    const redirect = findRedirectFailure(response, entry.url);
    if (redirect !== undefined) throw new DocumentError("REFUSED", redirect.message);
    throw parseErrorResponse(
      entry,
      response.status,
      (await this.awaitDataWithTimeout(holder, readBoundedText(response, RESPONSE_MAX_BYTES), signal)) ?? "",
    );
  }

  /** Tries once to delete a failed upload, so that it holds no quota. Otherwise it stays listed until it expires. */
  async abandonUpload(holder: Holder, id: string): Promise<void> {
    const limit = new TimeLimit(DISCOVERY_TIMEOUT_MS, undefined, this.caller.platform);
    const request = { path: `/uploads/${id}/discard`, scope: "upload", body: "{}", signal: limit.signal };
    await this.send(holder, request, limit.signal).catch(() => undefined);
    limit.end();
  }

  /** Awaits data from a node, and throws UNREACHABLE on a timeout or a connection error. */
  async awaitDataWithTimeout<T>({ entry }: Holder, data: Promise<T>, signal: Signal): Promise<T> {
    const limit = new TimeLimit(RESPONSE_TIMEOUT_MS, signal, this.caller.platform);
    try {
      return await limit.race(data);
    } catch (error) {
      throw new DocumentError("UNREACHABLE", `cannot reach ${entry.url}: ${formatShortMessage(error)}`);
    } finally {
      limit.end();
    }
  }

  #signAccessHeader(holder: Holder, scope: string): Promise<string> {
    const time = Math.floor(this.caller.platform.now() + holder.aheadMs);
    const last = this.#cachedAccessHeader;
    if (last?.holder === holder && last.scope === scope && time < last.time + SIGNATURE_TTL_MS / 2) return last.header;
    const expires = time + SIGNATURE_TTL_MS;
    const digest = computeSigningDigest("documentAccess", holder.chainId, utf8(`${holder.node} ${scope} ${expires}`));
    const header = Promise.resolve(this.#signer.sign(digest)).then(
      (signature) => `${this.#signer.publicKey}.${expires}.${toBase64Url(signature)}`,
    );
    this.#cachedAccessHeader = { holder, scope, time, header };
    header.catch(() => (this.#cachedAccessHeader = undefined));
    return header;
  }

  /**
   * Finds a node that stores the organisation's documents. If none does, returns any node, because its error response
   * tells the user what to do.
   */
  async #discoverDocumentNode(organisation: string, signal: Signal): Promise<Holder> {
    const { nodes, platform } = this.caller;
    const request = {
      path: "/v1/documents/node",
      timeoutMs: DISCOVERY_TIMEOUT_MS,
      maxBytes: RESPONSE_MAX_BYTES,
      signal,
    };
    let other: Holder | undefined;
    const failures: DocumentError[] = [];
    for (const entry of [...nodes.all.slice(this.#preferredIndex), ...nodes.all.slice(0, this.#preferredIndex)]) {
      if (entry.pauseMs > 0) {
        failures.push(new DocumentError("UNREACHABLE", entry.describePause()));
        continue;
      }
      const answer = await this.caller.exchange(entry, request);
      const json = answer.kind === "answer" && parseJson(answer.text);
      if (answer.kind === "lost") failures.push(new DocumentError("UNREACHABLE", answer.message));
      else if (!isHolderInfo(json)) failures.push(parseErrorResponse(entry, answer.status, answer.text));
      else {
        const holder = { ...json, entry, aheadMs: json.time - platform.now() };
        if (json.organisations.includes(organisation)) return holder;
        other ??= holder;
      }
    }
    const passing = failures.find(({ code }) => code === "UNREACHABLE");
    if (other !== undefined && passing === undefined) return other;
    const { code, message } = passing ?? (failures[0] as DocumentError);
    throw new DocumentError(code, `found no node that holds the documents of ${organisation}: ${message}`);
  }
}

function parseErrorResponse({ url, pauseMs }: PooledNode, status: number, text: string): DocumentError {
  const json = parseJson(text);
  const refusal = parseRefusal(isObject(json) ? json["error"] : undefined);
  const isPassing = isTransientStatus(status) || pauseMs > 0;
  const code = NODE_CODES.find((each) => each === refusal?.code) ?? (isPassing ? "UNREACHABLE" : "REFUSED");
  return new DocumentError(code, refusal ? `${url}: ${refusal.message}` : describeForeignResponse(url, status));
}
