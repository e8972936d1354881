/**
 * `cairn bench documents`: measures how a large private document affects a consortium's memory use and write latency.
 */
import { createHash, randomBytes } from "node:crypto";
import { appendFileSync, createReadStream } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Command } from "@commander-js/extra-typings";
import { CairnClient } from "../../../src/client/index.ts";
import { OrderWorkload } from "../../consortium/orderWorkload.ts";
import { type Consortium, withConsortium } from "../../consortium/consortium.ts";
import {
  getKeyPath,
  ORDERS_WITH_DOCUMENTS,
  startNodesWithDocumentStorage,
  submitWithAdminApproval,
} from "../../consortium/documents.ts";
import { CAIRN, type NodeProcess, poll, runProgram } from "../../network/processes.ts";
import { readResidentMegabytes } from "../../network/resourceUsage.ts";
import { quantile, round } from "../statistics.ts";
import { duration, flag, type FlagsOf, integer } from "../flags.ts";
import { defineBenchmark, formatMarkdownTable } from "../runner.ts";

const TIMEOUT_MS = 1_800_000;
const SAMPLE_EVERY_MS = 100;

interface Phase {
  readonly name: string;
  /** Latencies of the writes that were due in this phase, ms. */
  readonly latencies: number[];
  /** The largest resident memory of each node. */
  readonly megabytes: number[];
  seconds: number;
}

function makeCommand() {
  return new Command("bench documents")
    .description(
      "Sends a private document through a consortium beside steady writes, and measures their latency and the nodes' memory.",
    )
    .option("--megabytes <n>", "size of the document", integer(1, 1_000), 100)
    .option("--producers <n>", "number of producers", integer(2, 31), 4)
    .option("--writes <n>", "signed orders a second", integer(1, 500), 20)
    .option(
      "--warm-up <duration>",
      "time of writes that do not count; a bare number is seconds",
      duration("s", 0, 3_600),
      30,
    )
    .addOption(flag.seconds(30, "time of the writes alone"))
    .addOption(flag.basePort(27_800))
    .addHelpText("after", "\nExample:\n  cairn bench documents --megabytes 10 --writes 50");
}

export const run = defineBenchmark(makeCommand, async (flags) => {
  const { producers, basePort, megabytes, writes } = flags;
  const options = { producers, followers: 0, basePort, source: ORDERS_WITH_DOCUMENTS };
  const phases = await withConsortium(options, (consortium) => measureDocumentTransfer(consortium, flags));
  const [alone, ...beside] = phases as [Phase, ...Phase[]];
  const latenciesBeside = beside.flatMap(({ latencies }) => latencies);
  const [before, during] = [quantile(alone.latencies, 0.99), quantile(latenciesBeside, 0.99)];
  const growth = alone.megabytes.map((base, at) => Math.max(...beside.map((phase) => phase.megabytes[at]!)) - base);
  const lines = [
    `${megabytes} MB from the first to the second of ${producers} producers, beside ${writes} writes a second`,
    formatMarkdownTable(
      ["phase", "seconds", "writes", "p50 ms", "p99 ms", "most resident MB of each node"],
      phases.map(formatPhase),
    ),
    `\np99 of the writes: ${round(before, 1)} ms alone, ${round(during, 1)} ms beside the document (${round(during / before)} times)`,
    `growth of each node's memory: ${growth.join(" ")} MB`,
  ];
  return { lines };
});

function formatPhase({ name, seconds, latencies, megabytes }: Phase): (string | number)[] {
  const quantiles = [0.5, 0.99].map((share) => (latencies.length === 0 ? "" : round(quantile(latencies, share), 1)));
  return [name, round(seconds, 1), latencies.length, ...quantiles, megabytes.join(" ")];
}

