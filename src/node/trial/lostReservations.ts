/**
 * Finds the reservations that proposed code loses, or releases twice or with another amount. Ending a request before the
 * migration must give the same entries as ending it afterwards.
 */
import type { Application } from "../../../chain/execution/application.ts";
import type { TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import type { Cancellation } from "../../accounts/v2/state.ts";
import { isKeptUpTo, type KeptRequests } from "../../accounts/v2/upgradeForecast.ts";
import { StoredCollection } from "../../application/collection.ts";
import type { LossKind } from "../../application/definition/changeTypes.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import { isEntryKey } from "../../application/indexes.ts";
import { splitCollections } from "../../application/libraryCollections.ts";
import { describeMisfit, type Subject } from "../../storage/entries/entryQueries.ts";
import {
  type Difference,
  hasSameEntry,
  listChanges,
  listDifferences,
  listLeaves,
  toDeclaredName,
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
/** Number of an operation's requests that are approved, and of those that are made once more. */
const REPEATED_MAX = 20;
/** Number of the differing fields that one comparison reports. */
const FIELDS_MAX = 20;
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
  readonly reservation: StoredReservation;
  /** Completes "if request X is", as in "declined". */
  readonly text: string;
  readonly run: (ender: RequestEnder) => TransactionFailure | undefined;
}

interface Outcome {
  /** The endings that succeed under the code in force. */
  readonly compared: readonly Ending[];
  /** The failures of the proposed code, among all tried endings. */
  readonly failures: ReadonlyMap<Ending, TransactionFailure>;
  /** The state keys of the entries that the proposed code has written. */
  readonly written: readonly string[];
  /** Undefined if the migration fails after the endings. */
  readonly differences: readonly Difference[] | undefined;
}

const toRelease = (reservation: StoredReservation, cancellation: Cancellation): Ending => ({
  reservation,
  text: cancellation.status,
  run: (ender) => ender.release(reservation.id, cancellation),
});
const toApproval = (reservation: StoredReservation): Ending => ({
  reservation,
  text: "approved",
  run: (ender) => ender.approve(reservation.id),
});
const toRepetition = (reservation: StoredReservation): Ending => ({
  reservation,
  text: "released, made once more, and released again",
  run: (ender) => ender.releaseTwice(reservation, UPGRADED),
});

/** Adds the differing fields, and the operations that cannot release, to the losses. @returns descriptions of what was not checked */
export function findLostReservations(comparison: Comparison, codes: Codes): string[] {
  const inForce = comparison.loadInForce();
  const { collections = [], operations = {} } = inForce?.application.describe?.(inForce.context.version) ?? {};
  if (inForce === undefined || !splitCollections(collections).internal.includes("unreleasedRequests")) return [];
  using check = new ReservationCheck(comparison, inForce, codes);
  return check.run(Object.keys(operations));
}

function describeDifference({ key, field, expected, actual }: Difference, endings: readonly Ending[]): string {
  const { reservation, text } = endings[0] as Ending;
  const show = (value: unknown) => (value === undefined ? "nothing" : JSON.stringify(value).slice(0, VALUE_CHARACTERS));
  const others = endings.length > 1 ? `, and ${endings.length - 1} others end, too` : "";
  const values = describeMisfit(key, `has ${show(actual)}${field && ` in ${field}`} instead of ${show(expected)}`);
  return `reservations of ${reservation.operation}: if request ${reservation.id} is ${text} after the upgrade and not before it${others}, ${values}`;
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
      if (!releasing.includes(operation)) {
        const text = `the code has no release for it. The chain holds ${count} now, and requests can reserve until the upgrade`;
        losses.add("reservations", operation, `reservations of ${operation}: ${text}`);
        continue;
      }
      if (count > 0) this.#check(operation, chosen);
      if (chosen.length < count)
        this.#unchecked.add(`the release of ${count - chosen.length} of the ${count} reservations of ${operation}`);
      else if (count === 0 && migrates)
        this.#unchecked.add(
          `whether the release of ${operation} fits the migration. No request has a reservation now, but one may get it before the upgrade`,
        );
    }
    return [...this.#unchecked];
  }

  #check(operation: string, chosen: readonly StoredReservation[]): void {
    const { state, context } = this.#comparison.proposed;
    const keptRequests = new StoredCollection<KeptRequests, number>("keptRequests", state);
    const kept = chosen.filter(({ waiting }) => waiting && isKeptUpTo(waiting, context.version, keptRequests));
    const reserved = this.#listReservedPlaces(chosen.filter(({ waiting }) => waiting).slice(0, REPEATED_MAX));
    // The proposed code may add entries and fields, as to a log, but not give back what only its own `reserve` takes.
    const counts = (each: Difference) => each.expected !== undefined || !each.isNew || reserved.has(toPlaceName(each));
    // The kept requests take turns with the endings, so a few need several rounds.
    for (let turn = 0; turn < LATER_ENDINGS.length; turn += kept.length || LATER_ENDINGS.length) {
      const later = new Map(kept.map(({ id }, at) => [id, LATER_ENDINGS[(turn + at) % LATER_ENDINGS.length]]));
      const endings = chosen.map((each) => toRelease(each, later.get(each.id) ?? UPGRADED));
      const outcome = this.#compare(endings, counts, "reservations");
      this.#noteUncompared(operation, outcome);
    }
    const waiting = kept.filter((each) => context.time < (each.waiting?.expiresAt ?? 0)).slice(0, REPEATED_MAX);
    if (waiting.length === 0) return;
    if (this.#compare(waiting.map(toApproval), counts, "requests").compared.length === 0)
      this.#unchecked.add(
        `whether ${operation} uses the reservations of its waiting requests as before. None could be approved before the upgrade`,
      );
    // This finds a `release` that converts by itself. The two codes give the new request different ids, which they may store.
    this.#compare(waiting.map(toRepetition), ({ isNew, expected }) => !isNew && typeof expected === "number");
  }

  /** Lists the fields that the proposed `reserve` changes, by making some requests once more. */
  #listReservedPlaces(waiting: readonly StoredReservation[]): ReadonlySet<string> {
    const [[, released], [, reopened]] = [this.#openEnders(), this.#openEnders()];
    for (const ender of [released, reopened])
      for (const { id } of waiting) {
        this.#onStep();
        ender.release(id, UPGRADED);
      }
    for (const each of waiting) {
      this.#onStep();
      reopened.reopen(each);
    }
    return new Set(listChanges(released.state, reopened.state, this.#listWrittenEntries(reopened)).map(toPlaceName));
  }

  /**
   * Adds the fields to the losses in which some endings differ.
   * @param failureKind the kind of loss that an ending is which newly fails. The other endings are compared all the same
   * @returns the outcome of all endings
   */
  #compare(endings: readonly Ending[], counts: (each: Difference) => boolean, failureKind?: LossKind): Outcome {
    const { losses } = this.#comparison;
    const outcome = this.#end(endings);
    const failed = outcome.compared.find((each) => outcome.failures.has(each));
    if (failed && failureKind) {
      const { id, operation } = failed.reservation;
      const message = outcome.failures.get(failed)?.message.slice(0, MESSAGE_CHARACTERS);
      const text = `if request ${id} is ${failed.text} after the upgrade, that fails with ${message}`;
      losses.add(failureKind, operation, `${failureKind} of ${operation}: ${text}`);
    }
    let running = outcome;
    while (running.compared.some((each) => running.failures.has(each)))
      running = this.#end(running.compared.filter((each) => !running.failures.has(each)));
    this.#addDifferences(running, counts);
    return outcome;
  }

  #noteUncompared(operation: string, { compared, failures, written, differences }: Outcome): void {
    const { stored, proposed } = this.#comparison;
    const why =
      differences === undefined
        ? "The migration fails if they are released before it"
        : failures.keys().some((each) => !compared.includes(each))
          ? "Some fail under the code in force, too"
          : compared.length === 0 && written.some((key) => !hasSameEntry(stored, proposed.state, key))
            ? "They fail under the code in force, and the migration changes their entries"
            : undefined;
    if (why) this.#unchecked.add(`the releases of ${operation}. ${why}`);
  }

  /** Describes an undeclared difference by the first request that has it alone, or else by all. */
  #addDifferences(all: Outcome, counts: (each: Difference) => boolean): void {
    const { losses } = this.#comparison;
    const list = ({ differences = [] }: Outcome) => differences.filter(counts);
    const isRefused = (each: Difference) => !losses.isDeclared("reservations", toDeclaredName(each));
    const isUnreported = (each: Difference) => isRefused(each) && !losses.has("reservations", toDeclaredName(each));
    let narrowed = all;
    // Each try costs a migration, and most faults show with any one request.
    for (
      let cut = 1;
      narrowed.compared.length > 1 && list(narrowed).some(isUnreported);
      cut = narrowed.compared.length >> 1
    ) {
      const part = Iterator.from([narrowed.compared.slice(0, cut), narrowed.compared.slice(cut)])
        .map((endings) => this.#end(endings))
        .find((each) => each.failures.size === 0 && list(each).some(isUnreported));
      if (part === undefined) break;
      narrowed = part;
    }
    for (const outcome of new Set([narrowed, all])) {
      const byName = Map.groupBy(list(outcome), toDeclaredName);
      const firsts = Array.from(byName.values(), ([first]) => first as Difference);
      for (const each of firsts.sort((a, b) => Number(isRefused(b)) - Number(isRefused(a))).slice(0, FIELDS_MAX))
        losses.add("reservations", toDeclaredName(each), describeDifference(each, outcome.compared));
    }
  }

  /** Ends requests with both codes. One that fails under the code in force has nothing to be compared with. */
  #end(endings: readonly Ending[]): Outcome {
    const [before, after] = this.#openEnders();
    const end = (ender: RequestEnder, { run }: Ending) => {
      this.#onStep();
      return run(ender);
    };
    const { compared = [], failing = [] } = Object.groupBy(endings, (each) =>
      end(before, each) ? "failing" : "compared",
    );
    const [, apart] = this.#openEnders();
    const failures = new Map<Ending, TransactionFailure>();
    for (const [ender, some] of [
      [after, compared],
      [apart, failing],
    ] as const)
      for (const each of some) {
        const failure = end(ender, each);
        if (failure) failures.set(each, failure);
      }
    const written = this.#listWrittenEntries(compared.length > 0 ? after : apart);
    if (compared.length === 0) return { compared, failures, written, differences: [] };
    const writtenBefore = this.#listWrittenEntries(before);
    const effect = JSON.stringify([
      compared.map(({ reservation }) => reservation.id),
      writtenBefore.map((key) => [key, before.state.get(key)?.toBase64()]),
    ]);
    if (this.#latest?.effect !== effect) {
      this.#latest?.copy?.close();
      this.#latest = { effect, copy: this.#codes.migrateAgain(before.changes) };
    }
    const { copy } = this.#latest;
    const states = copy && {
      migrated: this.#comparison.proposed.state,
      expected: copy.state,
      actual: after.state,
      written: [...writtenBefore, ...written],
      migratedCollections: [
        ...new Set([this.#codes.chain.copy, copy].flatMap((each) => each.listChangedCollections())),
      ].filter((name) => !this.#ignored.has(name)),
    };
    return { compared, failures, written, differences: states && listDifferences(states, () => this.#onStep()) };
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
