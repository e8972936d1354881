/** Process helpers for comparisons: port checks, waiting for startup, other systems' servers, and CPU load. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { killOnExit, poll, runProgram, ServerProcess } from "../../network/processes.ts";

/** Version of a program on the PATH, or undefined if there is no such program. */
export async function readProgramVersion(program: string, word = "--version"): Promise<string | undefined> {
  try {
    const text = (await runProgram(program, [word])).slice(0, 200);
    // A Go program that was built without a version still names that of its compiler, such as go1.26.3.
    return /(?<!go)\d{1,9}\.\d{1,9}\.\d{1,9}/.exec(text)?.[0] ?? "unknown";
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** Throws if a program listens on the port: the benchmark would write to that program instead of its own server. */
export async function assertPortFree(port: number): Promise<void> {
  const probe = createServer().listen(port, "127.0.0.1");
  try {
    await once(probe, "listening");
  } catch {
    throw new Error(`port ${port} is in use; choose other ports with --base-port`);
  }
  await once(probe.close(), "close");
}

/**
 * Polls `ask` until it returns a value. Errors are expected while servers start, so only the last error is reported.
 * @param onError runs before the next attempt, and ends the wait if it rejects
 */
export async function pollUntilDefined<T>(
  what: string,
  timeoutMs: number,
  ask: () => Promise<T | undefined>,
  onError?: () => Promise<void>,
): Promise<T> {
  let last = "";
  const note = async (error: Error): Promise<undefined> => {
    last = ` (${error.message})`;
    await onError?.();
  };
  return poll(what, timeoutMs, () => ask().catch(note)).catch((error: Error) => {
    throw new Error(error.message + last);
  });
}

/** The server of another system. */
export class ForeignServer extends ServerProcess {
  readonly #program: string;
  readonly #args: readonly string[];
  readonly #env: NodeJS.ProcessEnv;

  /** @param env environment variables to add to those of this process */
  constructor(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
    super();
    this.#program = program;
    this.#args = args;
    this.#env = env;
  }

  async start(): Promise<void> {
    // Drop variables such as ETCD_DATA_DIR, which configure the user's own etcd servers.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ETCD_")));
    const child = spawn(this.#program, this.#args, {
      stdio: ["ignore", "ignore", "pipe"],
      env: { ...env, ...this.#env },
    });
    this.adopt(child);
    await once(child, "spawn");
  }

  /** Throws if the process has ended, with its last output. */
  requireRunning(): void {
    if (!this.running) throw new Error(`${this.#program} has ended: ${this.stderr.slice(-1_000).trim()}`);
  }
}

/**
 * Busy loop that waits for a line of input, so that it does not slow the start of other processes. Exits with its
 * parent.
 */
const BUSY_PROGRAM = `
process.stdin.once("data", () => {
  while (process.ppid === ${process.pid}) for (let i = 0; i < 1e7; i++);
  process.exit();
});
console.log("ready");
`;

/** Runs `work` while `count` busy-looping processes compete for the CPU. */
export async function withBusyProcesses<T>(count: number, work: () => Promise<T>): Promise<T> {
  const children = Array.from({ length: count }, () => {
    const child = spawn(process.execPath, ["-e", BUSY_PROGRAM], { stdio: ["pipe", "pipe", "inherit"] });
    killOnExit(child, () => child.kill("SIGKILL"));
    return child;
  });
  try {
    const signal = AbortSignal.timeout(60_000);
    await Promise.all(children.map(({ stdout }) => once(stdout, "data", { signal })));
    for (const { stdin } of children) stdin.end("\n");
    return await work();
  } finally {
    await Promise.all(children.map(async (child) => child.kill("SIGKILL") && once(child, "exit")));
  }
}
