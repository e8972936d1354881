/**
 * `cairn dev --from SOURCE`: runs a copy of a real chain's state with the code that is in force there. The project's
 * code is then proposed as an upgrade. After each edit, the chain begins again with the copied state.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants, existsSync, linkSync, realpathSync, rmSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join, resolve, sep } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { makeGenesisBlock } from "../../../chain/genesisBlock.ts";
import { getTermsInForce } from "../../../chain/producers/chainTerms.ts";
import { CairnClient } from "../../client/index.ts";
import { CompanionProcess } from "../../devnet/companionProcess.ts";
import { FileWatcher } from "../../devnet/fileWatcher.ts";
import { watchNodeActivity } from "../../devnet/nodeActivity.ts";
import { assertNotRunning, buildCairnArguments, DevNodeProcess } from "../../devnet/nodeProcess.ts";
import { findFreeBasePort } from "../../devnet/ports.ts";
import { findCode } from "../../directory/codeFiles.ts";
import { findNodeApplication } from "../../directory/findApplication.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { FIRST_STATE_FILE } from "../../directory/genesisStateFile.ts";
import { generateNodeKey } from "../../directory/keys.ts";
import { createNodeDirectory, NODE_FILES } from "../../directory/nodeDirectory.ts";
import { toEnvironmentName } from "../../directory/settings.ts";
import { computeNodePorts, DEFAULT_BASE_PORT } from "../../directory/testnetDirectories.ts";
import { DEV_COPY_FOLDER, DEV_COPY_KEYS_FOLDER } from "../../node/devClock.ts";
import { describeRebuild, importGenesisState } from "../../node/disk/rebuildState.ts";
import { addAccountKeys, type StoredChain, writeCopyState } from "../../recovery/chainCopy.ts";
import { takeOverTemporaryState } from "../../recovery/copiedState.ts";
import { applicationByName } from "../../runtime/loading/applicationByName.ts";
import { loadPackedApplication } from "../../runtime/loading/loadApplication.ts";
import { Packer } from "../../runtime/packing/packer.ts";
import { toCoreStateReader } from "../../storage/derived/stateDatabase.ts";
import { writeAtomically } from "../../system/atomicFile.ts";
import { redactSecrets, toPrintable } from "../../system/displayText.ts";
import { makeDirectory } from "../../system/ownership.ts";
import { cancelRemoveOnExit, removeNow, removeOnExit } from "../../system/removeOnExit.ts";
import { listenToSignals } from "../../system/signals.ts";
import { withProgress } from "../backup/progressLine.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus, unwrapDirectoryResult } from "../error.ts";
import type { Flags } from "../run/commands.ts";
import { printActivity } from "../run/devActivity.ts";
import { formatExplorerLink } from "../operate/explorerLink.ts";
import { printReadyMessage } from "../run/readyMessage.ts";
import { findPackageJson } from "../setup/packageJson.ts";
import { buildCorsEnvironment } from "../setup/project.ts";
import { colourize, ignoreOutputErrors, print, printError, stopWhenPipesClose } from "../terminal.ts";
import { withCopySource } from "./copySource.ts";

const POLL_INTERVAL_MS = 100;
/** The file by which a folder is known to be a copy that a killed command has left. */
const MARKER_FILE = "temporary-copy.txt";

