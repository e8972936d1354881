/**
 * `cairn bench peers`: compares Cairn with etcd and NATS JetStream, and with other checkouts of Cairn. The systems take
 * turns, each time with a new cluster, so that a change of the machine's speed affects all of them.
 */
import { basename, resolve } from "node:path";
import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { duration, type FlagsOf, integer, machine, oneOf, parse } from "../common.ts";
import { PACKAGE } from "../project.ts";
import { cairnSystem, isBuiltCheckout } from "./cairn.ts";
import { prepareEtcd } from "./etcd.ts";
import { measureTurn, type RowName, ROWS, WARM_UP_IN_FLIGHT } from "./measurements.ts";
import { prepareNats } from "./nats.ts";
import { versionOf } from "./programs.ts";
import { linesOf, type Ratio, type Sample, tableOf } from "./report.ts";
import { type ClusterPlace, type System, VALUE_BYTES } from "./system.ts";

const SYSTEMS = ["cairn", "bft", "etcd", "nats"] as const;
const PEERS = {
  etcd: { program: "etcd", prepare: prepareEtcd },
  nats: { program: "nats-server", prepare: prepareNats },
} as const;
/** Rows of BFT unless `--rows` names others. The other rows would add minutes to a run. */
const BFT_ROWS: readonly RowName[] = ["cold", "1024", "failover", "orders", "isolated", "consortium"];

interface Column {
  readonly system: System;
  readonly rows: readonly RowName[];
  /** Name of the column with which this column is compared. Default: the first column. */
  readonly comparedWith?: string;
}

function makeCommand() {
  return new Command("bench peers")
    .description(
      `Compares Cairn with etcd and NATS JetStream: writes of ${VALUE_BYTES} bytes that a majority has on disk.\n` +
        "The exit status is 1 if a measurement fails.",
    )
    .option("--systems <list>", `some of ${SYSTEMS.join(",")} (default: all)`, someOf(SYSTEMS))
    .option("--rows <list>", `some of ${ROWS.join(",")} (default: all; for bft ${BFT_ROWS.join(",")})`, someOf(ROWS))
    .option("--cairn <dir>", "another built checkout, measured with its own nodes and client; repeatable", checkouts)
    .option("--repeat <n>", "number of turns; the report has the medians", integer(1, 99), 3)
    .option("--seconds <duration>", "time of each measurement; a bare number is seconds", duration("s", 1, 600), 2)
    .option("--warm-up <n>", "writes before a measurement", integer(1, 1_000_000), 4_000)
    .option("--entries <n>", "entries that a server catches up with", integer(1, 1_000_000), 50_000)
    .option("--base-port <port>", "first port that the servers use", integer(1024, 65_000), 27_600)
    .option("--json", "print the report as JSON, with the figures of each turn", false)
    .addHelpText(
      "after",
      `
Systems:
  cairn  three Raft producers with the newest rules, used by the package's client
  bft    four BFT producers, in the same way
  etcd   three members of the etcd on the PATH, used by a minimal gRPC client
  nats   three replicas of the nats-server on the PATH that sync each write, used by a minimal client
A program that is not on the PATH is named, and its column is left out.

Rows:
  cold        one write at a time, on servers that have just started
  warm        one write at a time, after a warm-up with ${WARM_UP_IN_FLIGHT} writes in flight
  busy        the same beside processes that never rest
  64, 1024    so many writes in flight
  catch-up    a server starts, and fetches the entries that were written while it was down
  failover    time from kill -9 of the leader to the first write that succeeds
  orders      signed operations of an application, each of which writes eight entries (Cairn only)
  isolated    the same with a packed application, which is isolated from release 0.4 on
  consortium  the same by accounts, on a private chain of cairn found (bft only, from release 0.4 on)

The servers keep their data below TMPDIR, which must be on a disk. CPU time and memory of servers come from /proc.

Examples:
  cairn bench peers
  cairn bench peers --systems cairn --cairn ../before --rows warm,1024`,
    );
}

type Flags = FlagsOf<typeof makeCommand>;

