/** Decides when a node logs its status: at once if its problems change, and otherwise at most once a minute. */
import type { LogFields, Logger } from "../../system/logging.ts";

const LOG_INTERVAL_MS = 60_000;

interface StatusFields extends LogFields {
  readonly problems?: readonly string[];
  readonly stalledBecause?: string;
}

export class StatusLog {
  readonly #log: Logger;
  #last = { line: "", condition: "", at: Number.NEGATIVE_INFINITY };

  constructor(log: Logger) {
    this.#log = log;
  }

  /**
   * Logs the status if it is due.
   * @param isReady false while the node cannot serve the newest state; every change of the status is then logged
   */
  onStatus(fields: StatusFields, isReady: boolean, now: number): void {
    const line = JSON.stringify(fields);
    const condition = JSON.stringify([isReady, fields.problems, fields.stalledBecause]);
    const isRoutine = isReady && condition === this.#last.condition;
    if (line === this.#last.line || (isRoutine && now < this.#last.at + LOG_INTERVAL_MS)) return;
    this.#last = { line, condition, at: now };
    this.#log.write(fields.stalledBecause === undefined ? "info" : "warn", "node", "status", fields);
  }
}
