/**
 * Makes a chain for development from the state of a real one, as a recovery makes a successor. The copy has its own
 * id, producer and keys of accounts, and the real chain knows none of them.
 */
import { dirname, join } from "node:path";
import { utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { StateView } from "../../chain/execution/application.ts";
import { EMPTY_FRONTIER } from "../../chain/history/merkle.ts";
import { getVersionsInForce } from "../../chain/producers/producerChange.ts";
import { getSetsAt, type ProducerSets } from "../../chain/producers/producerSets.ts";
import {
  encodeSnapshotParts,
  SNAPSHOT_PART_BYTES,
  type SnapshotRoot,
  splitSnapshotIntoParts,
} from "../../chain/snapshot.ts";
import type { StateChange } from "../../chain/state/state.ts";
import type { Versions } from "../../chain/versions.ts";
import { toAuthorNameKey } from "../application/authorNames.ts";
import { StoredCollection, toCollectionPrefix } from "../application/collection.ts";
import { encodeKey } from "../application/key.ts";
import { type GenesisFile, parseGenesis, toGenesis } from "../directory/genesisFile.ts";
import { generateNodeKey, writeNodeKey } from "../directory/keys.ts";
import { readConfigAndGenesis } from "../directory/nodeDirectory.ts";
import { DEV_CHAIN_NAME } from "../directory/devChain.ts";
import { PredecessorOutcomeCollector } from "../node/reads/predecessorTransactions.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { decodeStoredBlock, decodeStoredProducerSets } from "../storage/chain/storedBlocks.ts";
import { SCAN_CACHE_BYTES, StateReader, toCoreStateReader } from "../storage/derived/stateDatabase.ts";
import { writeStoredSnapshot } from "../storage/storedSnapshot.ts";
import { Failure } from "../system/failure.ts";
import { makeDirectory } from "../system/ownership.ts";
import { changeTemporaryState } from "./copiedState.ts";
import type { OnRecoveryProgress } from "./lastBlock.ts";
import { buildRecoveryGenesis, mergeStateEntries, type NewProducer } from "./successorChain.ts";

/** The state in a node's directory after one block. A running node can go on meanwhile. */
export interface StoredChain {
  readonly dir: string;
  readonly genesis: GenesisFile;
  /** The setting `application.module`. */
  readonly module: string | undefined;
  /** The caller ends its read, and closes it. */
  readonly state: StateReader;
  readonly height: number;
  readonly id: string;
  readonly time: number;
  /** Undefined at height 0. */
  readonly stateHash: string | undefined;
  /** Whether the directory was restored for this command, so that its state may be changed. */
  readonly isTemporary: boolean;
  /** The producer sets of the next block. */
  readonly sets: ProducerSets;
  readonly versions: Versions;
  /** The hashes of all code that the chain has run. */
  readonly codes: readonly (string | undefined)[];
}

/** Throws a Failure or a StorageError. */
export function openStoredChain(dir: string, isTemporary: boolean): StoredChain {
  const read = readConfigAndGenesis(dir, {});
  if (!read.ok) throw new Failure("unavailable", read.error.messages.join("\n"));
  const { genesis, config } = read.value;
  const state = StateReader.open(dir, genesis.chainId, SCAN_CACHE_BYTES);
  using chain = ChainReader.open(dir, genesis.chainId);
  try {
    const { height = 0, id = "" } = state.beginRead() ?? {};
    if (id === "") throw new Failure("unavailable", `${dir} has no state yet; start its node once`);
    const stored = height === 0 ? undefined : chain.readBlockAt(height);
    const { time = genesis.time, stateHash } = stored ? decodeStoredBlock(chain.file, stored).header : {};
    const history = decodeStoredProducerSets(chain.file, toGenesis(genesis), chain.readProducerSets());
    const sets = getSetsAt(history, height + 1);
    const versions = getVersionsInForce(sets, toGenesis(genesis).versions, toCoreStateReader(state));
    const codes = [genesis.terms.code, ...history.map((each) => each.sets.current.code)];
    const module = config.applicationModule;
    return { dir, isTemporary, genesis, module, state, height, id, time, stateHash, sets, versions, codes };
  } catch (error) {
    state.close();
    throw error;
  }
}

/** The fields of an account that both versions of accounts have. An application can store anything there. */
interface StoredAccount {
  readonly active?: unknown;
  readonly keys?: unknown;
  readonly suspended?: unknown;
}

/** Matches the names that accounts can have, which are also safe as paths. */
const ACCOUNT_NAME_PATTERN = /^[\w-]+\/[\w-]+$/;

/** Gives each account that can sign a further key, in the file `ORGANISATION/ACCOUNT.key` of a folder. */
export function addAccountKeys(state: StateView, folder: string, onProgress: OnRecoveryProgress): StateChange[] {
  const changes: StateChange[] = [];
  const put = (key: string, value: unknown) => changes.push({ key, value: utf8(JSON.stringify(value)) });
  for (const [name, account] of new StoredCollection<StoredAccount | null, string>("namedAccounts", state).entries()) {
    if (account?.active !== true || !Array.isArray(account.keys) || !ACCOUNT_NAME_PATTERN.test(name)) continue;
    if (account.suspended !== undefined) continue;
    onProgress(`makes a key for each account: ${changes.length / 2}`);
    const [key, file] = [generateNodeKey(), join(folder, `${name}.key`)];
    makeDirectory(dirname(file));
    const written = writeNodeKey(file, key);
    if (!written.ok) throw new Failure("unavailable", `${file} cannot be written`);
    put(toCollectionPrefix("namedAccounts") + encodeKey(name), {
      ...account,
      keys: [...(account.keys as string[]), key.publicKey],
    });
    put(toAuthorNameKey(key.publicKey), { name });
  }
  return changes.sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Writes the copy's initial state to `file`, and returns its genesis. */
export function writeCopyState(
  chain: StoredChain,
  {
    file,
    producer,
    changes,
  }: { readonly file: string; readonly producer: NewProducer; readonly changes: readonly StateChange[] },
  onProgress: OnRecoveryProgress,
): GenesisFile {
  // The copy continues a chain that does not exist, so that no reader of the real chain takes it for a successor.
  const chainId = sha256Hex(utf8(`a copy of ${chain.genesis.chainId}`));
  const { height, id, time } = chain;
  const firstHeight = height + 1;
  const deleted = { frontier: EMPTY_FRONTIER, genesisPath: [] };
  const anchor = { header: new Uint8Array(0), deleted, firstHeight, producerSets: [] };
  const outcomes = { key: new Uint8Array(0), value: new PredecessorOutcomeCollector(chainId).encode(0) };
  if (chain.isTemporary) changeTemporaryState(chain, changes, outcomes.value);
  let written = 0;
  const { parts, root } = writeStoredSnapshot(
    file,
    { height, id, firstHeight, time },
    chain.isTemporary
      ? splitSnapshotIntoParts(anchor, chain.state.readEncodedEntries())
      : encodeSnapshotParts(anchor, mergeStateEntries(outcomes, chain.state, changes)),
    () => (onProgress(`reads the state: ${Math.round((written++ * SNAPSHOT_PART_BYTES) / 1e6)} MB`), true),
  ) as SnapshotRoot;
  const recovery = {
    node: chain,
    last: { ...chain, height: Math.max(1, height) },
    producers: [producer],
    nowMs: Date.now(),
  };
  const successor = buildRecoveryGenesis(recovery, { state: { parts, root }, unsignedExpiry: 0 });
  const { barred: _, ...members } = successor.value as Readonly<Record<string, object>>;
  const continues = { ...members["continues"], chainId };
  const made = parseGenesis({ ...members, name: DEV_CHAIN_NAME, engine: "raft", private: true, continues });
  if (!made.ok) throw new Failure("refused", `no chain can be made of this state: ${made.error.message}`);
  return made.value;
}
