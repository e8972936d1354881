/**
 * Packs an application after each edit, in a long-lived child process that retains the package bundles and V8's
 * compiled code.
 */
import { type ChildProcess, type Serializable, spawn } from "node:child_process";
import { getPackProcessOptions, type PackResponse, type PackRequest } from "./packIsolated.ts";

export class Packer {
  #child: ChildProcess | undefined;
  #isBusy = false;

  /**
   * Packs an application, and aborts an earlier request that is still running.
   * @returns undefined if this request is aborted, or if no process answers
   */
  async pack(request: PackRequest): Promise<PackResponse | undefined> {
    if (this.#isBusy) this.close();
    this.#isBusy = true;
    const kept = this.#child;
    let child = kept ?? this.#spawnChild();
    let answer = await requestFromChild<PackResponse>(child, request);
    // Retry with a new process, because the old one exits without a response if the installed packages have changed.
    if (answer === undefined && kept !== undefined && this.#child === kept)
      answer = await requestFromChild<PackResponse>((child = this.#spawnChild()), request);
    if (this.#child === child) this.#isBusy = false;
    return answer;
  }

  close(): void {
    this.#child?.kill("SIGKILL");
    this.#child = undefined;
  }

  #spawnChild(): ChildProcess {
    const { args, env } = getPackProcessOptions();
    return (this.#child = spawn(process.execPath, args, {
      env,
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      serialization: "advanced",
    }).on("error", () => undefined));
  }
}

/** Sends a message to a child process, and resolves with its reply; undefined if the child ends first. */
export function requestFromChild<T>(child: ChildProcess, request: Serializable): Promise<T | undefined> {
  return new Promise((resolve) => {
    const onAnswer = (answer?: T): void => {
      child.off("message", onAnswer).off("disconnect", onAnswer);
      resolve(answer);
    };
    if (!child.connected) return onAnswer();
    child.on("message", onAnswer).on("disconnect", onAnswer);
    child.send(request, (error) => error && onAnswer());
  });
}
