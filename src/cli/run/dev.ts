/**
 * `cairn dev`: one producer that runs the application of a project, for its author. When a file of the application changes,
 * the node starts again, and its chain is made anew: the new code executes the same transactions. Code that does not load leaves
 * the node running. An empty chain begins with the
 * seed of the project.
 */
import { waitingIn } from "../../application/requestSteps.ts";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { isolateAllSources } from "../../application/loading/loadApplication.ts";
import { filesOfApplications } from "../../application/packing/sourceFiles.ts";
import { type Activity, activityOf } from "../../devnet/activity.ts";
import { Changes } from "../../devnet/changes.ts";
import { Companion } from "../../devnet/companion.ts";
import { cairnArguments, NodeProcess, refuseRunning } from "../../devnet/nodeProcess.ts";
import { freeBasePort } from "../../devnet/ports.ts";
import { genesisApplication } from "../../directory/chosenApplication.ts";
import { NODE_FILES } from "../../directory/directory.ts";
import { writeSourceKind } from "../../directory/findApplication.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { DEFAULT_BASE_PORT } from "../../directory/network.ts";
import { DEV_CHAIN_NAME, readClockFile } from "../../node/devClock.ts";
import { printable, timeText, withoutCiphertext } from "../../system/shownText.ts";
import { listenToSignals } from "../../system/signals.ts";
import { messageOf } from "../../system/systemError.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { wholeNumber } from "../input.ts";
import { makeNetwork, readPlan } from "../setup/init.ts";
import { forGenesis, withNames } from "../setup/keyNames.ts";
import { chosenApplication, environmentForPages, findManifest, readProject } from "../setup/project.ts";
import { colour, outliveOutput, print, printError, stopWithReaders } from "../terminal.ts";
import { printReady } from "./ready.ts";

export interface DevFlags {
  readonly application?: string;
  readonly dir: string;
  readonly basePort?: string;
  /** Port for a debugger on this machine; true: the usual one. */
  readonly inspect?: string | true;
  /** Command that runs beside the node, such as the server of a web page. */
  readonly run?: string;
  readonly trusted?: boolean;
  /** Set by this program itself: make the chain, or make it anew with the changed code, and end. */
  readonly replay?: boolean;
}

/** Where debuggers look for Node.js. */
const DEBUGGER_PORT = 9_229;

export async function devCommand(flags: DevFlags): Promise<ExitStatus> {
  const dir = join(flags.dir, "node0");
  refuseSharedChain(dir);
  if (flags.replay) return prepareHere(dir, flags);
  if (existsSync(dir)) refuseRunning(dir);
  outliveOutput();
  process.env["CAIRN_APPLICATION_TWICE"] ??= "true"; // for the node that this process starts
  const ending = Promise.withResolvers<"end">();
  const stopListening = listenToSignals(
    () => ending.resolve("end"),
    () => undefined,
  );
  stopWithReaders(() => ending.resolve("end"));
  const changes = new Changes(findManifest);
  const companion = new Companion(flags.run, resolve(dir, NODE_FILES.genesis), (fault) => {
    if (fault !== undefined) printError(`cairn: ${fault}`);
    ending.resolve("end");
  });
  let running: Running | undefined;
  const stopNode = async (): Promise<void> => {
    await running?.stop();
    running = undefined;
  };
  try {
    let isEnding = false;
    void ending.promise.then(() => (isEnding = true));
    while (!isEnding) {
      const next = Promise.race([ending.promise, changes.next()]);
      // The application may never return, so nothing is awaited beyond the next change or the end.
      const outdated = new AbortController();
      void next.then(() => outdated.abort());
      const { signal } = outdated;
      const prepared = await prepare(flags, changes, stopNode, signal);
      if (prepared !== undefined && !signal.aborted)
        running = await startNode(dir, flags, { ...prepared, next }, changes, (url) => companion.start(url));
      else if (running !== undefined && !signal.aborted)
        printError("cairn: the node keeps running the code from before this change");
      const how = running && (await Promise.race([next.then(() => undefined), running.ended]));
      if (how !== undefined) {
        printError(how);
        await stopNode();
      }
      if (running === undefined && !signal.aborted) {
        printError("cairn: waiting until you change a file of the application, or package.json");
        await next;
      }
      if (!isEnding) print(colour("dim", `${changes.last} changed`));
    }
  } finally {
    await stopNode();
    changes.close();
    await companion.stop();
    stopListening();
  }
  return companion.hasFailed ? EXIT.no : EXIT.ok;
}