async function measureDocumentTransfer(consortium: Consortium, flags: FlagsOf<typeof makeCommand>): Promise<Phase[]> {
  const [sender, recipient] = consortium.nodes as [NodeProcess, NodeProcess];
  const [sent, opened] = [join(sender.node.dir, "..", "sent"), join(recipient.node.dir, "..", "opened")];
  for (let left = flags.megabytes; left > 0; left--) appendFileSync(sent, randomBytes(1e6), { flush: left === 1 });
  await startNodesWithDocumentStorage(consortium, () => ["--log-level", "warn"]);
  const load = new FixedRateWriter(consortium.nodes, await OrderWorkload.register(consortium), flags.writes);
  await load.runPhase("warm-up", sleep(1_000 * flags.warmUp));
  await load.runPhase("writes alone", sleep(1_000 * flags.seconds));
  const reference = await load.runPhase(
    "upload",
    runLowPriorityCli(sender, "attach", sent, "--about", "bench", "--to", recipient.node.name),
  );
  const document = JSON.parse(reference) as { readonly id: string };
  const isHeld = async (): Promise<true | undefined> => {
    await sleep(2 * SAMPLE_EVERY_MS);
    return (await recipient.fetchStatus()).documents?.held === 2 || undefined;
  };
  await load.runPhase(
    "between nodes",
    submitWithAdminApproval(sender, { attach: { document } }).then(() => poll("the copy", TIMEOUT_MS, isHeld)),
  );
  await load.runPhase(
    "download",
    runLowPriorityCli(
      recipient,
      "open",
      document.id,
      "--identity",
      getKeyPath(recipient, "secret.agekey"),
      "--out",
      opened,
    ),
  );
  if ((await hashFile(sent)) !== (await hashFile(opened))) throw new Error("the opened document differs");
  return load.phases.slice(1);
}

/** Runs the CLI client at the lowest CPU priority, since a real client would encrypt on a separate machine. */
function runLowPriorityCli(member: NodeProcess, ...words: string[]): Promise<string> {
  const args = [CAIRN, "documents", ...words, "--key", getKeyPath(member, "ann.key"), "--url", member.url];
  const lowered = "data:text/javascript,import os from 'node:os'; os.setPriority(19)";
  return runProgram(process.execPath, ["--import", lowered, ...args], { withinMs: TIMEOUT_MS });
}

async function hashFile(file: string): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  return hash.digest("hex");
}

/**
 * Submits writes at a fixed rate, round-robin. Latency counts from a write's scheduled time, so stalls are included.
 */
class FixedRateWriter {
  readonly phases: Phase[] = [];
  readonly #nodes: readonly NodeProcess[];
  readonly #clients: readonly CairnClient[];
  readonly #workload: OrderWorkload;
  readonly #everyMs: number;

  constructor(nodes: readonly NodeProcess[], workload: OrderWorkload, rate: number) {
    this.#nodes = nodes;
    this.#clients = nodes.map(({ url }) => new CairnClient(url));
    this.#workload = workload;
    this.#everyMs = 1_000 / rate;
  }

  async runPhase<T>(name: string, work: Promise<T>): Promise<T> {
    const phase: Phase = { name, latencies: [], megabytes: [], seconds: 0 };
    this.phases.push(phase);
    process.stderr.write(`${name}\n`);
    const begun = performance.now();
    const ended = Promise.allSettled([work]).then(() => (phase.seconds = (performance.now() - begun) / 1_000));
    const writes: Promise<unknown>[] = [];
    const failures: unknown[] = [];
    for (let dueAt = begun, sampleAt = begun; phase.seconds === 0;) {
      writes.push(this.#write(writes.length, dueAt, phase).catch((error: unknown) => failures.push(error)));
      if (dueAt >= sampleAt) {
        sampleAt = dueAt + SAMPLE_EVERY_MS;
        for (const [at, { pid }] of this.#nodes.entries())
          phase.megabytes[at] = Math.max(phase.megabytes[at] ?? 0, readResidentMegabytes(pid));
      }
      dueAt += this.#everyMs;
      await sleep(Math.max(0, dueAt - performance.now()));
    }
    await Promise.all([ended, ...writes]);
    if (failures.length > 0) throw failures[0];
    return work;
  }

  async #write(turn: number, dueAt: number, { latencies }: Phase): Promise<void> {
    const outcome = await this.#clients[turn % this.#clients.length]!.submit(this.#workload.signOrder(), {
      timeoutMs: TIMEOUT_MS,
    });
    if (outcome.status !== "irreversible") throw new Error(`a write has failed: ${JSON.stringify(outcome)}`);
    latencies.push(performance.now() - dueAt);
  }
}
