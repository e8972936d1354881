/**
 * `cairn dev`: runs a project's application on one producer. When a source file changes, the node restarts and replays
 * its transactions with the new code. If the new code fails to load, the old code keeps running. On an empty chain, the
 * project's seed script is run. Each further chain of the project runs in the same way, on two BFT producers in one
 * process.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { APPLICATION_NAMES } from "../../runtime/loading/applicationByName.ts";
import { hasDebuggerOrCoverage } from "../../runtime/loading/isolatedSource.ts";
import { resolveSource } from "../../runtime/loading/loadApplication.ts";
import { isPackedFile } from "../../runtime/loading/packedFile.ts";
import { requestFromChild, Packer } from "../../runtime/packing/packer.ts";
import { watchNodeActivity } from "../../devnet/nodeActivity.ts";
import { FileWatcher } from "../../devnet/fileWatcher.ts";
import { CompanionProcess } from "../../devnet/companionProcess.ts";
import { buildCairnArguments, DevNodeProcess, assertNotRunning } from "../../devnet/nodeProcess.ts";
import { NODE_FILES } from "../../directory/nodeDirectory.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { isDevChain } from "../../directory/devChain.ts";
import { DEV_CHAINS_FOLDER, readClockFile } from "../../node/devClock.ts";
import { redactSecrets, toPrintable, formatUtcTime } from "../../system/displayText.ts";
import { listenToSignals } from "../../system/signals.ts";
import { readText } from "../../system/textFile.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseIntegerFlag } from "../input.ts";
import { buildCorsEnvironment, locateApplication, readProject, readProjectChain } from "../setup/project.ts";
import { colourize, ignoreOutputErrors, print, printError, stopWhenPipesClose } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import {
  type CodeMessage,
  LOADED_MESSAGE,
  type ReplayResultMessage,
  runReplayProcess,
  runServeProcess,
} from "./devChildProcess.ts";
import { printActivity } from "./devActivity.ts";
import { printReadyMessage } from "./readyMessage.ts";
import { findPackageJson } from "../setup/packageJson.ts";

/** Default port of the Node.js inspector. */
const DEBUGGER_PORT = 9_229;
/** Number of source edits after which the node's process and log file are replaced, to bound their growth. */
const EDITS_MAX = 30;
/** V8 flags that save CPU time: no extra full garbage collection after each edit, and no GC helper threads. */
const GC_FLAGS = ["--no-memory-reducer", "--single-threaded-gc"];

export async function devCommand(flags: Flags["dev"]): Promise<ExitStatus> {
  if (flags.from !== undefined) {
    assertValidPorts(flags);
    const entry = findApplicationSource(flags);
    if (entry === undefined && flags.application !== undefined)
      throw new Failure("invalid", `--application ${flags.application}: with --from, it must be a source file`);
    return (await import("../copy/devCopy.ts")).runDevCopy(flags.from, entry, flags);
  }
  const dir = join(flags.dir, "node0");
  assertReplayable(dir, flags);
  if (flags.replay) return runReplayProcess(dir, flags);
  if (flags.serve) return runServeProcess(dir, flags);
  const chains = [...listFurtherChains(flags), flags];
  for (const each of chains) if (existsSync(join(each.dir, "node0"))) assertNotRunning(join(each.dir, "node0"));
  assertValidPorts(flags);
  ignoreOutputErrors();
  process.env["CAIRN_APPLICATION_TWICE"] ??= "true"; // The child node inherits this, and executes transactions twice.
  const ending = Promise.withResolvers<"end">();
  const stopListening = listenToSignals(
    () => ending.resolve("end"),
    () => undefined,
  );
  stopWhenPipesClose(() => ending.resolve("end"));
  const companion = new CompanionProcess(flags.run, resolve(dir, NODE_FILES.genesis), (fault) => {
    if (fault !== undefined) printError(`cairn: ${fault}`);
    ending.resolve("end");
  });
  const variables: NodeJS.ProcessEnv = {};
  const runs: Promise<void>[] = [];
  try {
    // A chain starts when the one before it is seeded, so its own seed can use that chain.
    for (const each of chains) {
      const seeded = Promise.withResolvers<void>();
      const onReady = (url: string): void => {
        if (each.chain === undefined) return companion.start(url, variables);
        const suffix = each.chain.toUpperCase().replaceAll("-", "_");
        variables[`CAIRN_URL_${suffix}`] = url;
        variables[`CAIRN_GENESIS_${suffix}`] = resolve(each.dir, "node0", NODE_FILES.genesis);
      };
      runs.push(runChain(each, { variables, onReady, onSeeded: seeded.resolve }, ending.promise));
      if ((await Promise.race([ending.promise, seeded.promise, ...runs])) === "end") break;
    }
    await Promise.all(runs);
  } finally {
    ending.resolve("end");
    await Promise.allSettled(runs);
    await companion.stop();
    stopListening();
  }
  return companion.hasFailed ? EXIT.no : EXIT.ok;
}

