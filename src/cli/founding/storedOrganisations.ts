/** Reads the organisations of the accounts library from `genesis.state`, so that founders can check them. */
import { toBinaryString } from "../../../base/bytes.ts";
import { SnapshotReader } from "../../../chain/snapshot.ts";
import { StoredCollection, toCollectionPrefix } from "../../application/collection.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { GenesisStateBuilder } from "../../directory/genesisStateBuilder.ts";
import { checkGenesisState, type OnStateRead } from "../../directory/genesisStateFile.ts";
import { StoredSnapshot } from "../../storage/storedSnapshot.ts";
import { Failure } from "../../system/failure.ts";

const PREFIXES = ["organisations", "namedAccounts"].map(toCollectionPrefix);

interface StoredAccount {
  readonly organisation?: unknown;
  readonly roles?: unknown;
  readonly keys?: unknown;
}

/**
 * Returns the organisations in the form of member files, each with whatever else acts for it. Throws a Failure or
 * StorageError if the file is not the one that the genesis names.
 * @returns undefined if the state has no accounts, or is that of a recovered chain
 */
export function readStoredOrganisations(
  { application }: GenesisFile,
  file: string | undefined,
  onRead?: OnStateRead,
): Readonly<Record<string, object>> | undefined {
  if (file === undefined || application.stateFile === undefined || application.name === "kv") return undefined;
  checkGenesisState(file, application.stateFile, onRead);
  using state = new GenesisStateBuilder();
  copyAccountEntries(file, state);
  if (state.range("", undefined, 1).length === 0) return undefined;
  const accounts = [...new StoredCollection<StoredAccount | null, string>("namedAccounts", state).entries()];
  const organisations = [...new StoredCollection<object | null, string>("organisations", state).entries()];
  return Object.fromEntries(organisations.map(([name, each]) => [name, { ...each, ...listAccounts(name, accounts) }]));
}

function listAccounts(name: string, accounts: readonly (readonly [string, StoredAccount | null])[]): object {
  const admins: [string, unknown][] = [];
  const otherAccounts: string[] = [];
  for (const [id, account] of accounts) {
    const { organisation, roles, keys } = account ?? {};
    const isOwn = id.startsWith(`${name}/`);
    if (!isOwn && organisation !== name) continue;
    const isAdmin = isOwn && organisation === name && JSON.stringify(roles) === '["admin"]' && Array.isArray(keys);
    if (isAdmin) admins.push([id.slice(name.length + 1), keys.length === 1 ? keys[0] : keys]);
    else otherAccounts.push(id);
  }
  return { admins: Object.fromEntries(admins), ...(otherAccounts.length > 0 && { otherAccounts }) };
}

function copyAccountEntries(file: string, state: GenesisStateBuilder): void {
  using snapshot = StoredSnapshot.open(file);
  const reader = new SnapshotReader();
  for (const part of snapshot.readParts()) {
    const entries = reader.add(part);
    if (!entries.ok) throw new Failure("refused", `${file} is damaged: ${entries.error.detail}`);
    for (const entry of entries.value) {
      const key = toBinaryString(entry.key);
      if (PREFIXES.some((prefix) => key.startsWith(prefix))) state.put(key, entry.value);
    }
  }
}
