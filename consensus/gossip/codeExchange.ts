/**
 * Exchanges packed applications between linked nodes (docs/design/network.md, "Code"). A node asks one neighbour at a
 * time for a file whose hash the chain or an open proposal references. The file is only stored; this module never runs
 * it.
 */
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { PeerKey } from "../../base/key.ts";
import { RequestTable } from "../sync/requestTable.ts";
import type { GossipHost } from "./host.ts";
import { encodeGossip, type GossipMessageByKind } from "./messages.ts";

/** Maximum number of code files fetched in one pass, and of received files retained after nothing references them. */
export const CODE_FILES_MAX = 16;
/** Time after which another neighbour is asked if one does not answer, ms. */
const ANSWER_TIMEOUT_MS = 15_000;

/** Packed applications on a node's disk, by their hashes. */
export interface CodeStore {
  /** Whether a file need not be fetched: it is stored locally, or was found not to be a packed application. */
  has(code: string): boolean;
  read(code: string): Uint8Array | undefined;
  /** Whether the genesis or an irreversible configuration references a file by its hash. */
  isReferenced(code: string): boolean;
  /** Lists the hashes of code files of earlier blocks that the node also wants, newest first. */
  listEarlierCodeHashes?(): readonly string[];
}

export interface CodeHost extends GossipHost {
  /** Undefined for a built-in application, in which case the node neither fetches nor serves files. */
  readonly store: CodeStore | undefined;
  /** Hashes of the code that is in force, committed or proposed, the most urgent first. */
  listReferencedCodeHashes(): readonly string[];
  /** Stores a file whose hash was checked. */
  storeCode(code: string, file: Uint8Array): void;
}

export class CodeExchange {
  readonly #host: CodeHost;
  readonly #peers = new Set<PeerKey>();
  /** Requests for code files. Only one is open at a time. */
  readonly #requests: RequestTable<string>;
  /** Hashes of the missing files that the current pass has not requested yet. */
  #queuedHashes: string[] = [];
  /** Neighbours whose request has timed out. They are skipped for the remaining files of the current pass. */
  readonly #unresponsivePeers = new Set<PeerKey>();

  constructor(host: CodeHost) {
    this.#host = host;
    this.#requests = new RequestTable({
      now: host.now,
      listPeers: () => [...this.#peers].filter((peer) => !this.#unresponsivePeers.has(peer)),
      send: (peer, code) => host.send(peer, encodeGossip({ kind: "codeRequest", code })),
      timeoutMs: ANSWER_TIMEOUT_MS,
      onTimeout: (peer) => this.#unresponsivePeers.add(peer),
      onUnanswered: () => this.#requestNext(),
    });
  }

  /** Number of missing files that the current pass has not requested yet. */
  get size(): number {
    return this.#queuedHashes.length;
  }

  onPeerUp(peer: PeerKey): void {
    this.#peers.add(peer);
  }

  onPeerDown(peer: PeerKey): void {
    this.#peers.delete(peer);
    this.#requests.onPeerDown(peer);
    this.#requests.failOverPeer(peer);
  }

  /** Asks for a missing file, unless an answer is awaited. */
  tick(): void {
    if (this.#requests.open.size > 0) return this.#requests.tick();
    const wanted = this.#listMissing();
    this.#queuedHashes = this.#queuedHashes.filter((code) => wanted.includes(code));
    if (this.#queuedHashes.length === 0) {
      this.#queuedHashes = wanted;
      this.#unresponsivePeers.clear();
    }
    this.#requestNext();
  }

  onRequest(from: PeerKey, { code }: GossipMessageByKind<"codeRequest">): void {
    const file = this.#readServableFile(code);
    this.#host.send(from, encodeGossip({ kind: "codeResponse", code, file: file ?? EMPTY_BYTES }));
  }

  onResponse(from: PeerKey, { code, file }: GossipMessageByKind<"codeResponse">): void {
    if (!this.#requests.awaitsResponse(code, from)) {
      if (!this.#requests.wasRequested(code, from))
        return this.#host.reportFault(from, "unrequested", `the code ${code}`);
      // On a slow link every large file is late. A neighbour may send one late file, and then has to be asked again.
      if (file.length === 0 || !this.#listMissing().includes(code)) return;
      this.#requests.onPeerDown(from);
    }
    if (sha256Hex(file) !== code) {
      if (file.length > 0) this.#host.reportFault(from, "refusedMessage", `another file than the code ${code}`);
      return this.#requests.onRefused(code, from);
    }
    // Request the next file only at the next tick, because a Byzantine producer can propose new files without end.
    this.#requests.end(code);
    this.#host.storeCode(code, file);
  }

  #requestNext(): void {
    const code = this.#queuedHashes.shift();
    if (code !== undefined) this.#requests.request(code, code);
  }

  #listMissing(): string[] {
    const { store } = this.#host;
    if (store === undefined) return [];
    const codes = new Set([...this.#host.listReferencedCodeHashes(), ...(store.listEarlierCodeHashes?.() ?? [])]);
    return [...codes].filter((code) => !store.has(code)).slice(0, CODE_FILES_MAX);
  }

  #readServableFile(code: string): Uint8Array | undefined {
    const { store } = this.#host;
    if (store?.has(code) !== true) return undefined;
    return this.#host.listReferencedCodeHashes().includes(code) || store.isReferenced(code)
      ? store.read(code)
      : undefined;
  }
}
