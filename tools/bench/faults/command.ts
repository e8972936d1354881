/**
 * `cairn bench faults`: measures how an overload, or one faulty or busy producer of four, slows a consortium. Each
 * scenario is a row of the report and uses a new network, which is warmed up before the fault begins.
 */
import { fileURLToPath } from "node:url";
import { Command } from "@commander-js/extra-typings";
import { INCLUSION_MAX_MS, RATE_SHARE_MIN } from "../../../consensus/bft/guarantees.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { BLOCKS_LIMIT } from "../../../src/api/limits.ts";
import { OrderWorkload } from "../../consortium/orderWorkload.ts";
import { readAdminKey, withConsortium } from "../../consortium/consortium.ts";
import type { NodeProcess } from "../../network/processes.ts";
import { round, sumBy } from "../statistics.ts";
import { duration, flag, type FlagsOf, integer, oneOf } from "../flags.ts";
import { defineBenchmark, formatRowsAsMarkdown, repeatInterleaved } from "../runner.ts";
import { combineRuns, type LoadResults, measureThroughput } from "../throughput.ts";
import { warmUpFor } from "../warmUp.ts";
import { signBulkImport, SLOW_OPERATIONS } from "./floods.ts";
import { type Import, runFixedRateLoad, runBulkImport, starveCpu } from "./loads.ts";
import { STRATEGIES } from "./strategies.ts";

const FAULTY_NODE = fileURLToPath(new URL(`./faultyNode.${import.meta.url.slice(-2)}`, import.meta.url));

interface RowPlan {
  readonly about: string;
  /** Bulk load that the fourth consortium member submits to its own node, which runs unmodified code. */
  readonly imports?: Import;
  /** Number of producers that the clients use. Default: the three honest ones. */
  readonly nodes?: number;
  /** Offered load, as a multiple of the rate measured in the scenario `all`. The clients do not wait for responses. */
  readonly offers?: number;
}

const FAULT_ROWS = {
  honest: { about: "has no fault; the rows below are compared with this one" },
  dead: { about: "is killed" },
  "import-1": { about: "keeps 1,024 single operations under way", imports: { inFlight: 1_024, operations: 1 } },
  "import-100": {
    about: "keeps 16 transactions of 100 operations under way",
    imports: { inFlight: 16, operations: 100 },
  },
  "import-1000": {
    about: "keeps 16 transactions of 1,000 operations under way",
    imports: { inFlight: 16, operations: SLOW_OPERATIONS },
  },
  ...STRATEGIES,
} satisfies Record<string, RowPlan>;

const LOAD_ROWS = {
  all: { about: "all four submit; the rows below are compared with this one", nodes: 4 },
  lone: { about: "one member submits alone", nodes: 1 },
  overload: { about: "ten times the rate of all is offered", nodes: 4, offers: 10 },
  starved: { about: "the rate of all is offered; nodes run a tenth of the time", nodes: 4, offers: 1 },
} satisfies Record<string, RowPlan>;

type RowName = keyof typeof FAULT_ROWS | keyof typeof LOAD_ROWS;

const ROWS: Readonly<Record<RowName, RowPlan>> = { ...FAULT_ROWS, ...LOAD_ROWS };
const ROW_NAMES = Object.keys(ROWS) as RowName[];

/**
 * Returns the scenario with which a scenario is compared. That baseline is measured first, even if it was not
 * requested.
 */
function getBaselineScenario(name: RowName): RowName {
  return name in LOAD_ROWS ? "all" : "honest";
}

/** The fourth producer's contribution to the chain during a measurement. */
interface TurnStats {
  /** Number of views in which the producer has an irreversible block. */
  readonly opened: number;
  /** Number of views that the producer ended itself with a closing block. */
  readonly closed: number;
  readonly blocks: number;
  readonly transactions: number;
}

interface Run extends LoadResults {
  readonly turns: TurnStats;
  /** Number of transactions of the fourth member's bulk load that have become irreversible. */
  readonly imported: number;
}

interface Row extends ReturnType<typeof combineRuns> {
  readonly name: RowName;
  /** Rate of this row divided by the rate of its baseline. */
  readonly share: number;
  readonly imported: number;
  readonly runs: readonly Run[];
}

