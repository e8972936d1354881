/**
 * Finds out whether a migration carries a stored value over, in whatever form. The probe runs the migration again with
 * another value in its place. If all entries end the same, nothing of the value remains.
 */
import { isDeepStrictEqual } from "node:util";
import { equalBytes } from "../../../base/bytes.ts";
import type { Scheduler, StateAccess, StateView } from "../../../chain/execution/application.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { State } from "../../../chain/state/state.ts";
import { isEntryKey } from "../../application/indexes.ts";
import { decodeJson } from "../../application/json.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import type { Subject } from "../../storage/entries/entryQueries.ts";

/** The probes on the whole state may repeat this many writes together, but a few are always made. */
const WHOLE_PROBES = { writes: 100_000, least: 4 } as const;
const IDLE_SCHEDULER: Scheduler = { schedule: () => undefined, cancel: () => false, retry: () => false };

export interface ProbeSetting {
  readonly proposed: Subject;
  readonly stored: StateView;
  /** The collections in which a value does not count as carried over: histories and removed collections. */
  readonly ignored: ReadonlySet<string>;
  /** The number of writes of a migration in one step; undefined for one in the background. */
  readonly writes: number | undefined;
  readonly onStep: () => void;
}

interface Outcome {
  readonly state: StateView;
  readonly written: ReadonlySet<string>;
  readonly hasThrown: boolean;
}

export class MigrationProbe {
  readonly #setting: ProbeSetting;
  #wholeProbesLeft: number;
  #wholeOutcome: Outcome | undefined;
  /** Whether some value has needed the whole state to leave its trace. */
  #isIndirect = false;
  /** Whether a value counts as carried over only because no probe on the whole state was left. */
  hasAssumed = false;
  /** The collections that end differently without one of the probed entries. */
  readonly destinations = new Set<string>();

  constructor(setting: ProbeSetting) {
    this.#setting = setting;
    const { writes } = setting;
    this.#wholeProbesLeft = writes === undefined ? 0 : Math.max(WHOLE_PROBES.least, WHOLE_PROBES.writes / (writes + 1));
  }

  /**
   * Whether the migration ends differently if an entry has one of some other values.
   * @param variants undefined stands for the entry's absence
   * @param isExpected whether the loss is declared, which saves its confirmation
   */
  dependsOn(key: string, variants: readonly (Uint8Array | undefined)[], isExpected: boolean): boolean {
    if (this.dependsDirectlyOn(key, variants)) return true;
    // A generator may reach the entry from another one, or through an index.
    if (isExpected) return false;
    if (this.#wholeProbesLeft-- <= 0) return (this.hasAssumed = this.#isIndirect);
    const { stored } = this.#setting;
    this.#wholeOutcome ??= this.#migrate(stored, key, stored.get(key));
    const isCarried = this.#differs(this.#wholeOutcome, stored, key, variants);
    this.#isIndirect ||= isCarried;
    return isCarried;
  }

  /** Probes a state in which loops find only this entry. That is enough for nearly all migrations, and takes no time. */
  dependsDirectlyOn(key: string, variants: readonly (Uint8Array | undefined)[]): boolean {
    const { stored } = this.#setting;
    const value = stored.get(key) as Uint8Array;
    const alone: StateView = {
      get: (each) => stored.get(each),
      range: (start, end) => (start <= key && (end === undefined || key < end) ? [{ key, value }] : []),
    };
    return this.#differs(this.#migrate(alone, key, value), alone, key, variants);
  }

  #differs(usual: Outcome, base: StateView, key: string, variants: readonly (Uint8Array | undefined)[]): boolean {
    return variants.some((variant) => {
      const outcome = this.#migrate(base, key, variant);
      const places = listDifferences(usual, outcome);
      if (variant === undefined) for (const place of places) this.destinations.add(toCollectionName(place));
      return places.length > 0 || usual.hasThrown !== outcome.hasThrown;
    });
  }

  #migrate(base: StateView, key: string, value: Uint8Array | undefined): Outcome {
    const { proposed, ignored, writes, onStep } = this.#setting;
    const { height, time, version, rules } = proposed.context;
    const state = new State(base, height - 1);
    state.beginBlock(height);
    if (value === undefined) state.delete(key);
    else state.put(key, value);
    const written = new Set<string>();
    const note = (place: string): string => {
      if (isEntryKey(place) && !ignored.has(toCollectionName(place))) written.add(place);
      return place;
    };
    const access: StateAccess = {
      get: (place) => state.get(place),
      range: (...bounds) => state.range(...bounds),
      put: (place, bytes) => state.put(note(place), bytes),
      delete: (place) => state.delete(note(place)),
    };
    // Without a scheduler, every migration runs in one step.
    const place = { height, time, scheduler: writes === undefined ? undefined : IDLE_SCHEDULER };
    const run = (): void => {
      const steps = proposed.application.prepare?.(access, version, rules, place);
      while (steps?.next().done === false) onStep();
    };
    try {
      onStep();
      redirectConsole(() => undefined, run);
      return { state, written, hasThrown: false };
    } catch (error) {
      if (error instanceof NodeFault) throw error;
      return { state, written, hasThrown: true };
    }
  }
}

function toCollectionName(key: string): string {
  return key.slice(0, key.indexOf("\0"));
}

/** Lists the state keys of the entries that differ. The order of an entry's fields makes no difference. */
function listDifferences(one: Outcome, other: Outcome): string[] {
  const isSame = (key: string): boolean => {
    const [a, b] = [one.state.get(key), other.state.get(key)];
    return a && b ? equalBytes(a, b) || isDeepStrictEqual(decodeJson(a), decodeJson(b)) : a === b;
  };
  return [...one.written.union(other.written)].filter((key) => !isSame(key));
}
