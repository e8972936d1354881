/** One version of an application, without its author's types. `../define.ts` fills it in, and this folder runs it. */
import type { Application, OperationWatcher, QueryContext } from "../../../chain/execution/application.ts";
import type { AdmissionContext, CallContext } from "../guard.ts";
import type { Converters, FormChangesByCollection } from "../history/versionConversion.ts";
import type { PieceCall } from "../jobs/pieces.ts";
import type { SignerAccounts } from "../legacy/usedKeys.ts";
import type { Parts } from "../parts.ts";
import type { Operation } from "../running/operations.ts";
import type { Schema } from "../schema.ts";
import type { Migrator } from "../upgrading/migrator.ts";
import { StateFactory } from "./stateFactory.ts";

export interface Query {
  readonly schema: Schema;
  readonly run: (input: never, state: never, context: QueryContext) => unknown;
}

/**
 * Lets an extension, such as accounts, take part in the upgrade to its version and to all versions that inherit from
 * it.
 */
export interface UpgradeHook {
  /** Runs when a version begins, if jobs can run on the chain. */
  onSwitch(application: never, state: never): void;
  /** Name of the query through which an upgrade's test run calls {@link forecast}. */
  readonly query: string;
  /** Predicts the effects of the upgrade. The newest version answers, although the state may have an earlier form. */
  forecast(application: never, input: never, state: never, now: { time: number; version: number }): unknown;
}

/** A scheduled call by which an extension, such as accounts, does its own work. Its name has a dot, so nobody can submit it. */
export interface BackgroundCall {
  readonly name: string;
  run(input: never, state: never, context: CallContext): unknown;
  /** Returns the call that a packed file needs when it takes effect, because earlier code may have left work undone. */
  planCatchUp(state: never): { readonly call: PieceCall; readonly at: number } | undefined;
}

export type AnyMigration = Converters | ((state: never) => Iterator<unknown>);

/** The code that a version inherits, and the changes that may affect it. */
export interface Inheritance {
  /** The operations and queries of the previous version. */
  readonly calls: ReadonlySet<unknown>;
  /** Number of the previous version's `admit` functions. */
  readonly admitCount: number;
  readonly migration: AnyMigration;
  /** The collections that are declared again and migrated. The compiler has checked the code against their old types. */
  readonly migrated: readonly string[];
  /** The inherited code that the author has found right for the new types. */
  readonly checked: readonly string[];
}

export class VersionDefinition {
  /** The public application object that this definition belongs to. */
  readonly application: {
    readonly name: string;
    readonly upgradeHook: UpgradeHook | undefined;
    readonly backgroundCall: BackgroundCall | undefined;
    readonly signerAccounts: SignerAccounts | undefined;
  };
  readonly states: StateFactory = new StateFactory(this);
  version = 1;
  parts: Parts;
  readonly operations = new Map<string, Operation>();
  readonly queries = new Map<string, Query>();
  genesis: Operation | undefined;
  readonly setUps: ((state: unknown, initialState: unknown) => void)[] = [];
  /** The functions of {@link setUps} that a new chain runs; undefined if it runs all. */
  genesisSetUps: VersionDefinition["setUps"] | undefined;
  admits: readonly ((names: readonly string[], state: never, context: AdmissionContext) => void)[] = [];
  codes: ReadonlySet<string> = new Set();
  isStrict = false;
  hasIdempotencyKeys = false;
  watcher: OperationWatcher | undefined;

  previous: Application | undefined;
  /** The definition of {@link previous}; undefined if that version implements `Application` directly. */
  earlier: VersionDefinition | undefined;
  /** Undefined if this version does not inherit. */
  inherited: Inheritance | undefined;
  migrate: ((state: never) => Iterator<unknown>) | undefined;
  converters: Converters | undefined;
  /** The names in the second argument of `upgradeFrom`; undefined if that has not made this version. */
  declaredChanges: readonly string[] | undefined;
  /** The names in the option `loses` of the upgrade to this version. */
  declaredLosses: readonly { readonly kind: string; readonly name: string }[] = [];
  forms: FormChangesByCollection | undefined;
  cachedMigrator: Migrator | undefined;

  constructor(application: VersionDefinition["application"], parts: Parts) {
    this.application = application;
    this.parts = parts;
  }

  /**
   * Lists the versions up to this one, oldest first. Recursion over many versions would overflow the runtime's stack.
   * @param goesBack whether the list also has the version before a given one
   */
  listVersions(
    goesBack: (later: VersionDefinition) => boolean = () => true,
  ): [VersionDefinition, ...VersionDefinition[]] {
    const versions: VersionDefinition[] = [this];
    for (const each of versions) if (goesBack(each) && each.earlier) versions.push(each.earlier);
    return versions.reverse() as [VersionDefinition, ...VersionDefinition[]];
  }

  /** Finds the newest hand-written version: one that implements `Application` directly, without `application()`. */
  findHandWritten(): Application | undefined {
    return this.listVersions()[0].previous;
  }

  /** Finds the code that executes the blocks of a version. */
  findInForce(version: number): VersionDefinition | Application {
    if (version >= this.version || this.previous === undefined) return this;
    return this.earlier ? this.earlier.findInForce(version) : this.previous;
  }

  explainNotInForce(what: string, inForce: number, isMigrating: boolean): string {
    const remedy = isMigrating
      ? "try again after the migration that cairn status shows"
      : "the producers decide about it with cairn producers propose --upgrade";
    return `Version ${this.version} ${what}, but version ${inForce} is in force: ${remedy}`;
  }
}

/**
 * Returns a context with a different `version`. Uses prototype inheritance, because copying the context would call its
 * getters.
 */
export function replaceVersion<C extends { readonly version: number }>(context: C, version: number): C {
  return context.version === version ? context : (Object.create(context, { version: { value: version } }) as C);
}
