/** Checks the entries of a development chain that no transaction has written: the initial and migrated ones. */
import type { StateView } from "../../../chain/execution/application.ts";
import { State } from "../../../chain/state/state.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { findNodeApplication } from "../../directory/findApplication.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { readNodeDirectory } from "../../directory/nodeDirectory.ts";
import { findSchemaMisfit, listCollectionsWithSchemas, listEntryKeys } from "../../storage/entries/entryQueries.ts";
import { StateReader, toCoreStateReader } from "../../storage/derived/stateDatabase.ts";
import { unwrapOrFail } from "../../system/failure.ts";
import { unwrapDirectoryResult } from "../error.ts";

/**
 * Describes the first entry of a stopped node that does not fit its schema.
 * @param isNew whether the node has no state yet, so that its initial state is checked
 */
export function findStoredMisfit(dir: string, isNew: boolean): string | undefined {
  const { genesis } = unwrapDirectoryResult(readNodeDirectory(dir, {}));
  const application = unwrapOrFail(findNodeApplication(genesis.application.name, dir));
  const names = listCollectionsWithSchemas(application);
  if (names.length === 0 || (isNew && genesis.application.stateFile !== undefined)) return undefined;
  const context = { height: 0, time: Date.now(), now: Date.now(), version: application.version, rules: RULES_VERSION };
  const check = (state: StateView): string | undefined =>
    findSchemaMisfit(
      { application, state, context },
      names.values().flatMap((name) => listEntryKeys(state, name)),
    );
  if (isNew) {
    const state = new State({ get: () => undefined, range: () => [] }, -1);
    state.beginBlock(0);
    application.initialize(toGenesis(genesis).initialState, state, application.version, RULES_VERSION);
    return check(state);
  }
  using reader = StateReader.open(dir);
  return check(toCoreStateReader(reader));
}
