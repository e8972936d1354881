/**
 * Incarnation numbers, which increase each time a replica recovers from a lost vote record (docs/design/protocol.md,
 * section 6, "Recovery"; Michael et al., "Recovering Shared Objects Without Stable Storage", 2017).
 *
 * Messages from before the loss may still arrive. They are ignored if another replica's message reports a later
 * incarnation. Replicas therefore store the new incarnation when they answer a recovery, and the recovering replica
 * learns all incarnations that they know.
 */
import type { Incarnation } from "../messages/vsr.ts";

/** Newest known incarnation of each replica; 0 if it has never lost its record. */
export class Incarnations {
  readonly #numbers: Map<string, number>;

  constructor(list: readonly Incarnation[]) {
    this.#numbers = new Map(list.map(({ replica, number }) => [replica, number]));
  }

  get(replica: string): number {
    return this.#numbers.get(replica) ?? 0;
  }

  /** Raises the known incarnation of a replica. @returns whether the number was higher */
  raise(replica: string, number: number): boolean {
    if (number <= this.get(replica)) return false;
    this.#numbers.set(replica, number);
    return true;
  }

  get list(): Incarnation[] {
    return [...this.#numbers].map(([replica, number]) => ({ replica, number }));
  }

  /** Forgets replicas that have left the producer set. A returning replica has either its vote record or a new key. */
  retainProducers(isProducer: (key: string) => boolean): void {
    for (const replica of this.#numbers.keys()) if (!isProducer(replica)) this.#numbers.delete(replica);
  }
}

/** Messages of several replicas, with the incarnations that each of them knew, including its own. */
export type IncarnationReports = ReadonlyMap<string, { readonly incarnations: Incarnations }>;

/** Whether a replica's message is from its latest incarnation, according to all other replicas' messages [V2]. */
export function isLatestIncarnation(replica: string, said: IncarnationReports): boolean {
  const own = said.get(replica)?.incarnations.get(replica) ?? 0;
  return [...said.values()].every(({ incarnations }) => incarnations.get(replica) <= own);
}
