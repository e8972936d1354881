/** Asks the recipients' nodes whether they have a document, or have erased it. Their answers are signed, and never stored. */
import type { PeerKey } from "../../base/key.ts";
import { RECIPIENTS_MAX } from "../../chain/documents/records.ts";
import type { DocumentExchange } from "./exchange.ts";
import type { DocumentStorageManager } from "./documentStorageManager.ts";
import { PROBE_MARKS } from "./messages.ts";
import { type DocumentCopy, EMPTY_HOLDER_REPORT } from "./types.ts";
import type { DocumentContext } from "./context.ts";

/** Maximum number of concurrent searches for copies. A further search finds only this node's own copies. */
export const SEARCHES_MAX = 64;
/** Time after which a search ends with the answers that it has, ms. */
const SEARCH_TIMEOUT_MS = 2_000;

interface Search {
  readonly request: number;
  readonly endsAt: number;
  /** All copies that may exist, each with the index of its recipient. */
  readonly candidates: readonly (DocumentCopy & { readonly recipient: number })[];
  readonly marks: Map<PeerKey, Uint8Array>;
  /** The queries to other nodes about their copies that have no answer yet. */
  readonly probes: Set<{ readonly node: PeerKey; readonly cancel: () => void }>;
}

export class DocumentCopyFinder {
  readonly #core: DocumentContext;
  readonly #storage: DocumentStorageManager;
  readonly #exchange: DocumentExchange;
  readonly #searches = new Set<Search>();

  constructor(core: DocumentContext, storage: DocumentStorageManager, exchange: DocumentExchange) {
    this.#core = core;
    this.#storage = storage;
    this.#exchange = exchange;
  }

  get isIdle(): boolean {
    return this.#searches.size === 0;
  }

  find(request: number, id: string): void {
    const { options, now, effects } = this.#core;
    const entitlement = this.#storage.isCurrent ? this.#storage.findEntitlement(id) : undefined;
    if (entitlement === undefined) return effects.add({ kind: "documentCopies", request, ...EMPTY_HOLDER_REPORT });
    const state = this.#storage.readState();
    const { recipients, erased } = entitlement.record;
    // The nodes of a removed organisation count as no copy, but may still have a document that is to be erased.
    const listNodes = (name: string): string[] => (erased ? (state.findLastNodes(name) ?? []) : state.listNodes(name));
    const candidates = recipients.flatMap(({ organisation }, recipient) =>
      listNodes(organisation).map((node) => ({ organisation, node, recipient })),
    );
    const marks = new Map([[options.self, this.#storage.buildProbeMarks(id, entitlement.record)]]);
    const search: Search = { request, endsAt: now() + SEARCH_TIMEOUT_MS, candidates, marks, probes: new Set() };
    const others = new Set(candidates.map(({ node }) => node).filter((node) => node !== options.self));
    if (others.size === 0 || !this.#exchange.hasPeers || this.#searches.size >= SEARCHES_MAX)
      return this.#endSearch(search);
    this.#searches.add(search);
    for (const holder of others) {
      const subject = { holder, organisation: entitlement.organisation, id };
      this.#probe(search, subject, false);
      if (!this.#exchange.isNeighbour(holder)) this.#probe(search, subject, true);
    }
  }

  tick(): void {
    for (const search of this.#searches) if (search.endsAt <= this.#core.now()) this.#endSearch(search);
  }

  #probe(search: Search, subject: { holder: PeerKey; organisation: string; id: string }, isDetour: boolean): void {
    const { probes, marks } = search;
    const cancel = this.#exchange.sendRequest({
      query: { ...subject, file: 0, piece: 0, isProbe: true },
      isDetour,
      isValid: (answer) => answer.data.length <= RECIPIENTS_MAX && this.#exchange.isSignedBy(subject.holder, answer),
      onAnswer: (data) => {
        probes.delete(probe);
        if (data !== undefined) marks.set(subject.holder, new Uint8Array(data));
        if ([...probes].every(({ node }) => marks.has(node))) this.#endSearch(search);
      },
    });
    const probe = { node: subject.holder, cancel };
    probes.add(probe);
  }

  #endSearch(search: Search): void {
    this.#searches.delete(search);
    for (const { cancel } of search.probes) cancel();
    const copies = search.candidates
      .filter(({ node, recipient }) => search.marks.get(node)?.[recipient] === PROBE_MARKS.copy)
      .map(({ organisation, node }) => ({ organisation, node }));
    const erasedAt = [...search.marks].flatMap(([node, [mark]]) => (mark === PROBE_MARKS.erased ? node : []));
    this.#core.effects.add({ kind: "documentCopies", request: search.request, copies, erasedAt });
  }
}
