/**
 * Connects the private document protocol to the replica (docs/design/network.md, "Documents"). It runs only on its own
 * inputs and timer. A node that is not configured to hold documents, and never held any, has no timer and only relays.
 */
import { findNextPeriod } from "../../base/schedule.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { DocumentCopyFinder } from "./documentCopyFinder.ts";
import { DocumentExchange, type ExchangeDependencies } from "./exchange.ts";
import { DocumentFetcher } from "./fetcher.ts";
import { DocumentStorageManager, type HolderDependencies, LAG_MAX_MS } from "./documentStorageManager.ts";
import { type DocumentInput, type DocumentsView, EMPTY_HOLDER_REPORT } from "./types.ts";
import type { DocumentContext } from "./context.ts";
import type { PeerKey } from "../../base/key.ts";
import { DOCUMENTS_FEATURE } from "./messages.ts";

/**
 * Timer intervals of a node that stores documents, ms: while it has work, and the minimum when a new block triggers
 * the timer. A node without work only checks, every LAG_MAX_MS, that it is still in sync.
 */
const TICK_MS = { busy: 250, afterBlock: 50 } as const;

export class DocumentCoordinator {
  readonly exchange: DocumentExchange;
  deadline = Number.POSITIVE_INFINITY;
  readonly #core: DocumentContext;
  readonly #storage: DocumentStorageManager | undefined;
  readonly #fetcher: DocumentFetcher | undefined;
  readonly #copyFinder: DocumentCopyFinder | undefined;
  readonly #startedAt: number;
  /** Whether the last tick has found no work. */
  #isIdle = false;
  /** Earliest time at which a new irreversible block triggers a tick, ms; Infinity before the first tick. */
  #blockTickAt = Number.POSITIVE_INFINITY;

  constructor(core: DocumentContext, parts: ExchangeDependencies & HolderDependencies) {
    this.#core = core;
    this.#startedAt = core.now();
    const { documents, self } = core.options;
    const storage = documents && new DocumentStorageManager(core, documents, parts, () => (this.deadline = core.now()));
    this.exchange = new DocumentExchange(core, parts, (query, request, reply) =>
      storage === undefined ? reply(EMPTY_BYTES) : storage.serve(query, request, reply),
    );
    this.#storage = storage;
    this.#fetcher = storage && new DocumentFetcher(self, core.now, storage, this.exchange);
    this.#copyFinder = storage && new DocumentCopyFinder(core, storage, this.exchange);
    if (documents && documents.organisations.length + documents.index.readCursors().size > 0)
      this.deadline = core.now();
  }

  get view(): DocumentsView | undefined {
    return this.#storage;
  }

  get openTasks(): number {
    return this.#storage?.openTasks ?? 0;
  }

  get transfers(): number {
    return this.#fetcher?.size ?? 0;
  }

  onPeerUp(peer: PeerKey): void {
    if (this.#core.hasFeature(peer, DOCUMENTS_FEATURE)) this.exchange.onPeerUp(peer);
  }

  onPeerDown(peer: PeerKey): void {
    if (this.exchange.isNeighbour(peer)) this.exchange.onPeerDown(peer);
  }

  onInput(input: DocumentInput): void {
    if (input.kind === "documentTaskDone") this.#storage?.onTaskDone(input.request, input.ok, input.data);
    else if (this.#copyFinder !== undefined) this.#copyFinder.find(input.request, input.id);
    else this.#core.effects.add({ kind: "documentCopies", request: input.request, ...EMPTY_HOLDER_REPORT });
    if (this.#copyFinder?.isIdle === false) this.deadline = Math.min(this.deadline, this.#core.now() + TICK_MS.busy);
  }

  onIrreversible(): void {
    if (this.#blockTickAt < this.deadline) this.deadline = Math.max(this.#blockTickAt, this.#core.now());
  }

  tick(): void {
    const now = this.#core.now();
    if (now < this.deadline || this.#storage === undefined) return;
    this.deadline = now + TICK_MS.busy;
    // A lag that is first seen after an idle interval may have just begun, so the next tick decides about it.
    this.#storage.tick(this.#isIdle ? TICK_MS.busy : 0);
    this.#copyFinder?.tick();
    const isFollowing = this.#storage.listFollowedOrganisations().length > 0;
    this.#blockTickAt = now + (isFollowing ? TICK_MS.afterBlock : TICK_MS.busy);
    if (isFollowing) this.#fetcher?.tick();
    this.#isIdle = this.#storage.isIdle && this.#copyFinder?.isIdle === true && this.#fetcher?.isIdle === true;
    if (this.#isIdle) this.deadline = findNextPeriod(this.#startedAt, LAG_MAX_MS, now);
  }
}
