/** `npm run soak NAME`: long runs of real processes that are harmed and must keep their promises. See `--help`. */
import { Command, Option } from "commander";
import { ENGINE_NAMES } from "../../chain/genesis.ts";
import { integer } from "../../tools/bench/flags.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";
import { reservePorts } from "../fixtures/resources.ts";

interface Soak {
  /** Completes "It ...". */
  readonly about: string;
  /** The options that the soak takes. */
  readonly defaults: Partial<SoakOptions>;
  readonly run: (options: SoakOptions) => Promise<SoakReport>;
}

const crashes = () => import("./crashes.ts");
const catchUp = () => import("./catchUp.ts");
const byzantine = () => import("./byzantine.ts");
const growth = () => import("./growth.ts");

const STRIKES = { engine: "bft", producers: 4, times: 20 } as const;
const JOINS = { followers: 5, times: 10, blocks: 20_000, transactions: 1_000_000 } as const;

const SOAKS = {
  "kill-leader": {
    about: "kills the leader again and again, then all nodes at once",
    defaults: STRIKES,
    run: async (options) => (await crashes()).strikeLeaders({ signal: "SIGKILL" }, options),
  },
  "kill-any": {
    about: "does the same, and every other time kills a producer that does not lead",
    defaults: STRIKES,
    run: async (options) => (await crashes()).strikeLeaders({ signal: "SIGKILL", others: true }, options),
  },
  "stop-leader": {
    about: "stops the leader as planned, again and again, then kills all nodes at once",
    defaults: STRIKES,
    run: async (options) => (await crashes()).strikeLeaders({ signal: "SIGTERM" }, options),
  },
  "pause-leader": {
    about: "lets the leader stand still for a while, again and again, then kills all nodes at once",
    defaults: STRIKES,
    run: async (options) => (await crashes()).strikeLeaders({ signal: "SIGSTOP" }, options),
  },
  restart: {
    about: "restarts the nodes one after the other, as for an upgrade",
    defaults: { engine: "bft", producers: 4, times: 3 },
    run: async (options) => (await crashes()).restartAll(options),
  },
  upgrade: {
    about: "upgrades a cluster of the previous release by the guide, node by node, and makes it private",
    defaults: { engine: "raft", producers: 4, followers: 1 },
    run: async (options) => (await import("./upgrade.ts")).upgrade(options),
  },
  "upgrade-consortium": {
    about:
      "takes a private BFT chain of release 0.3.0 to the newest rules, isolated code and governance keys, by the guide",
    defaults: {},
    run: async (options) => (await import("./upgradeConsortium.ts")).upgradeConsortium(options),
  },
  migration: {
    about: "upgrades a large registry under load, during a kill, a restore of a backup and a join by a snapshot",
    defaults: { entries: 100_000, transactions: 20, seconds: 10, dir: "" },
    run: async (options) => (await import("./migration/migration.ts")).migrateUnderLoad(options),
  },
  netting: {
    about: "nets a month of invoices while more are issued and accepted, and compares the sums with its own books",
    defaults: { entries: 20_000 },
    run: async (options) => (await import("./netting.ts")).netInvoices(options),
  },
  deadline: {
    about: "lets one member's requests expire at once, and times the writes of another member meanwhile",
    defaults: { entries: 10_000 },
    run: async (options) => (await import("./deadline.ts")).expireAtOnce(options),
  },
  everything: {
    about: "gives a consortium imports, jobs, upgrades, documents, pruning, backups and kills at once, for an hour",
    defaults: { seconds: 3_600, transactions: 10, entries: 5_000, cpu: 0 },
    run: async (options) => (await import("./everything/everything.ts")).runEverything(options),
  },
  "grow-shrink": {
    about: "adds, replaces and removes producers, and restarts them",
    defaults: { engine: "raft", producers: 7, times: 1 },
    run: async (options) => (await import("./growShrink.ts")).growShrink(options),
  },
  "change-engine": {
    about: "lets three Raft producers become more with another engine, and come back, with one of them down",
    defaults: { engine: "bft", producers: 7, times: 2 },
    run: async (options) => (await import("./changeEngine.ts")).changeEngine(options),
  },
  byzantine: {
    about: "has a BFT producer misbehave in every way, each for some seconds",
    defaults: { seconds: 10 },
    run: async (options) => (await byzantine()).surviveEveryBehaviour(options),
  },
  evidence: {
    about: "has a BFT producer equivocate, and kills nodes that hold the evidence",
    defaults: {},
    run: async (options) => (await byzantine()).keepEvidence(options),
  },
  "late-follower": {
    about: "stops a follower for a while",
    defaults: { engine: "bft", producers: 4, seconds: 60 },
    run: async (options) => (await catchUp()).comeBackLate(options),
  },
  "far-behind": {
    about: "has a new follower pull a long chain from sources that stall, die or are Byzantine",
    defaults: { times: 5, blocks: 200_000, transactions: 2_000_000 },
    run: async (options) => (await catchUp()).pullFromBadSources(options),
  },
  pull: {
    about: "has a new follower pull a chain undisturbed, and measures it",
    defaults: { blocks: 1_000, transactions: 100_000 },
    run: async (options) => (await catchUp()).pull(options),
  },
  join: {
    about: "has followers join a loaded network by snapshots at once, and kills one of them",
    defaults: JOINS,
    run: async (options) => (await catchUp()).join(true, options),
  },
  "join-by-replay": {
    about: "does the same without snapshots",
    defaults: JOINS,
    run: async (options) => (await catchUp()).join(false, options),
  },
  client: {
    about: "kills leaders while one client has thousands of transactions in flight",
    defaults: { engine: "bft", producers: 4, times: 20, transactions: 2_000 },
    run: async (options) => (await import("./client.ts")).rideThroughKills(options),
  },
  answers: {
    about: "draws callers and what operators do meanwhile, and checks every answer against the final chain",
    defaults: { seed: 1, times: 60, parallel: 4, checkout: "", dir: "" },
    run: async (options) => (await import("./answers/answers.ts")).checkAnswers(options),
  },
  fill: {
    about: "submits many transactions by batches, and measures memory and time",
    defaults: { engine: "raft", producers: 4, followers: 1, transactions: 100_000 },
    run: async (options) => (await growth()).takeMany(options),
  },
  prune: {
    about: "watches the disks of nodes that keep their newest blocks only",
    defaults: { times: 20 },
    run: async (options) => (await growth()).prune(options),
  },
  "kill-history": {
    about: "kills nodes and commands during joins, backfills, backups, restores, audits, pruning and flushes",
    defaults: { times: 5, blocks: 10_000, seed: 1, dir: "" },
    run: async (options) => (await import("./history/killHistory.ts")).killDuringHistory(options),
  },
  proxy: {
    about: "has two producers that only dial out lead through a proxy, which is killed once (tinyproxy)",
    defaults: { seconds: 150 },
    run: async (options) => (await import("./proxy.ts")).dialThroughProxy(options),
  },
  "quiet-logs": {
    about: "counts the lines that healthy nodes log, busy and idle",
    defaults: { producers: 4, followers: 1, seconds: 590 },
    run: async (options) => (await import("./quietLogs.ts")).countLogLines(options),
  },
  namespaces: {
    about: "puts loss, delay and corruption between producers that share no network (root, iproute2)",
    defaults: {},
    run: async (options) => (await import("./namespaces.ts")).disturbWires(options),
  },
  "bit-flips": {
    about: "flips a bit in every kind of stored thing, which `cairn inspect verify` has to name",
    defaults: { engine: "raft", transactions: 1_000_000, dir: "" },
    run: async (options) => (await import("./bitFlips.ts")).flipBits(options),
  },
  contract: {
    about: "makes right and wrong HTTP requests out of /openapi.json, and checks every answer",
    defaults: {},
    run: async (options) => (await import("../contract/run.ts")).checkContract(options),
  },
} satisfies Readonly<Record<string, Soak>>;