/**
 * Returns the flags for each chain in `cairn.chains` of package.json. `--inspect` and `--trusted` apply only to the
 * project's own chain.
 */
function listFurtherChains({ inspect: _, trusted: __, ...flags }: Flags["dev"]): Flags["dev"][] {
  const file = flags.application === undefined ? findPackageJson() : undefined;
  // Without further chains, a wrong package.json does not end the command, since an edit can correct it.
  if (file === undefined || !readText(file).includes('"chains"')) return [];
  const names = Object.keys(readProject()?.chains ?? {});
  return names.map((chain) => ({ ...flags, chain, dir: join(flags.dir, DEV_CHAINS_FOLDER, chain) }));
}

/** Connects one chain with the rest of the command. */
interface ChainHost {
  /** The environment variables that name the URLs and genesis files of the further chains. */
  readonly variables: NodeJS.ProcessEnv;
  readonly onReady: (url: string) => void;
  /** The node calls this when its seed has ended, or at once if it runs none. */
  readonly onSeeded: () => void;
}

/** Runs one chain with the newest code until `ending` resolves. */
async function runChain(flags: Flags["dev"], host: ChainHost, ending: Promise<"end">): Promise<void> {
  const watcher = new FileWatcher(findPackageJson);
  const node = new DevNode(join(flags.dir, "node0"), flags, watcher, host);
  try {
    let isEnding = false;
    void ending.then(() => (isEnding = true));
    while (!isEnding) {
      const next = Promise.race([ending, watcher.awaitChange()]).then(() => undefined);
      // Abort the reload at the next source edit or at shutdown, because the application may hang.
      const outdated = new AbortController();
      void next.then(() => outdated.abort());
      const { signal } = outdated;
      const isUpdated = await node.restartWithCurrentCode({ startedAt: Date.now(), next, signal });
      const { child } = node;
      if (!isUpdated && child !== undefined && !signal.aborted)
        printError("cairn: the node keeps running the code from before this change");
      const how = child && (await Promise.race([next, child.exited]));
      if (how !== undefined) {
        printError(`${child?.readLogTail()}\ncairn: the node has ended: ${how}`);
        await node.stop();
      }
      if (node.child === undefined && !signal.aborted) {
        printError("cairn: waiting until you change a file of the application, or package.json");
        await next;
      }
      if (!isEnding) print(colourize("dim", `${watcher.last} changed`));
    }
  } finally {
    await node.close();
    watcher.close();
  }
}

/**
 * Throws a Failure (exit status 2) unless this command has made the chain and runs all its producers, since it rewrites
 * the blocks and the vote record, and serves them without a token.
 */
function assertReplayable(dir: string, { chain }: Flags["dev"]): void {
  const genesis = readGenesisFile(join(dir, NODE_FILES.genesis));
  if (!genesis.ok) return;
  const { producers, terms } = genesis.value;
  if (isDevChain(genesis.value) && !terms.private && (producers.length === 1 || chain !== undefined)) return;
  const why = `${dir} has another chain, whose blocks cairn dev would replace`;
  throw new Failure("invalid", `${why}; choose another --dir, try a copy with --from, or run it with cairn start`);
}

/**
 * Throws a usage error for an invalid port flag at startup. A later error would make the command wait for a source
 * edit, which cannot help.
 */
function assertValidPorts({ basePort, inspect }: Flags["dev"]): void {
  if (basePort !== undefined) parseIntegerFlag("--base-port", basePort, 1, 65_534);
  if (typeof inspect === "string") parseIntegerFlag("--inspect", inspect, 1, 65_535);
}

/** One reload of the application, which the next edit cancels. */
interface Reload {
  readonly startedAt: number;
  /** Resolves at the next edit or at shutdown, when `signal` aborts too. */
  readonly next: Promise<undefined>;
  readonly signal: AbortSignal;
}

