/** The light client's connection to one node: fetches proofs from it and verifies them. */
import { type ProofError } from "../../../consensus/proofs/proofReader.ts";
import {
  type BlockProof,
  checkBlockProof,
  checkHeadProof,
  checkTransactionProof,
  type HeadProof,
  type ProvenBlock,
  type ProvenHead,
  type ProvenTransaction,
  withNewerCertificate,
  type TransactionProof,
  type TrustedGenesis,
} from "../../../consensus/proofs/proofs.ts";
import { checkStateProof, type ProvenState, type StateProof } from "../../../consensus/proofs/stateProof.ts";
import { toBase64Url } from "../../../base/base64url.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { Result } from "../../../base/result.ts";
import type { ClientOptions } from "../client.ts";
import { ClientError } from "../errors.ts";
import { STATE_PROOF_BYTES } from "../request/responseLimits.ts";
import { HttpCaller } from "../request/httpRequest.ts";
import { NodePool } from "../request/nodePool.ts";
import { WEB_PLATFORM } from "../request/platform.ts";
import { readWithFailover } from "../request/failoverReads.ts";
import { type BlockAnswer, isBlockPage } from "../responseGuards.ts";
import { isListOf, isObject, isText } from "../../../base/jsonGuards.ts";
import { toBlockProof } from "./evidence.ts";
import { type KeyRange, findRangeMismatch } from "./verifiedStateReads.ts";
import { areSignaturesValid } from "./signatures.ts";
import { TOO_NEW_MESSAGE, type TrustAnchor } from "./trustAnchor.ts";

/** Result of requesting a proof from a node. */
export type ProofResult<T, P> =
  /** The proof is valid. `trust` holds the producer changes that were used to verify it. */
  | { readonly kind: "proven"; readonly value: T; readonly proof: P; readonly trust: TrustAnchor }
  /** The proof is invalid. `isOfOthers` is true if unknown or former producers certified it, and `isTooNew` if this release cannot judge it. */
  | { readonly kind: "untrue"; readonly why: string; readonly isOfOthers?: true; readonly isTooNew?: true }
  | NoProof;

/** The node returned no proof: it gave the error `code`, or did not respond. */
interface NoProof {
  readonly kind: "none";
  readonly why: string;
  readonly code: string | undefined;
}

/**
 * Size limit of a block proof response. The worst case, 65 headers, 400 signatures and three Merkle paths, is 170 kB of
 * JSON.
 */
const PROOF_MAX_BYTES = 256 * 1024;
/**
 * Size limit of a response with producer changes. 32 changes, each with a certificate, 200 keys and the governance
 * settings, take 6.5 MB.
 */
const PRODUCERS_MAX_BYTES = 7 * 1024 * 1024;
/** Size limit of a transaction response, enough for a 1 MiB transaction in encoded and text form, with receipts. */
const TRANSACTION_MAX_BYTES = 16 * 1024 * 1024;

/**
 * Fetching all producer changes may take `PAGING_TIMEOUT_FACTOR` request timeouts, plus 1 ms for every
 * `PAGE_BYTES_PER_MS` bytes of valid proofs received.
 */
const PAGING_TIMEOUT_FACTOR = 3;
const PAGE_BYTES_PER_MS = 16;

/** Checks everything in a proof except the signatures. */
type ProofCheck<T, P> = (body: unknown, genesis: TrustedGenesis) => readonly [P, Result<T, ProofError>];
type WithSignatureClaims = { readonly claims: readonly SignatureClaim[] };

export class LightNode {
  readonly url: string;
  readonly #caller: HttpCaller;
  readonly #timeoutMs: number;
  readonly #now: () => number;

  /** @param timeoutMs the timeout of each request to the node */
  constructor(url: string, { token, platform, onStale }: ClientOptions, timeoutMs: number) {
    this.url = url;
    const whole = { ...WEB_PLATFORM, ...platform };
    this.#caller = new HttpCaller(new NodePool([url], token, whole), whole, onStale);
    this.#timeoutMs = timeoutMs;
    this.#now = () => whole.now();
  }

  /**
   * Fetches the node's newest block, with a proof that it descends from the block at height `from`. If the proof fails
   * against the producer changes in `trust`, tries the node's own producer changes. Signatures of former producers are
   * accepted, because the caller compares the heads of all nodes.
   */
  async fetchHead(from: number, trust: TrustAnchor): Promise<ProofResult<ProvenHead, HeadProof>> {
    const check: ProofCheck<ProvenHead, HeadProof> = (body, genesis) => {
      const checked = checkHeadProof(body, genesis, "everInForce");
      const proof = body as HeadProof;
      return [proof, checked.ok && proof.from !== from ? createMismatchError("from") : checked];
    };
    const asked = await this.#tryFetchJson(buildHeadProofPath(from), PROOF_MAX_BYTES);
    if (asked.kind === "none") return asked;
    const shown = await this.#verifyResponse(asked.body, check, trust);
    if (shown.kind === "proven" || !shown.isOfOthers || trust.above === 0) return shown;
    const byItsOwn = await this.#verifyResponse(asked.body, check, trust.withoutChanges());
    return byItsOwn.kind === "proven" ? byItsOwn : shown;
  }

