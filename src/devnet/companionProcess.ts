/**
 * Runs the program passed to `cairn dev --run`. The program starts when the node is first ready, survives node
 * restarts, and stops with `cairn dev`.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";

/** Grace period between SIGTERM and SIGKILL. */
const STOP_TIMEOUT_MS = 5_000;
const IS_WINDOWS = process.platform === "win32";
/** Exit statuses of a program that has ended well, or because of Ctrl-C on Unix and on Windows. */
const FINE_STATUSES: readonly (number | null)[] = [0, 130, 0xc000_013a];

export class CompanionProcess {
  readonly #command: string | undefined;
  readonly #genesisFile: string;
  readonly #onEnd: (fault: string | undefined) => void;
  #child: ChildProcess | undefined;
  #ended: Promise<void> = Promise.resolve();
  #isStopping = false;
  /** True if the program could not start, or has ended with an error. */
  hasFailed = false;

  /**
   * @param command the program and its arguments, separated by spaces; if undefined, nothing is started
   * @param onEnd called when the program exits, with an error message if it failed
   */
  constructor(command: string | undefined, genesisFile: string, onEnd: (fault: string | undefined) => void) {
    this.#command = command;
    this.#genesisFile = genesisFile;
    this.#onEnd = onEnd;
  }

  /** Starts the program, unless it has been started before. */
  start(url: string, variables: NodeJS.ProcessEnv): void {
    const [program, ...args] = this.#command?.match(/\S+/g) ?? [];
    if (program === undefined || this.#child !== undefined) return;
    const env = { ...process.env, ...variables, CAIRN_URL: url, CAIRN_GENESIS: this.#genesisFile };
    // Use a shell on Windows, where package commands are shell scripts.
    const child = IS_WINDOWS
      ? spawn([program, ...args].join(" "), { env, stdio: "inherit", shell: true })
      : spawn(program, args, { env, stdio: "inherit" });
    this.#child = child;
    this.#ended = new Promise<string | undefined>((resolve) => {
      child.on("error", ({ message }) =>
        resolve(`cannot be started (${message}); npm run and npx find a project's programs`),
      );
      child.on("exit", (status, signal) => {
        const isFine = FINE_STATUSES.includes(status) || signal === "SIGINT";
        resolve(isFine ? undefined : `has ended: ${signal ?? `exit status ${status}`}`);
      });
    }).then((fault) => {
      this.hasFailed = fault !== undefined && !this.#isStopping;
      this.#onEnd(this.hasFailed ? `${program} ${fault}` : undefined);
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    // On Windows a signal ends only the shell, and the program would keep its port.
    if (IS_WINDOWS && this.#child?.exitCode === null) spawnSync("taskkill", ["/pid", `${this.#child.pid}`, "/t", "/f"]);
    this.#child?.kill();
    const timer = setTimeout(() => this.#child?.kill("SIGKILL"), STOP_TIMEOUT_MS);
    await this.#ended;
    clearTimeout(timer);
  }
}
