/** A reader's shell. It keeps its folder, variables and background jobs from one command to the next. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { afterAll } from "vitest";
import { poll } from "../../../tools/network/processes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { linkedInstallation } from "../../installed/user.ts";

/** Readers have the installed package, not the checkout. */
export const INSTALLED = await linkedInstallation();

/** The guides use the ports from this one on. A terminal moves them to its own range. */
const DEFAULT_PORT = 26600;
const TAKES_BASE_PORT = /\bcairn (?:devnet|testnet|dev)\b/;
/** A reader answers yes when these commands ask. This shell has no terminal, so it passes `--yes`. */
const ASKS = /\bcairn (?:join|producers (?:approve|propose)|keys rotate|followers (?:keep|drop))\b/g;
/** These commands run until they are stopped. A reader continues in another terminal when they are ready. */
const SERVES = /^(?:\w+=\S* )*(?:npx (?:--no )?)?cairn (?:devnet|dev|start|gateway)\b/;
const READY = /^(?:ready|listening) http/m;
const READY_WITHIN_MS = 100_000;

export interface TerminalOptions {
  /** A result of `reservePorts`, which replaces port 26600 and its successors. */
  readonly basePort: number;
  /** The first working directory; by default an empty folder. */
  readonly dir?: string;
  readonly variables?: NodeJS.ProcessEnv;
}

/** Snapshots fall on multiples of their period. With the default, output would depend on the minute in which a test runs. */
const RARE_SNAPSHOTS = { CAIRN_STORAGE_SNAPSHOT_SECONDS: "31536000" };

interface Job {
  readonly line: string;
  readonly pid: number;
}

/** Create a terminal at the top level of a test file. All its processes end with the file. */
export class Terminal {
  readonly dir: string;
  readonly #basePort: number;
  /** This folder has a file with the output of each command. */
  readonly #files = scratchDirectory();
  readonly #shell;
  readonly #answers: AsyncIterator<string>;
  #jobs: Job[] = [];
  #count = 0;

  constructor({ basePort, dir = scratchDirectory(), variables }: TerminalOptions) {
    this.dir = dir;
    this.#basePort = basePort;
    const PATH = [INSTALLED.bin, dirname(process.execPath), process.env["PATH"]].join(delimiter);
    const env = {
      ...process.env,
      PATH,
      CAIRN_URL: `http://127.0.0.1:${basePort + 1}`,
      ...RARE_SNAPSHOTS,
      ...variables,
    };
    this.#shell = spawn("bash", ["-o", "pipefail"], {
      cwd: dir,
      env,
      stdio: ["pipe", "pipe", "ignore"],
      detached: true,
    });
    this.#answers = createInterface(this.#shell.stdout)[Symbol.asyncIterator]();
    // The shell also exits when this process dies, because its input ends.
    this.#shell.stdin.write(`trap 'for job in $(jobs -p); do kill -KILL -- -$job; done; wait; kill -KILL 0' EXIT\n`);
    afterAll(() => this.close());
  }

  /** Replaces the ports of the guides by those of this terminal. */
  withOwnPorts(text: string): string {
    return text.replaceAll(/\b266\d\d\b/g, (port) => String(Number(port) - DEFAULT_PORT + this.#basePort));
  }

  /**
   * Runs a command and returns all its output. Rejects if the command fails. A command that ends with `&` becomes a job, and
   * so does a command that serves.
   */
  async type(line: string): Promise<string> {
    const command = line.replace(/ +# [^'"\n]*$/, "");
    if (command.endsWith(" &")) return this.start(command.slice(0, -2), /^/);
    if (SERVES.test(command)) return this.start(command, READY);
    const { answer, output } = await this.#run(this.#adapt(command), "$?");
    if (answer !== "0") throw new Error(`${line}: ended with status ${answer}\n${output()}`);
    return output();
  }

  /** Starts a command as a job, and returns its output as soon as that matches `ready`. */
  async start(line: string, ready: RegExp): Promise<string> {
    // Job control gives the job a process group, so that a signal reaches its children, too.
    const { answer, output } = await this.#run(`set -m; ${this.#adapt(line)} & set +m`, "$!");
    const pid = Number(answer);
    this.#jobs.push({ line, pid });
    const isOver = async () => ready.test(output()) || !isAlive(pid) || undefined;
    await poll(line, READY_WITHIN_MS, isOver).catch(() => undefined);
    if (!ready.test(output())) throw new Error(`${line}: did not print ${ready}\n${output()}`);
    return output();
  }

  /** Returns the process id of the newest job whose command contains `text`. */
  pidOf(text: string): number {
    const job = this.#jobs.findLast(({ line }) => line.includes(text));
    if (job === undefined) throw new Error(`no job has "${text}" in its command`);
    return job.pid;
  }

  /** Ends the newest job whose command contains `text`, by default as Ctrl-C does, and waits for its end. */
  async stop(text: string, signal: NodeJS.Signals = "SIGINT"): Promise<void> {
    const pid = this.pidOf(text);
    this.#jobs = this.#jobs.filter((job) => job.pid !== pid);
    process.kill(-pid, signal);
    await this.#run(`wait ${pid}`, "$?");
  }

  /** Kills the shell and all its jobs. */
  async close(): Promise<void> {
    if (this.#shell.kill("SIGTERM")) await once(this.#shell, "exit");
  }

  /** Gives a reader's command the ports of this terminal. Its own commands need none, and a process id can look like one. */
  #adapt(line: string): string {
    return this.withOwnPorts(
      line.replace(TAKES_BASE_PORT, `$& --base-port ${DEFAULT_PORT}`).replaceAll(ASKS, "$& --yes"),
    );
  }

  /** @param variable is printed by the shell after the command, and becomes the answer */
  async #run(command: string, variable: "$?" | "$!"): Promise<{ answer: string; output: () => string }> {
    const file = join(this.#files, String(this.#count++));
    const quoted = `'${command.replaceAll("'", `'\\''`)}'`;
    this.#shell.stdin.write(`eval ${quoted} >>'${file}' 2>&1 </dev/null; echo ${variable}\n`);
    const { done, value } = await this.#answers.next();
    if (done === true) throw new Error(`${command}: the shell has ended`);
    return { answer: value, output: () => readFileSync(file, "utf8") };
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
