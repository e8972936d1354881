/**
 * The oracle of scheduled calls [Q2] [Q3] [Q7] [Q8] [Q10]. An independent model records what the application schedules. Each
 * call must run once, not early, and in order among the calls of its party (the owner of a call queue). Due deadline
 * calls must run first, and no call may be lost.
 */
import { fromUtf8, toHex } from "../../../base/bytes.ts";
import type { Block } from "../../../chain/block/block.ts";
import { type ByteList, getElement } from "../../../chain/block/byteList.ts";
import { getScheduledTime } from "../../../chain/block/scheduledCall.ts";
import { decodeTransaction, type Transaction } from "../../../chain/block/transaction.ts";
import type { Application, CallTerms, Scheduler, StateView } from "../../../chain/execution/application.ts";
import { listFailedCalls } from "../../../chain/execution/failedCalls.ts";
import { isFailureReceipt } from "../../../chain/execution/failureReceipt.ts";
import { CHAIN_PARTY, listFirstWaitingCalls } from "../../../chain/execution/schedule.ts";
import { getUsageCaps } from "../../../chain/producers/usageCaps.ts";
import type { ProducerSets } from "../../../chain/producers/producerSets.ts";
import { FOLLOW_UP_RULES, SHARE_RULES } from "../../../chain/versions.ts";
import { RuleBroken } from "../violation.ts";

/** Maximum time after its block to which the chain may postpone a call that was scheduled by another call, ms. */
const PAUSE_MS = 1_000;
/** Number of failed scheduled calls that the chain retains. Beyond this, the model stops comparing the failed calls. */
const FAILURES_KEPT = 10_000;
const MIGRATION_INDEX = 0xffff;

/** A `schedule`, `cancel` or `retry` request of the application that the chain's scheduler has accepted. */
type Action =
  | ({ readonly does: "schedule"; readonly key: string; readonly at: number; readonly payload: string } & CallTerms)
  | { readonly does: "cancel" | "retry"; readonly key: string };

interface Call {
  readonly key: string;
  readonly payload: string;
  readonly party: string;
  /** The scheduled call's priority class. Undefined if the model cannot know whether the call has priority. */
  readonly kind: CallTerms["kind"];
  /** The earliest and the latest time for which the chain may have scheduled the call. */
  readonly at: number;
  readonly latestAt: number;
  /** The time that the application has requested for the call. */
  readonly plannedAt: number;
  /**
   * Hex suffix of the call's nonce: the block height, transaction index and ordinal at which the call was scheduled.
   */
  readonly origin: string;
}

/** The transaction or migration that uses the scheduler. */
interface Caller {
  readonly height: number;
  readonly index: number;
  readonly time: number;
  readonly author?: string | undefined;
  readonly call?: Call | undefined;
  /**
   * The party (owner of a call queue) inherited by all calls that this caller schedules. Undefined for a client's
   * transaction.
   */
  readonly party: string | undefined;
}

export class ScheduledCallOracle {
  readonly #byKey = new Map<string, Call>();
  readonly #byOrigin = new Map<string, Call>();
  readonly #deadlines = new Set<Call>();
  readonly #failed = new Map<string, Call>();
  /** Nonce of the last executed call for each party (owner of a call queue) and call kind, used to check the order. */
  readonly #lastNonces = new Map<string, string>();
  /**
   * Scheduler requests made in the block being executed, by transaction id. Only a transaction's last execution counts.
   */
  readonly #actions = new Map<string, Action[]>();
  #migration: { readonly time: number; readonly actions: Action[] } | undefined;
  #height = 0;
  #hasKinds = false;
  /**
   * True once any member has had a resource quota (cap). Call order is then not checked, because calls charged to
   * different quotas are unordered and the model does not know who is charged.
   */
  #hadCaps = false;
  #mayForgetFailures = false;

