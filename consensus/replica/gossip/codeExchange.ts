/**
 * Packed applications travel between linked nodes (docs/design/network.md, "Code"). A node asks one neighbour after the other for
 * a file whose hash the chain or an open proposal names. The file is stored as data, and nothing here evaluates it.
 */
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { PeerKey } from "../../../base/key.ts";
import { RequestTable } from "../../sync/requests.ts";
import type { GossipHost } from "./host.ts";
import { encodeGossip, type GossipOf } from "./messages.ts";

/** Most files that are fetched at a time, and most received files that stay when nothing names them any more. */
export const CODE_FILES_MAX = 16;
/** Time after which another neighbour is asked if one does not answer, ms. */
const ANSWER_MS = 15_000;

/** Packed applications on a node's disk, by their hashes. */
export interface CodeStore {
  /** Whether a file need not be fetched: it is here, or proved not to be a packed application. */
  has(code: string): boolean;
  read(code: string): Uint8Array | undefined;
  /** Whether the genesis or an irreversible configuration names a file. */
  wasNamed(code: string): boolean;
  /** Hashes of the files of earlier blocks that the node wants, too, the newest first. */
  earlier?(): readonly string[];
}

export interface CodeHost extends GossipHost {
  /** Undefined for a built-in application: the node fetches and gives no files. */
  readonly store: CodeStore | undefined;
  /** Hashes of the code that is in force, committed or proposed, the most urgent first. */
  named(): readonly string[];
  /** Stores a file whose hash was checked. */
  keep(code: string, file: Uint8Array): void;
}

export class CodeExchange {
  readonly #host: CodeHost;
  readonly #peers = new Set<PeerKey>();
  /** Requests for code files. Only one is open at a time. */
  readonly #requests: RequestTable<string>;
  /** Hashes of the missing files that this round has not requested yet. */
  #round: string[] = [];
  /** Neighbours that have not answered. They are not asked for the other files of this round. */
  readonly #silent = new Set<PeerKey>();

  constructor(host: CodeHost) {
    this.#host = host;
    this.#requests = new RequestTable({
      now: host.now,
      listPeers: () => [...this.#peers].filter((peer) => !this.#silent.has(peer)),
      send: (peer, code) => host.send(peer, encodeGossip({ kind: "codeRequest", code })),
      timeoutMs: ANSWER_MS,
      onLate: (peer) => this.#silent.add(peer),
      onUnanswered: () => this.#requestNext(),
    });
  }

  /** Number of missing files that this round has not requested yet. */
  get size(): number {
    return this.#round.length;
  }

  peerUp(peer: PeerKey): void {
    this.#peers.add(peer);
  }

  peerDown(peer: PeerKey): void {
    this.#peers.delete(peer);
    this.#requests.peerDown(peer);
    this.#requests.endTurns(peer);
  }

  /** Asks for a missing file, unless an answer is awaited. */
  tick(): void {
    if (this.#requests.open.size > 0) return this.#requests.tick();
    const wanted = this.#wanted();
    this.#round = this.#round.filter((code) => wanted.includes(code));
    if (this.#round.length === 0) {
      this.#round = wanted;
      this.#silent.clear();
    }
    this.#requestNext();
  }

  requested(from: PeerKey, { code }: GossipOf<"codeRequest">): void {
    const file = this.#offered(code);
    this.#host.send(from, encodeGossip({ kind: "codeResponse", code, file: file ?? EMPTY_BYTES }));
  }

  arrived(from: PeerKey, { code, file }: GossipOf<"codeResponse">): void {
    if (!this.#requests.awaits(code, from)) return this.#host.fault(from, "unrequested", `the code ${code}`);
    if (sha256Hex(file) !== code) {
      if (file.length > 0) this.#host.fault(from, "refusedMessage", `another file than the code ${code}`);
      return this.#requests.onRefused(code, from);
    }
    // The next file waits for the next tick: a Byzantine producer can propose new files without end.
    this.#requests.end(code);
    this.#host.keep(code, file);
  }

  #requestNext(): void {
    const code = this.#round.shift();
    if (code !== undefined) this.#requests.request(code, code);
  }

  #wanted(): string[] {
    const { store } = this.#host;
    if (store === undefined) return [];
    const codes = new Set([...this.#host.named(), ...(store.earlier?.() ?? [])]);
    return [...codes].filter((code) => !store.has(code)).slice(0, CODE_FILES_MAX);
  }

  #offered(code: string): Uint8Array | undefined {
    const { store } = this.#host;
    if (store?.has(code) !== true) return undefined;
    return this.#host.named().includes(code) || store.wasNamed(code) ? store.read(code) : undefined;
  }
}
