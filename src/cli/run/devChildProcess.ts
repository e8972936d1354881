/**
 * The child processes of `cairn dev`: `--replay` creates or replays the chain and exits, and `--serve` runs the node.
 * Isolated (sandboxed) code can be unloaded, so after an edit the node's process replays the chain itself, which saves
 * two process starts.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { isolateAllSources, type PackedSource, replaceIsolatedSource } from "../../runtime/loading/loadApplication.ts";
import { listApplicationFiles } from "../../runtime/packing/sourceFiles.ts";
import { findFreeBasePort } from "../../devnet/ports.ts";
import { type ChosenApplication, toGenesisApplication } from "../../directory/genesisApplication.ts";
import { getNewChainLimits } from "../../directory/newGenesis.ts";
import { NODE_FILES } from "../../directory/nodeDirectory.ts";
import { writeSourceTrustMode } from "../../directory/findApplication.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { computeNodePorts, DEFAULT_BASE_PORT } from "../../directory/testnetDirectories.ts";
import { DEV_CHAIN_NAME } from "../../directory/devChain.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { makeNetwork, parseNetworkPlan } from "../setup/init.ts";
import { expandKeyNamesForGenesis, readProject, readProjectChain, resolveApplicationChoice } from "../setup/project.ts";
import { print } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { findStoredMisfit } from "./devSchemaCheck.ts";

const importReplayModule = () => import("../../../tools/network/replayChain.ts");

/** The message that gives a child process its code. Without `source`, the child reads the files itself. */
export interface CodeMessage {
  readonly source: PackedSource | undefined;
}

/**
 * The message that a child process sends once the new code has loaded. The child then waits for the parent's reply
 * before it replays the chain.
 */
export const LOADED_MESSAGE = "loaded";

/** The message by which a child process reports the result of a replay. */
export interface ReplayResultMessage {
  readonly files: readonly string[];
  /** Whether the chain has no transactions; undefined if the replay has failed. */
  readonly isEmpty: boolean | undefined;
  /**
   * The replay's error message. Only the `--serve` process sends it, because its standard error goes to the log file.
   */
  readonly fault?: string;
}

function chooseApplication({ application, chain }: Flags["dev"]): ChosenApplication | undefined {
  return resolveApplicationChoice(application, undefined, undefined, readProjectChain(chain));
}

/** Returns the directory of a further chain's second producer. No chain accepts the proofs of a single one. */
function locatePartner({ dir, chain }: Flags["dev"]): string | undefined {
  return chain === undefined ? undefined : join(dir, "node1");
}

async function receiveCodeFromParent(): Promise<void> {
  if (process.send === undefined) return;
  const [{ source }] = (await once(process, "message")) as [CodeMessage];
  if (source !== undefined) replaceIsolatedSource(source);
}

function sendReplayResult(outcome: Omit<ReplayResultMessage, "files">): void {
  process.send?.({ files: listApplicationFiles(), ...outcome } satisfies ReplayResultMessage);
}

export async function runReplayProcess(dir: string, flags: Flags["dev"]): Promise<ExitStatus> {
  let isEmpty: boolean | undefined;
  // Discard warnings in this process, because the node logs them when it executes the blocks again.
  if (flags.trusted !== true) isolateAllSources({ warn: () => undefined });
  await receiveCodeFromParent();
  try {
    await loadCode(flags);
    isEmpty = await createOrReplayChain(dir, flags);
    return EXIT.ok;
  } finally {
    sendReplayResult({ isEmpty });
  }
}

export function runServeProcess(dir: string, flags: Flags["dev"]): Promise<ExitStatus> {
  // Exit explicitly, because a leftover libp2p timer would keep the process alive.
  return serveWithReloads(dir, flags).finally(() => setImmediate(() => process.exit()));
}

async function serveWithReloads(dir: string, flags: Flags["dev"]): Promise<ExitStatus> {
  const { listenForSignals, runNode } = await import("./start.ts");
  await receiveCodeFromParent();
  const operator = listenForSignals(true);
  while (process.connected) {
    let isEdited = false;
    const edited = awaitLoadableCode(flags).then(() => ((isEdited = true), "edit"));
    await runNode(dir, { devClock: true, devHttp: true, engineResults: true }, operator, edited, locatePartner(flags));
    if (!isEdited) break;
    try {
      sendReplayResult({ isEmpty: await createOrReplayChain(dir, flags) });
    } catch (error) {
      sendReplayResult({ isEmpty: undefined, fault: getErrorMessage(error) });
      // Stay alive until the parent has read the result and stops this process.
      process.channel?.ref();
      await operator.ending;
      return EXIT.no;
    }
  }
  return EXIT.ok;
}

