/** Nodes that are killed, stopped, paused or away while the others go on. */
import { quantile } from "../../tools/bench/statistics.ts";
import { type NodeProcess, poll } from "../../tools/network/processes.ts";
import { BATCH, crashUnderLoad, type Load, type SoakOptions, type SoakReport } from "./underLoad.ts";

/** A paused node stands still for this long after the others have gone on, ms. Its links may be given up meanwhile. */
const PAUSE_MS = 2_000;
const READY_WITHIN_MS = 60_000;

export interface Blow {
  /** SIGKILL ends a node, SIGTERM stops it as planned, SIGSTOP lets it stand still for a while. */
  readonly signal: "SIGKILL" | "SIGTERM" | "SIGSTOP";
  /** True when every other victim is a producer that does not lead. */
  readonly others?: boolean;
}

/** Strikes the leader again and again, then kills all nodes at once. */
export function strikeLeaders(
  { signal, others = false }: Blow,
  { engine, producers, times, port, isLight, note }: SoakOptions,
): Promise<SoakReport> {
  // On a busy machine a consortium puts only one or two orders into a block.
  const batch = isLight && engine === "bft" ? 5 : BATCH;
  const size = { engine, producers, followers: 1, basePort: port, load: { isLight, batch } };
  return crashUnderLoad(size, async ({ network, load, figures }) => {
    const downtimesMs: number[] = [];
    for (let i = 0; i < times; i++) {
      const leader = await network.awaitLeader();
      const rest = network.nodes.filter(({ node }) => node.role === "producer" && node !== leader.node);
      const victim = (others && i % 2 === 1 ? rest[(i >> 1) % rest.length] : undefined) ?? leader;
      await load.someAcknowledged(5 * load.batch);
      if (signal === "SIGTERM") await load.acceptAt(victim);
      const downtimeMs = Math.round(await strike(victim, signal, load));
      downtimesMs.push(downtimeMs);
      const name = `${victim.node.name}${victim === leader ? ", the leader" : ""}`;
      note(`${signal} ${i + 1} of ${times}: ${name}, ${downtimeMs} ms to the next irreversible block`);
    }
    await load.someAcknowledged(5 * load.batch);
    note("kills all nodes at once");
    await network.stopAll("SIGKILL");
    await network.startAll();
    figures["strikes"] = downtimesMs.length;
    figures["median ms until the next irreversible block"] = quantile(downtimesMs, 0.5);
    figures["worst ms"] = Math.max(...downtimesMs);
  });
}

/** Returns the time from the blow to the next irreversible block elsewhere, ms. */
async function strike(victim: NodeProcess, signal: Blow["signal"], load: Load): Promise<number> {
  const at = performance.now();
  const ended = signal === "SIGSTOP" ? victim.signal(signal) : victim.stop(signal);
  const downtimeMs = (await load.nextAnswerSubmittedAfter(at)) - at;
  await ended;
  if (signal !== "SIGSTOP") await victim.start();
  else {
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    victim.signal("SIGCONT");
  }
  return downtimeMs;
}

/** Stops the nodes as planned and starts them again, one after the other, as an operator does for an upgrade. */
export function restartAll({ engine, producers, times, port, note }: SoakOptions): Promise<SoakReport> {
  return crashUnderLoad({ engine, producers, followers: 1, basePort: port }, async ({ network, load, figures }) => {
    figures["longest pause ms"] = await load.longestPauseMs(async () => {
      for (let i = 0; i < times; i++) await restartOneByOne(network.nodes, load, note);
    });
  });
}

/** Stops and starts each node once. The next one follows when the one before is ready. */
export async function restartOneByOne(
  nodes: readonly NodeProcess[],
  load: Load,
  note: SoakOptions["note"],
): Promise<void> {
  for (const node of nodes) {
    const { name } = node.node;
    // What a busy node does not accept is not asked for later.
    await load.acceptAt(node).catch((error: unknown) => note(`  ${name} accepted nothing: ${String(error)}`));
    const end = await node.stop("SIGTERM");
    if (end !== 0) throw new Error(`${name} ended with ${end}`);
    await node.start();
    await poll(`${name} is ready`, READY_WITHIN_MS, async () => {
      const answer = await fetch(`${node.url}/health/ready`).catch(() => undefined);
      return answer?.status === 200 || undefined;
    });
    await load.someAcknowledged(BATCH);
    note(`  ${name} was restarted`);
  }
}
