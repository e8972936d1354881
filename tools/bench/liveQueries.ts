/**
 * `cairn bench live`: one node serves many visitors, each a client with one live query, during steady writes. The
 * visitors run in this process, so on a small machine their CPU use adds to the measured delays.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Command } from "@commander-js/extra-typings";
import { CairnClient } from "../../src/client/index.ts";
import { type NodeProcess, poll } from "../network/processes.ts";
import { readResourceUsage } from "../network/resourceUsage.ts";
import { withCluster } from "./cluster.ts";
import { round } from "./statistics.ts";
import { flag, type FlagsOf, integer } from "./flags.ts";
import { defineBenchmark, formatRowsAsMarkdown, type Report } from "./runner.ts";

/** Benchmark application. Each row stores the submission time of its last write, from which delays are computed. */
const BOARD = `
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

export default application("board", { rows: collection<number, number>() })
  .operation("set", z.object({ id: z.int(), at: z.number() }), ({ id, at }, state) => void state.rows.set(id, at))
  .query("row", z.object({ id: z.int() }), ({ id }, state) => state.rows.get(id) ?? 0);
`;

interface Board {
  readonly name: "board";
  readonly types: {
    readonly parts: object;
    readonly operations: { readonly set: { readonly input: { id: number; at: number } } };
    readonly queries: { readonly row: { readonly input: { id: number }; readonly result: number } };
  };
}

const TICK_MS = 5;
const WARM_UP_SECONDS = 3;
const TIMEOUT_MS = 120_000;
/** Number of visitors that connect at the same time. */
const VISITOR_BATCH_SIZE = 50;

function makeCommand() {
  return new Command("bench live")
    .description(
      "Measures the delay of live queries, and their cost for one node, beside steady writes.\n" +
        "The exit status is 1 if a visitor gets an error, or ends with an old answer.",
    )
    .option("--visitors <n>", "number of clients, each with one live query", integer(1, 20_000), 2_000)
    .option(
      "--rows <n>",
      "number of different queries; each write changes the answer of one",
      integer(1, 20_000),
      2_000,
    )
    .option("--writes <n>", "writes per second", integer(1, 10_000), 200)
    .addOption(flag.seconds(20))
    .addOption(flag.basePort())
    .addHelpText("after", "\nExamples:\n  cairn bench live --visitors 200 --seconds 5\n  cairn bench live --rows 1");
}

type Flags = FlagsOf<typeof makeCommand>;

export const run = defineBenchmark(makeCommand, (flags) => {
  return withCluster({ engine: "raft", producers: 1, basePort: flags.basePort, source: BOARD }, (node) =>
    measureLiveQueries(node, flags),
  );
});

async function measureLiveQueries(node: NodeProcess, flags: Flags): Promise<Report> {
  const { visitors, rows, seconds } = flags;
  const writer = new CairnClient(node.url).for<Board>("board");
  await writeAtFixedRate(node, writer, { ...flags, seconds: Math.min(seconds, WARM_UP_SECONDS) });
  const alone = await writeAtFixedRate(node, writer, flags);

  const stop = new AbortController();
  const shown = new Map<number, number>();
  const delays: number[] = [];
  let [errors, polls] = [0, 0];
  const counting: typeof fetch = (url, init) => (
    (polls += Number((url as string).includes("/v1/query/"))),
    fetch(url, init)
  );
  try {
    for (let visitor = 0; visitor < visitors; visitor++) {
      const show = (at: number): void => {
        if (shown.has(visitor)) delays.push(Date.now() - at);
        shown.set(visitor, at);
      };
      const { live } = new CairnClient(node.url, { platform: { fetch: counting } }).for<Board>("board");
      live.row({ id: visitor % rows }, show, { onError: () => errors++, signal: stop.signal });
      if (visitor % VISITOR_BATCH_SIZE === VISITOR_BATCH_SIZE - 1) await sleep(VISITOR_BATCH_SIZE);
    }
    await poll("the first answers", TIMEOUT_MS, async () => shown.size === visitors || undefined);
    polls = 0;
    const beside = await writeAtFixedRate(node, writer, flags);
    const newest: number[] = [];
    for (let id = 0; id < Math.min(rows, visitors); id++) newest.push(await writer.query.row({ id }));
    const outdated = (): number => [...shown].filter(([visitor, at]) => at !== newest[visitor % rows]).length;
    await poll("the last answers", 10_000, async () => outdated() === 0 || undefined).catch(() => undefined);
    delays.sort((a, b) => a - b);
    const delayAt = (share: number): string => `${delays[Math.floor(share * (delays.length - 1))] ?? "-"} ms`;
    const lines = [
      formatRowsAsMarkdown([alone, beside], {
        visitors: (row) => (row === alone ? 0 : visitors),
        "writes/s": (row) => row.rate,
        "node's CPU, % of a core": (row) => row.processorPercent,
        "node's most memory, MB": (row) => row.megabytes,
      }),
      "",
      `${delays.length} updates, from the submission: median ${delayAt(0.5)}, 99% ${delayAt(0.99)}, longest ${delayAt(1)}`,
      `${errors} errors, ${polls} polls, ${outdated()} visitors with an old answer at the end`,
    ];
    return { lines, status: errors + outdated() === 0 ? 0 : 1 };
  } finally {
    stop.abort();
  }
}

/** Writes at a steady rate, however long each write takes. */
async function writeAtFixedRate(
  node: NodeProcess,
  writer: { readonly submit: { set(input: { id: number; at: number }): Promise<unknown> } },
  { writes, seconds, rows }: Flags,
) {
  const [began, before] = [performance.now(), readResourceUsage(node)];
  const all: Promise<unknown>[] = [];
  for (; all.length < writes * seconds; await sleep(TICK_MS)) {
    const due = Math.min(writes * seconds, (writes * (performance.now() - began)) / 1_000);
    while (all.length < due) {
      const write = writer.submit.set({ id: Math.floor(Math.random() * rows), at: Date.now() });
      write.catch(() => undefined); // `Promise.all` below throws the error.
      all.push(write);
    }
  }
  await Promise.all(all);
  const [taken, after] = [(performance.now() - began) / 1_000, readResourceUsage(node)];
  return {
    rate: round(all.length / taken, 0),
    processorPercent: round((100 * (after.processorSeconds - before.processorSeconds)) / taken, 0),
    megabytes: after.mostResidentMegabytes,
  };
}
