/**
 * Measures irreversible transactions per second and their latency in clusters of real processes, and also the machine's
 * raw limits, such as fsync time. Results vary on a shared machine, so compare only results of one run, and use
 * medians.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { InvalidArgumentError } from "@commander-js/extra-typings";
import type { EngineName } from "../../../chain/genesis.ts";
import type { NetworkProcesses, NodeProcess } from "../../network/processes.ts";
import { type Usage, readResourceUsage, formatResourceUsage } from "../../network/resourceUsage.ts";
import { logProgress } from "../../script.ts";
import { sumCpuSeconds, withCluster } from "../cluster.ts";
import { round, sumBy } from "../statistics.ts";
import { formatRowsAsMarkdown, takeTurns, withScratchDir } from "../runner.ts";
import { type Limits, measureHardwareBaseline } from "../hardwareBaseline.ts";
import { combineRuns, measureThroughput, type ThroughputRow, type ThroughputSettings } from "../throughput.ts";
import { warmUpFor } from "../warmUp.ts";
import { fetchAsOwner } from "../../network/fetchAsOwner.ts";
import { BANK_INITIAL_STATE, readAccountsTemplateSource, TransferWorkload } from "./bank.ts";

export interface NetworkSpec {
  readonly engine: EngineName;
  readonly producers: number;
}

export interface RatesPlan {
  readonly networks: readonly NetworkSpec[];
  readonly application: "kv" | "accounts";
  /** The load configurations to measure, each on every network. */
  readonly loads: readonly ThroughputSettings[];
  readonly repeat: number;
  readonly basePort: number;
}

interface Run extends ThroughputRow {
  /** CPU time of all nodes. */
  readonly processorSeconds: number;
}

/** Results of one load configuration on one network. Throughput and latencies are the medians of the repeated runs. */
interface Row extends NetworkSpec, ThroughputRow {
  readonly runs: readonly Run[];
  /** Transactions per second of each repeated run. */
  readonly spread: readonly number[];
  /** CPU time of all nodes for each irreversible transaction, µs. */
  readonly processorUs: number;
}

/** Resource usage of the nodes in the last measured cluster. */
interface Resources {
  readonly residentMegabytes: readonly (number | undefined)[];
  /** Resource usage of each node at the end of the load, and again after an idle wait. */
  readonly usage: readonly (readonly Usage[])[];
}

export interface RatesReport extends Resources {
  readonly limits: Limits;
  readonly rows: readonly Row[];
}

/** Idle time before the nodes' resource usage is read again, ms. */
const REST_MS = 10_000;
/** A measurement of at most so many seconds is a quick look, whose warm-up takes no longer. */
const QUICK_SECONDS = 1;

/** Reads a list such as `raft:3,bft:4`. */
export function parseNetworks(text: string): NetworkSpec[] {
  return text.split(",").map((each) => {
    const [, engine, count] = /^(raft|vsr|bft):([1-9]\d?)$/.exec(each) ?? [];
    if (engine === undefined) throw new InvalidArgumentError("must be like raft:3,bft:4");
    return { engine: engine as EngineName, producers: Number(count) };
  });
}

export async function measureRates(plan: RatesPlan): Promise<RatesReport> {
  const { networks, loads, repeat, basePort } = plan;
  const limits = await withScratchDir(measureHardwareBaseline);
  const source = plan.application === "accounts" ? readAccountsTemplateSource() : undefined;
  // A single network has nothing to alternate with, so one cluster serves all of its repetitions.
  const turns = networks.length > 1 ? repeat : 1;
  const measured = networks.map((spec) => ({ spec, cells: loads.map((load) => ({ load, runs: [] as Run[] })) }));
  let resources: Resources = { residentMegabytes: [], usage: [] };
  for (const { subject, turn, label } of takeTurns(measured, turns)) {
    const { spec, cells } = subject;
    logProgress(`${label}: ${spec.engine}, ${spec.producers} producers`);
    await withCluster({ ...spec, basePort, source, initialState: BANK_INITIAL_STATE }, async (leader, network) => {
      const measure = await warmUpCluster(plan, leader, network);
      for (const { load, runs } of cells) for (let i = 0; i < repeat / turns; i++) runs.push(await measure(load));
      if (turn === turns && spec === networks.at(-1)) resources = await measureResources(network);
    });
  }
  const rows = measured.flatMap(({ spec, cells }) => cells.map(({ load, runs }) => buildRow(spec, load, runs)));
  return { limits, rows, ...resources };
}

