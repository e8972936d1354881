/**
 * The last steps of a node that is to be stopped. A leader hands over to another producer, and transactions that were
 * submitted here get into a block or to the next leader. This takes a bounded time; then the node stops anyway.
 */
import type { Engine } from "../../engine.ts";
import type { CertificateBroadcast } from "./certificateBroadcast.ts";
import { HAND_OVER_TIMEOUTS } from "../constants.ts";
import type { Core } from "../core.ts";
import type { ProducerWatch } from "../peers/producerWatch.ts";

export class HandOver {
  readonly #core: Core;
  readonly #engine: () => Engine;
  readonly #watch: ProducerWatch;
  readonly #certificates: CertificateBroadcast;
  /** Time at which the node stops anyway, ms; undefined unless it is to be stopped. */
  #until: number | undefined;

  constructor(core: Core, engine: () => Engine, watch: ProducerWatch, certificates: CertificateBroadcast) {
    this.#core = core;
    this.#engine = engine;
    this.#watch = watch;
    this.#certificates = certificates;
  }

  get deadline(): number {
    return this.#until ?? Number.POSITIVE_INFINITY;
  }

  begin(): void {
    this.#until ??= this.#core.now() + HAND_OVER_TIMEOUTS * this.#core.start.settings.electionTimeoutMs;
    this.#engine().lead.transferLeadership();
  }

  /** Repeats a running leadership transfer on a newly started engine. */
  engineChanged(): void {
    if (this.#until !== undefined) this.#engine().lead.transferLeadership();
  }

  /** Ends the handover when it is complete or has timed out. Called at the end of every step. */
  proceed(): void {
    if (this.#until === undefined) return;
    const { mempool, effects } = this.#core;
    const isDone = !this.#engine().lead.isTransferring && !mempool.hasLocal();
    if (!isDone && this.#core.now() < this.#until) return;
    this.#until = undefined;
    // Other nodes may still lack the last certificate.
    this.#certificates.flush();
    this.#watch.announceStop();
    effects.add({ kind: "handedOver", uncommitted: mempool.local().length });
  }
}
