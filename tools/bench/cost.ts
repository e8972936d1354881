/**
 * `cairn bench cost`: breaks down the CPU time of a write, and measures the resources that each node needs for one
 * small block. Other load on the machine affects these figures little, so they are good for comparing two versions.
 */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Command } from "@commander-js/extra-typings";
import { type NetworkProcesses, type NodeProcess, poll, withNetwork } from "../network/processes.ts";
import { readIoBytes } from "../network/resourceUsage.ts";
import { round } from "./statistics.ts";
import { duration, flag, integer } from "./flags.ts";
import { defineBenchmark, formatMarkdownTable } from "./runner.ts";
import {
  createZeroCpuTimes,
  getCpuCategoryLabel,
  listCpuCategories,
  type CpuTimes,
  computeCpuTimes,
} from "./cpuBreakdown.ts";
import { measureThroughput, type ThroughputSettings } from "./throughput.ts";
import { warmUpFor } from "./warmUp.ts";
import { fetchAsOwner } from "../network/fetchAsOwner.ts";

interface Counts {
  readonly blocks: number;
  readonly processorMs: number;
  readonly frames: number;
  readonly syncs: number;
  /** Bytes of all writes of the process, including those to sockets. Undefined when the system does not report it. */
  readonly writtenBytes: number | undefined;
}

const PROFILED_NODE = fileURLToPath(new URL(`./profiledNode.${import.meta.url.slice(-2)}`, import.meta.url));
const PROFILE_MS = 60_000;
/** Pause before a measurement, ms, so that the databases finish the previous load and the profilers start. */
const SETTLE_MS = 4_000;

type WriteKind = Pick<ThroughputSettings, "inFlight" | "requests">;
/** The write workloads that are measured. In the first workload, each write gets its own block. */
const WRITE_KINDS: readonly (WriteKind & { readonly name: string })[] = [
  { name: "alone", inFlight: 1, requests: "single" },
  { name: "a request each", inFlight: 256, requests: "single" },
  { name: "joined", inFlight: 1_024, requests: "batch" },
];

function makeCommand() {
  return new Command("bench cost")
    .description(
      "Measures the CPU time of a write for each purpose, and what each node needs for one\n" +
        "small block: CPU time, frames, disk syncs and written bytes.",
    )
    .addOption(flag.engine())
    .option("--producers <n>", "number of producers", integer(1, 31), 3)
    .addOption(flag.seconds(5))
    .option(
      "--warm-up <duration>",
      "time of load before it, so that V8 has compiled the code; a bare number is seconds (default: until the rate is steady)",
      duration("s", 0, 600),
    )
    .addOption(flag.basePort(27_700))
    .option("--json", "print the report as one line of JSON", false)
    .addHelpText("after", "\nExample:\n  cairn bench cost --engine bft --producers 4");
}

export const run = defineBenchmark(makeCommand, ({ engine, producers, seconds, warmUp, basePort }) =>
  withNetwork({ producers, followers: 0, basePort, engine }, async (network) => {
    await Promise.all(network.nodes.map((node) => node.start([], PROFILED_NODE)));
    const cost = await measureWriteCost(network, seconds, warmUp);
    return { json: { engine, ...cost }, isCompact: true, lines: formatCost(cost) };
  }),
);

interface NodeCost {
  readonly node: string;
  readonly leads: boolean;
  readonly processorMs: number;
  readonly frames: number;
  readonly syncs: number;
  readonly writtenKb: number | undefined;
}

interface WriteCost extends WriteKind {
  readonly name: string;
  readonly perSecond: number;
  readonly p50Ms: number;
  /** CPU time of all nodes for one write, µs. */
  readonly nodesUs: CpuTimes;
  /** CPU time of the client for one write, µs. */
  readonly clientUs: number;
}

interface Cost {
  readonly medianMs: number;
  readonly blocksPerSecond: number;
  /** Each node's cost for a block with a single write. */
  readonly nodes: readonly NodeCost[];
  readonly writes: readonly WriteCost[];
}

