/**
 * `cairn bench faults`: measures what one faulty producer of four costs a consortium. Each row has a new network, which is
 * warmed up before the fault begins. The clients use the same three honest producers in every row.
 */
import { fileURLToPath } from "node:url";
import { Command } from "@commander-js/extra-typings";
import { INCLUSION_MS, RATE_SHARE_MIN } from "../../../consensus/bft/guarantees.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { BLOCKS_LIMIT } from "../../../src/directory/limits.ts";
import { Buyers } from "../../consortium/buyers.ts";
import { withConsortium } from "../../consortium/consortium.ts";
import type { NodeProcess } from "../../network/processes.ts";
import { duration, type FlagsOf, integer, machine, oneOf, parse, quantile, round } from "../common.ts";
import { measureThroughput, type ThroughputRow } from "../throughput.ts";
import { STRATEGIES, type StrategyName } from "./strategies.ts";

const FAULTY_NODE = fileURLToPath(new URL(`./faultyNode.${import.meta.url.slice(-2)}`, import.meta.url));

type RowName = "honest" | "dead" | StrategyName;

const ROWS: Readonly<Record<RowName, { readonly about: string }>> = {
  honest: { about: "has no fault; this row is always measured" },
  dead: { about: "is killed" },
  ...STRATEGIES,
};
const ROW_NAMES = Object.keys(ROWS) as RowName[];
/** Rows that can happen without bad intent. All others are Byzantine. */
const BENIGN: ReadonlySet<RowName> = new Set(["honest", "dead", "silent"]);

/** Traces that the fourth producer leaves in the chain during a measurement. */
interface Turns {
  /** Views in which it has an irreversible block. */
  readonly opened: number;
  /** Views that it has closed itself. */
  readonly closed: number;
  readonly blocks: number;
  readonly transactions: number;
}

type Run = ThroughputRow & { readonly turns: Turns };

export interface Row {
  readonly name: RowName;
  /** Medians of the runs. */
  readonly transactionsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Rate of this row divided by that of the row `honest`. */
  readonly share: number;
  /** Longest wait in any run. */
  readonly longestMs: number;
  readonly failed: number;
  readonly runs: readonly Run[];
}

