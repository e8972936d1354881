/**
 * Runs an application in the edition of the sandbox that a block's rules version requires. Version 5 changed what the
 * sandbox allows and how it instruments the source. Top-level code can observe the difference, so each variant
 * evaluates the application's modules separately.
 */
import type { Application, ApplicationRefusal, OperationWatcher } from "../../../chain/execution/application.ts";
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { RULES_VERSION, SANDBOX_RULES } from "../../../chain/versions.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { addDocumentIdHint } from "../../application/documents/documentIdHint.ts";
import { stubSandbox } from "../../application/inheritance/stubs.ts";
import { bindClock } from "./clock.ts";
import { type Edition, inEdition } from "./hiding.ts";
import { findRulesConflict } from "./libraryRules.ts";
import { counted, countedApart, MIGRATION_STEPS_MAX, shallow } from "./steps.ts";

/** Wraps an application so that each transaction and query has a step limit. */
export function withStepLimit(application: Application, edition: Edition = "present"): Application {
  const withClock = bindClock(application);
  // The results of runs on stubs are cached, so they share neither steps nor clock with the call that makes them.
  ((application as { readonly stubSandbox?: typeof stubSandbox }).stubSandbox ?? stubSandbox).run = (run) =>
    withClock(
      RULES_VERSION,
      () => 0,
      () => countedApart(run),
    );
  const entered = <T>(run: () => T): T => {
    // Reset `RegExp.$1` and similar properties with an empty match; otherwise they expose the process's last match.
    if (edition === "present") /(?:)/.test("");
    return inEdition(edition, run);
  };
  const limited = <T>(run: () => T, stepsMax?: number): T => entered(() => counted(run, stepsMax));
  const unlimited = <T>(run: () => T): T => entered(() => shallow(run));
  const checked = <T>(run: () => Result<T, ApplicationRefusal>): Result<T, ApplicationRefusal> => {
    try {
      return limited(run);
    } catch (error) {
      if (!(error instanceof TransactionFailed)) throw error;
      return err({ code: error.code, message: error.message });
    }
  };
  const screen = application.screen?.bind(application);
  const ask = application.ask?.bind(application);
  return {
    name: application.name,
    version: application.version,
    findRulesConflict: (versions) => findRulesConflict(application, versions),
    guardMistakes: application.guardMistakes,
    initialize: (...given) => unlimited(() => application.initialize(...given)),
    check: (payload, state, version, rules, time = 0) =>
      withClock(
        rules,
        () => time,
        () =>
          addDocumentIdHint(
            checked(() => application.check(payload, state, version, rules)),
            payload,
          ),
      ),
    screen:
      screen &&
      ((payload, state, context) =>
        withClock(
          context.rules,
          () => context.time,
          () =>
            addDocumentIdHint(
              checked(() => screen(payload, state, context)),
              payload,
            ),
        )),
    trim: (payload, version, time = 0) => {
      const trimmed = withClock(
        undefined,
        () => time,
        () => checked(() => ok(application.trim?.(payload, version))),
      );
      return trimmed.ok ? trimmed.value : undefined;
    },
    execute: (payload, state, context) =>
      withClock(
        context.rules,
        () => context.time,
        () => limited(() => application.execute(payload, state, context)),
      ),
    ...(application.prepare && {
      prepare: (state, version, rules, place) => {
        const bounded = <T>(run: () => T): T =>
          withClock(
            rules,
            () => place?.time,
            () => (rules >= 2 ? limited(run, MIGRATION_STEPS_MAX) : unlimited(run)),
          );
        const steps = bounded(() => application.prepare?.(state, version, rules, place));
        return steps && { next: () => bounded(() => steps.next()) };
      },
    }),
    ...(application.json && { json: application.json }),
    ...(ask && {
      ask: (name, input, state, context) =>
        withClock(
          context.rules,
          () => context.now,
          () => limited(() => ask(name, input, state, context)),
        ),
    }),
    ...(application.watch && { watch: application.watch.bind(application) }),
    ...(application.describe && { describe: application.describe.bind(application) }),
  };
}

export interface Editions {
  /** The application loaded for rules version 5 and later; undefined if it can be loaded only for earlier rules. */
  readonly present: Application | undefined;
  /** Loads the application for rules before version 5. Called lazily, for the first block under those rules. */
  readonly loadEarlier: () => Application;
  /** The reason why a new chain cannot use this application under the current rules; undefined if it can. */
  readonly unfit: string | undefined;
}

/**
 * Combines the instances loaded for old and current rules into one application, which dispatches each call by its rules
 * version.
 */
export function byRules({ present, loadEarlier, unfit }: Editions): Application {
  let earlier = present === undefined ? loadEarlier() : undefined;
  const first = present ?? (earlier as Application);
  const watchers: OperationWatcher[] = [];
  const under = (rules = RULES_VERSION): Application => {
    if (rules >= SANDBOX_RULES) return present ?? UNLOADABLE;
    if (earlier !== undefined) return earlier;
    earlier = loadEarlier();
    if (earlier !== present) for (const watcher of watchers) earlier.watch?.(watcher);
    return earlier;
  };
  return {
    ...first,
    unfit,
    initialize: (initialState, state, version, rules = RULES_VERSION) => {
      if (rules >= SANDBOX_RULES && unfit !== undefined) throw new Error(unfit);
      under(rules).initialize(initialState, state, version, rules);
    },
    check: (payload, state, version, rules, time) => under(rules).check(payload, state, version, rules, time),
    screen:
      first.screen &&
      ((payload, state, context) => {
        const application = under(context.rules);
        return (
          application.screen?.(payload, state, context) ??
          application.check(payload, state, context.version, context.rules)
        );
      }),
    execute: (payload, state, context) => under(context.rules).execute(payload, state, context),
    ...(first.prepare && {
      prepare: (state, version, rules, place) => under(rules).prepare?.(state, version, rules, place),
    }),
    ...(first.ask && {
      ask: (name, input, state, context) => under(context.rules).ask?.(name, input, state, context) ?? err(NOT_LOADED),
    }),
    ...(first.watch && {
      watch: (watcher) => {
        watchers.push(watcher);
        for (const each of new Set([present, earlier])) each?.watch?.(watcher);
      },
    }),
  };
}

/**
 * The error for an application that cannot be loaded. Receipts store it, so it omits the cause, whose wording depends
 * on the Node.js release.
 */
const NOT_LOADED: ApplicationRefusal = {
  code: "NOT_DETERMINISTIC",
  message: `the application cannot be loaded under version ${SANDBOX_RULES} of the rules; cairn dev shows why`,
};

function notLoaded(): never {
  throw new TransactionFailed(NOT_LOADED.code, NOT_LOADED.message);
}

const UNLOADABLE: Application = {
  name: "",
  version: 0,
  initialize: notLoaded,
  check: () => err(NOT_LOADED),
  execute: notLoaded,
  prepare: notLoaded,
};