  wrapApplication(application: Application): Application {
    const prepare: Application["prepare"] = (state, version, rules, place) => {
      if (place?.scheduler === undefined) return application.prepare?.(state, version, rules, place);
      this.#migration = { time: place.time ?? 0, actions: [] };
      const scheduler = recordSchedulerActions(place.scheduler, this.#migration.actions);
      return application.prepare?.(state, version, rules, { ...place, scheduler });
    };
    return {
      ...application,
      ...(application.prepare && { prepare }),
      execute: (payload, state, context) => {
        const actions: Action[] = [];
        this.#actions.set(context.transactionId?.() ?? "", actions);
        const scheduler = context.scheduler && recordSchedulerActions(context.scheduler, actions);
        let saved: number | undefined;
        const real = context.savepoint;
        const savepoint: typeof real = real && {
          set: (steps) => ((saved = actions.length), real.set(steps)),
          rollBack: () => (actions.splice(saved ?? actions.length), real.rollBack()),
        };
        return application.execute(payload, state, { ...context, scheduler, savepoint });
      },
    };
  }

  onMigrationUndone(): void {
    this.#migration = undefined;
  }

  onBlock(
    { header, transactions, transactionIds }: Block,
    receipts: ByteList,
    sets: ProducerSets,
    rules: number,
  ): void {
    const { height, time } = header;
    this.#height = height;
    this.#hasKinds = rules >= SHARE_RULES;
    this.#hadCaps ||= getUsageCaps(sets).size > 0;
    if (this.#migration !== undefined)
      this.#applySchedulerActions(this.#migration.actions, {
        ...this.#migration,
        height,
        index: MIGRATION_INDEX,
        party: CHAIN_PARTY,
      });
    // Skip the deadline check for a carrier block (it only collects votes for an engine change), because it must be
    // empty [E1].
    if (transactions.count === 0 && sets.successor === undefined) this.#assertNoDeadlineDue(time);
    for (let index = 0; index < transactions.count; index++) {
      const decoded = decodeTransaction(getElement(transactions, index));
      if (!decoded.ok) continue;
      const call = this.#popCall(decoded.value, time);
      if (call === undefined || call.kind === "background") this.#assertNoDeadlineDue(time);
      const actions = this.#actions.get(toHex(transactionIds.subarray(32 * index, 32 * index + 32))) ?? [];
      const caller = { height, index, time, author: decoded.value.author, party: call?.party, call };
      if (!isFailureReceipt(getElement(receipts, index))) this.#applySchedulerActions(actions, caller);
      else if (call !== undefined && this.#hasKinds) this.#onCallFailed(call, actions, caller);
      else if (rules >= FOLLOW_UP_RULES) this.#onSubmissionFailed(actions, caller);
      this.#mayForgetFailures ||= this.#failed.size > FAILURES_KEPT;
    }
    this.#actions.clear();
    this.#migration = undefined;
  }

  /** Compares the waiting and the failed calls of the state with those of the model. */
  assertStateMatches(state: StateView): void {
    const compare = (rule: string, model: ReadonlyMap<string, Call>, kept: readonly { key: string }[]): void => {
      const keys = new Set(kept.map(({ key }) => key));
      const odd = [...keys, ...model.keys()].find((key) => keys.has(key) !== model.has(key));
      if (odd !== undefined) this.#fail(rule, odd);
    };
    compare("a call waits until it runs or is cancelled", this.#byKey, listFirstWaitingCalls(state, Infinity));
    if (!this.#mayForgetFailures)
      compare("a failed call stays until its key is used", this.#failed, listFailedCalls(state, Infinity));
  }

  /** Removes and returns the scheduled call that a transaction executes. Undefined for a submitted transaction. */
  #popCall(transaction: Transaction, time: number): Call | undefined {
    const at = getScheduledTime(transaction);
    if (at === undefined) return undefined;
    const [nonce, payload = ""] = [toHex(transaction.nonce), fromUtf8(transaction.payload)];
    const call = this.#byOrigin.get(nonce.slice(12));
    if (call?.payload !== payload || at < call.at || at > Math.min(time, call.latestAt))
      this.#fail("a scheduled call runs once, and not before its time", payload);
    this.#removeCall(call.key);
    // Only a call of the kind "flexible" retains a requested time that was already in the past. For other kinds, use
    // the actual scheduled time.
    const taken = call.kind === "flexible" ? call : { ...call, plannedAt: at };
    if (call.kind === undefined || this.#hadCaps) return taken;
    const lane = `${call.kind} ${call.party}`;
    if (nonce < (this.#lastNonces.get(lane) ?? "")) this.#fail("a party's calls of one kind run in order", payload);
    this.#lastNonces.set(lane, nonce);
    return taken;
  }

  /**
   * Records a failed call. A repeating call's next run stays scheduled, so its failure is stored under the key
   * `key@plannedAt`.
   */
  #onCallFailed(call: Call, [first]: readonly Action[], caller: Caller): void {
    const repeats =
      first?.does === "schedule" && first.repeats === true && first.kind === "flexible" && first.key === call.key;
    if (repeats) this.#applySchedulerActions([first], caller);
    const key = repeats ? `${call.key}@${call.plannedAt}` : call.key;
    if (!this.#byKey.has(key)) this.#failed.set(key, { ...call, key });
  }

  /** A failed transaction leaves its first change of the schedule, if that is a follow-up with a new key. */
  #onSubmissionFailed([first]: readonly Action[], caller: Caller): void {
    if (first?.does !== "schedule" || first.repeats !== true || first.kind !== "background") return;
    if (!this.#byKey.has(first.key) && !this.#failed.has(first.key)) this.#applySchedulerActions([first], caller);
  }

  #applySchedulerActions(actions: readonly Action[], caller: Caller): void {
    const { height, index, time } = caller;
    let ordinal = 0;
    for (const action of actions) {
      const wanted = this.#findTargetCall(action, caller);
      this.#removeCall(action.key);
      this.#failed.delete(action.key);
      if (wanted === undefined) continue;
      const at = Math.max(Math.ceil(wanted.at), time + 1);
      const latestAt = caller.party === undefined || wanted.kind === "deadline" ? at : Math.max(at, time + PAUSE_MS);
      const call = { ...wanted, at, latestAt, origin: padHex(height, 6) + padHex(index, 2) + padHex(ordinal++, 2) };
      this.#byKey.set(call.key, call);
      this.#byOrigin.set(call.origin, call);
      if (call.kind === "deadline") this.#deadlines.add(call);
    }
  }

  /** Returns the call that an action schedules or retries. */
  #findTargetCall(action: Action, { party, author }: Caller): Omit<Call, "latestAt" | "origin"> | undefined {
    if (action.does === "schedule") {
      const kind = (this.#hasKinds ? action.kind : undefined) ?? (party === undefined ? "deadline" : undefined);
      const at = Math.max(0, Math.ceil(action.at));
      return {
        ...action,
        kind,
        at,
        plannedAt: at,
        party: party ?? action.party ?? author ?? "",
      };
    }
    if (action.does === "cancel") return undefined;
    const failed = this.#failed.get(action.key) ?? this.#fail("only a failed call runs again", action.key);
    return { ...failed, at: 0, kind: failed.kind === "background" ? "background" : "flexible" };
  }

  #removeCall(key: string): void {
    const call = this.#byKey.get(key);
    if (call === undefined) return;
    this.#byKey.delete(key);
    this.#byOrigin.delete(call.origin);
    this.#deadlines.delete(call);
  }

  #assertNoDeadlineDue(time: number): void {
    for (const { at, payload } of this.#deadlines)
      if (at <= time) this.#fail("a deadline that is due comes first", `${payload} of ${at}`);
  }

  #fail(rule: string, detail: string): never {
    throw new RuleBroken("application", rule, `block ${this.#height}: ${detail}`, []);
  }
}

function padHex(value: number, bytes: number): string {
  return value.toString(16).padStart(2 * bytes, "0");
}

function recordSchedulerActions(real: Scheduler, actions: Action[]): Scheduler {
  return {
    schedule: (key, at, payload, terms) => {
      const refusal = real.schedule(key, at, payload, terms);
      if (refusal === undefined) actions.push({ ...terms, does: "schedule", key, at, payload });
      return refusal;
    },
    cancel: (key) => {
      actions.push({ does: "cancel", key });
      return real.cancel(key);
    },
    retry: (key) => {
      const hadFailed = real.retry(key);
      if (hadFailed) actions.push({ does: "retry", key });
      return hadFailed;
    },
  };
}
