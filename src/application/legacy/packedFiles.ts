/** Guards against code packed by release 0.4.0, whose bundled library would misread the state during a migration. */
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import { MIGRATION_KEY, failIncompatibleCode } from "../upgrading/migrationRecord.ts";

/**
 * Makes code packed by release 0.4.0 fail while a migration is unfinished, so that the dry run of a proposal to upgrade
 * to that code fails too.
 */
export function guardLegacyPackedFile<A extends Application>(application: A): A {
  const ask = application.ask?.bind(application);
  const guarded: Partial<Application> = {
    prepare: (state, version, rules, place) => {
      requireNoMigration(state, { version, rules });
      return application.prepare?.(state, version, rules, place);
    },
    execute: (payload, state, context) => {
      requireNoMigration(state, context);
      return application.execute(payload, state, context);
    },
    ...(ask && {
      ask: (name, input, state, context) => {
        requireNoMigration(state, context);
        return ask(name, input, state, context);
      },
    }),
  };
  return { ...application, ...guarded };
}

function requireNoMigration(state: StateView, { version, rules }: Record<"version" | "rules", number>): void {
  if (version > 1 && rules >= PIECE_RULES && state.get(MIGRATION_KEY) !== undefined)
    failIncompatibleCode(
      "a migration is unfinished: pack the application with a release after 0.4.0, and propose that file",
    );
}
