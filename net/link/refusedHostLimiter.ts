/**
 * A node must finish the encryption handshake, which takes milliseconds of CPU time, to learn that a peer is not admitted. So
 * each IP address has a budget of such refusals. While it is spent, connections from that address are dropped before the handshake.
 */
import { RecentMap } from "../../base/recentMap.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import type { LinkLimits } from "./types.ts";

/** Number of the most recently refused IP addresses that are remembered. */
const TRACKED_HOSTS = 4_096;

export class RefusedHostLimiter {
  readonly #limits: Pick<LinkLimits, "refusalsPerHost" | "refusalIntervalMs">;
  readonly #budgets = new RecentMap<string, TokenBucket>(TRACKED_HOSTS);

  constructor(limits: Pick<LinkLimits, "refusalsPerHost" | "refusalIntervalMs">) {
    this.#limits = limits;
  }

  /** @param address multiaddr of the other end of the connection */
  onRefused(address: string): void {
    const { refusalsPerHost, refusalIntervalMs } = this.#limits;
    const host = parseHost(address);
    const budget =
      this.#budgets.get(host) ?? new TokenBucket(refusalsPerHost, () => performance.now(), refusalIntervalMs);
    budget.charge(1);
    this.#budgets.set(host, budget);
  }

  isBudgetExhausted(address: string): boolean {
    return this.#budgets.get(parseHost(address))?.hasToken === false;
  }
}

function parseHost(address: string): string {
  return address.replace(/\/tcp\/.*/, "");
}
