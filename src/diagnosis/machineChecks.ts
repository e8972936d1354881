/** Checks the machine of a node: the limit of open files, the clock and the disk. */
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { open, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Config } from "../directory/config.ts";
import { CONNECTIONS_MAX } from "../directory/httpLimits.ts";
import { type Finding, toFinding } from "./finding.ts";
import { CHAIN_AHEAD_ACTION, CHAIN_AHEAD_MAX_MS, listDiskProblems } from "../node/health/health.ts";
import { formatUtcTime } from "../system/displayText.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { countFileDescriptorsNeeded, readOpenFilesLimit } from "./openFiles.ts";
import { findLowSnapshotSpace } from "../snapshot/snapshotSpace.ts";

/** Number of test writes that measure the disk's latency. */
const TEST_WRITE_COUNT = 20;
const WRITE_BYTES = 4096;
/** Process names of time synchronization daemons, truncated to 15 characters as in /proc. */
const TIME_SERVICES = new Set(["chronyd", "ntpd", "ntpd-rs", "openntpd", "systemd-timesyn", "timemaster", "phc2sys"]);

export function checkOpenFilesLimit({ p2p }: Config): Finding {
  const [limit, needed] = [readOpenFilesLimit(), countFileDescriptorsNeeded(p2p.maxPeers)];
  const message = `this process may open ${limit === Number.POSITIVE_INFINITY ? "any number of" : limit} files`;
  if (limit >= needed + CONNECTIONS_MAX) return { check: "open files", severity: "ok", message };
  const action = `Raise the limit to ${needed + CONNECTIONS_MAX} with ulimit -n or LimitNOFILE=.`;
  return { check: "open files", severity: limit < needed ? "critical" : "warning", message, action };
}

export function* checkClock(blockTime: number): Generator<Finding> {
  const now = Date.now();
  if (blockTime > now + CHAIN_AHEAD_MAX_MS) {
    const message = `the newest block has the time ${formatUtcTime(blockTime)}, and the clock shows ${formatUtcTime(now)}`;
    yield { check: "clock", severity: "critical", message, action: CHAIN_AHEAD_ACTION };
  } else if (isNtpDaemonRunning() === false) {
    const message = `the clock shows ${formatUtcTime(now)}, and no NTP service was found`;
    yield {
      check: "clock",
      severity: "notice",
      message,
      action: "In a container this is fine if the host runs NTP.",
    };
  } else yield { check: "clock", severity: "ok", message: formatUtcTime(now) };
}

/** Whether an NTP daemon runs; undefined on systems without /proc. */
function isNtpDaemonRunning(): boolean | undefined {
  try {
    return readdirSync("/proc")
      .filter((name) => /^\d+$/.test(name))
      .some((pid) => TIME_SERVICES.has(readProcessName(pid)));
  } catch {
    return undefined;
  }
}

function readProcessName(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/comm`, "utf8").trim();
  } catch {
    return ""; // The process has exited.
  }
}

export async function* checkDisk(dir: string, makesSnapshots = false): AsyncGenerator<Finding> {
  try {
    const { bavail, blocks, bsize } = await statfs(dir);
    const space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    const diskMs = await measureSlowestFsyncMs(join(dir, `doctor-${process.pid}.tmp`));
    const problems = [...listDiskProblems(space, diskMs, makesSnapshots ? await findLowSnapshotSpace(dir) : undefined)];
    for (const problem of problems) yield toFinding("disk", problem);
    const message = `${(space.freeBytes / 1e9).toFixed(1)} GB are free; a write takes up to ${diskMs} ms`;
    if (problems.length === 0) yield { check: "disk", severity: "ok", message };
  } catch (error) {
    const message = `${dir} cannot be written: ${getErrorMessage(error)}`;
    yield {
      check: "disk",
      severity: "critical",
      message,
      action: "Free some space, or check the directory's permissions.",
    };
  }
}

/** Times several test writes with fsync, and returns the slowest duration in whole ms. */
async function measureSlowestFsyncMs(file: string): Promise<number> {
  const handle = await open(file, "wx", 0o600);
  try {
    let slowest = 0;
    for (let i = 0; i < TEST_WRITE_COUNT; i++) {
      const began = performance.now();
      await handle.write(randomBytes(WRITE_BYTES));
      await handle.datasync();
      slowest = Math.max(slowest, performance.now() - began);
    }
    return Math.ceil(slowest);
  } finally {
    await handle.close();
    rmSync(file, { force: true });
  }
}