/** Waits until the parent process sends code that loads without errors. */
async function awaitLoadableCode(flags: Flags["dev"]): Promise<void> {
  for (;;) {
    await receiveCodeFromParent();
    try {
      return await loadCode(flags);
    } catch (error) {
      sendReplayResult({ isEmpty: undefined, fault: getErrorMessage(error) });
    }
  }
}

/**
 * Loads the new application code before the node is stopped, so that code that fails to load leaves the node running.
 */
async function loadCode(flags: Flags["dev"]): Promise<void> {
  const mistakes = chooseApplication(flags)?.application.guardMistakes;
  if (mistakes !== undefined) throw new Failure("invalid", mistakes);
  if (process.send?.(LOADED_MESSAGE) !== undefined) await once(process, "message");
}

/**
 * Creates the development chain, or replays the existing one with the current code.
 * @returns whether the chain has no transactions
 */
async function createOrReplayChain(dir: string, flags: Flags["dev"]): Promise<boolean> {
  const kind = flags.trusted === true ? "trusted" : "isolated";
  let isEmpty = true;
  (await importReplayModule()).rollBackInterruptedReplay(dir);
  const isNew = !existsSync(dir);
  if (!isNew) {
    writeSourceTrustMode(dir, kind);
    isEmpty = (await replayDevChain(dir, flags)) === 0;
  } else await createDevNodeDirectory(flags);
  // A replay replaces the directory, so record again whether the code runs as trusted or isolated.
  for (const each of [dir, locatePartner(flags)]) if (each !== undefined) writeSourceTrustMode(each, kind);
  const misfit = findStoredMisfit(dir, isNew);
  if (misfit !== undefined) print(`warning: ${misfit}`);
  return isEmpty;
}

async function createDevNodeDirectory(flags: Flags["dev"]): Promise<void> {
  const application = chooseApplication(flags);
  if (application?.packed !== undefined)
    throw new Failure("invalid", "cairn dev runs source files; run a packed application with cairn devnet");
  const basePort = flags.basePort ?? String(DEFAULT_BASE_PORT);
  const [engine, producers] = flags.chain === undefined ? (["raft", 1] as const) : (["bft", 2] as const);
  const plan = parseNetworkPlan({ engine, producers: `${producers}`, followers: "0", basePort }, DEV_CHAIN_NAME);
  // Further chains take the ports that the further nodes of a devnet have.
  const index = flags.chain === undefined ? 0 : 1 + 2 * Object.keys(readProject()?.chains ?? {}).indexOf(flags.chain);
  const free = await findFreeBasePort(
    producers,
    computeNodePorts(plan.basePort, index).peers,
    flags.basePort !== undefined,
  );
  makeNetwork(flags.dir, {
    ...plan,
    basePort: free,
    application: expandKeyNamesForGenesis(application, "development"),
    isDevelopment: true,
    rules: RULES_VERSION,
    limits: { ...getNewChainLimits(flags.trusted !== true) },
  });
}

/**
 * Replays the chain with the current code, and prints a summary.
 * @returns the number of replayed transactions
 */
async function replayDevChain(dir: string, flags: Flags["dev"]): Promise<number> {
  const { replayChain } = await importReplayModule();
  const { submitted, calls, versions } = await replayChain(dir, locatePartner(flags)).catch((error: unknown) => {
    throw new Failure(
      "refused",
      `the chain is unchanged: ${getErrorMessage(error)}; undo the change, or delete ${flags.dir}`,
    );
  });
  print(`replayed ${submitted.count} transactions, ${submitted.failed} of them failed`);
  if (calls.count > 0) print(`ran ${calls.count} scheduled calls, ${calls.failed} of them failed`);
  const [inForce, newest] = versions;
  if (inForce < newest) {
    print(`version ${inForce} is in force; without ${flags.dir} the chain begins with version ${newest}`);
    print(`to rehearse the upgrade on this chain: cairn producers propose ${dir} --upgrade`);
  }
  const began = unwrapOrFail(readGenesisFile(join(dir, NODE_FILES.genesis))).application;
  const { name, initialState } = toGenesisApplication(
    expandKeyNamesForGenesis(chooseApplication(flags), "development"),
  );
  if (name !== began.name || !isDeepStrictEqual(initialState, began.initialState))
    print(
      `it keeps the application and the initialState with which it began; to use the new ones, delete ${flags.dir}`,
    );
  return submitted.count;
}
