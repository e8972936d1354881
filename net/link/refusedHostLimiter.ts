/**
 * A node must finish the encryption handshake, which takes milliseconds of CPU time, to learn that a peer is not admitted. So
 * each IP address has a budget of such refusals. While it is spent, connections from that address are dropped before the handshake.
 */
import type { LinkLimits } from "./types.ts";

/** Maximum number of tracked IP addresses. The least recently refused one is evicted first. */
const HOSTS_MAX = 4_096;

export class RefusedHostLimiter {
  readonly #limits: Pick<LinkLimits, "refusalsPerHost" | "refusalIntervalMs">;
  /** For each IP address, the time at which its budget of refusals is fully refilled. */
  readonly #budgetRefilledAt = new Map<string, number>();

  constructor(limits: Pick<LinkLimits, "refusalsPerHost" | "refusalIntervalMs">) {
    this.#limits = limits;
  }

  /** @param address multiaddr of the other end of the connection */
  onRefused(address: string, now: number): void {
    const host = parseHost(address);
    const wholeAt = Math.max(now, this.#budgetRefilledAt.get(host) ?? now) + this.#limits.refusalIntervalMs;
    this.#budgetRefilledAt.delete(host);
    if (this.#budgetRefilledAt.size >= HOSTS_MAX)
      this.#budgetRefilledAt.delete(this.#budgetRefilledAt.keys().next().value as string);
    this.#budgetRefilledAt.set(host, wholeAt);
  }

  isBudgetExhausted(address: string, now: number): boolean {
    const { refusalsPerHost, refusalIntervalMs } = this.#limits;
    return (this.#budgetRefilledAt.get(parseHost(address)) ?? now) - now > (refusalsPerHost - 1) * refusalIntervalMs;
  }
}

function parseHost(address: string): string {
  return address.replace(/\/tcp\/.*/, "");
}