function makeCommand() {
  const list = (rows: Record<string, RowPlan>): string =>
    Object.entries(rows)
      .map(([name, { about }]) => `  ${name.padEnd(16)}${about}`)
      .join("\n");
  return new Command("bench faults")
    .description("Measures rate and latency of four BFT producers under overload, or with a busy or faulty one.")
    .option("--rows <list>", "rows, separated by commas; default: every row", (text) =>
      text.split(",").map(oneOf(ROW_NAMES)),
    )
    .addOption(flag.seconds(15))
    .option(
      "--warm-up <duration>",
      "time of load before the fault begins; a bare number is seconds (default: until the rate is steady)",
      duration("s", 1, 600),
    )
    .option("--repeat <n>", "measurements of each row, taken in turn; the report has the medians", integer(1, 99), 1)
    .option("--inflight <n>", "number of transactions in flight; 1 sends single requests", integer(1, 16_384), 256)
    .option("--bytes <n>", "size in bytes to which a shorter transaction is padded", integer(100, 60_000), 256)
    .option(
      "--close-after <duration>",
      "time after which the rows late close their view; a bare number is ms",
      duration("ms", 1, 60_000),
      1_400,
    )
    .addOption(flag.basePort(27_100))
    .option("--json", "print the report as JSON")
    .addHelpText(
      "after",
      `
Rows, by what the fourth producer does:
${list(FAULT_ROWS)}

Rows with four honest producers, by their load:
${list(LOAD_ROWS)}

The chain is a private one of cairn found. Accounts sign orders, which
isolated code executes.

A client waits for its answer before it sends more. So a pause of the chain
delays few requests, and may show only in the rate and the longest wait.

Examples:
  cairn bench faults --rows dead,late --seconds 30
  cairn bench faults --rows import-100,overload
  cairn bench faults --repeat 3 --json > faults.json`,
    );
}

type Flags = FlagsOf<typeof makeCommand>;

export const run = defineBenchmark(makeCommand, async (flags) => {
  const rows = await measureAllScenarios(flags);
  return {
    json: { settings: flags, rows, worst: findWorstByzantineScenario(rows)?.name },
    lines: formatReport(flags, rows),
  };
});

/** Finds the Byzantine scenario with the lowest transaction rate; undefined if none was measured. */
export function findWorstByzantineScenario<R extends Pick<Row, "name" | "transactionsPerSecond">>(
  rows: readonly R[],
): R | undefined {
  // Exclude `silent`, which can also be an ordinary failure rather than an attack.
  const byzantine = rows.filter(({ name }) => name in STRATEGIES && name !== "silent");
  return byzantine.sort((a, b) => a.transactionsPerSecond - b.transactionsPerSecond)[0];
}

async function measureAllScenarios(flags: Flags): Promise<Row[]> {
  const names = (flags.rows ?? ROW_NAMES).flatMap((name) => [getBaselineScenario(name), name]);
  const all = await repeatInterleaved<RowName, Run>(names, flags.repeat, String, async (name, earlier) => {
    const run = await measureScenario(name, flags, earlier.get("all")?.at(-1)?.transactionsPerSecond ?? 0);
    process.stderr.write(`  ${run.transactionsPerSecond} orders a second, longest wait ${run.longestMs} ms\n`);
    return run;
  });
  const getRate = (name: RowName): number => combineRuns(all.get(name) ?? []).transactionsPerSecond;
  return [...all].map(([name, runs]) => ({
    name,
    ...combineRuns(runs),
    share: round(getRate(name) / getRate(getBaselineScenario(name))),
    imported: sumBy(runs, (run) => run.imported),
    runs,
  }));
}

/**
 * Measures one scenario on a new network.
 * @param capacity transactions per second measured in the scenario `all`
 */
