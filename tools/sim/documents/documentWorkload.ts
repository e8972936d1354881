/**
 * Simulates the organisations in a run with private documents. They attach documents at once or after an approval,
 * share and erase them, change the nodes that store them, and are removed.
 * Any node may request documents that it is not entitled to. Byzantine nodes also
 * forge and replay requests, and serve wrong file chunks or none.
 */
import { utf8 } from "../../../base/bytes.ts";
import { sha256, sha256Hex } from "../../../base/hash.ts";
import { type DocumentRecord, NODES_MAX, PART_BYTES } from "../../../chain/documents/records.ts";
import {
  DOCUMENT_HOPS_MAX,
  type DocumentMessage,
  type DocumentQuery,
  hashDocumentRequest,
  encodeDocumentMessage,
} from "../../../consensus/documents/messages.ts";
import { findExpiredUploads } from "../../../consensus/documents/uploadRetention.ts";
import type { Coroutine, Simulation } from "../simulation.ts";
import { SeededRandom } from "../world/seededRandom.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { getFilePartOrHashList, DocumentFiles, toFileKey } from "./files.ts";
import { DocumentOracle, readDocumentFrame } from "./oracle.ts";
import { DocumentEdit, findOpenRequest } from "./state.ts";

const ORGANISATIONS = ["north", "south", "east", "west"];
/** Mean interval between the transactions that edit documents, ms. */
const EDIT_EVERY_MS = 400;
/** Time limit for idle nodes to fetch and erase all files, ms. An unresponsive source node delays each file by 10 s. */
const SETTLE_MS = 300_000;
/**
 * Interval between simulated client requests while the nodes finish fetching files, ms. Each request triggers an
 * immediate retry of postponed fetches.
 */
const REQUEST_EVERY_MS = 3_000;
/** Lifetime of an upload, and the longest one of a request, ms. Both are short, so that they end within a run. */
const LIFETIME_MS = { upload: 1_000, request: 10_000 } as const;

export class DocumentWorkload {
  readonly oracle: DocumentOracle;
  readonly #simulation: Simulation;
  readonly #random: SeededRandom;
  #searches = 0;
  #lastRequest: DocumentMessage | undefined;