/** Throws CliError 2 for a chain with several producers, since a replay replaces the blocks and the vote record. */
function refuseSharedChain(dir: string): void {
  const genesis = readGenesisFile(join(dir, NODE_FILES.genesis));
  if (!genesis.ok || genesis.value.producers.length === 1) return;
  const why = `${dir} has a chain with several producers, whose blocks cairn dev would replace`;
  throw new CliError(EXIT.usage, `${why}; choose another --dir, or run this node with cairn start`);
}

const loadReplay = () => import("../../../tools/network/replayChain.ts");

const LOADED = "loaded";

/** The message from the process that makes the chain to the one that runs the node. */
interface Prepared {
  readonly files: readonly string[];
  readonly isEmpty: boolean;
}

async function prepareHere(dir: string, flags: DevFlags): Promise<ExitStatus> {
  let isEmpty = true;
  const kind = flags.trusted === true ? "trusted" : "isolated";
  // The node tells of faults when it executes the blocks again.
  if (kind === "isolated") isolateAllSources({ warn: () => undefined });
  try {
    // Reading the application loads it, so faulty code leaves the node running.
    void chosenApplication(flags.application)?.application;
    await nodeStopped();
    (await loadReplay()).undoKilledReplay(dir);
    if (existsSync(dir)) {
      writeSourceKind(dir, kind);
      isEmpty = (await replayHere(dir, flags)) === 0;
    } else await makeNode(flags);
    // The directory is a new one, also after a replay.
    writeSourceKind(dir, kind);
    return EXIT.ok;
  } finally {
    process.send?.({ files: filesOfApplications(), isEmpty } satisfies Prepared);
  }
}

/** Tells the process that runs the node that the code loads, and waits until it has stopped the node. */
async function nodeStopped(): Promise<void> {
  if (process.send?.(LOADED) !== undefined) await once(process, "message");
}

async function makeNode(flags: DevFlags): Promise<void> {
  const application = chosenApplication(flags.application);
  if (application?.packed !== undefined)
    throw new CliError(EXIT.usage, "cairn dev runs source files; run a packed application with cairn devnet");
  const basePort = flags.basePort ?? String(DEFAULT_BASE_PORT);
  const plan = readPlan({ engine: "raft", producers: "1", followers: "0", basePort }, DEV_CHAIN_NAME);
  const free = await freeBasePort(1, plan.basePort, flags.basePort !== undefined);
  makeNetwork(flags.dir, {
    ...plan,
    basePort: free,
    application: forGenesis(application, "development"),
    rules: RULES_VERSION,
  });
}

/** @returns the number of transactions */
async function replayHere(dir: string, flags: DevFlags): Promise<number> {
  const { replayChain } = await loadReplay();
  const { submitted, calls, versions } = await replayChain(dir).catch((error: unknown) => {
    throw new CliError(EXIT.no, `the chain is unchanged: ${messageOf(error)}; undo the change, or delete ${flags.dir}`);
  });
  print(`replayed ${submitted.count} transactions, ${submitted.failed} of them failed`);
  if (calls.count > 0) print(`ran ${calls.count} scheduled calls, ${calls.failed} of them failed`);
  const [inForce, newest] = versions;
  if (inForce < newest) {
    print(`version ${inForce} is in force; without ${flags.dir} the chain begins with version ${newest}`);
    print(`to rehearse the upgrade on this chain: cairn producers propose ${dir} --upgrade`);
  }
  const began = orThrow(readGenesisFile(join(dir, NODE_FILES.genesis))).application;
  const { name, initialState } = genesisApplication(forGenesis(chosenApplication(flags.application), "development"));
  if (name !== began.name || !isDeepStrictEqual(initialState, began.initialState))
    print(
      `it keeps the application and the initialState with which it began; to use the new ones, delete ${flags.dir}`,
    );
  return submitted.count;
}

interface Running {
  /** Resolves with words for the author when the node has ended. */
  readonly ended: Promise<string>;
  readonly stop: () => Promise<void>;
}

