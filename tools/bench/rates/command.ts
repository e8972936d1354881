/**
 * The flags of `cairn bench`, and of its aliases `accounts` and `engines`. All three build a plan for the same
 * benchmark.
 */
import { Command, Option } from "@commander-js/extra-typings";
import { flag, type FlagsOf, integer, integers, oneOf } from "../flags.ts";
import { defineBenchmark, type Report } from "../runner.ts";
import type { ThroughputSettings } from "../throughput.ts";
import { TRANSFER_BYTES } from "./bank.ts";
import { measureRates, parseNetworks, type RatesPlan, formatRates } from "./rates.ts";

const NETWORKS = "raft:3,raft:5,bft:4,bft:7";
const TRANSFERS = { bytes: TRANSFER_BYTES, keys: "random" } as const;

/** Aliases that are hidden from the help, each mapped to its documented equivalent. */
export const ALIASES = {
  "--producers <n>": "--networks raft:N",
  accounts: "--application accounts",
  engines: `--networks ${NETWORKS} --sizes 256 --keys random`,
} as const;

function makeCommand() {
  return new Command("bench")
    .description("Measures irreversible transactions per second and their latency, in clusters of real processes.")
    .option("--networks <list>", "networks as ENGINE:PRODUCERS, separated by commas (default: raft:3)", parseNetworks)
    .addOption(new Option("--producers <n>").argParser(integer(1, 9)).default(3).conflicts("networks").hideHelp())
    .option(
      "--application <name>",
      "kv, or accounts: signed transfers, for which --sizes and --keys do not count",
      oneOf(["kv", "accounts"]),
      "kv",
    )
    .addOption(flag.seconds(5))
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
    .addOption(flag.basePort())
    .option("--json", "print the report as JSON");
}

function makeAccountsCommand() {
  return new Command("bench accounts")
    .description(`alias of cairn bench ${ALIASES.accounts}`)
    .addOption(flag.seconds(5))
    .option("--repeat <n>", "measurements for each row; the report has the median", integer(1, 99), 3)
    .option(
      "--inflight <list>",
      "numbers of transfers in flight, separated by commas; each is from another account",
      integers(1, 4_096),
      [1, 64, 1_024],
    )
    .addOption(flag.basePort())
    .option("--json", "print the report as JSON");
}

function makeEnginesCommand() {
  return new Command("bench engines")
    .description(`alias of cairn bench ${ALIASES.engines}`)
    .option(
      "--networks <list>",
      "networks as ENGINE:PRODUCERS, separated by commas",
      parseNetworks,
      parseNetworks(NETWORKS),
    )
    .addOption(flag.seconds(5))
    .option("--repeat <n>", "number of turns; the report has the medians", integer(1, 99), 3)
    .option(
      "--inflight <list>",
      "numbers of transactions in flight, separated by commas; 1 sends single requests, and others batches",
      integers(1, 16_384),
      [1, 256, 1024],
    )
    .option("--bytes <n>", "size of a transaction in bytes", integer(100, 60_000), 256)
    .addOption(flag.basePort(27_000))
    .option("--json", "print the report as JSON");
}

/**
 * Runs `cairn bench`, and resolves with the exit status.
 * @param help text to append to the command's help
 */
export function run(argv: readonly string[], help: string): Promise<number> {
  const makeCommandWithHelp = () => makeCommand().addHelpText("after", help);
  return defineBenchmark(makeCommandWithHelp, (flags) => {
    const networks = flags.networks ?? [{ engine: "raft", producers: flags.producers }];
    return measureAndReport(flags, { ...flags, networks, loads: buildLoadSettings(flags), hasResources: true });
  })(argv);
}

export const runAccounts = defineBenchmark(makeAccountsCommand, (flags) => {
  const { inflight, seconds } = flags;
  const loads = inflight.map((inFlight) => ({ shape: TRANSFERS, inFlight, seconds, requests: "batch" }) as const);
  return measureAndReport(flags, {
    ...flags,
    networks: [{ engine: "raft", producers: 3 }],
    application: "accounts",
    loads,
  });
});

export const runEngines = defineBenchmark(makeEnginesCommand, (flags) => {
  const { inflight, seconds, bytes } = flags;
  const shape = { bytes, keys: "random" } as const;
  const loads = inflight.map(
    (inFlight) => ({ shape, inFlight, seconds, requests: inFlight === 1 ? "single" : "batch" }) as const,
  );
  return measureAndReport(flags, { ...flags, application: "kv", loads });
});

function buildLoadSettings({
  application,
  sizes,
  keys,
  requests,
  inflight,
  seconds,
}: FlagsOf<typeof makeCommand>): ThroughputSettings[] {
  const kinds = requests === "both" ? (["single", "batch"] as const) : [requests];
  const orders = keys === "both" ? (["sequential", "random"] as const) : [keys];
  const shapes =
    application === "accounts"
      ? [TRANSFERS]
      : sizes.flatMap((bytes) => orders.map((order) => ({ bytes, keys: order })));
  return shapes.flatMap((shape) =>
    kinds.flatMap((kind) =>
      inflight
        // A batch with one transaction would be the same as a single request.
        .filter((count) => kind === "single" || count > 1)
        .map((inFlight) => ({ shape, inFlight, seconds, requests: kind })),
    ),
  );
}

async function measureAndReport(settings: object, plan: RatesPlan): Promise<Report> {
  const report = await measureRates(plan);
  return { json: { settings, ...report }, lines: formatRates(report) };
}
