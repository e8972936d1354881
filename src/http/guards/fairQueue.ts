/** A fair queue of jobs from several clients: the next job comes from the client that has used the least time. */

interface Client<Job> {
  readonly jobs: Job[];
  running: number;
  /** Virtual time that the client's jobs have used, ms. */
  usedMs: number;
}

export class FairQueue<Job> {
  /**
   * Clients that have jobs or have used more than their fair share of time. The limit on active requests bounds the
   * number of jobs.
   */
  readonly #clients = new Map<unknown, Client<Job>>();
  /**
   * Virtual time of the queue: the time that an always-busy client would have received so far as its fair share, ms.
   */
  #virtualTimeMs = 0;
  #active = 0;

  /** Whether no job waits or runs. */
  get isIdle(): boolean {
    return this.#active === 0;
  }

  add(key: unknown, job: Job): void {
    const client = this.#clients.get(key) ?? { jobs: [], running: 0, usedMs: 0 };
    this.#clients.set(key, client);
    if (!isActive(client)) {
      client.usedMs = Math.max(client.usedMs, this.#virtualTimeMs);
      this.#active++;
    }
    client.jobs.push(job);
  }

  /** Dequeues the next job. A job that ends with `hasMore` returns to the front of its client's queue. */
  dequeue(): { readonly job: Job; end(tookMs: number, hasMore?: boolean): void } | undefined {
    const client = this.#findNext();
    if (client === undefined) return undefined;
    const job = client.jobs.shift() as Job;
    client.running++;
    const end = (tookMs: number, hasMore = false): void => {
      client.usedMs += tookMs;
      this.#virtualTimeMs += tookMs / this.#active;
      client.running--;
      if (hasMore) client.jobs.unshift(job);
      if (!isActive(client)) this.#active--;
    };
    return { job, end };
  }

  /** Resets the clients' used time if no job waits or runs. */
  resetIfIdle(): void {
    if (this.isIdle) this.#clients.clear();
  }

  #findNext(): Client<Job> | undefined {
    let next: Client<Job> | undefined;
    for (const [key, client] of this.#clients) {
      if (client.jobs.length > 0 && (next === undefined || client.usedMs < next.usedMs)) next = client;
      if (!isActive(client) && client.usedMs <= this.#virtualTimeMs) this.#clients.delete(key);
    }
    return next;
  }
}

function isActive({ jobs, running }: Client<unknown>): boolean {
  return jobs.length + running > 0;
}
