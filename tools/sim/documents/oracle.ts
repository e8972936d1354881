/**
 * Oracle 13: only recipients' nodes store or receive a document, within their quotas, and never after they have committed
 * its erasure. Confirmations of copies and erasures are true. After healing, a holder has every file that an honest holder
 * has. An old upload expires if and only if nothing names it.
 */
import { equalBytes, toHex } from "../../../base/bytes.ts";
import type { DocumentState } from "../../../chain/documents/records.ts";
import {
  type DocumentMessage,
  type DocumentQuery,
  hashDocumentRequest,
  PROBE_MARKS,
} from "../../../consensus/documents/messages.ts";
import { findFrameFeature, decodeFeatureFrame } from "../../../consensus/replica/protocols.ts";
import {
  type DocumentTask,
  FILE_OVERHEAD_BYTES,
  type HolderReport,
  type StoredFile,
} from "../../../consensus/documents/types.ts";
import type { UploadedFile } from "../../../consensus/documents/uploadRetention.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import type { Lane } from "../../../net/types.ts";
import type { Listener } from "../oracles/oracles.ts";
import type { Simulation } from "../simulation.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { getFilePartOrHashList, toFileKey } from "./files.ts";
import { findOpenRequest, readIrreversibleDocuments } from "./state.ts";

/** The oracle's state for a node since that node last started. */
interface NodeSession {
  height: number;
  readonly erasedBefore: ReadonlySet<string>;
  /**
   * Organisations whose documents this node has been assigned to store. They are exempt from the node's storage quota.
   */
  readonly own: Set<string>;
  readonly fetched: Map<string, StoredFile>;
}

export function readDocumentFrame(lane: Lane, frame: Uint8Array | undefined): DocumentMessage | undefined {
  return frame && findFrameFeature(lane, frame) === "documents/1"
    ? (decodeFeatureFrame("documents/1", frame) as DocumentMessage | undefined)
    : undefined;
}