function makeCommand() {
  const list = ROW_NAMES.map((name) => `  ${name.padEnd(16)}${ROWS[name].about}`).join("\n");
  return new Command("bench faults")
    .description("Measures rate and latency of four BFT producers, of which one is honest, dead, silent or Byzantine.")
    .option("--rows <list>", "rows, separated by commas; default: all", (text) => text.split(",").map(oneOf(ROW_NAMES)))
    .option("--seconds <duration>", "time of each measurement; a bare number is seconds", duration("s", 1, 600), 15)
    .option(
      "--warm-up <duration>",
      "time of load before the fault begins; a bare number is seconds",
      duration("s", 1, 600),
      3,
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
    .option("--base-port <port>", "first port that the nodes use", integer(1024, 65_000), 27_100)
    .option("--json", "print the report as JSON")
    .addHelpText(
      "after",
      `
Rows, by what the fourth producer does:
${list}

The chain is a private one of cairn found. Accounts sign orders, which
isolated code executes.

A client waits for its answer before it sends more. So a pause of the chain
delays few requests, and may show only in the rate and the longest wait.

Examples:
  cairn bench faults --rows dead,late --seconds 30
  cairn bench faults --repeat 3 --json > faults.json`,
    );
}

type Flags = FlagsOf<typeof makeCommand>;

/**
 * Runs the command.
 * @returns the exit status
 */
export async function run(argv: readonly string[]): Promise<number> {
  const command = makeCommand();
  const status = parse(command, argv);
  if (status !== undefined) return status;
  const flags = command.opts();
  const rows = await measure(flags);
  const report = { machine: machine(), settings: flags, rows, worst: worstOf(rows)?.name };
  process.stdout.write(flags.json ? `${JSON.stringify(report, null, 2)}\n` : table(flags, rows));
  return 0;
}

/** The Byzantine row with the lowest rate; undefined if none was measured. */
export function worstOf<R extends Pick<Row, "name" | "transactionsPerSecond">>(rows: readonly R[]): R | undefined {
  const byzantine = rows.filter(({ name }) => !BENIGN.has(name));
  return byzantine.sort((a, b) => a.transactionsPerSecond - b.transactionsPerSecond)[0];
}

async function measure(flags: Flags): Promise<Row[]> {
  const all = new Map<RowName, Run[]>(["honest" as const, ...(flags.rows ?? ROW_NAMES)].map((name) => [name, []]));
  for (let time = 1; time <= flags.repeat; time++)
    for (const [name, runs] of all) {
      process.stderr.write(`measurement ${time} of ${flags.repeat}: ${name}\n`);
      runs.push(await measureOne(name, flags));
    }
  const median = (runs: readonly Run[], field: "transactionsPerSecond" | "p50Ms" | "p99Ms"): number =>
    quantile(
      runs.map((each) => each[field]),
      0.5,
    );
  const honestRate = median(all.get("honest") ?? [], "transactionsPerSecond");
  return [...all].map(([name, runs]) => ({
    name,
    transactionsPerSecond: median(runs, "transactionsPerSecond"),
    p50Ms: median(runs, "p50Ms"),
    p99Ms: median(runs, "p99Ms"),
    share: round(median(runs, "transactionsPerSecond") / honestRate),
    longestMs: Math.max(...runs.map(({ longestMs }) => longestMs)),
    failed: runs.reduce((sum, { failed }) => sum + failed, 0),
    runs,
  }));
}

function measureOne(name: RowName, flags: Flags): Promise<Run> {
  const { basePort, seconds, warmUp, bytes, inflight: inFlight, closeAfter } = flags;
  return withConsortium({ producers: 4, followers: 0, basePort }, async (network) => {
    const honest = network.nodes.slice(0, 3);
    const [witness, , , fourth] = network.nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess];
    const isPatched = name !== "honest" && name !== "dead";
    const quiet = ["--log-level", "warn"];
    await Promise.all([
      ...honest.map((node) => node.start(quiet)),
      isPatched ? fourth.start([name, String(closeAfter)], FAULTY_NODE) : fourth.start(quiet),
    ]);
    await network.awaitLeader();
    const urls = honest.map(({ url }) => url);
    const requests = inFlight === 1 ? "single" : "batch";
    const settings = { shape: { bytes, keys: "random" }, inFlight, seconds, requests } as const;
    const buyers = await Buyers.register(network);
    const signOrder = () => buyers.signOrder({ bytes });
    const warm = await measureThroughput(urls, { ...settings, seconds: warmUp }, signOrder);
    const { height } = await network.awaitEqual();

    if (name === "dead") await fourth.end("SIGKILL");
    if (isPatched) {
      fourth.signal("SIGUSR2");
      // The answer shows that the node has had the time to take the signal.
      await fourth.status();
    }
    const measured = await measureThroughput(urls, settings, signOrder);
    // A producer that has crashed or halted would pass for a harmless one.
    if (name !== "dead" && (!fourth.running || (await fourth.status()).consensus.status === "halted"))
      throw new Error(`the fourth producer has stopped in the row ${name}:\n${fourth.stderr}`);
    const turns = await turnsOf(fourth.node.key, witness, height + 1);
    await buyers.checkState(honest, warm.irreversible + measured.irreversible);
    return { ...measured, turns };
  });
}

/** Reads what a producer has contributed to the irreversible blocks from a height on. */
async function turnsOf(producer: string, witness: NodeProcess, first: number): Promise<Turns> {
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

function table({ bytes, inflight, seconds, repeat }: Flags, rows: readonly Row[]): string {
  const percent = (share: number): string => `${Math.round(100 * share)} %`;
  const line = ({ name, transactionsPerSecond, share, p50Ms, p99Ms, longestMs, failed, runs }: Row): string => {
    const sum = (field: keyof Turns): number => runs.reduce((total, { turns }) => total + turns[field], 0);
    const times = [p50Ms, p99Ms, longestMs].map((ms) => round(ms, ms < 100 ? 1 : 0));
    return `| ${[name, transactionsPerSecond, percent(share), ...times, failed, sum("opened"), sum("closed")].join(" | ")} |`;
  };
  const lines = [
    `machine: ${JSON.stringify(machine())}; a consortium of 4 BFT producers, ${inflight} signed orders of at least ${bytes} bytes in flight, ${repeat} x ${seconds} s for each row, one more process for the client`,
    "",
    "| fourth producer | tx/s | of honest | p50 ms | p99 ms | longest ms | failed | opened | closed |",
    "|---|--:|--:|--:|--:|--:|--:|--:|--:|",
    ...rows.map(line),
    "",
    "opened, closed: views of the fourth producer in the chain",
  ];
  const worst = worstOf(rows);
  if (worst !== undefined)
    lines.push(
      `worst Byzantine producer: ${worst.name} (${ROWS[worst.name].about}): ${worst.transactionsPerSecond} tx/s, ${percent(worst.share)} of the honest rate, p99 ${Math.round(worst.p99Ms)} ms`,
      `guaranteed: at least ${percent(RATE_SHARE_MIN)} of the rate, and no wait above ${INCLUSION_MS} ms`,
    );
  return `${lines.join("\n")}\n`;
}
