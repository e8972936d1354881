/** `cairn clock`: shows the clock of `cairn dev`, or moves it forward. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  CALL_BLOCKS_MAX,
  DEV_CHAINS_FOLDER,
  DEV_COPY_FOLDER,
  readClockFile,
  writeClockFile,
} from "../../node/devClock.ts";
import { formatUtcTime } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { parseTime } from "../input.ts";
import { printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

const POLL_INTERVAL_MS = 50;

export async function clockCommand(to: string | undefined, flags: Flags["clock"]): Promise<ExitStatus> {
  const copy = join(flags.dir, DEV_COPY_FOLDER, "node0");
  const copyClock = readClockFile(copy);
  const isCopy = copyClock !== undefined && isProcessRunning(copyClock.pid);
  const dir = isCopy ? copy : join(flags.dir, "node0");
  let clock = await awaitClockTarget(
    dir,
    "only the chain of cairn dev has a clock that moves; start it, or name its --dir",
  );
  if (to !== undefined) {
    const now = Date.now() + clock.aheadMs;
    const forwardMs = parseTime("clock", to, now) - now;
    if (forwardMs < 0) {
      const remedy = `to begin again at the present, stop cairn dev and delete ${flags.dir}`;
      throw new Failure("refused", `the clock shows ${formatUtcTime(now)}, and cannot go back; ${remedy}`);
    }
    const aheadMs = clock.aheadMs + forwardMs;
    for (const each of [...(isCopy ? [] : listFurtherNodes(flags.dir)), dir]) {
      const { pid } = readClockFile(each) ?? {};
      if (pid === undefined) continue;
      writeClockFile(each, { pid, aheadMs, status: "moving" });
      if (each !== dir && !isProcessRunning(pid)) continue;
      clock = await awaitClockTarget(each, "the clock moves on when that node starts again");
      if (clock.status === "jumped")
        printError(`warning: after ${CALL_BLOCKS_MAX} blocks the clock has jumped, so the remaining calls run late`);
    }
  }
  const { aheadMs } = clock;
  return printResult(
    flags,
    { time: Date.now() + aheadMs, aheadMs },
    ({ time }) => `the clock shows ${formatUtcTime(time)}`,
  );
}

function listFurtherNodes(dir: string): string[] {
  const folder = join(dir, DEV_CHAINS_FOLDER);
  return existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name, "node0")) : [];
}

/**
 * Waits until the simulated clock of `cairn dev` has advanced to the requested time. Throws a Failure (exit status 3)
 * if the node is not running.
 */
async function awaitClockTarget(dir: string, remedy: string) {
  for (; ; await sleep(POLL_INTERVAL_MS)) {
    const clock = readClockFile(dir);
    if (clock === undefined || !isProcessRunning(clock.pid))
      throw new Failure("unavailable", `no node of cairn dev runs in ${dir}: ${remedy}`);
    if (clock.status !== "moving") return clock;
  }
}

function isProcessRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