export class DocumentOracle implements Listener {
  /** All documents that were submitted, and the contents of their files. */
  readonly ids: string[] = [];
  readonly contents = new Map<string, Uint8Array>();
  /** Counts of the checked events, which show that a run has exercised the protocol. */
  readonly counts = { served: 0, fetched: 0, erased: 0, copies: 0, erasures: 0, expired: 0, outlasted: 0 };
  readonly #simulation: Simulation;
  readonly #erased = new Set<string>();
  readonly #lives = new Map<SimulatedNode, NodeSession>();
  readonly #queries = new Map<string, DocumentQuery & { readonly isSigned: boolean }>();
  readonly #searches = new Map<number, string>();
  /** Keys of node + organisation + document whose files were on disk when the node confirmed that it has a copy. */
  readonly #confirmed = new Set<string>();
  /** Keys of node + erased document of which the node had no file when it was asked. */
  readonly #cleared = new Set<string>();
  #lastChange = 0;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  onStart(node: SimulatedNode): void {
    this.#lives.set(node, { height: -1, erasedBefore: new Set(this.#erased), own: new Set(), fetched: new Map() });
  }

  onStep(node: SimulatedNode, input: Input, effects: readonly Effect[]): void {
    const life = this.#lives.get(node);
    if (life === undefined || !this.#shouldCheck(node)) return;
    if (input.kind === "received") this.#recordRequest(node, readDocumentFrame(input.lane, input.frame));
    if (input.kind === "findDocumentCopies") {
      this.#searches.set(input.request, input.id);
      this.#recordDurableCopy(node, input.id);
    }
    // A step that commits a block may base its effects on the previous ledger state, which the oracle cannot read. Skip
    // the state-dependent checks for such a step.
    const isStateKnown = life.height === node.replica.ledger.irreversible.height;
    if (!isStateKnown) this.#onCommit(node, life);
    for (const effect of effects) {
      if (effect.kind === "documentCopies") this.#checkReportedCopies(node, effect.request, effect);
      else if (effect.kind === "documentTask" && isStateKnown) this.#checkTask(node, life, effect.task);
      else if (effect.kind === "send") {
        const answer = readDocumentFrame(effect.lane, effect.parts[0]);
        if (answer?.kind !== "documentAnswer" || answer.data.length === 0) continue;
        const query = this.#queries.get(answer.request);
        if (query?.holder !== node.key) continue;
        this.#recordDurableCopy(node, query.id);
        if (isStateKnown) this.#checkResponse(node, life, query, answer.data);
      }
    }
  }

  /**
   * Returns a violation if one of these nodes still has to fetch or erase a file. The nodes must agree on the chain.
   */
  findPendingFetchOrErasure(all: readonly SimulatedNode[]): RuleBroken | undefined {
    const nodes = all.filter((node) => node.isUp && node.hostile === undefined && this.#shouldCheck(node));
    for (const node of nodes) {
      const state = readIrreversibleDocuments(node.replica.ledger);
      for (const id of this.ids) {
        if (this.#erased.has(id) && node.documentFiles?.hasAnyFileOfDocument(id) === true)
          return makeViolation("every holder deletes an erased document", id, node);
        if (!mayStoreDocument(node, state, id)) continue;
        const sources = nodes.filter(({ key }) => listRecipientsHostedOnNode(state, id, key).length > 0);
        const lacking = state.findRecord(id)?.files.find(({ root }) => shouldFetchFile(node, sources, id, root));
        if (lacking !== undefined)
          return makeViolation("a holder gets every file that an honest holder has", `${id}/${lacking.root}`, node);
      }
    }
    return undefined;
  }

  /** Throws unless a current node expires exactly those old uploads that no record and no open request names. */
  checkExpiry(node: SimulatedNode, expired: readonly UploadedFile[]): void {
    const { ledger, documents } = node.replica;
    for (const upload of node.documentFiles?.uploads.values() ?? []) {
      const request = findOpenRequest(ledger, upload.id);
      const record = readIrreversibleDocuments(ledger).findRecord(upload.id) ?? request?.input;
      const isOld = documents?.isCurrent === true && upload.expiresAt <= node.timeMs;
      const isDue = isOld && record?.files.some(({ root }) => root === upload.root) !== true;
      if (isDue) this.counts.expired++;
      else if (isOld && request !== undefined) this.counts.outlasted++;
      if (expired.includes(upload) !== isDue)
        throw makeViolation("an upload expires when nothing can attach it, and only then", toFileKey(upload), node);
    }
  }

  #shouldCheck(node: SimulatedNode): boolean {
    const { byzantineNodes, hasTooManyByzantine } = this.#simulation;
    return node.documentFiles !== undefined && !byzantineNodes.includes(node) && !hasTooManyByzantine;
  }

  #onCommit(node: SimulatedNode, life: NodeSession): void {
    life.height = node.replica.ledger.irreversible.height;
    const state = readIrreversibleDocuments(node.replica.ledger);
    for (const name of node.documentFiles?.organisations ?? [])
      if (!life.own.has(name) && state.listNodes(name).includes(node.key)) life.own.add(name);
    if (state.readLastChange() <= this.#lastChange) return;
    this.#lastChange = state.readLastChange();
    for (const id of this.ids) if (state.findRecord(id)?.erased === true) this.#erased.add(id);
  }

  #recordRequest(node: SimulatedNode, message: DocumentMessage | undefined): void {
    if (message?.kind !== "documentRequest" || message.query.holder !== node.key) return;
    const { query, signature } = message;
    const digest = hashDocumentRequest(this.#simulation.genesis.chainId, query);
    const isSigned = this.#simulation.keys.verify({ key: query.asker, digest, signature });
    if (isSigned || !this.#queries.has(toHex(digest))) this.#queries.set(toHex(digest), { ...query, isSigned });
  }

  #recordDurableCopy({ key, replica, documentFiles }: SimulatedNode, id: string): void {
    const { files = [], recipients = [], erased } = readIrreversibleDocuments(replica.ledger).findRecord(id) ?? {};
    if (erased && documentFiles?.hasAnyFileOfDocument(id) === false) this.#cleared.add(key + id);
    const isHeld = (index: number): boolean => documentFiles?.held.has(`${id}/${files[index]?.root}`) === true;
    for (const { organisation, file } of recipients)
      if (erased ?? (isHeld(0) && isHeld(file))) this.#confirmed.add(key + organisation + id);
  }

  #checkReportedCopies(asker: SimulatedNode, request: number, { copies, erasedAt }: HolderReport): void {
    const id = this.#searches.get(request) ?? "";
    for (const node of erasedAt) {
      this.counts.erasures++;
      const holder = this.#simulation.node(this.#simulation.indexOf(node));
      if (this.#shouldCheck(holder) && !this.#cleared.has(node + id))
        throw makeViolation("a node that confirms an erasure has no file", `${id} at node ${holder.index}`, asker);
    }
    for (const { node, organisation } of copies) {
      this.counts.copies++;
      const holder = this.#simulation.node(this.#simulation.indexOf(node));
      if (this.#shouldCheck(holder) && !this.#confirmed.has(node + organisation + id))
        throw makeViolation("a confirmed copy is durable", `${id} at node ${holder.index}`, asker);
    }
  }

  #checkResponse(
    node: SimulatedNode,
    life: NodeSession,
    { id, asker, isSigned, isProbe }: DocumentQuery & { isSigned: boolean },
    data: Uint8Array,
  ): void {
    const state = readIrreversibleDocuments(node.replica.ledger);
    this.counts.served++;
    if (!isProbe || data.includes(PROBE_MARKS.copy)) assertNotErased(node, life, state, id);
    if (!isSigned || listRecipientsHostedOnNode(state, id, asker).length === 0)
      throw makeViolation("only a recipient's node is served", `${id} for ${asker}`, node);
  }

  #checkTask(node: SimulatedNode, life: NodeSession, task: DocumentTask): void {
    const state = readIrreversibleDocuments(node.replica.ledger);
    for (const id of task.kind === "apply" ? task.erased : []) {
      this.counts.erased++;
      if (state.findRecord(id)?.erased !== true) throw makeViolation("only an erasure deletes a file", id, node);
    }
    if (task.kind !== "write" && task.kind !== "finish") return;
    const { id, payer } = task.file;
    const key = toFileKey(task.file);
    assertNotErased(node, life, state, id);
    if (!mayStoreDocument(node, state, id)) throw makeViolation("only a recipient's node stores a file", key, node);
    if (task.kind === "write") {
      if (equalBytes(task.data, getFilePartOrHashList(this.contents.get(key) as Uint8Array, task.piece))) return;
      throw makeViolation("a node stores only the bytes that the chain names", key, node);
    }
    this.counts.fetched++;
    const { held, quotaBytes = 0, diskBytes = 0 } = node.documentFiles ?? {};
    const isKept = (file: StoredFile): boolean => file === task.file || held?.has(toFileKey(file)) === true;
    const kept = [...life.fetched.set(key, task.file).values()].filter(isKept);
    const countBytes = (files: StoredFile[]): number =>
      files.reduce((sum, { bytes }) => sum + bytes + FILE_OVERHEAD_BYTES, 0);
    if (countBytes(kept) > diskBytes) throw makeViolation("fetched files fit their disk", key, node);
    if (!life.own.has(payer) && countBytes(kept.filter((file) => file.payer === payer)) > quotaBytes)
      throw makeViolation("no organisation exceeds its quota", payer, node);
  }
}

