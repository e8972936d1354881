/**
 * The address book: the newest signed address record of each node. Its size is bounded. Records of producers, of linked
 * nodes, and of nodes that were dialed successfully are never evicted, so an attacker with many keys can displace only
 * the other records. Eviction starts with the records from the neighbour that announced the most.
 */
import { computeBackoffMs } from "../../base/backoff.ts";
import { invariant } from "../../base/invariant.ts";
import type { PeerKey } from "../types.ts";
import type { AddressRecord } from "./addressMessages.ts";
import { type AddressScope, isWithinScope, getAddressScope } from "./addressScope.ts";
import {
  ADDRESS_BOOK_MAX,
  ADDRESS_CLOCK_SKEW_MS,
  ADDRESSES_STALE_MS,
  REDIAL_BACKOFF_MAX_MS,
  REDIAL_BACKOFF_MS,
  DIAL_FAILURES_MAX,
  PROVEN_ADDRESSES_MAX,
  RECORDS_PER_NEIGHBOUR_MAX,
} from "./constants.ts";

/** Part of the address book that is stored on disk. */
export interface StoredAddresses {
  readonly record: AddressRecord;
  /** The addresses of the record that this node may dial. */
  readonly usable: readonly string[];
  /** Time of the last successful outbound link to the node, ms; undefined if there was none. */
  readonly linkedAt: number | undefined;
}

interface Entry {
  record: AddressRecord;
  usable: readonly string[];
  linkedAt: number | undefined;
  /** Neighbour that announced the node first. It may be the node itself. */
  readonly source: PeerKey;
  /** Number of consecutive failed dials, and time from which it may be dialed again, ms. */
  failures: number;
  notBefore: number;
}

export interface AddressBookHost {
  readonly self: PeerKey;
  now(): number;
  /** Returns the clock time shared by all nodes, ms, which is used to measure the age of records. */
  getClusterTime(): number;
  /** Whether a node's record is exempt from eviction, because the node is a producer or currently connected. */
  isProtected(node: PeerKey): boolean;
}

/** `source` of records that were read from disk. */
const DISK_SOURCE: PeerKey = "";

export class AddressBook {
  readonly #host: AddressBookHost;
  /** Records in the order of their arrival, oldest first. */
  readonly #entries = new Map<PeerKey, Entry>();

  constructor(host: AddressBookHost, kept: readonly StoredAddresses[]) {
    this.#host = host;
    for (const { record, usable, linkedAt } of kept.slice(0, ADDRESS_BOOK_MAX))
      this.#entries.set(record.node, { record, usable, linkedAt, source: DISK_SOURCE, failures: 0, notBefore: 0 });
  }

  get size(): number {
    return this.#entries.size;
  }

