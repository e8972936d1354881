/**
 * `cairn bench idle`: measures the startup time of a network of real processes, and its nodes' CPU and memory use while
 * idle. On a shared machine, CPU time varies less than wall time.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Command } from "@commander-js/extra-typings";
import { LoadClient, makeTransaction } from "../network/loadClient.ts";
import { type NetworkProcesses, withNetwork } from "../network/processes.ts";
import { type Usage, readResourceUsage } from "../network/resourceUsage.ts";
import { quantile, round } from "./statistics.ts";
import { duration, flag, integer } from "./flags.ts";
import { defineBenchmark } from "./runner.ts";

interface StartupTimes {
  /** Time from starting the nodes until the first write is irreversible, ms. */
  readonly writesAfterMs: number;
  /** Average CPU time of a node until the first write is irreversible, ms. */
  readonly processorMs: number;
}

const WRITE = { bytes: 256, keys: "sequential" } as const;
const TIMEOUT_MS = 60_000;

function makeCommand() {
  return new Command("bench idle")
    .description("Measures how long a new network takes to start, and what its nodes need while nothing happens.")
    .addOption(flag.engine())
    .option("--producers <n>", "number of producers", integer(1, 31), 3)
    .option("--starts <n>", "number of networks, one after the other; the report has the medians", integer(1, 99), 5)
    .option(
      "--rest <duration>",
      "time between the start of the last network and the measurement; a bare number is seconds",
      duration("s", 0, 3_600),
      10,
    )
    .addOption(flag.seconds(20, "time of the measurement"))
    .addOption(flag.basePort(27_800))
    .addHelpText("after", "\nExample:\n  cairn bench idle --starts 9 --rest 60");
}

export const run = defineBenchmark(makeCommand, async ({ engine, producers, starts, rest, seconds, basePort }) => {
  const measured: StartupTimes[] = [];
  let idle: readonly Usage[] = [];
  while (measured.length < starts)
    await withNetwork({ producers, followers: 0, basePort, engine }, async (network) => {
      measured.push(await measureStartup(network));
      if (measured.length === starts) idle = await measureIdleUsage(network, rest, seconds);
    });
  const median = (of: (each: StartupTimes) => number): number => Math.round(quantile(measured.map(of), 0.5));
  const each = (of: (usage: Usage) => number): string => idle.map(of).join(" ");
  const lines = [
    `start: writes after ${median(({ writesAfterMs }) => writesAfterMs)} ms, ` +
      `with ${median(({ processorMs }) => processorMs)} ms of CPU time for each node`,
    `idle: ${each(({ processorSeconds }) => round((1_000 * processorSeconds) / seconds, 1))} ms of CPU time ` +
      `a second, resident MB ${each(({ residentMegabytes }) => residentMegabytes)}`,
  ];
  return { lines };
});

async function measureStartup(network: NetworkProcesses): Promise<StartupTimes> {
  const begun = performance.now();
  await network.startAll(["--log-level", "warn"]);
  const client = new LoadClient((network.nodes[0] as NetworkProcesses["nodes"][number]).url, { comesAgain: true });
  await client.submitOne(makeTransaction(WRITE, Date.now()), "irreversible", TIMEOUT_MS);
  const writesAfterMs = performance.now() - begun;
  client.close();
  const used = network.nodes.reduce((sum, node) => sum + readResourceUsage(node).processorSeconds, 0);
  return { writesAfterMs, processorMs: (1_000 * used) / network.nodes.length };
}

/** Lets the nodes rest, and then measures each node's CPU time and memory while it is idle. */
async function measureIdleUsage(network: NetworkProcesses, restSeconds: number, seconds: number): Promise<Usage[]> {
  await sleep(1_000 * restSeconds);
  const before = network.nodes.map(readResourceUsage);
  await sleep(1_000 * seconds);
  return network.nodes.map((node, index) => {
    const usage = readResourceUsage(node);
    return { ...usage, processorSeconds: usage.processorSeconds - (before[index] as Usage).processorSeconds };
  });
}