  /**
   * Gives each node a simulated document folder and one organisation to store documents for. Must run before any node
   * starts.
   */
  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#random = SeededRandom.createNamedStream(simulation.seed, "documents");
    this.oracle = new DocumentOracle(simulation);
    simulation.listeners.push(this.oracle);
    for (const node of simulation.nodes)
      node.documentFiles = new DocumentFiles(this.#random.split(), [
        ORGANISATIONS[node.index % ORGANISATIONS.length] as string,
      ]);
  }

  /** Randomizes each node's organisations, storage quota, disk size and failure rate. Must run before any node starts. */
  drawSettings(): void {
    const random = this.#random;
    for (const files of this.#listDocumentStores()) {
      if (random.chance(0.4)) files.organisations = [...new Set([...files.organisations, random.pick(ORGANISATIONS)])];
      if (random.chance(0.3)) files.quotaBytes = random.integer(10_000, 100_000);
      if (random.chance(0.3)) files.failingShare = 0.1;
      if (random.chance(0.3)) files.diskBytes = random.integer(10_000, 100_000);
    }
  }

  /** Starts random transactions and requests, which continue until fault injection ends. */
  begin(): void {
    this.#simulation.listeners.push({
      onSend: (node, _to, lane, [frame]) => {
        const message = readDocumentFrame(lane, frame);
        if (message?.kind === "documentRequest" && node.hostile === undefined) this.#lastRequest = message;
      },
    });
    this.#scheduleAction();
  }

  /** Adds to `edit`, for each organisation, the list of nodes that store its documents: the nodes configured for it. */
  assignDocumentNodes(edit: DocumentEdit): void {
    for (const name of ORGANISATIONS) {
      const agreeing = this.#simulation.nodes.filter((node) => node.documentFiles?.organisations.includes(name));
      edit.setDocumentNodes(name, agreeing.map(({ key }) => key).slice(0, NODES_MAX));
    }
  }

  /**
   * Adds a new document with generated files to `edit`.
   * @param at the node that receives the upload; undefined if the upload is never delivered
   * @param approveBefore if given, only a request with this expiry names the document
   * @returns the document's id
   */
  attach(
    edit: DocumentEdit,
    at: SimulatedNode | undefined,
    by: string,
    to: readonly string[],
    size: number,
    approveBefore?: number,
  ): string {
    const hash = sha256Hex(utf8(`document ${this.oracle.ids.length}`));
    const id = `${by}-${hash}`;
    this.oracle.ids.push(id);
    const files = [this.#upload(at, id, by, size), this.#upload(at, id, by)];
    const recipients = [...new Set([by, ...to])].map((organisation) => ({ organisation, file: 1 }));
    const record = { by, about: "", hash, size, files, recipients };
    if (approveBefore === undefined) edit.setRecord(id, record);
    else edit.addRequest(id, record, approveBefore);
    return id;
  }

  /** Deletes a node's expired uploads, as its shell does from time to time. */
  expireUploads(node: SimulatedNode): void {
    const [uploads, view] = [node.documentFiles?.uploads, node.replica.documents];
    if (uploads === undefined || view === undefined) return;
    const search = findExpiredUploads(view, [...uploads.values()], node.timeMs);
    let step = search.next();
    while (!step.done) step = search.next();
    this.oracle.checkExpiry(node, step.value);
    for (const upload of step.value) uploads.delete(toFileKey(upload));
  }

  /** Adds `to` as a recipient of a document, or renews the document's keys if `to` is already a recipient. */
  share(edit: DocumentEdit, at: SimulatedNode | undefined, id: string, by: string, to: string): void {
    const record = edit.state.findRecord(id);
    const isRecipient = (name: string): boolean =>
      record?.recipients.some((each) => each.organisation === name) === true;
    if (record === undefined || record.erased === true || !isRecipient(by)) return;
    const added = isRecipient(to) ? [] : [{ organisation: to, file: record.files.length }];
    const files = [...record.files, this.#upload(at, id, by)];
    edit.setRecord(id, { ...record, files, recipients: [...record.recipients, ...added] });
  }

  /** Sends a document request from a node, bypassing its replica. The node signs it even if `asker` is another node. */
  request(
    node: SimulatedNode,
    to: number,
    given: Partial<DocumentQuery> & Pick<DocumentQuery, "id" | "organisation">,
  ): void {
    const { keys, genesis } = this.#simulation;
    const { key: holder } = this.#simulation.node(to);
    const route = { asker: node.key, holder, via: holder, path: 0, time: Math.floor(node.timeMs) };
    const query = { ...route, file: 0, piece: 1, isProbe: false, nonce: this.#random.nextSeed(), ...given };
    const signature = keys.sign(node.key, hashDocumentRequest(genesis.chainId, query));
    send(node, to, { kind: "documentRequest", query, signature, ttl: DOCUMENT_HOPS_MAX });
  }

  /**
   * Waits until `nodes` have fetched all required files and deleted all erased documents. Throws RuleBroken on timeout.
   */
  *awaitFetchesAndErasures(nodes: readonly SimulatedNode[]): Coroutine<void> {
    const bound = this.#simulation.nowMs + SETTLE_MS;
    for (
      let open = this.oracle.findPendingFetchOrErasure(nodes);
      open !== undefined;
      open = this.oracle.findPendingFetchOrErasure(nodes)
    ) {
      if (this.#simulation.nowMs >= bound) throw open;
      for (const files of this.#listDocumentStores()) files.markAllFetchesDue();
      yield* this.#simulation.sleep(REQUEST_EVERY_MS);
    }
  }

  #listDocumentStores(): DocumentFiles[] {
    return this.#simulation.nodes.flatMap(({ documentFiles }) => documentFiles ?? []);
  }

  #upload(at: SimulatedNode | undefined, id: string, by: string, bytes = 40): DocumentRecord["files"][number] {
    const content = new Uint8Array(bytes);
    for (let offset = 0; offset < bytes; offset += PART_BYTES)
      content.set(sha256(utf8(`${this.#random.nextSeed()}`)).subarray(0, bytes - offset), offset);
    const root = sha256Hex(getFilePartOrHashList(content, 0));
    this.oracle.contents.set(toFileKey({ id, root }), content);
    at?.documentFiles?.uploads.set(toFileKey({ id, root }), {
      id,
      root,
      bytes,
      content,
      expiresAt: at.timeMs + LIFETIME_MS.upload,
    });
    return { root, bytes, by };
  }

  #scheduleAction(): void {
    const { queue, faults, nodes, byzantineNodes } = this.#simulation;
    queue.schedule(queue.now + 1_000 * this.#random.drawInterval(EDIT_EVERY_MS), () => {
      if (faults.isOver) {
        for (const files of this.#listDocumentStores()) files.failingShare = 0;
        return;
      }
      const isAwake = (node: SimulatedNode): boolean => node.isUp && node.pausedUntil <= queue.now;
      const taking = nodes.filter(
        (node) => isAwake(node) && node.replica.isTimeKnown && !byzantineNodes.includes(node),
      );
      for (const node of taking) this.expireUploads(node);
      if (taking.length > 0) this.#submitRandomDocumentEdit(this.#random.pick(taking));
      for (const node of nodes) if (isAwake(node) && this.oracle.ids.length > 0) this.#sendRandomRequest(node);
      this.#scheduleAction();
    });
  }

  #submitRandomDocumentEdit(node: SimulatedNode): void {
    const { nodes, workload, profile } = this.#simulation;
    const random = this.#random;
    const edit = new DocumentEdit(node.replica.ledger);
    const present = edit.state.listOrganisations();
    const named = random.shuffled(nodes.map(({ key }) => key)).slice(0, random.integer(1, 4));
    if (present.length === 0) this.assignDocumentNodes(edit);
    else if (random.chance(0.1)) edit.setDocumentNodes(random.pick(present), named);
    else if (present.length > 2 && random.chance(0.04)) edit.removeOrganisation(random.pick(present));
    const by = random.pick(node.documentFiles?.organisations ?? ORGANISATIONS);
    const at = random.chance(0.9) ? node : undefined;
    const live = this.oracle.ids.filter((id) => (edit.state.findRecord(id)?.files.length ?? 0) > 0);
    const [erased, shared] = random.shuffled(random.chance(0.5) ? live : live.slice(-2));
    if (erased !== undefined && random.chance(0.35)) edit.erase(erased);
    if (shared !== undefined) this.share(edit, at, shared, by, random.pick(ORGANISATIONS));
    // Use large files only with unlimited bandwidth, because the time limits for commits do not allow for them on a
    // slow link.
    const isLarge = profile.bytesPerMs === Number.POSITIVE_INFINITY && random.chance(0.06);
    const size = isLarge ? PART_BYTES * random.integer(1, 2) + random.integer(0, 1) : random.integer(32, 200);
    this.attach(edit, at, by, random.shuffled(ORGANISATIONS).slice(0, random.integer(1, 2)), size);
    this.#endRandomRequests(node, edit);
    if (random.chance(0.5))
      this.attach(
        edit,
        at,
        by,
        [random.pick(ORGANISATIONS)],
        100,
        Math.floor(node.timeMs) + random.integer(0, LIFETIME_MS.request),
      );
    workload.submitProposal(node, edit.encode());
  }

  /** Approves or declines some open requests. */
  #endRandomRequests(node: SimulatedNode, edit: DocumentEdit): void {
    for (const id of this.#random.shuffled(this.oracle.ids).slice(0, 2)) {
      const request = findOpenRequest(node.replica.ledger, id);
      if (request === undefined) continue;
      edit.endRequest(id);
      if (this.#random.chance(0.7)) edit.setRecord(id, request.input);
    }
  }

  #sendRandomRequest(node: SimulatedNode): void {
    const { nodes, byzantineNodes } = this.#simulation;
    const random = this.#random;
    const to = random.pick(nodes).index;
    const subject = { id: random.pick(this.oracle.ids), organisation: random.pick(ORGANISATIONS) };
    this.request(node, to, { ...subject, isProbe: random.chance(0.3) });
    if (byzantineNodes.includes(node) && node.documentFiles !== undefined) {
      node.documentFiles.misconduct = random.pick(["wrongPieces", "wrongPieces", "silence", undefined] as const);
      if (random.chance(0.2)) this.request(node, to, { ...subject, asker: random.pick(nodes).key });
      if (this.#lastRequest !== undefined) send(node, to, this.#lastRequest);
    } else if (random.chance(0.3)) node.step({ kind: "findDocumentCopies", request: ++this.#searches, id: subject.id });
  }
}

function send(node: SimulatedNode, to: number, message: DocumentMessage): void {
  node.sendFrame(to, "bulk", [encodeDocumentMessage(message)]);
}