/** Prepares the application, and warms up code and connections. @returns the function that measures a load */
async function warmUpCluster(
  { application, loads }: RatesPlan,
  leader: NodeProcess,
  network: NetworkProcesses,
): Promise<(load: ThroughputSettings) => Promise<Run>> {
  const inFlight = Math.max(...loads.map((load) => load.inFlight));
  const bank =
    application === "accounts" ? new TransferWorkload((await leader.fetchStatus()).chainId, inFlight) : undefined;
  await bank?.fundAccounts(leader.url);
  const measure = async (load: ThroughputSettings): Promise<Run> => {
    const before = sumCpuSeconds(network);
    const row = await measureThroughput(leader.url, load, bank && ((at) => bank.signNextTransfer(at)));
    return { ...row, processorSeconds: sumCpuSeconds(network) - before };
  };
  const heaviest = loads.find((load) => load.inFlight === inFlight);
  if (heaviest !== undefined)
    await warmUpFor(
      heaviest.seconds > QUICK_SECONDS ? undefined : QUICK_SECONDS,
      async (seconds) => (await measure({ ...heaviest, seconds })).transactionsPerSecond,
    );
  return measure;
}

function buildRow(spec: NetworkSpec, load: ThroughputSettings, runs: readonly Run[]): Row {
  const irreversible = sumBy(runs, (run) => run.irreversible);
  return {
    ...spec,
    ...load,
    ...combineRuns(runs),
    spread: runs.map((run) => run.transactionsPerSecond),
    irreversible,
    processorUs: Math.round((sumBy(runs, (run) => run.processorSeconds) * 1e6) / irreversible),
    runs,
  };
}

async function measureResources({ nodes }: NetworkProcesses): Promise<Resources> {
  const residentMegabytes = await Promise.all(nodes.map((node) => fetchResidentMemory(node.url)));
  const atEnd = nodes.map(readResourceUsage);
  await sleep(REST_MS);
  return { residentMegabytes, usage: [atEnd, nodes.map(readResourceUsage)] };
}

async function fetchResidentMemory(url: string): Promise<number | undefined> {
  const text = await (await fetchAsOwner(`${url}/metrics`)).text();
  const match = /^cairn_process_resident_memory_bytes (\S+)/m.exec(text);
  return match ? Math.round(Number(match[1]) / 1e6) : undefined;
}

export function formatRates({ limits, rows, usage }: RatesReport): string[] {
  return [
    "one more process for the client, fsync on",
    `limits: fsync p50 ${round(limits.fsyncMs.p50)} ms p99 ${round(limits.fsyncMs.p99)} ms, SHA-256 of 256 B ${limits.sha256Of256BytesPerSecond}/s, ` +
      `Ed25519 ${limits.ed25519SignsPerSecond} signs/s ${limits.ed25519VerifiesPerSecond} verifies/s, loopback ${limits.loopbackMegabytesPerSecond} MB/s ` +
      `${round(limits.loopbackRoundTripMs, 3)} ms, SQLite ${limits.sqliteRandomInsertsPerSecond} random inserts/s`,
    formatRowsAsMarkdown(rows, {
      network: (row) => `${row.engine}:${row.producers}`,
      bytes: (row) => row.shape.bytes,
      keys: (row) => row.shape.keys,
      requests: (row) => row.requests,
      "in flight": (row) => row.inFlight,
      "tx/s (median)": (row) => row.transactionsPerSecond,
      "p50 ms": (row) => row.p50Ms,
      "p99 ms": (row) => row.p99Ms,
      "all tx/s": (row) => row.spread.join(" "),
      failed: (row) => row.failed,
      "node µs": (row) => row.processorUs,
    }),
    "",
    "node µs: CPU time of all nodes for each irreversible transaction",
    ...usage.map(
      (each, at) => `${at === 0 ? "nodes at the end" : `${REST_MS / 1000} s later`}: ${formatResourceUsage(each)}`,
    ),
  ];
}
