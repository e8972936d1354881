/**
 * Limits each node to a share of one core, as a container's quota does: a node that has used its share is stopped by a
 * signal. The quota counts the CPU time of all threads, so it depends neither on this machine's cores nor on its load.
 */
import { once } from "node:events";
import { Worker, workerData } from "node:worker_threads";
import type { NodeProcess } from "../../tools/network/processes.ts";
import { readCpuSeconds } from "../../tools/network/resourceUsage.ts";

/** Linux reports CPU time in units of this length. */
const TICK_MS = 10;
/** A node cannot save its share for longer than this default period of a container's quota. */
const PERIOD_MS = 100;

interface Quota {
  readonly percent: number;
  /** The process of each node, or 0 while it has none. */
  readonly pids: Int32Array;
  readonly usedMs: Int32Array;
}

/** Starts the limit. Returns a function that lifts it, and tells the percentage of a core that each node has used. */
export function limitCpu(nodes: readonly NodeProcess[], percent: number): () => Promise<number[]> {
  const createCells = () => new Int32Array(new SharedArrayBuffer(4 * nodes.length));
  const quota: Quota = { percent, pids: createCells(), usedMs: createCells() };
  const publishPids = (): void => quota.pids.set(nodes.map((node) => (node.running ? node.pid : 0)));
  const timer = setInterval(publishPids, PERIOD_MS / 4);
  // The main thread would stop the nodes late while it signs transactions.
  const worker = new Worker(import.meta.filename, { workerData: { quota } });
  const began = once(worker, "online").then(() => performance.now());
  return async () => {
    const ms = performance.now() - (await began);
    clearInterval(timer);
    await worker.terminate();
    for (const node of nodes) node.signal("SIGCONT");
    return Array.from(quota.usedMs, (used) => (100 * used) / ms);
  };
}

function enforceQuota({ percent, pids, usedMs }: Quota): void {
  const accounts = Array.from(pids, () => ({ pid: 0, cpuMs: 0, paidAt: 0, isStopped: false }));
  setInterval(() => {
    const now = performance.now();
    for (const [index, account] of accounts.entries()) {
      const pid = pids[index];
      if (pid === 0 || (account.isStopped && account.paidAt > now)) continue;
      const cpuMs = Math.round(1_000 * readCpuSeconds(pid));
      const ms = pid === account.pid ? Math.max(0, cpuMs - account.cpuMs) : 0;
      usedMs[index] += ms;
      const paidAt = Math.max(account.paidAt, now - PERIOD_MS) + (100 * ms) / percent;
      const isStopped = paidAt > now;
      if (isStopped !== account.isStopped) signalIfAlive(pid, isStopped ? "SIGSTOP" : "SIGCONT");
      accounts[index] = { pid, cpuMs, paidAt, isStopped };
    }
  }, TICK_MS);
}

function signalIfAlive(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (error.code !== "ESRCH") throw error;
  }
}

if (workerData?.quota !== undefined) enforceQuota(workerData.quota);
