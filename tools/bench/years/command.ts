/**
 * `cairn bench years`: measures restarts, backups, restores and joins on five-year-old chains (method:
 * docs/design/benchmarks.md).
 */
import { join, resolve } from "node:path";
import { Command } from "@commander-js/extra-typings";
import type { AgedChainSize } from "../../consortium/agedChain.ts";
import { withCustomNetwork } from "../../network/processes.ts";
import { duration, type FlagsOf, integer, oneOf } from "../flags.ts";
import { defineBenchmark, withScratchDir } from "../runner.ts";
import { PACKAGE } from "../project.ts";
import { copyChain, ensureAgedChain } from "./chainCache.ts";
import { type Figures, AgedChainBenchmark, ROWS } from "./measurements.ts";

const SIZES = ["small", "long", "large"] as const;
type Size = (typeof SIZES)[number];

interface Row extends Figures {
  readonly size: Size;
  readonly what: string;
}

function makeCommand() {
  return new Command("bench years")
    .description("Measures restarts, backups, restores and new nodes on a consortium's chain of five years.")
    .option(
      "--blocks <n>",
      "blocks of the large chain, which has 10 entries for each block, and a change for each 100",
      integer(1_000, 100_000_000),
      100_000,
    )
    .option(
      "--sizes <list>",
      "large; small, a tenth of it; long, with the large history and the small state",
      (text) => text.split(",").map(oneOf(SIZES)),
      [...SIZES],
    )
    .option(
      "--rows <list>",
      `some of ${ROWS.join(", ")}`,
      (text) => text.split(",").map(oneOf(ROWS)),
      ROWS.filter((row) => row !== "replay"),
    )
    .option("--chains <folder>", "keep the generated chains here, and use them again")
    .option("--checkout <dir>", "measure this built checkout, which also founds the chains that are not kept yet")
    .option("--seconds <duration>", "length of the load before a kill, and of the idle time", duration("s", 1), 5)
    .option("--base-port <port>", "first port of a new chain's nodes, on loopback", integer(1_024, 65_000), 27_600)
    .option("--json", "print the report as JSON")
    .addHelpText(
      "after",
      "\nExamples:\n  cairn bench years --chains aged\n  cairn bench years --chains aged --sizes small,long --rows restore,join",
    );
}

export const run = defineBenchmark(makeCommand, async (flags) => {
  const rows: Row[] = [];
  const onRow = (row: Row): void => {
    rows.push(row);
    (flags.json ? process.stderr : process.stdout).write(formatRow(row));
  };
  await withScratchDir(async (scratch) => {
    for (const size of flags.sizes) await measureChainOfSize(size, resolve(flags.chains ?? scratch), flags, onRow);
  });
  return { json: { ...flags, rows }, isCompact: true, lines: [] };
});

async function measureChainOfSize(
  size: Size,
  chains: string,
  flags: FlagsOf<typeof makeCommand>,
  onRow: (row: Row) => void,
): Promise<void> {
  const checkout = resolve(flags.checkout ?? PACKAGE);
  const kept = await ensureAgedChain(chains, computeAgedChainSize(size, flags.blocks), {
    checkout,
    basePort: flags.basePort,
  });
  await withCustomNetwork(
    (dir) => copyChain(kept, dir),
    async (consortium) => {
      const measurements = new AgedChainBenchmark(consortium, {
        command: join(checkout, "bin", "cairn.js"),
        seconds: flags.seconds,
        report: (what, figures) => onRow({ size, what, ...figures }),
      });
      await measurements.startProducers();
      for (const row of ROWS) if (flags.rows.includes(row)) await measurements.measure(row);
    },
  );
}

function computeAgedChainSize(size: Size, largeBlocks: number): AgedChainSize {
  const blocks = size === "small" ? Math.ceil(largeBlocks / 10) : largeBlocks;
  return { blocks, entries: largeBlocks * (size === "large" ? 10 : 1), changes: Math.ceil(blocks / 100) };
}

function formatRow({ size, what, seconds, processorSeconds, mebibytes }: Row): string {
  const figures = Object.entries({ s: seconds, "s of CPU time": processorSeconds, MiB: mebibytes }).flatMap(
    ([unit, value]) => (value === undefined ? [] : `${value} ${unit}`),
  );
  return `${size.padEnd(7)}${what.padEnd(36)}${figures.join(", ") || "never"}\n`;
}