export type SoakName = keyof typeof SOAKS;

export const SOAK_NAMES = Object.keys(SOAKS) as SoakName[];
const NOTHING: Omit<SoakOptions, "port"> = {
  engine: "raft",
  producers: 4,
  followers: 1,
  times: 1,
  seconds: 10,
  seed: 1,
  blocks: 0,
  transactions: 0,
  entries: 0,
  cpu: 0,
  parallel: 1,
  checkout: "",
  dir: "",
  isLight: false,
  note: () => undefined,
};

/** Ports of a soak: those of up to 50 nodes, and above them those of the wires between namespaces. */
const SOAK_PORTS = 590;

/** Runs a soak with its defaults, but for what is given. */
export async function soak(name: SoakName, given: Partial<SoakOptions>): Promise<SoakReport> {
  const { defaults, run }: Soak = SOAKS[name];
  return run({ ...NOTHING, ...defaults, ...given, port: given.port ?? (await reservePorts(SOAK_PORTS)) });
}

/** Exit status when this machine can run none of the soaks. */
const NOT_HERE = 77;

const count = integer(0, 1_000_000_000);

async function main(): Promise<number> {
  const command = new Command("npm run soak --")
    .description("Runs real processes for long while something goes wrong, and checks what they promise.")
    .argument("[names...]", "soaks to run one after the other, or `all`")
    .addOption(new Option("--engine <name>", "how the producers commit").choices(ENGINE_NAMES))
    .option("--producers <n>", "number of producers (grow-shrink: the most at a time)", count)
    .option("--followers <n>", "number of followers", count)
    .option("--times <n>", "how often something goes wrong (prune: all kept blocks are replaced; answers: runs)", count)
    .option("--seconds <n>", "how long something goes wrong (migration: the load before and after it)", count)
    .option("--seed <n>", "seed of the delays before kills (answers: of the first run)", integer(0, 2 ** 31))
    .option("--parallel <n>", "number of runs at a time", integer(1, 50))
    .option("--checkout <dir>", "a built checkout whose nodes, commands and client are tested (default: this one)")
    .option("--blocks <n>", "length of the chain at the beginning", count)
    .option(
      "--transactions <n>",
      "number of transactions (client: in flight at a time; migration, everything: a second)",
      count,
    )
    .option(
      "--entries <n>",
      "number of certificates or invoices at the beginning (everything: orders of an import)",
      integer(1, 100_000_000),
    )
    .option(
      "--dir <dir>",
      "a stopped node, which is only read, in place of a new chain (kill-history, migration: a cache of chains; answers: a folder for the records)",
    )
    .option("--cpu <percent>", "share of one core that each producer gets, or 0 for no limit (Linux)", integer(0, 100))
    .option("--names", "prints the names of all soaks")
    .option("--port <n>", "first of the ports that the nodes listen on (default: free ones)", integer(1_024, 60_000))
    .addHelpText("after", () => helpText())
    .parse();
  const names = command.args.includes("all") ? SOAK_NAMES : command.args;
  const { names: isList, ...given } = command.opts<Partial<SoakOptions> & { readonly names?: true }>();
  if (isList === true) {
    process.stdout.write(`${SOAK_NAMES.join("\n")}\n`);
    return 0;
  }
  if (names.length === 0) command.help();
  for (const name of names) {
    const wrong = whyNot(name, given);
    if (wrong !== undefined) command.error(wrong);
  }
  const results = { passed: 0, failed: 0, skipped: 0 };
  for (const name of names as SoakName[]) results[await runOne(name, given)]++;
  const { passed, failed, skipped } = results;
  if (names.length > 1)
    process.stdout.write(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}\n`);
  return failed > 0 ? 1 : passed > 0 ? 0 : NOT_HERE;
}

function whyNot(name: string, given: Partial<SoakOptions>): string | undefined {
  const soaks: Readonly<Record<string, Soak>> = SOAKS;
  const row = soaks[name];
  if (row === undefined) return `there is no soak ${name}: choose one of ${SOAK_NAMES.join(", ")}`;
  const other = Object.keys(given).find((option) => option !== "port" && !(option in row.defaults));
  if (other === undefined) return undefined;
  const own = ["port", ...Object.keys(row.defaults)].map((option) => `--${option}`).join(", ");
  return `${name} has no --${other}: it takes ${own}`;
}

async function runOne(name: SoakName, given: Partial<SoakOptions>): Promise<"passed" | "failed" | "skipped"> {
  const note = (text: string): void => void process.stderr.write(`${text}\n`);
  const options = Object.entries<unknown>({ ...SOAKS[name].defaults, ...given }).filter(([, value]) => value !== "");
  note(`${name}${options.map(([option, value]) => ` --${option} ${String(value)}`).join("")}`);
  const began = performance.now();
  const { figures, faults, skipped } = await soak(name, { ...given, note }).catch((error: unknown): SoakReport => {
    const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
    return { figures: {}, faults: [detail] };
  });
  const lines = [
    ...Object.entries(figures).map(([what, value]) => `  ${what}: ${value}`),
    ...faults.map((fault) => `  FAULT ${fault}`),
  ];
  const result = skipped !== undefined ? "skipped" : faults.length === 0 ? "passed" : "failed";
  const seconds = Math.round((performance.now() - began) / 1000);
  process.stdout.write(`${name}: ${result}${skipped === undefined ? ` after ${seconds} s` : `, ${skipped}`}\n`);
  if (lines.length > 0) process.stdout.write(`${lines.join("\n")}\n`);
  return result;
}

function helpText(): string {
  const width = Math.max(...SOAK_NAMES.map((name) => name.length));
  const lines = SOAK_NAMES.map((name) => `  ${name.padEnd(width)}  ${SOAKS[name].about}`);
  return [
    "",
    "Soaks:",
    ...lines,
    "",
    "Examples:",
    "  npm run soak kill-leader",
    "  npm run soak kill-leader -- --engine raft --times 100",
    "  npm run soak all",
  ].join("\n");
}

if (import.meta.main) process.exitCode = await main();