/** @returns undefined if the node does not start; says why */
async function startNode(
  dir: string,
  flags: DevFlags,
  { isEmpty, next }: Prepared & { readonly next: Promise<unknown> },
  changes: Changes,
  onReady: (url: string) => void,
): Promise<Running | undefined> {
  const node = { name: "node0", dir, role: "producer", key: "", address: "", url: "" } as const;
  const child = new NodeProcess(node, {
    env: environmentForPages(),
    onLine: (line) => print(printable(line)),
    nodeFlags: debuggerFlags(flags),
    flags: ["--dev-clock", ...(flags.trusted === true ? [] : ["--engine-results"])],
  });
  const serves = await Promise.race([child.serving, next]);
  if (serves !== true) {
    if (serves === false) printError(child.logTail());
    await child.stop();
    return undefined;
  }
  const stop = new AbortController();
  const url = child.url as string;
  const { aheadMs = 0 } = readClockFile(dir) ?? {};
  if (aheadMs > 0) print(`the clock shows ${timeText(Date.now() + aheadMs)}`);
  printReady(url);
  onReady(url);
  void printActivity(url, child.logFile, stop.signal);
  if (isEmpty) runSeed(url, flags, changes, stop.signal);
  return {
    ended: child.exited.then((how) => `${child.logTail()}\ncairn: the node has ended: ${how}`),
    stop: async () => {
      stop.abort();
      await child.stop();
    },
  };
}

/** Makes the chain in another process, since this one would keep the code that it has once loaded. */
async function prepare(
  { application, dir, basePort, trusted }: DevFlags,
  changes: Changes,
  stopNode: () => Promise<void>,
  signal: AbortSignal,
): Promise<Prepared | undefined> {
  const given = Object.entries({ application, dir, "base-port": basePort });
  const flags = given.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value]));
  const startedAt = Date.now();
  const child = spawn(
    process.execPath,
    cairnArguments(["dev", "--replay", ...flags, ...(trusted ? ["--trusted"] : [])]),
    {
      stdio: ["inherit", "inherit", "inherit", "ipc"],
    },
  );
  signal.addEventListener("abort", () => child.kill("SIGKILL"));
  let prepared: Prepared | undefined;
  child.on("message", (message) => {
    if (message === LOADED) return void stopNode().then(() => child.send("stopped", () => undefined));
    prepared = message as Prepared;
    changes.watch(prepared.files, startedAt);
  });
  return new Promise((resolve) => child.on("close", (status) => resolve(status === 0 ? prepared : undefined)));
}

function debuggerFlags({ inspect }: DevFlags): readonly string[] {
  if (inspect === undefined) return [];
  const port = inspect === true ? DEBUGGER_PORT : wholeNumber("--inspect", inspect, 1, 65_535);
  return [`--inspect=127.0.0.1:${port}`];
}

/** Runs the seed of the project, if it has one. */
function runSeed(url: string, { dir }: DevFlags, changes: Changes, signal: AbortSignal): void {
  const { seed, folder } = readProject() ?? {};
  if (seed === undefined || folder === undefined) return;
  const file = relative("", resolve(folder, seed));
  const child = spawn(process.execPath, cairnArguments(["console", file, "--url", url]), {
    stdio: "inherit",
    signal,
    killSignal: "SIGKILL",
  });
  child.on("error", () => undefined); // it is stopped with the node
  child.on("exit", (status) => {
    if (status === 0) return;
    changes.add(file);
    const what = signal.aborted ? `${file} was interrupted` : `fix ${file}`;
    printError(
      `cairn: the seed is incomplete: ${what}; an empty chain runs it again, so delete ${dir} if it has begun`,
    );
  });
}

async function printActivity(url: string, logFile: string, signal: AbortSignal): Promise<void> {
  for await (const activity of activityOf(url, logFile, signal)) print(activityText(activity));
}

function activityText(activity: Activity): string {
  if (activity.kind === "error") return colour("red", printable(activity.text));
  const { operations, receipt, author, authorName } = activity;
  const success = waitingIn(receipt).waiting === undefined ? colour("green", "done  ") : "waiting";
  const verdict = typeof receipt !== "object" || receipt.ok ? success : colour("red", "failed");
  const texts = [operations, receipt, author].map((value) =>
    withNames(printable(withoutCiphertext(JSON.stringify(value) ?? ""))),
  );
  const [what, outcome = "", by = ""] = texts;
  const signer = [...(authorName ? [printable(authorName)] : []), ...(by.startsWith("@") ? [by] : [])];
  return [verdict, ...signer, what, colour("dim", outcome)].join(" ");
}
