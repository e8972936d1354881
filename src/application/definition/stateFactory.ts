/** Creates the objects through which one version of an application uses a state: collections, jobs and event functions. */
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import { StoredCollection } from "../collection.ts";
import { isVersioned } from "../history/declarations.ts";
import type { FormChangesByCollection } from "../history/versionConversion.ts";
import { HistoryRecorder } from "../history/historyRecorder.ts";
import { VersionedCollection } from "../history/versionedCollection.ts";
import type { Kept } from "../indexes.ts";
import type { DefinedJob } from "../jobs/definition.ts";
import { type JobScope, StoredJob } from "../jobs/storedJob.ts";
import type { NamedValue } from "../json.ts";
import { getEntrySchemas, getIndexDefinitions, type Parts } from "../parts.ts";

type State = Readonly<Record<string, unknown>>;

/** Replaces the index functions of a collection. */
export type ReplaceIndexes = (collection: string, kept: Kept) => Kept;

interface Declarations {
  readonly parts: Parts;
  /** The upgrades that change the value format of each versioned collection; undefined in the first version. */
  readonly forms: FormChangesByCollection | undefined;
}

export class StateFactory {
  /** The events of the running transaction. */
  events: NamedValue[] = [];
  /** The transaction or the `setUp` that is running, in which jobs schedule their calls. */
  scope: JobScope | undefined;
  readonly recorder = new HistoryRecorder();
  readonly #declarations: Declarations;
  /** The last result of {@link getState}, reused across transactions. */
  #cachedState: { readonly access: StateAccess; readonly state: State } | undefined;
  #viewed: { readonly access: StateView; readonly view: State } | undefined;
  #migrating: { readonly access: StateAccess; readonly state: State; readonly view: State } | undefined;

  constructor(declarations: Declarations) {
    this.#declarations = declarations;
  }

  /**
   * Caches the read-only state object for queries. Safe only in the QuickJS runtime, where no call can leave data in
   * that object for the next.
   */
  cacheView(access: StateView): void {
    this.#viewed = { access, view: this.getView(access) };
  }

  /** Caches the state and the view that the runtime uses during a migration. */
  cacheMigrating(access: StateAccess): void {
    this.#migrating = { access, state: this.#createCheckedState(access, PIECE_RULES), view: this.getView(access) };
  }

  /** Returns the state as queries see it. */
  getView(access: StateView, replaceIndexes?: ReplaceIndexes): State {
    if (this.#viewed?.access === access) return this.#viewed.view;
    if (this.#migrating?.access === access) return this.#migrating.view;
    const view: Record<string, unknown> = {};
    for (const [name, part] of Object.entries(this.#declarations.parts)) {
      const { kind } = part;
      if (kind === "collection") {
        const kept = getIndexDefinitions(this.#declarations.parts, name);
        view[name] = this.#createCollection(name, access, replaceIndexes?.(name, kept) ?? kept);
      } else if (kind === "job") view[name] = new StoredJob(name, part as DefinedJob, access);
    }
    return view;
  }

  /** Returns the state as operations see it. The rules must stay the same as long as `access` does. */
  getState(access: StateAccess, rules: number): State {
    if (this.#migrating?.access === access) return this.#migrating.state;
    if (this.#cachedState?.access !== access)
      this.#cachedState = { access, state: this.#createCheckedState(access, rules) };
    return this.#cachedState.state;
  }

  /** Only transactions have their writes checked. The entries of a genesis or a migration are checked when it has ended. */
  #createCheckedState(access: StateAccess, rules: number): State {
    const state = this.createState(access, rules);
    for (const [name, each] of Object.entries(state))
      if (each instanceof StoredCollection) each.checkWrites(getEntrySchemas(this.#declarations.parts, name));
    return state;
  }

  /** @param unindexed names of the collections whose writes update no indexes */
  createState(
    access: StateAccess,
    rules: number,
    findRecorder: (name: string) => HistoryRecorder | undefined = () => this.recorder,
    unindexed: readonly string[] = [],
  ): State {
    const state: Record<string, unknown> = {};
    for (const [name, part] of Object.entries(this.#declarations.parts)) {
      const { kind } = part;
      if (kind === "collection") {
        const kept = unindexed.includes(name) ? undefined : getIndexDefinitions(this.#declarations.parts, name);
        state[name] = this.#createCollection(name, access, kept, rules, findRecorder(name));
      } else if (kind === "job") state[name] = new StoredJob(name, part as DefinedJob, access, () => this.scope);
      else state[name] = (data: unknown = null) => void this.events.push({ name, value: data });
    }
    return state;
  }

  #createCollection(
    name: string,
    access: StateView,
    kept: Kept | undefined,
    rules?: number,
    recorder?: HistoryRecorder,
  ): object {
    const { parts, forms } = this.#declarations;
    return isVersioned(parts[name])
      ? new VersionedCollection(name, access, kept, rules, recorder, forms && (forms.get(name) ?? []))
      : new StoredCollection(name, access, kept, rules);
  }
}