async function measureWriteCost(network: NetworkProcesses, seconds: number, warmUp: number | undefined): Promise<Cost> {
  const leader = await network.awaitLeader();
  const load = (kind: WriteKind, during: number) =>
    measureThroughput(leader.url, { ...kind, seconds: during, shape: { bytes: 256, keys: "sequential" } });
  for (const kind of WRITE_KINDS)
    await warmUpFor(
      warmUp && warmUp / WRITE_KINDS.length,
      async (during) => (await load(kind, during)).transactionsPerSecond,
    );
  const writes: WriteCost[] = [];
  let nodes: NodeCost[] = [];
  for (const { name, ...kind } of WRITE_KINDS) {
    await network.awaitConvergence();
    for (const node of network.nodes) node.signal("SIGUSR2");
    await sleep(SETTLE_MS);
    const before = await Promise.all(network.nodes.map(fetchMetricCounters));
    const clientBefore = process.cpuUsage();
    const { irreversible, transactionsPerSecond, p50Ms } = await load(kind, seconds);
    const { user, system } = process.cpuUsage(clientBefore);
    const after = await Promise.all(network.nodes.map(fetchMetricCounters));
    const profiles = await Promise.all(network.nodes.map(collectProfile));
    if (writes.length === 0)
      nodes = network.nodes.map((node, i) =>
        computeNodeCost(node, node === leader, before[i] as Counts, after[i] as Counts),
      );
    const times = createZeroCpuTimes();
    profiles.forEach((profile, i) => {
      const busy = 1_000 * ((after[i] as Counts).processorMs - (before[i] as Counts).processorMs);
      const main = Object.values(profile).reduce((sum, each) => sum + each, 0);
      for (const purpose of listCpuCategories()) times[purpose] += profile[purpose] / irreversible;
      times.threads += Math.max(0, busy - main) / irreversible;
    });
    const clientUs = (user + system) / irreversible;
    writes.push({ name, ...kind, perSecond: transactionsPerSecond, p50Ms, nodesUs: times, clientUs });
  }
  const [alone] = writes as [WriteCost];
  return { medianMs: alone.p50Ms, blocksPerSecond: alone.perSecond, nodes, writes };
}

/** Stops a node's profiler, and returns its CPU time by purpose. */
async function collectProfile(node: NodeProcess): Promise<CpuTimes> {
  const file = `${node.node.dir}.cpuprofile`;
  node.signal("SIGUSR2");
  await poll(`a profile of ${node.node.name}`, PROFILE_MS, async () => existsSync(file) || undefined);
  const written = JSON.parse(readFileSync(file, "utf8"));
  rmSync(file);
  return computeCpuTimes(written);
}

function computeNodeCost(node: NodeProcess, leads: boolean, from: Counts, to: Counts): NodeCost {
  const each = (a: number, b: number, digits: number): number => round((b - a) / (to.blocks - from.blocks), digits);
  const isTold = from.writtenBytes !== undefined && to.writtenBytes !== undefined;
  return {
    node: node.node.name,
    leads,
    processorMs: each(from.processorMs, to.processorMs, 2),
    frames: each(from.frames, to.frames, 1),
    syncs: each(from.syncs, to.syncs, 1),
    writtenKb: isTold ? each((from.writtenBytes ?? 0) / 1e3, (to.writtenBytes ?? 0) / 1e3, 1) : undefined,
  };
}

async function fetchMetricCounters(node: NodeProcess): Promise<Counts> {
  const text = await (await fetchAsOwner(`${node.url}/metrics`)).text();
  const sum = (name: string): number =>
    [...text.matchAll(new RegExp(`^${name} (\\S+)$`, "gm"))].reduce((total, [, value]) => total + Number(value), 0);
  return {
    blocks: sum("cairn_consensus_height"),
    processorMs: 1_000 * sum("cairn_process_cpu_seconds_total"),
    frames: sum('cairn_p2p_lane_frames_total\\{[^}]*direction="out"[^}]*\\}'),
    syncs: sum("cairn_storage_fsync_seconds_count"),
    writtenBytes: readIoBytes(node.pid, "wchar"),
  };
}

function formatCost({ medianMs, blocksPerSecond, nodes, writes }: Cost): string[] {
  const perNode = nodes.map(({ node, leads, processorMs, frames, syncs, writtenKb }) => {
    const written = writtenKb === undefined ? "" : `, ${writtenKb} kB written`;
    const name = `${node}${leads ? " (leads)" : ""}`.padEnd(16);
    return `  ${name} ${processorMs} ms of CPU time, ${frames} frames sent, ${syncs} disk syncs${written}`;
  });
  const row = (name: string, of: (write: WriteCost) => number) => [name, ...writes.map(of)];
  const total = ({ nodesUs, clientUs }: WriteCost): number =>
    Object.values(nodesUs).reduce((sum, each) => sum + each, clientUs);
  const rows = [
    ...listCpuCategories().map((purpose) =>
      row(getCpuCategoryLabel(purpose), ({ nodesUs }) => roundMicroseconds(nodesUs[purpose])),
    ),
    row("client", ({ clientUs }) => roundMicroseconds(clientUs)),
    row("**all**", (write) => roundMicroseconds(total(write))),
    row("writes in flight", ({ inFlight }) => inFlight),
    row("writes per second", ({ perSecond }) => perSecond),
  ];
  return [
    `one transaction at a time: median ${medianMs} ms, ${blocksPerSecond} per second; cost of each block:`,
    ...perNode,
    "\nCPU time of all nodes for one write of 256 B, µs:",
    formatMarkdownTable(["", ...writes.map(({ name }) => name)], rows),
  ];
}

function roundMicroseconds(microseconds: number): number {
  return round(microseconds, microseconds < 10 ? 1 : 0);
}
