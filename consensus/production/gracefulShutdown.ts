/**
 * Prepares a node for shutdown: a leader hands over to another producer, and locally submitted transactions reach a
 * block or the next leader. After a bounded time the node stops anyway.
 */
import type { Engine } from "../engine.ts";
import type { CertificateBroadcast } from "../sync/stream/certificateBroadcast.ts";
import type { ProducerMonitor } from "../peers/producerMonitor.ts";
import type { MempoolContext } from "../mempool/context.ts";

/**
 * Maximum wait of a stopping node, in election timeouts: two to transfer leadership, and two for its pending
 * transactions.
 */
export const SHUTDOWN_TIMEOUTS = 4;

export class GracefulShutdown {
  readonly #core: MempoolContext;
  readonly #engine: () => Engine;
  readonly #producerMonitor: ProducerMonitor;
  readonly #certificates: CertificateBroadcast;
  /**
   * Time at which the node stops even if the leadership transfer is unfinished, ms; undefined unless a shutdown has
   * begun.
   */
  #forceStopAt: number | undefined;

  constructor(
    core: MempoolContext,
    engine: () => Engine,
    producerMonitor: ProducerMonitor,
    certificates: CertificateBroadcast,
  ) {
    this.#core = core;
    this.#engine = engine;
    this.#producerMonitor = producerMonitor;
    this.#certificates = certificates;
  }

  get deadline(): number {
    return this.#forceStopAt ?? Number.POSITIVE_INFINITY;
  }

  begin(): void {
    this.#forceStopAt ??= this.#core.now() + SHUTDOWN_TIMEOUTS * this.#core.options.settings.electionTimeoutMs;
    this.#engine().lead.transferLeadership();
  }

  /** Repeats a running leadership transfer on a newly started engine. */
  onEngineChanged(): void {
    if (this.#forceStopAt !== undefined) this.#engine().lead.transferLeadership();
  }

  /**
   * Finishes the shutdown preparation when the leadership transfer is complete or has timed out. Called after each
   * input that the node handles.
   */
  onStepEnd(): void {
    if (this.#forceStopAt === undefined) return;
    const { mempool, effects } = this.#core;
    const isDone = !this.#engine().lead.isTransferring && !mempool.hasLocalTransactions();
    if (!isDone && this.#core.now() < this.#forceStopAt) return;
    this.#forceStopAt = undefined;
    // Send any delayed certificate before stopping, because other nodes may still lack it.
    this.#certificates.flush();
    this.#producerMonitor.announceStop();
    effects.add({ kind: "handedOver", uncommitted: mempool.listLocalTransactions().length });
  }
}