/** Runs the development node, and restarts it with new code after each edit. */
class DevNode {
  readonly #dir: string;
  readonly #flags: Flags["dev"];
  readonly #watcher: FileWatcher;
  readonly #host: ChainHost;
  readonly #packer = new Packer();
  #running: { readonly child: DevNodeProcess; readonly env: NodeJS.ProcessEnv; edits: number } | undefined;
  /** Aborts the seed script and the printing of transactions. */
  #clientAbort = new AbortController();

  constructor(dir: string, flags: Flags["dev"], watcher: FileWatcher, host: ChainHost) {
    this.#dir = dir;
    this.#flags = flags;
    this.#watcher = watcher;
    this.#host = host;
  }

  get child(): DevNodeProcess | undefined {
    return this.#running?.child;
  }

  /**
   * Restarts the node with the current code, or prints why that fails.
   * @returns whether the node is running the new code
   */
  async restartWithCurrentCode(round: Reload): Promise<boolean> {
    const source = await Promise.race([this.#packApplication(), round.next]);
    if (round.signal.aborted) return false;
    const kept = source && this.#findReusableProcess();
    const code = { source };
    const isEmpty = await (kept
      ? this.#replayInRunningProcess(kept, code, round)
      : this.#replayInNewProcess(code, round));
    if (isEmpty === undefined) return false;
    const child = kept ?? this.#startProcess(code);
    const serves = await Promise.race([child.serving, round.next]);
    if (serves !== true) {
      if (serves === false) printError(child.readLogTail());
      await this.stop();
      return false;
    }
    const { signal } = (this.#clientAbort = new AbortController());
    const url = child.url as string;
    const activities = await watchNodeActivity(url, child.logFile, signal, kept !== undefined);
    const { aheadMs = 0 } = readClockFile(this.#dir) ?? {};
    if (aheadMs > 0) print(`the clock shows ${formatUtcTime(Date.now() + aheadMs)}`);
    const { chain } = this.#flags;
    if (chain === undefined) printReadyMessage(url);
    else print(`${chain}: listening ${url}`);
    this.#host.onReady(url);
    void printActivity(chain, activities);
    const seed = isEmpty && runSeedScript(url, this.#flags, this.#host.variables, this.#watcher, signal);
    if (seed) seed.on("close", this.#host.onSeeded);
    else this.#host.onSeeded();
    return true;
  }

  async stop(): Promise<void> {
    const { child } = this;
    this.#clientAbort.abort();
    await child?.stop();
    if (this.child === child) this.#running = undefined;
  }

  async close(): Promise<void> {
    this.#packer.close();
    await this.stop();
  }

  async #packApplication(): Promise<CodeMessage["source"]> {
    const file = this.#flags.trusted === true ? undefined : findApplicationSource(this.#flags);
    if (file === undefined) return undefined;
    const answer = await this.#packer.pack({ file });
    return answer && { file, ...answer };
  }

  /**
   * Returns the node's process if it can be reused for new code. Under a debugger it cannot, because Node.js never
   * unloads modules.
   */
  #findReusableProcess(): DevNodeProcess | undefined {
    const running = this.#running;
    if (running === undefined || this.#flags.inspect !== undefined || hasDebuggerOrCoverage()) return undefined;
    const { child, env } = running;
    if (!child.channel.connected || !existsSync(child.logFile) || ++running.edits > EDITS_MAX) return undefined;
    try {
      return isDeepStrictEqual(env, buildCorsEnvironment()) ? child : undefined;
    } catch {
      return undefined; // The next child process reports the error in package.json.
    }
  }

  #startProcess(code: CodeMessage): DevNodeProcess {
    const [dir, flags, env] = [this.#dir, this.#flags, buildCorsEnvironment()];
    const node = { name: "node0", dir, role: "producer", key: "", address: "", url: "" } as const;
    const child = new DevNodeProcess(node, {
      env,
      onLine: (line) => print(toPrintable(line)),
      nodeFlags: [...GC_FLAGS, ...buildDebuggerFlags(flags)],
      command: flags.trusted
        ? ["start", dir, "--with-parent", "--dev-clock", "--dev-http"]
        : makeChildCommand("--serve", flags),
    });
    child.channel.send(code, () => undefined);
    this.#running = { child, env, edits: 0 };
    return child;
  }

  async #replayInNewProcess(code: CodeMessage, round: Reload): Promise<ReplayResultMessage["isEmpty"]> {
    const child = spawn(process.execPath, buildCairnArguments(makeChildCommand("--replay", this.#flags)), {
      stdio: ["inherit", "inherit", "inherit", "ipc"],
      serialization: "advanced",
    });
    void round.next.then(() => child.kill("SIGKILL"));
    let stopping: Promise<void> | undefined;
    const [prepared] = await Promise.all([
      this.#sendCode(child, code, round, () => (stopping = this.stop())),
      once(child, "close"),
    ]);
    await stopping;
    return round.signal.aborted ? undefined : prepared?.isEmpty;
  }

  async #replayInRunningProcess(
    child: DevNodeProcess,
    code: CodeMessage,
    round: Reload,
  ): Promise<ReplayResultMessage["isEmpty"]> {
    const prepared = await this.#sendCode(child.channel, code, round, () => {
      this.#clientAbort.abort();
      child.expectRestart();
    });
    if (prepared === undefined) {
      if (!round.signal.aborted) printError(child.readLogTail());
      child.signal("SIGKILL");
    }
    if (prepared === undefined || (prepared.isEmpty === undefined && this.#clientAbort.signal.aborted))
      await this.stop();
    return prepared?.isEmpty;
  }

  /**
   * Sends code to a child process, which replays the chain. Returns undefined if the child exits or the reload is
   * cancelled.
   */
  async #sendCode(
    child: ChildProcess,
    code: CodeMessage,
    round: Reload,
    onLoaded: () => unknown,
  ): Promise<ReplayResultMessage | undefined> {
    const ask = (message: CodeMessage | "replace") =>
      Promise.race([requestFromChild<ReplayResultMessage | typeof LOADED_MESSAGE>(child, message), round.next]);
    let answer = await ask(code);
    while (answer === LOADED_MESSAGE) {
      await onLoaded();
      answer = await ask("replace");
    }
    if (answer !== undefined) this.#watcher.watch(answer.files, round.startedAt);
    for (const line of answer?.fault?.split("\n") ?? []) printError(`cairn: ${redactSecrets(line)}`);
    return answer;
  }
}

/** Finds the source file of the application. Errors are ignored here, because the child process reports them. */
function findApplicationSource({ application, chain }: Flags["dev"]): string | undefined {
  try {
    const named = locateApplication(application, readProjectChain(chain));
    if (named === undefined || APPLICATION_NAMES.includes(named.name)) return undefined;
    const file = unwrapOrFail(resolveSource(named.name, named.folder));
    return existsSync(file) && !isPackedFile(file) ? file : undefined;
  } catch {
    return undefined;
  }
}

function makeChildCommand(
  task: "--replay" | "--serve",
  { application, chain, dir, basePort, trusted }: Flags["dev"],
): string[] {
  const given = Object.entries({ application, chain, dir, "base-port": basePort });
  const flags = given.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value]));
  return ["dev", task, ...flags, ...(trusted ? ["--trusted"] : [])];
}

function buildDebuggerFlags({ inspect }: Flags["dev"]): readonly string[] {
  if (inspect === undefined) return [];
  const port = inspect === true ? DEBUGGER_PORT : parseIntegerFlag("--inspect", inspect, 1, 65_535);
  return [`--inspect=127.0.0.1:${port}`];
}

/** Runs the project's seed script, if any, which submits the initial transactions to an empty chain. */
function runSeedScript(
  url: string,
  { dir, chain }: Flags["dev"],
  variables: NodeJS.ProcessEnv,
  watcher: FileWatcher,
  signal: AbortSignal,
): ChildProcess | undefined {
  const { seed, folder } = readProjectChain(chain) ?? {};
  if (seed === undefined || folder === undefined) return undefined;
  const file = relative("", resolve(folder, seed));
  const child = spawn(process.execPath, buildCairnArguments(["console", file, "--url", url]), {
    stdio: "inherit",
    env: { ...process.env, ...variables },
    signal,
    killSignal: "SIGKILL",
  });
  child.on("error", () => undefined); // Stopping the node aborts the child, which raises an error.
  return child.on("exit", (status) => {
    if (status === 0) return;
    watcher.add(file);
    const what = signal.aborted ? `${file} was interrupted` : `fix ${file}`;
    printError(
      `cairn: the seed is incomplete: ${what}; an empty chain runs it again, so delete ${dir} if it has begun`,
    );
  });
}
