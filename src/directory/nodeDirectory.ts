/**
 * Creates and reads a node's directory. `init`, `join` and `testnet` create it with the initial vote record (the
 * persistent consensus state), and `start` reads it. Existing files are never overwritten.
 */
import { appendFileSync, existsSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import type { Application } from "../../chain/execution/application.ts";
import { makeGenesisBlock } from "../../chain/genesisBlock.ts";
import { createEngineAdapter } from "../../consensus/engines/engineAdapters.ts";
import { findApplication } from "./findApplication.ts";
import { copyGenesisState, FIRST_STATE_FILE, type OnStateRead } from "./genesisStateFile.ts";
import { createChainDatabase } from "../storage/chain/chainSchema.ts";
import { StorageError } from "../storage/types.ts";
import { findUnreadableReason } from "../storage/permissions.ts";
import { isEmptyDirectory } from "../system/emptyDirectory.ts";
import { getErrorMessage, getSystemErrorCode, describeWriteError } from "../system/systemError.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { readText } from "../system/textFile.ts";
import { writeExclusive, writeAtomically } from "../system/atomicFile.ts";
import { CONFIG_FILE, type Config, type ConfigSources, type LoadedConfig, loadConfig, withSettings } from "./config.ts";
import { getInitialVersions, type GenesisFile, formatGenesisFile, readGenesisFile, toGenesis } from "./genesisFile.ts";
import { findOutdatedRulesFault, type Waivers } from "./newGenesis.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { type NodeKey, encodeNodeKeyPem, readNodeKey } from "./keys.ts";
import { BANNED_PEERS, REJECTED_BLOCKS } from "./operatorBlocklist.ts";
import { formatConfigTemplate, type SettingName, type SettingValue } from "./settings.ts";
import { isPackedFile, type Packed } from "../runtime/loading/packedFile.ts";
import { APPLICATION_NAMES } from "../runtime/loading/applicationByName.ts";
import { loadPackedApplication } from "../runtime/loading/loadApplication.ts";
import {
  CODE_FOLDER,
  listCodeHashesByAge,
  findFetchableGenesisCode,
  readCode,
  readGenesisCode,
  writeCode,
} from "./codeFiles.ts";
import { chownNewFiles, makeDataDirectory } from "../system/ownership.ts";

export const NODE_FILES = { config: CONFIG_FILE, genesis: "genesis.json", key: "node.key" } as const;

/**
 * Staging folder in which a restore or an import builds a node. It lies inside the target directory, because that directory may be a
 * mounted volume.
 */
export const STAGING_FOLDER = ".unfinished";

/** Marker file in the directory of a member that has not joined a chain yet (`memberDirectory.ts`). */
export const UNUSED_KEY_FILE = "unused-key.json";

/**
 * Marker file that stands in for chain.db until the genesis code is fetched. chain.db needs the initial vote record,
 * which references block 0, which only that code can compute. The marker holds the node's public key, or is empty if
 * the node's earlier vote record is lost.
 */
const AWAITS_CODE_FILE = "awaits-code.txt";

/** Why a directory could not be made or read. Messages name the file and what to do. */
export interface DirectoryError {
  readonly code:
    | "DIRECTORY_MISSING"
    | "DIRECTORY_NOT_EMPTY"
    | "DIRECTORY_UNWRITABLE"
    | "DIRECTORY_UNREADABLE"
    | "APPLICATION_UNKNOWN"
    | "INITIAL_STATE_INVALID"
    | "CONFIG"
    | "GENESIS"
    | "RULES_OUTDATED"
    | "KEY";
  readonly messages: readonly string[];
}

export interface NewNode extends Waivers {
  readonly genesis: GenesisFile;
  readonly key: NodeKey;
  /** Settings that differ from the defaults. */
  readonly settings: Partial<Record<SettingName, SettingValue>>;
  /**
   * Whether the key has run on this chain before and its vote record is lost. If so, no initial vote record is created.
   */
  readonly isRecordLost?: boolean;
  /** Path of the initial state file, if the genesis references one. Default: the node gets the state elsewhere. */
  readonly firstState?: string | undefined;
  /** @internal Receives the progress of checking that file. */
  readonly onStateRead?: OnStateRead;
  /** Whether the directory already holds the key, and possibly a config file, in which `settings` are then updated. */
  readonly isPrepared?: boolean;
  /** The packed application that the genesis references, if the settings do not specify it. */
  readonly firstCode?: Packed | undefined;
  /**
   * Whether the node may fetch the genesis code on its first start. By default, the settings must specify that code.
   */
  readonly fetchesCode?: boolean;
  /** The directory to which the files are moved later. Paths in the settings are relative to it. */
  readonly home?: string;
}

/**
 * Creates a node's directory, which must be absent or empty unless `node.isPrepared` is set. On failure, removes all
 * new files. Refuses to found a chain under outdated rules, which a genesis without `rules` has. To found an open chain
 * takes `node.isOpen`, and one with trusted code `node.isTrusted`.
 * @param savedModule `application.module` from the directory's existing settings
 */
export function createNodeDirectory(
  dir: string,
  node: NewNode,
  savedModule?: string,
): Result<undefined, DirectoryError> {
  const allowed = checkFoundingRules(node);
  if (!allowed.ok) return allowed;
  const waived = isFounder(node) ? checkWaivers(dir, node, savedModule) : allowed;
  return waived.ok ? writeNodeDirectory(dir, node, savedModule) : waived;
}

type NodeIdentity = Pick<NewNode, "genesis" | "key" | "isRecordLost">;

function isFounder({ genesis, key, isRecordLost = false }: NodeIdentity): boolean {
  const isProducer = genesis.producers.some((producer) => producer.key === key.publicKey);
  return isProducer && !isRecordLost && genesis.continues === undefined;
}

/** Refuses an open chain and trusted code, unless the founder has asked for them. It runs no code. */
function checkWaivers(dir: string, node: NewNode, savedModule?: string): Result<undefined, DirectoryError> {
  const { genesis, firstCode, home = dir } = node;
  if (genesis.terms.private !== true && node.isOpen !== true) {
    const why = 'anybody who has this genesis could join its chain; add "private": true to it, or consent with isOpen';
    return err({ code: "GENESIS", messages: [why] });
  }
  if (node.isTrusted === true || APPLICATION_NAMES.includes(genesis.application.name)) return ok(undefined);
  const module = getModuleSetting(node.settings) ?? savedModule;
  const found = firstCode ? ok(firstCode) : readInitialCode(home, module, genesis);
  // Missing code gets its own error later, and nodes fetch only isolated code.
  if (!found.ok || (found.value?.isIsolated ?? module === undefined)) return ok(undefined);
  const remedy = "name the hash of a file of cairn pack in the genesis as application.code, or consent with isTrusted";
  return err({
    code: "APPLICATION_UNKNOWN",
    messages: [`the application would have all rights of the node; ${remedy}`],
  });
}

/** Refuses a node that would found a chain under outdated rules. A recovered chain has to keep the rules of its state. */
export function checkFoundingRules(node: NodeIdentity): Result<undefined, DirectoryError> {
  const fault = isFounder(node) ? findOutdatedRulesFault(getInitialVersions(node.genesis).rules) : undefined;
  if (fault === undefined) return ok(undefined);
  const remedies = [
    `For a new chain, set "rules" to ${RULES_VERSION}.`,
    "If the chain has run before, the producer must join with a lost vote record (--vote-record lost).",
  ];
  return err({ code: "RULES_OUTDATED", messages: [fault, ...remedies] });
}

/**
 * Does the work of {@link createNodeDirectory}, also for a chain that has begun under earlier rules. chain.db is created
 * last, so a directory without it has never run a node.
 */
export function writeNodeDirectory(
  dir: string,
  node: NewNode,
  savedModule?: string,
): Result<undefined, DirectoryError> {
  const { genesis, key, firstState, isPrepared = false, home = dir } = node;
  const module = getModuleSetting(node.settings) ?? savedModule;
  const awaitsCode =
    node.fetchesCode === true && module === undefined && findFetchableGenesisCode(genesis) !== undefined;
  const found = awaitsCode || node.firstCode ? ok(node.firstCode) : readInitialCode(home, module, genesis);
  if (!found.ok) return err({ code: "APPLICATION_UNKNOWN", messages: [found.error] });
  const packed = found.value;
  // Drop `application.module` for a packed file. It is copied into the directory, so the original path is not needed.
  const { "application.module": _, ...others } = node.settings;
  const settings = packed === undefined ? node.settings : others;
  const record = awaitsCode
    ? ok(undefined)
    : tryCreateVoteRecord(
        genesis,
        packed ? loadPackedApplication(packed) : findApplication(genesis.application.name, module, home),
      );
  if (!record.ok) return record;
  const isFree = isPrepared ? checkKeyDirectoryUnused(dir, genesis) : checkDirectoryEmpty(dir);
  if (!isFree.ok) return isFree;
  const has = (name: string): boolean => existsSync(join(dir, name));
  return fillDirectoryOrRollBack(dir, (write, made) => {
    if (!has(NODE_FILES.genesis)) write(NODE_FILES.genesis, formatGenesisFile(genesis), 0o644);
    const config = join(dir, NODE_FILES.config);
    if (has(NODE_FILES.config)) writeAtomically(config, withSettings(readText(config), settings));
    else write(NODE_FILES.config, formatConfigTemplate(settings), 0o600); // The file may contain a token.
    if (!isPrepared) write(NODE_FILES.key, encodeNodeKeyPem(key), 0o600);
    if (packed !== undefined) {
      if (!has(CODE_FOLDER)) made.push(join(dir, CODE_FOLDER));
      writeCode(dir, "installed", packed);
    }
    if (firstState !== undefined && genesis.firstState !== undefined && !has(FIRST_STATE_FILE)) {
      made.push(join(dir, FIRST_STATE_FILE));
      copyGenesisState(firstState, dir, genesis.firstState, node.onStateRead);
    }
    // Durably delete the marker that says that the key has never been used, before a node can run with the key.
    rmSync(join(dir, UNUSED_KEY_FILE), { force: true });
    syncDirectory(dir);
    if (awaitsCode) return write(AWAITS_CODE_FILE, node.isRecordLost === true ? "" : `${key.publicKey}\n`, 0o644);
    const first = node.isRecordLost === true ? undefined : record.value;
    createChainDatabase(dir, { chainId: genesis.chainId, ...(first !== undefined && { record: first }) });
  });
}

/**
 * Whether a directory was created without the application code that its genesis references, and still lacks that code.
 */
export function awaitsGenesisCode(dir: string): boolean {
  return existsSync(join(dir, AWAITS_CODE_FILE));
}

/** Makes the chain.db of a directory that {@link awaitsGenesisCode}. Throws StorageError or the system's error. */
export function createDeferredChainDb(
  { dir, genesis, key }: Pick<NodeDirectory, "dir" | "genesis" | "key">,
  application: Result<Application, string>,
): Result<undefined, DirectoryError> {
  const file = join(dir, AWAITS_CODE_FILE);
  if (!existsSync(join(dir, "chain.db"))) {
    const record = tryCreateVoteRecord(genesis, application);
    if (!record.ok) return record;
    const isUnused = readText(file).trim() === key.publicKey;
    createChainDatabase(dir, { chainId: genesis.chainId, ...(isUnused && { record: record.value }) });
  }
  // Durably delete the marker before the node can vote. Otherwise, if chain.db were lost, the node would get a new
  // empty vote record.
  rmSync(file);
  syncDirectory(dir);
  return ok(undefined);
}

function tryCreateVoteRecord(
  genesis: GenesisFile,
  application: Result<Application, string>,
): Result<Uint8Array, DirectoryError> {
  return application.ok
    ? createInitialVoteRecord(genesis, application.value)
    : err({ code: "APPLICATION_UNKNOWN", messages: [application.error] });
}

/** Reads a new node's initial packed application and checks it against the genesis, without evaluating it. */
export function readInitialCode(
  dir: string,
  module: string | undefined,
  genesis: GenesisFile,
): Result<Packed | undefined, string> {
  const { code } = genesis.terms;
  const remedy = `get the packed file from a member (cairn code fetch ${code} --url URL), and name it with --application`;
  if (module === undefined || !isPackedFile(resolve(dir, module))) {
    if (code === undefined) return ok(undefined);
    if (listCodeHashesByAge(dir, "installed").includes(code)) return readCode(dir, "installed", code);
    const why = "Trusted code needs your consent, and executes the first blocks even if the chain has left it since";
    return err(`the genesis names the application code ${code}: ${remedy}. ${why}`);
  }
  const packed = readGenesisCode(resolve(dir, module), genesis);
  return packed.ok || code === undefined ? packed : err(`${packed.error}; ${remedy}`);
}

function getModuleSetting(settings: NewNode["settings"]): string | undefined {
  const module = settings["application.module"];
  return typeof module === "string" && module !== "" ? module : undefined;
}

/**
 * Creates a directory if it is missing, and lets `fill` write new files into it. On failure, removes the new files.
 * @param fill receives a function that writes a new file, and the list of paths to remove on failure
 */
export function fillDirectoryOrRollBack(
  dir: string,
  fill: (write: (name: string, text: string, mode: number) => void, made: string[]) => void,
): Result<undefined, DirectoryError> {
  const made: string[] = [];
  let failed = dir;
  try {
    const firstMade = makeDataDirectory(dir);
    if (firstMade !== undefined) made.push(firstMade);
    fill((name, text, mode) => {
      failed = join(dir, name);
      writeExclusive(failed, text, mode);
      made.push(failed);
      failed = dir;
    }, made);
    chownNewFiles(dir);
    syncDirectory(dir);
    return ok(undefined);
  } catch (error) {
    for (const path of made.reverse()) rmSync(path, { recursive: true, force: true });
    const message = error instanceof StorageError ? error.message : describeWriteError(failed, error);
    return err({ code: "DIRECTORY_UNWRITABLE", messages: [message] });
  }
}

/** Checks that a directory that already holds a key contains no node data, and no genesis of another chain. */
export function checkKeyDirectoryUnused(dir: string, { chainId }: GenesisFile): Result<undefined, DirectoryError> {
  const refuse = (message: string): Result<undefined, DirectoryError> =>
    err({ code: "DIRECTORY_NOT_EMPTY", messages: [message] });
  const has = (name: string): boolean => existsSync(join(dir, name));
  const saved = readGenesisFile(join(dir, NODE_FILES.genesis));
  const copy = "copy only node.key and config.toml to a new directory";
  if (has("chain.db") || awaitsGenesisCode(dir))
    return saved.ok && saved.value.chainId !== chainId
      ? refuse(`${dir} holds a node already, of another chain; to join this chain with its key, ${copy}`)
      : refuse(`${dir} holds a node already; start it with: cairn start ${dir}`);
  const left = ["chain.journal", "chain.db-wal", "state.db", "state.tree", "index.db", "snapshots", "joined"].find(has);
  if (left !== undefined) return refuse(`${dir} has ${left} of an earlier node; ${copy}`);
  if (!has(NODE_FILES.genesis)) return ok(undefined);
  if (saved.ok && saved.value.chainId === chainId) return ok(undefined);
  return refuse(`${join(dir, NODE_FILES.genesis)} is not the genesis of this chain; move it away first`);
}

/** Checks that a directory does not exist or is empty. */
export function checkDirectoryEmpty(dir: string): Result<undefined, DirectoryError> {
  try {
    if (isEmptyDirectory(dir)) return ok(undefined);
    return err({ code: "DIRECTORY_NOT_EMPTY", messages: [`${dir} ${describeContent(dir)}`] });
  } catch (error) {
    switch (getSystemErrorCode(error)) {
      case "ENOENT":
        return ok(undefined);
      case "ENOTDIR":
        return err({ code: "DIRECTORY_NOT_EMPTY", messages: [`${dir} is a file; choose another directory`] });
      default:
        return err({ code: "DIRECTORY_UNWRITABLE", messages: [describeWriteError(dir, error)] });
    }
  }
}

/** Says what a directory that is not empty holds, and what to do. */
function describeContent(dir: string): string {
  if (existsSync(join(dir, "chain.db")) || awaitsGenesisCode(dir))
    return "holds a node already; choose another directory";
  if (!isEmptyDirectory(dir, [STAGING_FOLDER])) return "is not empty; empty it, or choose another directory";
  const hidden = join(dir, STAGING_FOLDER);
  return `holds an unfinished import or restore; run that command again, or give it up by deleting ${hidden}`;
}

/** Creates a producer's initial vote record, which holds no votes and references block 0. */
export function createInitialVoteRecord(
  file: GenesisFile,
  application: Application,
): Result<Uint8Array, DirectoryError> {
  try {
    const genesis = toGenesis(file);
    return ok(createEngineAdapter(genesis, makeGenesisBlock(genesis, application).block.id).createInitialRecord());
  } catch (error) {
    if (getErrorMessage(error) === application.unfit)
      return err({ code: "APPLICATION_UNKNOWN", messages: [application.unfit] });
    // The application's error message identifies the invalid field.
    return err({ code: "INITIAL_STATE_INVALID", messages: [getErrorMessage(error)] });
  }
}

export interface NodeDirectory {
  readonly dir: string;
  readonly loaded: LoadedConfig;
  /** The settings in force, within the limits of the genesis. */
  readonly config: Config;
  readonly genesis: GenesisFile;
  readonly key: NodeKey;
}

/** Reads a node's settings, genesis and key. */
export function readNodeDirectory(dir: string, sources: ConfigSources): Result<NodeDirectory, DirectoryError> {
  const read = readConfigAndGenesis(dir, sources);
  if (!read.ok) return read;
  const key = readNodeKey(join(dir, NODE_FILES.key));
  return key.ok ? ok({ ...read.value, key: key.value }) : err({ code: "KEY", messages: [key.error.message] });
}

const LOST_DISK_ADVICE = 'If a node has run here, mount its disk, or see docs/guides/recovery.md, "A lost disk"';

/** Reads the settings and the genesis of a node, which need no passphrase. */
export function readConfigAndGenesis(
  dir: string,
  sources: ConfigSources,
): Result<Omit<NodeDirectory, "key">, DirectoryError> {
  if (!existsSync(dir)) {
    const message = `${dir} does not exist; create it with: cairn init ${dir}. ${LOST_DISK_ADVICE}`;
    return err({ code: "DIRECTORY_MISSING", messages: [message] });
  }
  if (existsSync(join(dir, UNUSED_KEY_FILE))) {
    const message = `${dir} has not joined a chain yet; do that with: cairn join ${dir} genesis.json`;
    return err({ code: "DIRECTORY_MISSING", messages: [message] });
  }
  const refused = findUnreadableReason(dir, [...Object.values(NODE_FILES), REJECTED_BLOCKS.file, BANNED_PEERS.file]);
  if (refused !== undefined) return err({ code: "DIRECTORY_UNREADABLE", messages: [refused] });
  const loaded = loadConfig(dir, sources);
  if (!loaded.ok) {
    const code = loaded.error.code === "CONFIG_UNREADABLE" ? "DIRECTORY_MISSING" : "CONFIG";
    return err({ code, messages: loaded.error.problems });
  }
  const genesisFile = join(dir, NODE_FILES.genesis);
  const genesis = readGenesisFile(genesisFile);
  if (!genesis.ok) {
    const advice = existsSync(genesisFile) ? "" : `. ${LOST_DISK_ADVICE}`;
    return err({ code: "GENESIS", messages: [genesis.error.message + advice] });
  }
  return ok({ dir, loaded: loaded.value, config: loaded.value.config, genesis: genesis.value });
}

/** Logs in a node's directory: a line of JSON for each dangerous decision of an operator. */
export const DECISION_LOGS = { recoveries: "recoveries.jsonl", lostRecords: "confirmed-losses.jsonl" } as const;

/** Appends a decision to a log. It is on disk when this returns. Throws the system's error. */
export function appendOperatorDecision(dir: string, log: keyof typeof DECISION_LOGS, decision: object): void {
  appendFileSync(join(dir, DECISION_LOGS[log]), `${JSON.stringify(decision)}\n`, { mode: 0o600, flush: true });
  chownNewFiles(dir);
}

/** Returns the last line of the recovery log; undefined if no chain was ever recovered from this directory. */
export function readLastRecoveryLogLine(dir: string): string | undefined {
  const file = join(dir, DECISION_LOGS.recoveries);
  return existsSync(file) ? readText(file).trimEnd().split("\n").at(-1) : undefined;
}
