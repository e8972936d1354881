/**
 * The oracle of scheduled calls [Q2] [Q3]. A model of the schedule watches what the application schedules, without any code of
 * the chain's own schedule. Each call runs once and not early, and no block leaves out a due call of a submitted transaction.
 */
import { fromUtf8 } from "../../../base/bytes.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { Application, ExecutionContext, Scheduler } from "../../../chain/execution/application.ts";
import { RuleBroken } from "../violation.ts";

interface Call {
  readonly at: number;
  readonly payload: string;
  /** Whether a submitted transaction has scheduled it. Only then the model knows its time and its priority. */
  readonly isFirst: boolean;
}

export class ScheduleOracle {
  #waiting = new Map<string, Call>();
  /** A broken rule waits for the end of the block, because the chain takes an exception for a failed transaction. */
  #broken: readonly [rule: string, detail: string] | undefined;

  watching(application: Application): Application {
    return {
      ...application,
      execute: (payload, state, context) => {
        this.#begins(fromUtf8(payload) ?? "", context);
        const changes = new Map<string, Call | undefined>();
        const scheduler = context.scheduler && noting(context, context.scheduler, changes);
        const receipt = application.execute(payload, state, { ...context, scheduler });
        for (const [key, call] of changes) {
          this.#waiting.delete(key);
          if (call !== undefined) this.#waiting.set(key, call);
        }
        return receipt;
      },
    };
  }

  /** @param mustBeEmpty whether the block is a carrier [E1] */
  blockEnded({ header, transactions }: Block, mustBeEmpty: boolean): void {
    if (transactions.count === 0 && !mustBeEmpty) this.#requireNoneDue(header.time);
    if (this.#broken === undefined) return;
    throw new RuleBroken("application", this.#broken[0], `block ${header.height}: ${this.#broken[1]}`, []);
  }

  #begins(payload: string, { isScheduled, time }: ExecutionContext): void {
    if (isScheduled !== true) return this.#requireNoneDue(time);
    const due = [...this.#waiting].filter(([, call]) => call.payload === payload && call.at <= time);
    const [key] = due.sort(([, a], [, b]) => Number(b.isFirst) - Number(a.isFirst) || a.at - b.at)[0] ?? [];
    if (key === undefined) this.#broken ??= ["a scheduled call runs once, and not before its time", payload];
    else this.#waiting.delete(key);
  }

  #requireNoneDue(time: number): void {
    const due = [...this.#waiting.values()].find(({ at, isFirst }) => isFirst && at <= time);
    if (due !== undefined) this.#broken ??= ["a call that is due comes first", `${due.payload} of ${due.at}`];
  }
}

function noting(context: ExecutionContext, real: Scheduler, changes: Map<string, Call | undefined>): Scheduler {
  return {
    schedule: (key, at, payload, terms) => {
      const refusal = real.schedule(key, at, payload, terms);
      const call = { at: Math.max(at, context.time + 1), payload, isFirst: context.isScheduled !== true };
      if (refusal === undefined) changes.set(key, call);
      return refusal;
    },
    cancel: (key) => {
      changes.set(key, undefined);
      return real.cancel(key);
    },
  };
}
