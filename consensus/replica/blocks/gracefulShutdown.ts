/**
 * Prepares a node for shutdown: a leader hands over to another producer, and locally submitted transactions reach a
 * block or the next leader. After a bounded time the node stops anyway.
 */
import type { Engine } from "../../engine.ts";
import type { CertificateBroadcast } from "./certificateBroadcast.ts";
import { SHUTDOWN_TIMEOUTS } from "../constants.ts";
import type { Core } from "../core.ts";
import type { ProducerMonitor } from "../peers/producerMonitor.ts";

export class GracefulShutdown {
  readonly #core: Core;
  readonly #engine: () => Engine;
  readonly #watch: ProducerMonitor;
  readonly #certificates: CertificateBroadcast;
  /** Time at which the node stops anyway, ms; undefined unless it is to be stopped. */
  #forceStopAt: number | undefined;

  constructor(core: Core, engine: () => Engine, watch: ProducerMonitor, certificates: CertificateBroadcast) {
    this.#core = core;
    this.#engine = engine;
    this.#watch = watch;
    this.#certificates = certificates;
  }

  get deadline(): number {
    return this.#forceStopAt ?? Number.POSITIVE_INFINITY;
  }

  begin(): void {
    this.#forceStopAt ??= this.#core.now() + SHUTDOWN_TIMEOUTS * this.#core.start.settings.electionTimeoutMs;
    this.#engine().lead.transferLeadership();
  }

  /** Repeats a running leadership transfer on a newly started engine. */
  onEngineChanged(): void {
    if (this.#forceStopAt !== undefined) this.#engine().lead.transferLeadership();
  }

  /** Ends the handover when it is complete or has timed out. Called at the end of every step. */
  onStepEnd(): void {
    if (this.#forceStopAt === undefined) return;
    const { mempool, effects } = this.#core;
    const isDone = !this.#engine().lead.isTransferring && !mempool.hasLocal();
    if (!isDone && this.#core.now() < this.#forceStopAt) return;
    this.#forceStopAt = undefined;
    // Other nodes may still lack the last certificate.
    this.#certificates.flush();
    this.#watch.announceStop();
    effects.add({ kind: "handedOver", uncommitted: mempool.listLocal().length });
  }
}