function assertNotErased(node: SimulatedNode, life: NodeSession, state: DocumentState, id: string): void {
  if (life.erasedBefore.has(id) || state.findRecord(id)?.erased === true)
    throw makeViolation("an erased document is neither served nor stored", id, node);
}

/** Lists the recipient organisations of a document that have assigned `node` to store their documents. */
function listRecipientsHostedOnNode(state: DocumentState, id: string, node: string): string[] {
  const names = state.findRecord(id)?.recipients.map(({ organisation }) => organisation) ?? [];
  const present = state.listOrganisations();
  return names.filter((name) => present.includes(name) && state.listNodes(name).includes(node));
}

function mayStoreDocument({ key, documentFiles }: SimulatedNode, state: DocumentState, id: string): boolean {
  return listRecipientsHostedOnNode(state, id, key).some((name) => documentFiles?.organisations.includes(name));
}

/** Returns whether the node lacks an intact copy of a file that a source stores, and that fits quota and disk. */
function shouldFetchFile(
  { documentFiles }: SimulatedNode,
  sources: readonly SimulatedNode[],
  id: string,
  root: string,
): boolean {
  const key = toFileKey({ id, root });
  const copies = sources.flatMap((source) => source.documentFiles?.held.get(key) ?? []);
  if (documentFiles === undefined || copies.length === 0) return false;
  const [own, row] = [documentFiles.held.get(key), documentFiles.findRow(id, root)];
  if (own !== undefined) return !copies.every((copy) => equalBytes(copy, own));
  if (row?.state !== "overQuota") return true;
  if (!documentFiles.hasSpace(row.bytes + FILE_OVERHEAD_BYTES)) return false;
  return documentFiles.countStoredBytes(row.payer) + row.bytes + FILE_OVERHEAD_BYTES <= documentFiles.quotaBytes;
}

function makeViolation(rule: string, detail: string, node: SimulatedNode): RuleBroken {
  return new RuleBroken("documents", rule, detail, [node.index]);
}
