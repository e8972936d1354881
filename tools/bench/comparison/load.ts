/** Keeps calls in flight, and measures their rate, latency and cost. */
import { readIoBytes, readCpuSeconds, readResidentMegabytes } from "../../network/resourceUsage.ts";
import { keepCalling, type LoadEnd } from "../closedLoop.ts";
import { quantile, sumBy } from "../statistics.ts";

export interface Load {
  readonly servers: readonly { readonly pid: number | undefined }[];
  /**
   * Makes one call as the caller with this index. A conflict does not count as a success; a rejection aborts the load.
   */
  readonly call: (caller: number) => Promise<"conflict" | void>;
  readonly inFlight: number;
  readonly end: LoadEnd;
  /**
   * Waits for lagging servers to catch up. Their CPU time and writes are counted, but the wait does not lower the
   * measured rate.
   */
  readonly awaitLaggingServers?: () => Promise<unknown>;
}

/**
 * Runs a load, and measures it from the first request to the last answer. Costs are divided among the successful calls.
 */
export async function measureLoad({ servers, call, inFlight, end, awaitLaggingServers }: Load) {
  const serverSeconds = (): number => sumBy(servers, ({ pid }) => readCpuSeconds(pid));
  const writtenBytes = (): number => sumBy(servers, ({ pid }) => readIoBytes(pid, "write_bytes") ?? 0);
  const before = { seconds: serverSeconds(), bytes: writtenBytes(), client: process.cpuUsage() };
  const began = performance.now();
  let conflicts = 0;
  const latencies: number[] = [];
  await keepCalling(inFlight, end, async (caller) => {
    const sent = performance.now();
    if ((await call(caller)) === "conflict") conflicts++;
    else latencies.push(performance.now() - sent);
  });
  const elapsedMs = performance.now() - began;
  const { user, system } = process.cpuUsage(before.client);
  await awaitLaggingServers?.();
  const successes = latencies.length;
  if (successes === 0) throw new Error("no call succeeded");
  return {
    perSecond: (1_000 * successes) / elapsedMs,
    p50Ms: quantile(latencies, 0.5),
    p99Ms: quantile(latencies, 0.99),
    conflictPercent: (100 * conflicts) / (conflicts + successes),
    /** CPU time of all servers together. */
    serversUs: (1e6 * (serverSeconds() - before.seconds)) / successes,
    clientUs: (user + system) / successes,
    /** Bytes that all servers together wrote to disk. */
    writtenBytes: (writtenBytes() - before.bytes) / successes,
    /** Resident memory of the largest server. */
    residentMegabytes: Math.max(...servers.map(({ pid }) => readResidentMegabytes(pid))),
  };
}
