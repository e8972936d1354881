/**
 * Finds the reservations that proposed code loses, or releases twice or with another amount. Ending a request before the
 * migration must give the same entries as ending it afterwards.
 */
import type { Application } from "../../../chain/execution/application.ts";
import type { TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import type { Cancellation } from "../../accounts/v2/state.ts";
import { isKeptUpTo, type KeptRequests } from "../../accounts/v2/upgradeForecast.ts";
import { StoredCollection } from "../../application/collection.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import { isEntryKey } from "../../application/indexes.ts";
import { splitCollections } from "../../application/libraryCollections.ts";
import { describeMisfit, type Subject } from "../../storage/entries/entryQueries.ts";
import {
  type EndingStates,
  findDifference,
  hasSameEntry,
  listConcernedPlaces,
  listLeaves,
  type Place,
  toPlaceName,
} from "./endingDifferences.ts";
import { type Comparison, MESSAGE_CHARACTERS } from "./pendingWorkChecks.ts";
import { listReservations, RequestEnder, type StoredReservation } from "./storedReservations.ts";
import type { StateChanges, TrialChain } from "./trialChain.ts";
import type { TrialState } from "./trialState.ts";

/** Number of an operation's first reservations that are released. As many may join that differ from them. */
const FIRST_MAX = 500;
/** Number of a field's different values, each of which makes a reservation differ from the earlier ones. */
const KINDS_MAX = 10;
/** Number of an operation's kept requests that are approved. */
const APPROVED_MAX = 20;
const VALUE_CHARACTERS = 60;

const UPGRADED: Cancellation = { status: "expired", reason: "UPGRADED" };
/** The ways in which a request can end that outlasts the upgrade. */
const LATER_ENDINGS: readonly Cancellation[] = [
  { status: "declined", reason: "DECLINED" },
  { status: "withdrawn", reason: "WITHDRAWN" },
  { status: "expired", reason: "DEADLINE_PASSED" },
  { status: "void", reason: "REQUESTER_CHANGED" },
];

interface Codes {
  /** The chain of the proposed code, after its migration. */
  readonly chain: TrialChain;
  /** Opens a chain on the state before the migration. */
  readonly continueWith: (code: Application) => TrialChain;
  /** Migrates the stored state with some changes; undefined if that fails. */
  readonly migrateAgain: (changes: StateChanges) => TrialState | undefined;
}

interface Ending {
  readonly id: string;
  /** Absent if the request gets its approvals. */
  readonly cancellation?: Cancellation;
}

interface Outcome {
  /** The endings that succeed under the code in force. */
  readonly compared: readonly Ending[];
  /** The failures of the proposed code, by the ids of all tried requests. */
  readonly failures: ReadonlyMap<string, TransactionFailure>;
  /** Undefined if the migration fails after the endings. */
  readonly states: EndingStates | undefined;
  readonly places: readonly Place[];
}

/** Adds the operations of such reservations to the losses. @returns descriptions of what was not checked */
export function findLostReservations(comparison: Comparison, codes: Codes): string[] {
  const inForce = comparison.loadInForce();
  const { collections = [], operations = {} } = inForce?.application.describe?.(inForce.context.version) ?? {};
  if (inForce === undefined || !splitCollections(collections).internal.includes("unreleasedRequests")) return [];
  using check = new ReservationCheck(comparison, inForce, codes);
  return check.run(Object.keys(operations));
}

/** Chooses a bounded but varied set among the reservations of one operation. */
class Sample {
  readonly chosen: StoredReservation[] = [];
  count = 0;
  readonly #kinds = new Map<string, Set<unknown>>();

  add(reservation: StoredReservation): void {
    const { value, version, waiting } = reservation;
    if (this.count++ < FIRST_MAX) this.chosen.push(reservation);
    if (this.chosen.length === 2 * FIRST_MAX) return;
    let isNew = false;
    for (const [path, leaf] of listLeaves([value, waiting?.approvals[0]?.organisation])) {
      const seen = this.#kinds.getOrInsertComputed(`${version} ${path} ${typeof leaf}`, () => new Set());
      if (seen.size < KINDS_MAX && seen.size < seen.add(JSON.stringify(leaf)).size) isNew = true;
    }
    if (isNew && this.count > FIRST_MAX) this.chosen.push(reservation);
  }
}

class ReservationCheck {
  readonly #comparison: Comparison;
  readonly #codes: Codes;
  readonly #earlier: TrialChain;
  /** The collections of libraries, histories, and removed collections. */
  readonly #ignored: ReadonlySet<string>;
  readonly #unchecked = new Set<string>();
  /** The latest migration after some endings. It serves again if other endings have the same effect. */
  #latest: { readonly effect: string; readonly copy: TrialState | undefined } | undefined;

  constructor(comparison: Comparison, inForce: Subject, codes: Codes) {
    this.#comparison = comparison;
    this.#codes = codes;
    this.#earlier = codes.continueWith(inForce.application);
    const { application, context } = comparison.proposed;
    const { collections = [], versioned = [], removed = [] } = application.describe?.(context.version) ?? {};
    this.#ignored = new Set([...splitCollections(collections).internal, ...versioned.map(toHistoryName), ...removed]);
  }

  [Symbol.dispose](): void {
    this.#latest?.copy?.close();
  }

  run(operations: readonly string[]): string[] {
    const { stored, losses } = this.#comparison;
    const samples = new Map<string, Sample>();
    for (const each of listReservations(stored)) {
      this.#onStep();
      samples.getOrInsertComputed(each.operation, () => new Sample()).add(each);
    }
    const [before, after] = this.#openEnders();
    const reserving = before.listReleasing(operations);
    const releasing = after.listReleasing(reserving);
    const migrates = this.#codes.chain.copy.listChangedCollections().some((name) => !this.#ignored.has(name));
    for (const operation of reserving) {
      const { chosen, count } = samples.get(operation) ?? new Sample();
      const lost = releasing.includes(operation)
        ? this.#findLoss(operation, chosen)
        : `the code has no release for it. The chain holds ${count} now, and requests can reserve until the upgrade`;
      if (lost !== undefined) losses.add("reservations", operation, `reservations of ${operation}: ${lost}`);
      else if (chosen.length < count)
        this.#unchecked.add(`the release of ${count - chosen.length} of the ${count} reservations of ${operation}`);
      else if (count === 0 && migrates)
        this.#unchecked.add(
          `whether the release of ${operation} fits the migration. No request has a reservation now, but one may get it before the upgrade`,
        );
    }
    return [...this.#unchecked];
  }

  #findLoss(operation: string, chosen: readonly StoredReservation[]): string | undefined {
    if (chosen.length === 0) return undefined;
    const { state, context } = this.#comparison.proposed;
    const keptRequests = new StoredCollection<KeptRequests, number>("keptRequests", state);
    const kept = chosen.filter(({ waiting }) => waiting && isKeptUpTo(waiting, context.version, keptRequests));
    const released = new Set<string>();
    // The kept requests take turns with the endings, so a few need several rounds.
    for (let turn = 0; turn < LATER_ENDINGS.length; turn += kept.length || LATER_ENDINGS.length) {
      const later = new Map(kept.map(({ id }, at) => [id, LATER_ENDINGS[(turn + at) % LATER_ENDINGS.length]]));
      const outcome = this.#end(chosen.map(({ id }) => ({ id, cancellation: later.get(id) ?? UPGRADED })));
      const failed = outcome.compared.find(({ id }) => outcome.failures.has(id));
      if (failed) {
        const message = outcome.failures.get(failed.id)?.message.slice(0, MESSAGE_CHARACTERS);
        return `if request ${failed.id} is ${failed.cancellation?.status}, its release fails with ${message}`;
      }
      const lost = this.#describeDifference(outcome, () => true);
      if (lost !== undefined) return lost;
      this.#noteUncompared(operation, outcome);
      for (const place of outcome.places) released.add(toPlaceName(place));
    }
    const waiting = kept.filter((each) => context.time < (each.waiting?.expiresAt ?? 0));
    return this.#findWrongUse(operation, waiting, released);
  }

  /**
   * Approves some kept requests. An operation may change, so only the fields count that its release changes, too.
   * A request that cannot run keeps its reservation.
   */
  #findWrongUse(operation: string, kept: readonly StoredReservation[], released: ReadonlySet<string>) {
    if (kept.length === 0) return undefined;
    const tried = this.#end(kept.slice(0, APPROVED_MAX).map(({ id }) => ({ id })));
    const running = tried.compared.filter(({ id }) => !tried.failures.has(id));
    const failure = tried.compared.map(({ id }) => tried.failures.get(id)).find((each) => each !== undefined);
    if (failure || running.length === 0) {
      const why = failure
        ? `An approval newly fails with ${failure.message.slice(0, MESSAGE_CHARACTERS)}`
        : "The trial could not have one approved";
      this.#unchecked.add(`whether ${operation} uses the reservations of its waiting requests as before. ${why}`);
    }
    if (running.length === 0) return undefined;
    return this.#describeDifference(failure ? this.#end(running) : tried, (place) => released.has(toPlaceName(place)));
  }

  #noteUncompared(operation: string, { compared, failures, states }: Outcome): void {
    const { stored, proposed } = this.#comparison;
    const why =
      states === undefined
        ? "The migration fails if they are released before it"
        : failures.size > 0
          ? "Some fail under the code in force, too"
          : compared.length === 0 && states.writtenAfter.some((key) => !hasSameEntry(stored, proposed.state, key))
            ? "They fail under the code in force, and the migration changes their entries"
            : undefined;
    if (why) this.#unchecked.add(`the releases of ${operation}. ${why}`);
  }

  /** Describes a difference by the first request that has it alone, or else by all. */
  #describeDifference(outcome: Outcome, counts: (place: Place) => boolean): string | undefined {
    const find = ({ states, places }: Outcome) => states && findDifference(states, places.filter(counts));
    let [endings, difference] = [outcome.compared, find(outcome)];
    if (difference === undefined) return undefined;
    // Each try costs a migration, and most faults show with any one request.
    for (let cut = 1; endings.length > 1; cut = endings.length >> 1) {
      const narrowed = Iterator.from([endings.slice(0, cut), endings.slice(cut)])
        .map((part) => ({ part, found: find(this.#end(part)) }))
        .find(({ found }) => found !== undefined);
      if (narrowed?.found === undefined) break;
      [endings, difference] = [narrowed.part, narrowed.found];
    }
    const { key, field, expected, actual } = difference;
    const { id, cancellation } = endings[0] as Ending;
    const show = (value: unknown) =>
      value === undefined ? "nothing" : JSON.stringify(value).slice(0, VALUE_CHARACTERS);
    const others = endings.length > 1 ? `, and ${endings.length - 1} others end, too` : "";
    const values = `has ${show(actual)}${field && ` in ${field}`} instead of ${show(expected)}`;
    return `if request ${id} is ${cancellation?.status ?? "approved"} after the upgrade and not before it${others}, ${describeMisfit(key, values)}`;
  }

  /** Ends requests with both codes. One that fails under the code in force has nothing to be compared with. */
  #end(endings: readonly Ending[]): Outcome {
    const { stored, proposed } = this.#comparison;
    const [before, after] = this.#openEnders();
    const end = (ender: RequestEnder, { id, cancellation }: Ending) => {
      this.#onStep();
      return cancellation ? ender.release(id, cancellation) : ender.approve(id);
    };
    const { compared = [], failing = [] } = Object.groupBy(endings, (each) =>
      end(before, each) ? "failing" : "compared",
    );
    const [, apart] = this.#openEnders();
    const failures = new Map<string, TransactionFailure>();
    for (const [ender, some] of [
      [after, compared],
      [apart, failing],
    ] as const)
      for (const each of some) {
        const failure = end(ender, each);
        if (failure) failures.set(each.id, failure);
      }
    const writtenBefore = this.#listWrittenEntries(before);
    const effect = JSON.stringify([
      compared.map(({ id }) => id),
      writtenBefore.map((key) => [key, before.state.get(key)?.toBase64()]),
    ]);
    if (this.#latest?.effect !== effect) {
      this.#latest?.copy?.close();
      this.#latest = { effect, copy: this.#codes.migrateAgain(before.changes) };
    }
    const { copy } = this.#latest;
    const states = copy && {
      stored,
      migrated: proposed.state,
      endedBefore: before.state,
      expected: copy.state,
      actual: after.state,
      writtenBefore,
      writtenAfter: this.#listWrittenEntries(compared.length > 0 ? after : apart),
      migratedCollections: [
        ...new Set([this.#codes.chain.copy, copy].flatMap((each) => each.listChangedCollections())),
      ].filter((name) => !this.#ignored.has(name)),
    };
    return { compared, failures, states, places: states ? listConcernedPlaces(states, () => this.#onStep()) : [] };
  }

  /** Both codes run at the same height and time, which they may store. */
  #openEnders(): [before: RequestEnder, after: RequestEnder] {
    const { chain } = this.#codes;
    return [new RequestEnder(this.#earlier, chain.nextBlock), new RequestEnder(chain, chain.nextBlock)];
  }

  #listWrittenEntries({ changes }: RequestEnder): string[] {
    return [...changes.keys()].filter((key) => isEntryKey(key) && !this.#ignored.has(key.slice(0, key.indexOf("\0"))));
  }

  #onStep(): void {
    this.#comparison.onProgress({ phase: "calls", done: 0, total: 0 });
  }
}
