/**
 * `cairn bench floor`: measures the minimum cost of a replicated write in Node.js, a lower bound for Cairn. Three
 * processes only store the write, and the response is sent once two have it on disk.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Command } from "@commander-js/extra-typings";
import { makeScratchDir, removeScratchDir } from "../../../src/inspect/scratchDirs.ts";
import { quantile, round } from "../statistics.ts";
import { flag } from "../flags.ts";
import { defineBenchmark } from "../runner.ts";

const SERVER = fileURLToPath(new URL(`./floorServer.${import.meta.url.slice(-2)}`, import.meta.url));
const SERVERS = ["leader", "follower", "follower"];
const WRITE = Buffer.alloc(256, 1);

function makeCommand() {
  return new Command("bench floor")
    .description(
      "Measures a write that three processes of Node.js store, and that does nothing else:\n" +
        "no encryption, signatures, blocks or database.",
    )
    .addOption(flag.seconds(5, "time of the measurement, after as long to warm up"))
    .addOption(flag.basePort(27_900));
}

export const run = defineBenchmark(makeCommand, async ({ seconds, basePort }) => {
  const dir = makeScratchDir("cairn-floor-");
  const ports = SERVERS.map((_, index) => String(basePort + index));
  const start = async (index: number) => {
    const file = join(dir, String(index));
    const server = fork(SERVER, [file, ports[index] as string, ...(index === 0 ? ports.slice(1) : [])]);
    await once(server, "message");
    return server;
  };
  // Start the followers first, because the leader connects to them.
  const others = await Promise.all([start(1), start(2)]);
  const servers = [await start(0), ...others];
  const usage = (): Promise<number[]> =>
    Promise.all(
      servers.map(async (server) => {
        server.send("usage");
        const [{ user, system }] = (await once(server, "message")) as [NodeJS.CpuUsage];
        return user + system;
      }),
    );
  const agent = new Agent({ keepAlive: true });
  await runLoad(agent, basePort, seconds);
  const before = [process.cpuUsage(), await usage()] as const;
  const latencies = await runLoad(agent, basePort, seconds);
  const { user, system } = process.cpuUsage(before[0]);
  const after = await usage();
  for (const server of servers) server.disconnect();
  agent.destroy();
  removeScratchDir(dir);
  const costs = [user + system, ...after.map((time, index) => time - (before[1][index] ?? 0))];
  const formatCost = (name: string, index: number): string =>
    `${name} ${round((costs[index] ?? 0) / latencies.length, 0)}`;
  const all = round(costs.reduce((sum, each) => sum + each, 0) / latencies.length, 0);
  const lines = [
    `one write at a time: median ${round(quantile(latencies, 0.5))} ms, ${Math.round(latencies.length / seconds)} per second`,
    `CPU time of one write: ${all} µs (${["client", ...SERVERS].map(formatCost).join(", ")})`,
  ];
  return { lines };
});

/** Makes one write after the other. @returns the time of each, ms */
async function runLoad(agent: Agent, port: number, seconds: number): Promise<number[]> {
  const latencies: number[] = [];
  const until = performance.now() + seconds * 1_000;
  for (let begun = performance.now(); begun < until; begun = performance.now()) {
    await new Promise<void>((resolve, reject) => {
      const headers = { "content-length": WRITE.length };
      const sent = request({ agent, port, host: "127.0.0.1", method: "POST", headers }, (response) => {
        response.resume().on("end", resolve);
      });
      sent.on("error", reject).end(WRITE);
    });
    latencies.push(performance.now() - begun);
  }
  return latencies;
}