  /** Verifies one node's head proof against the producer changes in `trust`, which another node reported. */
  async verifyHeadProof(
    proof: HeadProof,
    trust: TrustAnchor,
  ): Promise<Exclude<ProofResult<ProvenHead, HeadProof>, NoProof>> {
    return this.#verifyResponse(proof, (_, genesis) => [proof, checkHeadProof(proof, genesis)], trust);
  }

  /**
   * Fetches an old block with a proof from the newest certificate, since its own certificate may be signed by former
   * producers [L1].
   */
  fetchBlock(height: number, trust: TrustAnchor): Promise<ProofResult<ProvenBlock, BlockProof>> {
    return this.#fetchAndVerify(buildHeadProofPath(height), PROOF_MAX_BYTES, trust, (body, genesis) => {
      const head = checkHeadProof(body, genesis);
      const proof = head.ok ? toBlockProof(body as HeadProof) : (body as BlockProof);
      if (!head.ok) return [proof, head];
      return [proof, proof.height === height ? checkBlockProof(proof, genesis) : createMismatchError("from")];
    });
  }

  async fetchTransaction(id: string, trust: TrustAnchor): Promise<ProofResult<ProvenTransaction, TransactionProof>> {
    const asked = await this.#tryFetchJson(`/v1/transactions/${id}?proof=true`, TRANSACTION_MAX_BYTES);
    if (asked.kind === "none") return asked;
    const check: ProofCheck<ProvenTransaction, TransactionProof> = (proof, genesis) => {
      const checked = checkTransactionProof(proof, genesis);
      return [proof as TransactionProof, checked.ok && checked.value.id !== id ? createMismatchError("id") : checked];
    };
    const proof = isObject(asked.body) ? asked.body["proof"] : undefined;
    const shown = await this.#verifyResponse(proof, check, trust);
    if (shown.kind === "proven" || !shown.isOfOthers) return shown;
    // The producers may have changed since the node chose the proof's certificate, so retry with the node's newest
    // certificate.
    const { height } = proof as TransactionProof;
    const head = await this.#tryFetchJson(buildHeadProofPath(height), PROOF_MAX_BYTES);
    if (head.kind === "none" || !isObject(head.body)) return shown;
    const again = withNewerCertificate(proof as TransactionProof, head.body as unknown as HeadProof);
    const newest = await this.#verifyResponse(again, check, trust);
    return newest.kind === "proven" ? newest : shown;
  }

  /** Fetches and verifies a key range (or its first page) of the state after the node's newest certified block. */
  fetchState(range: KeyRange, trust: TrustAnchor): Promise<ProofResult<ProvenState, StateProof>> {
    const { start, end, limit } = range;
    const path = `/v1/proofs/state?start=${toBase64Url(start)}&end=${toBase64Url(end)}&limit=${limit}`;
    return this.#fetchAndVerify(path, STATE_PROOF_BYTES, trust, (body, genesis) => {
      const checked = checkStateProof(body, genesis);
      const wrong = checked.ok ? findRangeMismatch(checked.value, range) : undefined;
      return [body as StateProof, wrong === undefined ? checked : createMismatchError(wrong)];
    });
  }

  /** Fetches a block's JSON without verifying it. */
  fetchBlockBody(height: number): Promise<unknown> {
    return this.#fetchJson(`/v1/blocks/${height}`);
  }

  /**
   * Fetches the JSON of one or more blocks from a height on, with receipts, without verifying it. Those up to the height
   * `certified` are irreversible.
   */
  async fetchBlockBodies(from: number, certified: number): Promise<readonly BlockAnswer[]> {
    const page = await this.#fetchJson(`/v1/blocks?from=${from}&limit=100`);
    const blocks = isBlockPage(page) ? page.blocks : [];
    const end = blocks.findIndex(
      ({ height, status, receipts }, i) =>
        height !== from + i || (status !== "irreversible" && height <= certified) || !Array.isArray(receipts),
    );
    if (blocks.length > 0 && end !== 0) return end < 0 ? blocks : blocks.slice(0, end);
    throw new ClientError("RECEIPTS_MISSING", `${this.url} lacks block ${from} or its receipts; ask another node`, {
      url: this.url,
    });
  }

  async fetchEventNames(): Promise<readonly string[] | undefined> {
    const answer = await this.#fetchJson("/v1/collections");
    return isObject(answer) && isListOf(answer["events"], isText) ? answer["events"] : undefined;
  }

  /** Returns the node's objection to the name of a collection or to a filter of its keys; empty if it has none. */
  async fetchWarning(collection: string, filter: Record<string, string>): Promise<string> {
    const query = new URLSearchParams({ limit: "1", ...filter }).toString();
    const asked = await this.#tryFetchJson(
      `/v1/collections/${encodeURIComponent(collection)}?${query}`,
      STATE_PROOF_BYTES,
    );
    if (asked.kind === "body")
      return isObject(asked.body) && isText(asked.body["warning"]) ? asked.body["warning"] : "";
    if (asked.code === "UNKNOWN_COLLECTION") return asked.why;
    throw new ClientError("UNREACHABLE", asked.why);
  }

  #fetchJson(path: string, maxBytes?: number): Promise<unknown> {
    const options = { timeoutMs: this.#timeoutMs, ...(maxBytes !== undefined && { maxBytes }) };
    return readWithFailover<unknown>(path, options, this.#caller, (value) => ({ kind: "value", value }));
  }

  async #fetchAndVerify<T extends WithSignatureClaims, P>(
    path: string,
    maxBytes: number,
    trust: TrustAnchor,
    check: ProofCheck<T, P>,
  ): Promise<ProofResult<T, P>> {
    const asked = await this.#tryFetchJson(path, maxBytes);
    return asked.kind === "none" ? asked : this.#verifyResponse(asked.body, check, trust);
  }

  /**
   * Verifies a response. If unknown producers signed it, first fetches the node's proofs of the producer changes that
   * added them.
   */
  async #verifyResponse<T extends WithSignatureClaims, P>(
    body: unknown,
    check: ProofCheck<T, P>,
    trust: TrustAnchor,
  ): Promise<Exclude<ProofResult<T, P>, NoProof>> {
    const [began, known] = [this.#now(), trust.bytes];
    for (;;) {
      const then = trust.copy();
      const [proof, checked] = check(body, then.genesis);
      if (checked.ok) {
        if (await areSignaturesValid(checked.value.claims))
          return { kind: "proven", value: checked.value, proof, trust: then };
        return { kind: "untrue", why: "certificate has an invalid signature" };
      }
      const { code, field, detail } = checked.error;
      const why = `${field} ${detail}`;
      if (code === "PRODUCERS_REPLACED") return { kind: "untrue", why, isOfOthers: true };
      if (code === "PROOF_TOO_NEW") return { kind: "untrue", why, isTooNew: true };
      if (code !== "PRODUCERS_UNKNOWN") return { kind: "untrue", why };
      if (this.#now() - began > PAGING_TIMEOUT_FACTOR * this.#timeoutMs + (trust.bytes - known) / PAGE_BYTES_PER_MS)
        return {
          kind: "untrue",
          why: "certificate is by producers that it proves too slowly: raise timeoutMs, or ask another node",
        };
      const unproven = await this.syncProducerChanges(trust);
      if (unproven === TOO_NEW_MESSAGE) return { kind: "untrue", why: unproven, isTooNew: true };
      if (unproven !== undefined) return { kind: "untrue", why: unproven, isOfOthers: true };
    }
  }

  /**
   * Fetches and verifies the producer changes after those in `trust`, and adds them to it.
   * @returns why they are invalid; undefined if they are valid
   */
  async syncProducerChanges(trust: TrustAnchor): Promise<string | undefined> {
    const { above } = trust;
    if (trust.isFrozen) return trust.addProof(undefined);
    const asked = await this.#tryFetchJson(`/v1/proofs/producers?above=${above}`, PRODUCERS_MAX_BYTES);
    // Stop if a concurrent request to another node has already added the producer changes.
    if (trust.above > above) return undefined;
    if (asked.kind === "none") return `certificate is by producers that it does not prove: ${asked.why}`;
    return trust.addProof(asked.body);
  }

  async #tryFetchJson(
    path: string,
    maxBytes: number,
  ): Promise<{ readonly kind: "body"; readonly body: unknown } | NoProof> {
    try {
      return { kind: "body", body: await this.#fetchJson(path, maxBytes) };
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      return { kind: "none", why: error.message, code: error.details.nodeCode };
    }
  }
}

function buildHeadProofPath(from: number): string {
  return `/v1/proofs/head?from=${from}`;
}

/** Error for a valid proof of something else than requested. */
function createMismatchError(field: string): Result<never, ProofError> {
  return { ok: false, error: { code: "PROOF_INVALID", field, detail: "is not the one that was asked for" } };
}
