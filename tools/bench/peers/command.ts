/**
 * `cairn bench peers`: compares Cairn with etcd and NATS JetStream, and with other checkouts of Cairn. The systems are
 * measured in alternation, each time on a new cluster, so that a change in the machine's speed affects all of them.
 */
import { Command } from "@commander-js/extra-typings";
import { flag, type FlagsOf, integer, someOf } from "../flags.ts";
import { defineBenchmark } from "../runner.ts";
import { collectCheckoutFlag, makeColumnName } from "../comparison/checkouts.ts";
import { readProgramVersion } from "../comparison/serverProcesses.ts";
import { makeReport } from "../comparison/report.ts";
import { type ComparedSystem, measureInterleaved } from "../comparison/interleavedRuns.ts";
import { PACKAGE } from "../project.ts";
import { createCairnSystem } from "./cairn.ts";
import { prepareEtcd } from "./etcd.ts";
import { makeReportLayout } from "./reportLayout.ts";
import { measureSystemOnce, type RowName, ROWS, WARM_UP_IN_FLIGHT } from "./measurements.ts";
import { prepareNats } from "./nats.ts";
import { type ClusterLocation, type System, VALUE_BYTES } from "./system.ts";

const SYSTEMS = ["cairn", "bft", "etcd", "nats"] as const;
const PEERS = {
  etcd: { program: "etcd", prepare: prepareEtcd },
  nats: { program: "nats-server", prepare: prepareNats },
} as const;
/**
 * The measurements that run for BFT unless `--rows` is given. The others are omitted because they would add minutes to
 * a run.
 */
const BFT_ROWS: readonly RowName[] = ["cold", "1024", "failover", "orders", "isolated", "consortium"];

function makeCommand() {
  return new Command("bench peers")
    .description(
      `Compares Cairn with etcd and NATS JetStream: writes of ${VALUE_BYTES} bytes that a majority has on disk.\n` +
        "The exit status is 1 if a measurement fails.",
    )
    .option("--systems <list>", `some of ${SYSTEMS.join(",")} (default: all)`, someOf(SYSTEMS))
    .option("--rows <list>", `some of ${ROWS.join(",")} (default: all; for bft ${BFT_ROWS.join(",")})`, someOf(ROWS))
    .option(
      "--cairn <dir>",
      "another built checkout, measured with its own nodes and client; repeatable",
      collectCheckoutFlag,
    )
    .option("--repeat <n>", "number of turns; the report has the medians", integer(1, 99), 3)
    .addOption(flag.seconds(2))
    .option("--warm-up <n>", "writes before a measurement (default: until the rate is steady)", integer(1, 1_000_000))
    .option("--entries <n>", "entries that a server catches up with", integer(1, 1_000_000), 50_000)
    .addOption(flag.basePort())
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
  consortium  the same by four members of a private chain, each at its own node (bft only, from release 0.4 on)

The servers keep their data below TMPDIR, which must be on a disk. CPU time and memory of servers come from /proc.

Examples:
  cairn bench peers
  cairn bench peers --systems cairn --cairn ../before --rows warm,1024`,
    );
}

type Flags = FlagsOf<typeof makeCommand>;

export const run = defineBenchmark(makeCommand, async (flags) => {
  const { columns, missing } = await buildComparedSystems(flags);
  for (const program of missing) process.stderr.write(`${program} is not on the PATH, so its column is left out\n`);
  const results = await measureInterleaved(columns, flags.repeat);
  const { samples, failures } = results;
  if (samples.length === 0 && failures.length === 0) process.stderr.write("no chosen system has a chosen row\n");
  const status = failures.length === 0 && samples.length > 0 ? 0 : 1;
  return { ...makeReport(columns, results, makeReportLayout(flags), flags, { missing }), status };
});

async function buildComparedSystems(
  flags: Flags,
): Promise<{ readonly columns: ComparedSystem[]; readonly missing: string[] }> {
  const columns: ComparedSystem[] = [];
  const missing: string[] = [];
  for (const name of flags.systems ?? SYSTEMS) {
    const rows = flags.rows ?? (name === "bft" ? BFT_ROWS : ROWS);
    const makeColumn = (system: System): ComparedSystem => ({
      name: system.name,
      version: system.version,
      measure: (report, note) =>
        measureSystemOnce(system, { ...flags, rows }, (row, figures) => {
          report(row, figures);
          note(`measured the row ${row}`);
        }),
    });
    if (name === "etcd" || name === "nats") {
      const { program, prepare } = PEERS[name];
      const version = await readProgramVersion(program);
      if (version === undefined) missing.push(program);
      else columns.push(makeColumn({ name, version, prepare: async (place: ClusterLocation) => prepare(place) }));
      continue;
    }
    columns.push(makeColumn(await createCairnSystem(name, PACKAGE, name)));
    for (const checkout of flags.cairn ?? []) {
      const system = await createCairnSystem(makeColumnName(name, checkout, columns), checkout, name);
      columns.push({ ...makeColumn(system), comparedWith: name });
    }
  }
  return { columns, missing };
}