/** @param entry the source file of the project's application; undefined if there is none */
export async function runDevCopy(source: string, entry: string | undefined, flags: Flags["dev"]): Promise<ExitStatus> {
  const folder = join(flags.dir, DEV_COPY_FOLDER);
  const dir = join(folder, "node0");
  for (const each of [dir, join(flags.dir, "node0")]) if (existsSync(each)) assertNotRunning(each);
  if (existsSync(folder) && !isLeftoverCopy(folder, source))
    throw new Failure("invalid", `cairn dev --from would delete ${folder}; move it away, or choose another --dir`);
  rmSync(folder, { recursive: true, force: true });
  makeDirectory(folder);
  writeAtomically(join(folder, MARKER_FILE), "The next run of cairn dev --from deletes this folder.\n");
  removeOnExit(folder);
  ignoreOutputErrors();
  const ending = new AbortController();
  const [watcher, packer] = [new FileWatcher(findPackageJson), new Packer()];
  const companion = new CompanionProcess(flags.run, resolve(dir, NODE_FILES.genesis), (fault) => {
    if (fault !== undefined) printError(`cairn: ${fault}`);
    ending.abort();
  });
  let stopListening = (): void => undefined;
  try {
    const inForce = await withCopySource(source, (chain) => createCopy(chain, folder, flags));
    // From here on, a signal must stop the node before its folder is deleted.
    cancelRemoveOnExit(folder);
    stopListening = listenToSignals(
      () => ending.abort(),
      () => undefined,
    );
    stopWhenPipesClose(() => ending.abort());
    const ended = once(ending.signal, "abort");
    while (!ending.signal.aborted) {
      const outdated = new AbortController();
      void Promise.race([ended, watcher.awaitChange()]).then(() => outdated.abort());
      const round = { folder, entry, inForce, watcher, packer, signal: outdated.signal };
      await runUntilEdit(round, (url) => companion.start(url, {}));
      if (!ending.signal.aborted) print(colourize("dim", `${watcher.last} changed; the copy begins again`));
    }
  } finally {
    watcher.close();
    packer.close();
    await companion.stop();
    removeNow(folder);
    stopListening();
  }
  return companion.hasFailed ? EXIT.no : EXIT.ok;
}

function isLeftoverCopy(folder: string, source: string): boolean {
  const hasSource = existsSync(source) && (realpathSync(source) + sep).startsWith(realpathSync(folder) + sep);
  return !hasSource && existsSync(join(folder, MARKER_FILE));
}

/** Creates the node `base`, which never runs, and the keys. @returns the hash of the code in force */
async function createCopy(chain: StoredChain, folder: string, flags: Flags["dev"]): Promise<string | undefined> {
  const { name } = chain.genesis.application;
  const { code } = getTermsInForce(chain.sets.current, chain.genesis.terms);
  const firstCode = code === undefined ? undefined : findCode(chain.dir, code);
  if (code !== undefined && firstCode === undefined)
    throw new Failure("refused", `the source lacks the code in force; put it beside it with cairn code fetch ${code}`);
  if (firstCode?.isIsolated !== true && applicationByName(name) === undefined)
    throw new Failure("refused", "the chain runs trusted code, and cairn dev copies only a chain with isolated code");
  const basePort = await findFreeBasePort(1, Number(flags.basePort ?? DEFAULT_BASE_PORT), flags.basePort !== undefined);
  const { peers, http } = computeNodePorts(basePort, 0);
  const [base, file, keys] = [join(folder, "base"), join(folder, FIRST_STATE_FILE), join(folder, DEV_COPY_KEYS_FOLDER)];
  const key = generateNodeKey();
  const producer = { name: "node0", key: key.publicKey, address: `127.0.0.1:${peers}` };
  const accounts = await withProgress(async (show) => {
    const onProgress = (doing: string): void => show(() => `the copy ${doing}`);
    const changes = addAccountKeys(toCoreStateReader(chain.state), keys, onProgress);
    const genesis = writeCopyState(chain, { file, producer, changes }, onProgress);
    const settings = { "node.name": producer.name, "p2p.listen": producer.address, "http.listen": `127.0.0.1:${http}` };
    unwrapDirectoryResult(createNodeDirectory(base, { genesis, key, settings, firstCode }));
    const application = unwrapOrFail(findNodeApplication(name, base));
    const { id } = makeGenesisBlock(toGenesis(genesis), application).block;
    if (chain.isTemporary) takeOverTemporaryState(chain, base, genesis.chainId, id);
    else
      await importGenesisState(base, toGenesis(genesis), application, file, (bytes) =>
        onProgress(describeRebuild(bytes)),
      );
    return changes.length / 2;
  });
  print(
    `copied ${toPrintable(chain.genesis.name)} at height ${chain.height} into another chain, which ends with this command`,
  );
  if (accounts > 0)
    print(`each of its ${accounts} accounts has a key: --key ${join(keys, "ORGANISATION", "ACCOUNT.key")}`);
  return code;
}

interface Round {
  readonly folder: string;
  readonly entry: string | undefined;
  readonly inForce: string | undefined;
  readonly watcher: FileWatcher;
  readonly packer: Packer;
  /** Aborts at the next edit, or when the command ends. */
  readonly signal: AbortSignal;
}

