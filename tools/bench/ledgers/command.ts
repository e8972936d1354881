/** `cairn bench ledgers`: compares a consortium of Cairn with Hyperledger Fabric, and with other checkouts of Cairn. */
import { constants } from "node:os";
import { join } from "node:path";
import { Command } from "@commander-js/extra-typings";
import { TERMINATION_SIGNALS } from "../../../src/system/signals.ts";
import { duration, flag, type FlagsOf, integer, someOf } from "../flags.ts";
import { defineBenchmark } from "../runner.ts";
import { collectCheckoutFlag, makeColumnName, readVersion } from "../comparison/checkouts.ts";
import { readProgramVersion } from "../comparison/serverProcesses.ts";
import { makeReport } from "../comparison/report.ts";
import { type ComparedSystem, measureInterleaved } from "../comparison/interleavedRuns.ts";
import { PACKAGE } from "../project.ts";
import { REPEATED_INPUTS } from "./bank.ts";
import { findBinaries } from "./fabric.ts";
import { makeReportLayout } from "./measurements.ts";
import { measureInChildProcess, type Turn } from "./measureInChildProcess.ts";

const SYSTEMS = ["isolated", "trusted"] as const;

function makeCommand() {
  return new Command("bench ledgers")
    .description(
      "Measures a bank of four organisations with BFT, TLS and roles, on Cairn and on Hyperledger Fabric.\n" +
        "The exit status is 1 if a call fails, or if any organisation has a wrong balance.",
    )
    .option(
      "--systems <list>",
      `how this build runs the code: some of ${SYSTEMS.join(",")} (default: all)`,
      someOf(SYSTEMS),
    )
    .option(
      "--cairn <dir>",
      "another built checkout, with its own commands and client and isolated code; repeatable",
      collectCheckoutFlag,
    )
    .option(
      "--fabric <dir>",
      "a folder with the binaries of Fabric 3.1; needs tools/fabric of a checkout",
      findBinaries,
    )
    .option("--repeat <n>", "number of turns; the report has medians and ranges", integer(1, 99), 3)
    .addOption(flag.seconds(5, "time of each row under load"))
    .option(
      "--warm-up <duration>",
      "time under load before the first of those rows (default: until the rate is steady)",
      duration("s", 0, 600),
    )
    .option("--inflight <n>", "calls in flight, spread over the organisations", integer(1, 1_024), 256)
    .option("--accounts <n>", "number of balances", integer(2, 1_000_000), 10_000)
    .addOption(flag.basePort())
    .option("--json", "print the report as JSON, with the figures of each turn", false)
    .addHelpText(
      "after",
      `
Rows:
  transfers     signed transfers between random accounts, each until its commit
  keyed         the same with a new idempotency key each, as a gateway sends them; not on Fabric
  approvals     transfers that a clerk requests and an administrator approves, both with a key; not on Fabric
  queries       reads of a balance whose inputs never repeat, so that no answer can be reused
  repeated      reads of the same ${REPEATED_INPUTS} balances
  lone          one transfer at a time, and the bytes that each organisation writes for it
  restart       time from the start of a stopped node until it answers a query
  first-commit  time from an empty folder to the first commit

Each system takes one to three minutes for a turn. Ctrl-C reports the finished turns as a partial result.
The servers keep their data below TMPDIR, which must be on a disk. Their CPU time and writes come from /proc.
The benchmark needs openssl on the PATH.

Examples:
  cairn bench ledgers
  cairn bench ledgers --systems isolated --cairn ../before
  cairn bench ledgers --fabric ../fabric/bin --repeat 5 --json > report.json`,
    );
}

export const run = defineBenchmark(makeCommand, async (flags) => {
  if ((await readProgramVersion("openssl", "version")) === undefined) {
    process.stderr.write("openssl is not on the PATH; install it, because it makes the certificate of the nodes\n");
    return { lines: [], status: 1 };
  }
  const stop = new AbortController();
  const columns = await makeComparedSystems(flags, stop.signal);
  for (const signal of TERMINATION_SIGNALS) process.on(signal, () => stop.abort(128 + constants.signals[signal]));
  const results = await measureInterleaved(columns, flags.repeat, stop.signal);
  const status = stop.signal.aborted ? (stop.signal.reason as number) : Number(results.failures.length > 0);
  return { ...makeReport(columns, results, makeReportLayout(flags), flags), status };
});

async function makeComparedSystems(flags: FlagsOf<typeof makeCommand>, signal: AbortSignal): Promise<ComparedSystem[]> {
  const columns: ComparedSystem[] = [];
  const add = (name: string, version: string, system: Turn["system"]): void => {
    const measure: ComparedSystem["measure"] = async (report, note) => {
      note("founding a network");
      const rows = await measureInChildProcess({ ...flags, system }, note, signal);
      for (const [row, figures] of Object.entries(rows)) report(row, figures);
    };
    columns.push({ name, version, measure });
  };
  const version = await readVersion(PACKAGE);
  for (const name of flags.systems ?? SYSTEMS) add(name, version, { checkout: PACKAGE, isTrusted: name === "trusted" });
  for (const checkout of flags.cairn ?? [])
    add(makeColumnName("isolated", checkout, columns), await readVersion(checkout), { checkout, isTrusted: false });
  if (flags.fabric !== undefined)
    add("fabric", (await readProgramVersion(join(flags.fabric, "orderer"), "version")) ?? "unknown", {
      binaries: flags.fabric,
    });
  return columns;
}
