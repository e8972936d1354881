/**
 * Signals the server's shutdown to waiting requests. `Promise.race` with one promise that lives as long as the server
 * would leak: every race adds a reaction to it that is never removed.
 */
import type { FastifyInstance } from "fastify";
import { toRequestHook, createHttpError } from "../errors.ts";

export class ShutdownSignal {
  readonly #waiting = new Set<() => void>();
  #hasBegun = false;

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  begin(): void {
    this.#hasBegun = true;
    for (const end of this.#waiting) end();
    this.#waiting.clear();
  }

  /** Number of pending {@link race} calls; for tests. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Resolves with the result of `promise`, or with "closing" if the server closes first. */
  race<T>(promise: Promise<T>): Promise<T | "closing"> {
    return new Promise((resolve, reject) => {
      if (this.#hasBegun) return resolve("closing");
      const end = (): void => resolve("closing");
      this.#waiting.add(end);
      const forget = (): void => void this.#waiting.delete(end);
      promise.then(resolve, reject);
      promise.then(forget, forget);
    });
  }
}

/**
 * Refuses requests that arrive during shutdown. Also sets the default `Cache-Control: no-store`, which block routes
 * override.
 */
export function installShutdownGuard(app: FastifyInstance, shutdown: ShutdownSignal): void {
  const check = toRequestHook((_, reply) => {
    void reply.header("cache-control", "no-store");
    if (shutdown.hasBegun) throw createHttpError("STOPPING");
  });
  app.addHook("onRequest", check);
}