  /**
   * Whether {@link add} would accept a record. Called before its signature is checked. @param scope network scope
   * (loopback, private or public) of the link that delivered it
   */
  wouldAccept(record: AddressRecord, scope: AddressScope): boolean {
    const time = this.#host.getClusterTime();
    const known = this.#entries.get(record.node);
    if (record.node === this.#host.self || record.sequence > time + ADDRESS_CLOCK_SKEW_MS) return false;
    // Reject a stale record as a replay, because honest nodes do not forward records this old.
    if (record.sequence < time - ADDRESSES_STALE_MS) return false;
    if (known !== undefined && known.record.sequence >= record.sequence) return false;
    return listUsableAddresses(record, scope).length > 0;
  }

  /** Stores an address record whose signature was checked. @returns whether it was new */
  add(record: AddressRecord, from: PeerKey, scope: AddressScope): boolean {
    if (!this.wouldAccept(record, scope)) return false;
    const usable = listUsableAddresses(record, scope);
    const known = this.#entries.get(record.node);
    if (known !== undefined) {
      // A newer record may have other addresses, so earlier dial failures are reset.
      known.failures = known.notBefore = 0;
      known.record = record;
      known.usable = usable;
      return true;
    }
    if (!this.#evictIfFull(from)) return false;
    const entry = { record, usable, linkedAt: undefined, source: from, failures: 0, notBefore: 0 };
    this.#entries.set(record.node, entry);
    invariant(this.#entries.size <= ADDRESS_BOOK_MAX, "the address book stays within its limit");
    return true;
  }

  /** Marks a node's record as verified: an outbound link shows that the node is reachable there and owns the key. */
  onOutboundLink(node: PeerKey): void {
    const entry = this.#entries.get(node);
    if (entry === undefined) return;
    entry.failures = entry.notBefore = 0;
    entry.linkedAt = this.#host.getClusterTime();
    const proven = [...this.#entries.values()].filter((each) => each.linkedAt !== undefined);
    if (proven.length <= PROVEN_ADDRESSES_MAX) return;
    const oldest = proven.reduce((a, b) => ((a.linkedAt as number) <= (b.linkedAt as number) ? a : b));
    oldest.linkedAt = undefined;
  }

  /** Backs off from a node whose addresses gave no link, and drops a stale record after repeated failures. */
  onDialFailed(node: PeerKey): void {
    const entry = this.#entries.get(node);
    if (entry === undefined) return;
    const now = this.#host.now();
    entry.notBefore = now + computeBackoffMs(REDIAL_BACKOFF_MS, REDIAL_BACKOFF_MAX_MS, entry.failures);
    entry.failures++;
    const isStale = entry.record.sequence < this.#host.getClusterTime() - ADDRESSES_STALE_MS;
    if (isStale && entry.failures >= DIAL_FAILURES_MAX) this.#entries.delete(node);
  }

  getAddresses(node: PeerKey): readonly string[] {
    return this.#entries.get(node)?.usable ?? [];
  }

  /** Nodes that may be dialed now. */
  *listDialCandidates(): Generator<{ readonly node: PeerKey; readonly isProven: boolean }> {
    const now = this.#host.now();
    for (const [node, { notBefore, linkedAt }] of this.#entries)
      if (notBefore <= now) yield { node, isProven: linkedAt !== undefined };
  }

  /**
   * Lists the records that may be sent to a neighbour in `scope`: those that are fresh and have an address it can use.
   */
  *listShareableRecords(scope: AddressScope, but: PeerKey): Generator<AddressRecord> {
    const oldest = this.#host.getClusterTime() - ADDRESSES_STALE_MS;
    for (const [node, { record }] of this.#entries)
      if (node !== but && record.sequence >= oldest && listUsableAddresses(record, scope).length > 0) yield record;
  }

  toStoredAddresses(): StoredAddresses[] {
    return [...this.#entries.values()].map(({ record, usable, linkedAt }) => ({ record, usable, linkedAt }));
  }

  /** Evicts a never-dialed, unprotected record if a limit is reached. @returns false if no record can be evicted */
  #evictIfFull(from: PeerKey): boolean {
    const told = new Map<PeerKey, PeerKey[]>();
    for (const [node, { source, linkedAt }] of this.#entries) {
      if (linkedAt !== undefined || this.#host.isProtected(node)) continue;
      const nodes = told.get(source);
      if (nodes === undefined) told.set(source, [node]);
      else nodes.push(node);
    }
    const own = told.get(from) ?? [];
    if (own.length >= RECORDS_PER_NEIGHBOUR_MAX) return this.#entries.delete(own[0] as PeerKey);
    if (this.#entries.size < ADDRESS_BOOK_MAX) return true;
    let most = own;
    for (const nodes of told.values()) if (nodes.length > most.length) most = nodes;
    const [oldest] = most;
    return oldest !== undefined && this.#entries.delete(oldest);
  }
}

function listUsableAddresses({ addresses }: AddressRecord, scope: AddressScope): string[] {
  return addresses.filter((address) => {
    const own = getAddressScope(address);
    return own !== undefined && isWithinScope(own, scope);
  });
}