function measureScenario(name: RowName, flags: Flags, capacity: number): Promise<Run> {
  const { imports, nodes = 3, offers } = ROWS[name];
  const { basePort, seconds, warmUp, bytes, inflight: inFlight, closeAfter } = flags;
  return withConsortium({ producers: 4, followers: 0, basePort }, async (network) => {
    const honest = network.nodes.slice(0, 3);
    const [witness, , , fourth] = network.nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess];
    const isPatched = name in STRATEGIES;
    const quiet = ["--log-level", "warn"];
    await Promise.all([
      ...honest.map((node) => node.start(quiet)),
      isPatched ? fourth.start([name, String(closeAfter)], FAULTY_NODE) : fourth.start(quiet),
    ]);
    const { chainId } = await (await network.awaitLeader()).fetchStatus();
    const urls = network.nodes.slice(0, nodes).map(({ url }) => url);
    const requests = inFlight === 1 ? "single" : "batch";
    const workload = await OrderWorkload.register(network);
    const { lifetimeMs, callTimeoutMs: timeoutMs } = workload;
    const settings = { shape: { bytes, keys: "random" }, inFlight, seconds, requests, timeoutMs } as const;
    const signOrder = () => workload.signOrder({ bytes });
    let warmUpOrders = 0;
    await warmUpFor(warmUp, async (during) => {
      const warm = await measureThroughput(urls, { ...settings, seconds: during }, signOrder);
      warmUpOrders += warm.irreversible;
      return warm.transactionsPerSecond;
    });
    const { height } = await network.awaitConvergence();

    if (name === "dead") await fourth.stop("SIGKILL");
    if (isPatched) {
      fourth.signal("SIGUSR2");
      // A status request ensures that the node has handled the signal.
      await fourth.fetchStatus();
    }
    const end = new AbortController();
    const admin = readAdminKey(fourth.node.dir);
    const measuring =
      offers === undefined
        ? measureThroughput(urls, settings, signOrder)
        : runFixedRateLoad(urls, offers * capacity, seconds, signOrder, workload);
    const [measured, imported = 0] = await Promise.all([
      measuring.finally(() => end.abort()),
      imports &&
        runBulkImport(
          fourth.url,
          imports,
          (count) => signBulkImport(chainId, admin, count, lifetimeMs),
          timeoutMs,
          end.signal,
        ),
      name === "starved" && starveCpu(network.nodes, end.signal),
    ]);
    // Fail if the fourth producer has crashed or halted, since its strategy would then look harmless.
    if (name !== "dead" && (!fourth.running || (await fourth.fetchStatus()).consensus.status === "halted"))
      throw new Error(`the fourth producer has stopped in the row ${name}:\n${fourth.stderr}`);
    const turns = await fetchLeaderStats(fourth.node.key, witness, height + 1);
    await workload.checkState(honest, warmUpOrders + measured.irreversible);
    return { ...measured, turns, imported };
  });
}

/** Reads what a producer has contributed to the irreversible blocks from a height on. */
async function fetchLeaderStats(producer: string, witness: NodeProcess, first: number): Promise<TurnStats> {
  const client = new CairnClient(witness.url);
  const views = new Set<number>();
  const counts = { closed: 0, blocks: 0, transactions: 0 };
  for (let from: number | null = first; from !== null;) {
    const page = await client.blocks(from, BLOCKS_LIMIT, { transactions: false });
    for (const { status, header, transactionCount } of page.blocks) {
      if (status !== "irreversible" || header.producer !== producer) continue;
      views.add(header.view);
      counts.closed += Number(header.closing);
      counts.blocks++;
      counts.transactions += transactionCount;
    }
    from = page.next;
  }
  return { opened: views.size, ...counts };
}

export function formatReport({ bytes, inflight, seconds, repeat }: Flags, rows: readonly Row[]): string[] {
  const percent = (share: number): string => `${Math.round(100 * share)} %`;
  const roundMs = (ms: number): number => round(ms, ms < 100 ? 1 : 0);
  const lines = [
    `a consortium of 4 BFT producers, ${inflight} signed orders of at least ${bytes} bytes in flight, ${repeat} x ${seconds} s for each row, one more process for the client`,
    formatRowsAsMarkdown(rows, {
      row: (row) => row.name,
      "tx/s": (row) => row.transactionsPerSecond,
      share: (row) => percent(row.share),
      "p50 ms": (row) => roundMs(row.p50Ms),
      "p99 ms": (row) => roundMs(row.p99Ms),
      "longest ms": (row) => roundMs(row.longestMs),
      failed: (row) => row.failed,
      refused: (row) => row.refused,
      expired: (row) => row.expired,
      imported: (row) => row.imported,
      opened: (row) => sumBy(row.runs, ({ turns }) => turns.opened),
      closed: (row) => sumBy(row.runs, ({ turns }) => turns.closed),
    }),
    "",
    "share: of the rate of the row honest, or of the row all",
    "failed: not irreversible in time, expired ones included; refused: answers that a node has no room",
    "imported: irreversible transactions of the fourth member's import",
    "opened, closed: views of the fourth producer in the chain",
  ];
  const worst = findWorstByzantineScenario(rows);
  if (worst !== undefined)
    lines.push(
      `worst Byzantine producer: ${worst.name} (${ROWS[worst.name].about}): ${worst.transactionsPerSecond} tx/s, ${percent(worst.share)} of the honest rate, p99 ${Math.round(worst.p99Ms)} ms`,
      `guaranteed: at least ${percent(RATE_SHARE_MIN)} of the rate, and no wait above ${INCLUSION_MAX_MS} ms`,
    );
  return lines;
}
