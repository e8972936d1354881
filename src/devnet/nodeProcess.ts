/**
 * Runs each node of `cairn devnet` and `cairn dev` as a child process, with its log in a file beside the node's
 * directory.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, renameSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { NetworkNode } from "../directory/testnetDirectories.ts";
import { acquireLock } from "../storage/lock.ts";
import { Failure } from "../system/failure.ts";
import { HEAP_FLAGS } from "../system/memoryBudget.ts";
import { getErrorMessage, describeWriteError } from "../system/systemError.ts";

const LOG_TAIL_LINES = 5;
const STOP_TIMEOUT_MS = 5_000;

/** Arguments for `process.execPath` that run this program with `args`. */
export function buildCairnArguments(args: readonly string[]): string[] {
  const isSource = import.meta.url.endsWith(".ts");
  // In a build, the path is relative to dist/src/devnet/nodeProcess.js.
  const script = new URL(isSource ? "../cli/run.ts" : "../../../bin/cairn.js", import.meta.url);
  // Only `start` gets the heap flags. They disable the code cache of Node.js, which doubles a thread's start time.
  return [...(args[0] === "start" ? HEAP_FLAGS : []), fileURLToPath(script), ...args];
}

/** Rotates the log file, and opens a new one. Throws a Failure. */
function rotateAndOpenLog(file: string): number {
  try {
    if (existsSync(file)) renameSync(file, `${file}.1`);
    return openSync(file, "a");
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(file, error));
  }
}

/** Throws a Failure if a node already runs in the directory, for instance from another terminal. */
export function assertNotRunning(dir: string): void {
  try {
    acquireLock(dir).release();
  } catch (error) {
    throw new Failure("unavailable", getErrorMessage(error));
  }
}

export interface DevNodeProcessOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Receives each line that the application prints with `console.log`. */
  readonly onLine?: (line: string) => void;
  /** Flags of Node.js. */
  readonly nodeFlags?: readonly string[];
  /** The command that runs the node. Default: `cairn start`, with HTTP that needs no token. */
  readonly command?: readonly string[];
}

export class DevNodeProcess {
  readonly node: NetworkNode;
  readonly logFile: string;
  readonly #child: ChildProcess;
  #serving = Promise.withResolvers<boolean>();
  readonly #exited = Promise.withResolvers<string>();
  /** URL of the node's HTTP API; undefined until the node is listening. */
  url: string | undefined;
  /** How the process ended; undefined while it runs. */
  ending: string | undefined;

  constructor(node: NetworkNode, { env, onLine, nodeFlags = [], command }: DevNodeProcessOptions) {
    this.node = node;
    this.logFile = `${node.dir}.log`;
    const log = rotateAndOpenLog(this.logFile);
    // The IPC channel closes when this process exits, even if it is killed, which signals the node to stop.
    const child = spawn(
      process.execPath,
      [...nodeFlags, ...buildCairnArguments(command ?? ["start", node.dir, "--with-parent", "--dev-http"])],
      {
        stdio: ["ignore", "pipe", log, "ipc"],
        serialization: "advanced",
        env,
      },
    );
    closeSync(log);
    this.#child = child;
    if (child.stdout !== null) {
      createInterface({ input: child.stdout }).on("line", (line) => {
        if (!line.startsWith("listening ")) return onLine?.(line);
        this.url = line.slice("listening ".length);
        this.#serving.resolve(true);
      });
    }
    child.on("error", (error) => this.#onExit(`cannot be started: ${error.message}`));
    child.on("exit", (status, signal) => this.#onExit(signal ?? `exit status ${status}`));
  }

  /** Resolves with true once the node is listening, or with false if the process exits first. */
  get serving(): Promise<boolean> {
    return this.#serving.promise;
  }

  /** The child process, for IPC messages. */
  get channel(): ChildProcess {
    return this.#child;
  }

  /** Resets {@link serving}, so that it waits for the node to restart within the same process. */
  expectRestart(): void {
    this.#serving = Promise.withResolvers();
    if (this.ending !== undefined) this.#serving.resolve(false);
  }

  /** Whether the process has ended with status 0. */
  get hasEndedWell(): boolean {
    return this.#child.exitCode === 0;
  }

  /** Resolves with {@link ending}; never rejects. */
  get exited(): Promise<string> {
    return this.#exited.promise;
  }

  signal(signal: NodeJS.Signals): void {
    if (this.ending !== undefined) return;
    // On Windows every signal kills the process, so close the IPC channel instead, which stops the node cleanly.
    if (process.platform !== "win32" || signal === "SIGKILL") this.#child.kill(signal);
    else if (this.#child.connected) this.#child.disconnect();
  }

  /** Stops the node, and kills it if it ignores SIGTERM, as at a breakpoint. */
  async stop(): Promise<void> {
    this.signal("SIGTERM");
    const timer = setTimeout(() => this.signal("SIGKILL"), STOP_TIMEOUT_MS);
    await this.exited;
    clearTimeout(timer);
  }

  /** The last lines of the node's log. */
  readLogTail(): string {
    return readFileSync(this.logFile, "utf8").trimEnd().split("\n").slice(-LOG_TAIL_LINES).join("\n");
  }

  #onExit(how: string): void {
    if (this.ending !== undefined) return;
    this.ending = how;
    this.#serving.resolve(false);
    this.#exited.resolve(how);
  }
}