/** Reads a list of words, and returns them in the order of `words`. */
function someOf<const Word extends string>(words: readonly Word[]): (text: string) => Word[] {
  return (text) => {
    const chosen = new Set(text.split(",").map(oneOf(words)));
    return words.filter((word) => chosen.has(word));
  };
}

function checkouts(dir: string, earlier: readonly string[] | undefined): string[] {
  if (!isBuiltCheckout(dir))
    throw new InvalidArgumentError("must be a checkout of Cairn after npm ci and npm run build");
  return [...(earlier ?? []), resolve(dir)];
}

/**
 * Runs the command.
 * @returns the exit status: 1 if a measurement failed, or if there was nothing to measure
 */
export async function run(argv: readonly string[]): Promise<number> {
  const command = makeCommand();
  const status = parse(command, argv);
  if (status !== undefined) return status;
  const flags = command.opts();
  const { columns, missing } = await columnsOf(flags);
  for (const program of missing) process.stderr.write(`${program} is not on the PATH, so its column is left out\n`);
  const { samples, failures } = await measure(columns, flags);
  const names = columns.map(({ system }) => system.name);
  const ratios = columns
    .slice(1)
    .map(({ system, comparedWith }): Ratio => [comparedWith ?? `${names[0]}`, system.name]);
  const lines = linesOf(ROWS, samples, ratios);
  const versions = Object.fromEntries(columns.map(({ system }) => [system.name, system.version]));
  if (flags.json) {
    const report = { machine: machine(), settings: flags, versions, missing, failures, lines };
    process.stdout.write(`${JSON.stringify(report, null, 2)}\n`);
  } else {
    const head = `machine: ${JSON.stringify(machine())}\nversions: ${JSON.stringify(versions)}\nturns: ${flags.repeat}`;
    const text = [head, "", tableOf(lines, names, ratios, flags), ...failures.map((failure) => `\nfailed: ${failure}`)];
    process.stdout.write(`${text.join("\n")}\n`);
  }
  if (samples.length === 0 && failures.length === 0) process.stderr.write("no chosen system has a chosen row\n");
  return failures.length === 0 && samples.length > 0 ? 0 : 1;
}

async function columnsOf(flags: Flags): Promise<{ readonly columns: Column[]; readonly missing: string[] }> {
  const columns: Column[] = [];
  const missing: string[] = [];
  for (const name of flags.systems ?? SYSTEMS) {
    const rows = flags.rows ?? (name === "bft" ? BFT_ROWS : ROWS);
    if (name === "etcd" || name === "nats") {
      const { program, prepare } = PEERS[name];
      const version = await versionOf(program);
      if (version === undefined) missing.push(program);
      else columns.push({ system: { name, version, prepare: async (place: ClusterPlace) => prepare(place) }, rows });
      continue;
    }
    columns.push({ system: await cairnSystem(name, PACKAGE, name), rows });
    for (const checkout of flags.cairn ?? []) {
      let heading = `${name}@${basename(checkout)}`;
      while (columns.some(({ system }) => system.name === heading)) heading += "'";
      columns.push({ system: await cairnSystem(heading, checkout, name), rows, comparedWith: name });
    }
  }
  return { columns, missing };
}

async function measure(
  columns: readonly Column[],
  flags: Flags,
): Promise<{ readonly samples: Sample[]; readonly failures: string[] }> {
  const samples: Sample[] = [];
  const failures: string[] = [];
  const began = performance.now();
  for (let turn = 1; turn <= flags.repeat; turn++) {
    for (const { system, rows } of columns) {
      const note = (text: string): string => {
        const line = `turn ${turn} of ${flags.repeat}, ${system.name}: ${text}`;
        process.stderr.write(`${Math.round((performance.now() - began) / 1_000)} s, ${line}\n`);
        return line;
      };
      try {
        await measureTurn(system, { ...flags, rows }, (row, figures) => {
          samples.push({ system: system.name, row, figures });
          note(`measured the row ${row}`);
        });
      } catch (error) {
        failures.push(note((error as Error).message));
      }
    }
  }
  return { samples, failures };
}
