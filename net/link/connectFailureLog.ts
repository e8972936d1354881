/** Remembers why there is no link to an address or a peer, so that the operator need not search the log. */
import type { PeerKey } from "../types.ts";
import type { Refusal } from "./types.ts";

/** Maximum number of refusals retained for configured addresses, and separately for all other connections. */
export const REFUSALS_MAX = 32;
/**
 * Time for which a refusal is retained, ms. A node that still wants the link retries several times within this time.
 */
export const REFUSAL_TTL_MS = 120_000;

interface RefusalEntry {
  readonly refusal: Refusal;
  /** Monotonic time at which the refusal was recorded, ms. */
  readonly keptAt: number;
}

export class ConnectFailureLog {
  /** Refusals of configured addresses have their own map, so that unknown peers cannot evict them. */
  readonly #configured = new Map<string, RefusalEntry>();
  readonly #others = new Map<string, RefusalEntry>();
  readonly #now: () => number;

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  /**
   * Records a refusal, replacing the earlier one of the same configured address or peer. An `otherKey` refusal is
   * stored separately, because the address is then also dialed without an expected key.
   */
  add(refusal: Omit<Refusal, "at">): void {
    const { isConfigured, address, key } = refusal;
    const kept = isConfigured ? this.#configured : this.#others;
    const name = isConfigured ? `${address} ${isKeyMismatch(refusal)}` : (key ?? address);
    if (isConfigured) this.#removeWhere((each) => each.refusal.address === address && each.refusal.key === key);
    kept.delete(name);
    kept.set(name, { refusal: { ...refusal, at: Date.now() }, keptAt: this.#now() });
    if (kept.size <= REFUSALS_MAX) return;
    const unreachable = [...kept].find(([, each]) => each.refusal.reason === "unreachable");
    kept.delete(unreachable?.[0] ?? (kept.keys().next().value as string));
  }

  /** Removes the refusals of a peer whose link is up. @param address the dialed address, if this node dialed */
  onLinkUp(peer: PeerKey, address: string | undefined): void {
    if (address !== undefined) this.onAddressRemoved(address);
    this.#removeWhere(({ refusal }) => refusal.key === peer);
  }

  /** Forgets an address that is not dialed any more. */
  onAddressRemoved(address: string): void {
    this.#removeWhere(({ refusal }) => refusal.isConfigured && refusal.address === address);
  }

  /** Lists the refusals, with configured addresses first. A peer that also dials this node is listed once. */
  list(): Refusal[] {
    this.#removeWhere(({ keptAt }) => this.#now() >= keptAt + REFUSAL_TTL_MS);
    const others = [...this.#others.values()].map(({ refusal }) => refusal);
    const configured = [...this.#configured.values()].map(({ refusal }) => refusal);
    // `otherKey` is listed last, because it may only mean a rotated key, which needs no action.
    configured.sort((a, b) => Number(isKeyMismatch(a)) - Number(isKeyMismatch(b)));
    const isListed = ({ key, reason }: Refusal): boolean =>
      configured.some((each) => each.key === key && each.reason === reason);
    return [...configured, ...others.filter((each) => !isListed(each))];
  }

  #removeWhere(isOver: (kept: RefusalEntry) => boolean): void {
    for (const kept of [this.#configured, this.#others])
      for (const [name, each] of kept) if (isOver(each)) kept.delete(name);
  }
}

function isKeyMismatch({ reason }: Pick<Refusal, "reason">): boolean {
  return reason === "otherKey";
}