/** Runs a node with the copied state, and upgrades it to the project's code. */
async function runUntilEdit(round: Round, onReady: (url: string) => void): Promise<void> {
  const { folder, signal } = round;
  const dir = join(folder, "node0");
  const outdated = once(signal, "abort").then(() => undefined);
  rmSync(dir, { recursive: true, force: true });
  await cp(join(folder, "base"), dir, { recursive: true, mode: constants.COPYFILE_FICLONE });
  linkSync(join(folder, FIRST_STATE_FILE), join(dir, FIRST_STATE_FILE));
  const node = new DevNodeProcess(
    { name: "node0", dir, role: "producer", key: "", address: "", url: "" },
    {
      env: buildCopyEnvironment(),
      onLine: (line) => print(toPrintable(line)),
      command: ["start", dir, "--with-parent", "--dev-clock"],
    },
  );
  try {
    const [serves, file] = await Promise.all([
      Promise.race([node.serving, outdated]),
      Promise.race([packProject(round), outdated]),
    ]);
    if (signal.aborted) return;
    if (!serves) throw new Failure("unavailable", `${node.readLogTail()}\nthe node of the copy does not start`);
    const url = node.url as string;
    const isUpgraded = file !== undefined && (await upgradeCopy(dir, url, file, signal));
    if (signal.aborted) return;
    if (!isUpgraded) print("the copy runs the code that is in force on the real chain");
    const activities = await watchNodeActivity(url, node.logFile, signal, false);
    print(`explorer ${formatExplorerLink(url)}`);
    printReadyMessage(url);
    onReady(url);
    void printActivity(undefined, activities);
    const how = await Promise.race([outdated, node.exited]);
    if (how !== undefined) throw new Failure("unavailable", `${node.readLogTail()}\nthe node has ended: ${how}`);
  } finally {
    await node.stop();
  }
}

/** Leaves out the settings of the environment, which could give the node peers, except those that a web page needs. */
function buildCopyEnvironment(): NodeJS.ProcessEnv {
  const forPages = ["http.origins", "http.tokens"].map(toEnvironmentName);
  const isKept = (name: string): boolean => !name.startsWith("CAIRN_") || forPages.includes(name);
  return Object.fromEntries(Object.entries(buildCorsEnvironment()).filter(([name]) => isKept(name)));
}

/** Packs the project's code. @returns the file; undefined if that fails, or if the code is in force */
async function packProject({ folder, entry, inForce, watcher, packer }: Round): Promise<string | undefined> {
  const startedAt = Date.now();
  const answer = entry === undefined ? undefined : await packer.pack({ file: entry });
  if (answer === undefined) return undefined;
  watcher.watch([...answer.hashes.keys()], startedAt);
  const { result } = answer;
  const refuse = (why: string): undefined => {
    printError(`cairn: ${redactSecrets(why)}`);
  };
  if (!result.ok) return refuse(result.error.message);
  const loaded = loadPackedApplication(result.value.packed);
  const mistakes = loaded.ok ? loaded.value.guardMistakes : undefined;
  if (mistakes !== undefined) return refuse(mistakes);
  const file = join(folder, "edited.cairn");
  writeAtomically(file, result.value.packed.bytes);
  return result.value.packed.code === inForce ? undefined : file;
}

/** Proposes a file, which prints its trial, and waits for the end of its migration. @returns whether it is in force */
async function upgradeCopy(dir: string, url: string, file: string, signal: AbortSignal): Promise<boolean> {
  const propose = ["producers", "propose", dir, "--application", file, "--url", url, "--yes"];
  if (!(await runCairn(propose, signal))) return false;
  const client = new CairnClient(url);
  await withProgress(async (show) => {
    for (; !signal.aborted; await sleep(POLL_INTERVAL_MS)) {
      const { migration } = await client.status();
      if (migration === undefined || migration.phase === "failed") return;
      show(() => `the copy migrates: ${migration.phase}, ${migration.entries} entries`);
    }
  });
  return true;
}

/** Runs a command of this program, whose output goes to the terminal. @returns whether it has succeeded */
async function runCairn(args: readonly string[], signal: AbortSignal): Promise<boolean> {
  const child = spawn(process.execPath, buildCairnArguments(args), { stdio: ["ignore", "inherit", "inherit"] });
  const stop = (): void => void child.kill();
  signal.addEventListener("abort", stop);
  if (signal.aborted) stop();
  const [status] = (await once(child, "close").finally(() => signal.removeEventListener("abort", stop))) as [
    number | null,
  ];
  return status === 0;
}
