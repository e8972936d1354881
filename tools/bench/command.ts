/**
 * `cairn bench`: runs a network of real processes on this machine, loads it from this process, and reports the limits
 * of the machine for comparison. Results vary on a shared machine. Compare only results of one run, and use medians.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Command } from "@commander-js/extra-typings";
import { HARD_LIMITS } from "../../chain/constants.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { makeScratch, removeScratch } from "../../src/inspect/scratch.ts";
import { NetworkProcesses } from "../network/processes.ts";
import { type Usage, usageOf, usageText } from "../network/usage.ts";
import { run as runAccounts } from "./accounts.ts";
import { run as runBroadcast } from "./broadcast.ts";
import { run as runBurst } from "./burst.ts";
import { type FlagsOf, integer, integers, machine, oneOf, parse, quantile, round } from "./common.ts";
import { run as runCost } from "./cost.ts";
import { run as runEngines } from "./engines.ts";
import { run as runFaults } from "./faults/command.ts";
import { run as runFloor } from "./floor.ts";
import { run as runIdle } from "./idle.ts";
import { run as runLanes } from "./lanes.ts";
import { type Limits, measureLimits } from "./limits.ts";
import { run as runPeers } from "./peers/command.ts";
import { run as runProofs } from "./proofs.ts";
import { run as runReaders } from "./readers.ts";
import { run as runSnapshots } from "./snapshots.ts";
import { run as runState } from "./state.ts";
import { measureThroughput, type ThroughputRow } from "./throughput.ts";
import { run as runVotes } from "./votes.ts";

interface Report {
  readonly machine: Record<string, unknown>;
  readonly settings: Flags;
  readonly limits: Limits;
  readonly rows: readonly (ThroughputRow & {
    readonly spread: readonly number[];
    /** CPU time of all nodes for each irreversible transaction, µs. */
    readonly processorUs: number;
  })[];
  readonly residentMegabytes: readonly (number | undefined)[];
  /** Resources of each node at the end of the load, and after a rest. */
  readonly usage: readonly (readonly Usage[])[];
}

const OTHERS: Readonly<
  Record<string, { readonly run: (argv: readonly string[]) => number | Promise<number>; readonly about: string }>
> = {
  accounts: { run: runAccounts, about: "signed transfers per second" },
  broadcast: { run: runBroadcast, about: "copies and bytes of a block on the wire" },
  burst: { run: runBurst, about: "thousands of operations of an application at once" },
  cost: { run: runCost, about: "resources of each node for one small block" },
  engines: { run: runEngines, about: "Raft compared with BFT" },
  faults: { run: runFaults, about: "BFT with one dead, silent or Byzantine producer" },
  floor: { run: runFloor, about: "what Node.js alone needs for a replicated write" },
  idle: { run: runIdle, about: "start of a network, and what idle nodes need" },
  lanes: { run: runLanes, about: "delay of consensus messages by bulk transfer" },
  peers: { run: runPeers, about: "Cairn compared with etcd, NATS and other checkouts" },
  proofs: { run: runProofs, about: "cost of proofs of the state for each write" },
  readers: { run: runReaders, about: "cost of event streams and lists of keys for the leader" },
  snapshots: { run: runSnapshots, about: "making a snapshot, and starting a node from one" },
  state: { run: runState, about: "cost of a write, by the size of the state" },
  votes: { run: runVotes, about: "CPU time for votes under BFT" },
};

/** Time for which the nodes rest before their resources are read again, ms. */
const REST_MS = 10_000;

function makeCommand() {
  const list = Object.entries(OTHERS)
    .map(([name, { about }]) => `  cairn bench ${name.padEnd(11)}${about}`)
    .join("\n");
  return new Command("bench")
    .description("Measures irreversible transactions per second and their latency, in a cluster of real processes.")
    .option("--producers <n>", "number of producers", integer(1, 9), 3)
    .option("--seconds <n>", "seconds of each measurement", integer(1, 600), 5)
    .option("--repeat <n>", "measurements for each row; the report has the median and all values", integer(1, 99), 3)
    .option(
      "--inflight <list>",
      "numbers of transactions in flight, separated by commas",
      integers(1, 16_384),
      [1, 64, 256, 1024],
    )
    .option(
      "--sizes <list>",
      "sizes of a transaction in bytes, separated by commas",
      integers(100, 1_000_000),
      [256, 1024],
    )
    .option(
      "--requests <kind>",
      "single, batch or both: an HTTP request for each transaction, or for many",
      oneOf(["single", "batch", "both"]),
      "both",
    )
    .option(
      "--keys <kind>",
      "order of the written keys: sequential, random or both",
      oneOf(["sequential", "random", "both"]),
      "both",
    )
    .option("--base-port <port>", "first port that the nodes use", integer(1024, 65_000), 27_600)
    .option("--json", "print the report as JSON")
    .addHelpText(
      "after",
      `
Other benchmarks (each has --help):
${list}

Examples:
  cairn bench --seconds 3 --inflight 1,1024 --sizes 256
  cairn bench --json > report.json`,
    );
}

type Flags = FlagsOf<typeof makeCommand>;

/**
 * Runs the command, or the benchmark that the first argument names.
 * @returns the exit status
 */
export async function run(argv: readonly string[]): Promise<number> {
  const other = Object.hasOwn(OTHERS, argv[0] ?? "") ? OTHERS[argv[0] ?? ""] : undefined;
  if (other !== undefined) return other.run(argv.slice(1));
  const command = makeCommand();
  const status = parse(command, argv);
  if (status !== undefined) return status;
  const flags = command.opts();
  const report = await measure(flags);
  process.stdout.write(flags.json ? `${JSON.stringify(report, null, 2)}\n` : table(report));
  return 0;
}

