/** Runs each measurement of a system in a new process, so that no system benefits from an already warmed-up client. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { extname } from "node:path";
import { killProcessGroup } from "../../network/processes.ts";
import type { Figures } from "../comparison/interleavedRuns.ts";
import type { Workload } from "./measurements.ts";

export interface Turn extends Workload {
  readonly system: { readonly checkout: string; readonly isTrusted: boolean } | { readonly binaries: string };
  readonly basePort: number;
}

type Outcome = { readonly rows: Record<string, Figures> } | { readonly failure: string };
export type TurnMessage = Outcome | { readonly progress: string };

const PROGRAM = new URL(`./turnProcess${extname(import.meta.url)}`, import.meta.url);

/** Returns the figures by row. Settles when the process has ended, also after an abort. */
export async function measureInChildProcess(
  turn: Turn,
  note: (text: string) => void,
  signal: AbortSignal,
): Promise<Record<string, Figures>> {
  // Uses a minimal environment so that the servers do not see the user's settings and caches. `detached` shields them
  // from Ctrl-C.
  const child = fork(PROGRAM, [JSON.stringify(turn)], {
    env: { PATH: process.env["PATH"], TMPDIR: tmpdir() },
    execArgv: [],
    detached: true,
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  let outcome = { failure: "the process of the client ended without a result" } as Outcome;
  child.on("message", (message: TurnMessage) => {
    if ("progress" in message) note(message.progress);
    else outcome = message;
  });
  const onAbort = (): void => void child.kill("SIGTERM");
  signal.addEventListener("abort", onAbort);
  await once(child, "close");
  signal.removeEventListener("abort", onAbort);
  // Kill the whole process group, because a crashed child leaves its servers running.
  killProcessGroup(child);
  if ("failure" in outcome) throw new Error(outcome.failure);
  return outcome.rows;
}
