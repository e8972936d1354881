/**
 * Circuit breaker of a node. Closed: requests go out. Open: after several failures in a row, none does for some time.
 * Half-open: one request tests the node; its result closes the breaker, or opens it for longer.
 */
import { computeBackoffMs } from "../../../base/backoff.ts";
import type { Platform } from "./platform.ts";

const FAILURES_TO_OPEN = 3;
const OPEN_MS = 250;
const OPEN_MAX_MS = 10_000;

type State =
  | { readonly name: "closed"; readonly failures: number }
  | { readonly name: "open"; readonly until: number; readonly openings: number }
  /** One probe request is in flight. */
  | { readonly name: "half-open"; readonly openings: number };

export class CircuitBreaker {
  readonly #platform: Pick<Platform, "now" | "random">;
  #state: State = { name: "closed", failures: 0 };

  constructor(platform: Pick<Platform, "now" | "random">) {
    this.#platform = platform;
  }

  get state(): State["name"] {
    return this.#state.name;
  }

  /** Earliest time at which a request is allowed, ms since the epoch; undefined while a probe is in flight. */
  get opensAt(): number | undefined {
    switch (this.#state.name) {
      case "closed":
        return 0;
      case "open":
        return this.#state.until;
      case "half-open":
        return undefined;
    }
  }

  /**
   * Asks for permission to send a request. If it is granted, report the request's success, failure or cancellation
   * afterwards.
   */
  tryAcquire(): boolean {
    const state = this.#state;
    if (state.name === "closed") return true;
    if (state.name === "half-open" || this.#platform.now() < state.until) return false;
    this.#state = { name: "half-open", openings: state.openings };
    return true;
  }

  onSuccess(): void {
    this.#state = { name: "closed", failures: 0 };
  }

  onFailure(): void {
    const state = this.#state;
    if (state.name === "half-open") this.#open(state.openings + 1);
    // Requests that end while the breaker is open were sent before it opened, so they say nothing new.
    else if (state.name === "closed" && state.failures + 1 >= FAILURES_TO_OPEN) this.#open(1);
    else if (state.name === "closed") this.#state = { name: "closed", failures: state.failures + 1 };
  }

  /**
   * Records a cancelled request, which counts as neither success nor failure. If it was the probe, a new probe is
   * allowed at once.
   */
  onCancel(): void {
    const state = this.#state;
    if (state.name === "half-open") {
      this.#state = { name: "open", until: this.#platform.now(), openings: state.openings };
    }
  }

  /** Opens the breaker for a backoff time with jitter, so that clients do not all retry at once. */
  #open(openings: number): void {
    const ms = computeBackoffMs(OPEN_MS, OPEN_MAX_MS, openings);
    const until = this.#platform.now() + ms * (0.5 + this.#platform.random() / 2);
    this.#state = { name: "open", until, openings };
  }
}