async function measure(flags: Flags): Promise<Report> {
  const dir = makeScratch("cairn-bench-");
  const note = (text: string): void => void (process.stderr.isTTY && process.stderr.write(`${text}\n`));
  try {
    note("measuring the limits of the machine");
    const limits = await measureLimits(dir);
    const { producers, basePort } = flags;
    const network = NetworkProcesses.create({
      dir: join(dir, "network"),
      producers,
      followers: 0,
      rules: RULES_VERSION,
      basePort,
    });
    // The default limit of a node for transactions is 64 KiB.
    const largest = `production.transactionBytes=${HARD_LIMITS.transactionBytes}`;
    await network.startAll(["--log-level", "warn", "--set", largest]);
    try {
      const leader = await network.awaitLeader();
      const rows: Report["rows"][number][] = [];
      for (const settings of plan(flags)) {
        note(`measuring ${JSON.stringify(settings)}`);
        rows.push(await repeated(leader.url, settings, flags.repeat, () => processorSeconds(network)));
      }
      const residentMegabytes = await Promise.all(network.nodes.map((node) => residentOf(node.url)));
      const atEnd = network.nodes.map(usageOf);
      await sleep(REST_MS);
      const usage = [atEnd, network.nodes.map(usageOf)];
      return { machine: machine(), settings: flags, limits, rows, residentMegabytes, usage };
    } finally {
      await network.endAll();
    }
  } finally {
    removeScratch(dir);
  }
}

function plan({ sizes, keys, requests, inflight, seconds }: Flags): Parameters<typeof measureThroughput>[1][] {
  const kinds = requests === "both" ? (["single", "batch"] as const) : [requests];
  const orders = keys === "both" ? (["sequential", "random"] as const) : [keys];
  return sizes.flatMap((bytes) =>
    orders.flatMap((order) =>
      kinds.flatMap((kind) =>
        inflight
          // A batch with one transaction would be the same as a single request.
          .filter((count) => kind === "single" || count > 1)
          .map((inFlight) => ({ shape: { bytes, keys: order }, inFlight, seconds, requests: kind })),
      ),
    ),
  );
}

async function repeated(
  url: string,
  settings: Parameters<typeof measureThroughput>[1],
  times: number,
  processorSeconds: () => number,
): Promise<Report["rows"][number]> {
  const runs: ThroughputRow[] = [];
  const before = processorSeconds();
  for (let i = 0; i < times; i++) runs.push(await measureThroughput(url, settings));
  const taken = runs.reduce((sum, each) => sum + each.irreversible, 0);
  const spread = runs.map((each) => each.transactionsPerSecond);
  return {
    ...settings,
    transactionsPerSecond: quantile(spread, 0.5),
    p50Ms: quantile(
      runs.map((each) => each.p50Ms),
      0.5,
    ),
    p99Ms: quantile(
      runs.map((each) => each.p99Ms),
      0.5,
    ),
    longestMs: Math.max(...runs.map((each) => each.longestMs)),
    failed: runs.reduce((sum, each) => sum + each.failed, 0),
    spread,
    irreversible: taken,
    processorUs: Math.round(((processorSeconds() - before) * 1e6) / taken),
  };
}

function processorSeconds({ nodes }: NetworkProcesses): number {
  return nodes.reduce((sum, node) => sum + usageOf(node).processorSeconds, 0);
}

async function residentOf(url: string): Promise<number | undefined> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const match = /^cairn_process_resident_memory_bytes (\S+)/m.exec(text);
  return match ? Math.round(Number(match[1]) / 1e6) : undefined;
}

function table({ machine: of, settings, limits, rows, usage }: Report): string {
  const lines = [
    `machine: ${JSON.stringify(of)}; ${settings.producers} producers, one more process for the client, fsync on`,
    `limits: fsync p50 ${round(limits.fsyncMs.p50)} ms p99 ${round(limits.fsyncMs.p99)} ms, SHA-256 of 256 B ${limits.sha256Of256BytesPerSecond}/s, ` +
      `Ed25519 ${limits.ed25519SignsPerSecond} signs/s ${limits.ed25519VerifiesPerSecond} verifies/s, loopback ${limits.loopbackMegabytesPerSecond} MB/s ` +
      `${round(limits.loopbackRoundTripMs, 3)} ms, SQLite ${limits.sqliteRandomInsertsPerSecond} random inserts/s`,
    "",
    "| bytes | keys | requests | in flight | tx/s (median) | p50 ms | p99 ms | all tx/s | failed | node µs |",
    "|--:|---|---|--:|--:|--:|--:|---|--:|--:|",
    ...rows.map(
      ({ shape, requests, inFlight, transactionsPerSecond, p50Ms, p99Ms, spread, failed, processorUs }) =>
        `| ${shape.bytes} | ${shape.keys} | ${requests} | ${inFlight} | ${transactionsPerSecond} | ${p50Ms} | ${p99Ms} | ${spread.join(" ")} | ${failed} | ${processorUs} |`,
    ),
    "",
    "node µs: CPU time of all nodes for each irreversible transaction",
    `nodes at the end: ${usageText(usage[0] ?? [])}`,
    `${REST_MS / 1000} s later: ${usageText(usage[1] ?? [])}`,
  ];
  return `${lines.join("\n")}\n`;
}
