/**
 * `cairn bench tables`: times the requests with which the explorer opens a table and an entry's history, on a node with
 * a small state and on one with a large state. Requests alternate between the nodes, so a busy machine slows both
 * alike.
 */
import { Command } from "@commander-js/extra-typings";
import { CairnClient } from "../../src/client/index.ts";
import type { NodeProcess } from "../network/processes.ts";
import { withCluster } from "./cluster.ts";
import { quantile, round } from "./statistics.ts";
import { flag, type FlagsOf, integer } from "./flags.ts";
import { defineBenchmark, formatMarkdownTable } from "./runner.ts";
import { fetchAsOwner } from "../network/fetchAsOwner.ts";

const OWNERS = 4;
const LOTS = `
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

export default application("lots", {
  lots: collection<{ title: string; owner: string }, number>().index("owner", ({ owner }) => owner),
  prices: collection<number>().versioned(),
})
  .operation("fill", z.object({ from: z.int(), to: z.int() }), ({ from, to }, { lots }) => {
    for (let id = from; id < to; id++) lots.set(id, { title: "20 t of wheat", owner: "owner" + (id % ${OWNERS}) });
  })
  .operation("price", z.object({ cents: z.int() }), ({ cents }, { prices }) => prices.set("wheat", cents));
`;

/**
 * `SMALL` is the number of entries and versions in the small state, enough for full pages. `PAGE` is the rows per page.
 */
const SMALL = 500;
const PAGE = 20;
/** Entries that one transaction writes, and the transactions in flight. */
const FILL_BATCH_ENTRIES = 250;
const FILLS_IN_FLIGHT = 20;
const PRICES_IN_FLIGHT = 2_000;
const WARM_UP_ROUNDS = 20;

function makeCommand() {
  return new Command("bench tables")
    .description("Measures how fast a page of a table, and of an entry's history, opens in a small and a large state.")
    .option("--entries <n>", "entries of the large table", integer(SMALL, 10_000_000), 1_000_000)
    .option("--versions <n>", "versions of the entry with the long history", integer(SMALL, 1_000_000), 100_000)
    .option("--repeat <n>", "requests of each kind to each node", integer(1, 10_000), 200)
    .addOption(flag.basePort())
    .addHelpText("after", "\nExamples:\n  cairn bench tables\n  cairn bench tables --entries 10000 --versions 1000");
}

export const run = defineBenchmark(makeCommand, (flags) => {
  const plan = { engine: "raft", producers: 1, source: LOTS } as const;
  return withCluster({ ...plan, basePort: flags.basePort }, (small) =>
    withCluster({ ...plan, basePort: flags.basePort + 10 }, async (large) =>
      measureTableRequests(
        [
          await fillNodeWithEntries(small, SMALL, SMALL),
          await fillNodeWithEntries(large, flags.entries, flags.versions),
        ],
        flags,
      ),
    ),
  );
});

interface FilledNode {
  readonly url: string;
  /** Start and end of the period in which the entry's versions were written, ms since the epoch. */
  readonly from: number;
  readonly to: number;
}

async function fillNodeWithEntries({ url }: NodeProcess, entries: number, versions: number): Promise<FilledNode> {
  const app = new CairnClient(url).for("lots");
  const submit = async (count: number, inFlight: number, operationOf: (at: number) => object): Promise<void> => {
    for (let done = 0; done < count; done += inFlight) {
      const some = Array.from({ length: Math.min(inFlight, count - done) }, (_, at) => operationOf(done + at));
      await Promise.all(some.map((operation) => app.outcome(operation as never)));
    }
  };
  await submit(Math.ceil(entries / FILL_BATCH_ENTRIES), FILLS_IN_FLIGHT, (at) => ({
    fill: { from: at * FILL_BATCH_ENTRIES, to: Math.min(entries, (at + 1) * FILL_BATCH_ENTRIES) },
  }));
  await submit(PAGE, PAGE, (at) => ({ price: { cents: at } }));
  const from = Date.now();
  await submit(versions - PAGE, PRICES_IN_FLIGHT, (at) => ({ price: { cents: PAGE + at } }));
  const { count } = await app.history("prices", "wheat");
  if (count !== versions) throw new Error(`the entry has ${count} versions instead of ${versions}`);
  return { url, from, to: Date.now() };
}

const randomBetween = (from: number, to: number): number => Math.floor(from + Math.random() * (to - from));

/** The measured requests, as paths below `/v1/collections`. Each request returns a full page. */
const REQUESTS: Readonly<Record<string, (node: FilledNode) => string>> = {
  "table, first page": () => "lots?",
  "... descending": () => "lots?reverse=true",
  "... ordered by an index": () => "lots?index=owner&reverse=true",
  "... filtered by an index": () => `lots?index=owner&value="owner${randomBetween(0, OWNERS)}"`,
  "history, first page": () => 'prices/history?key="wheat"',
  "... as of a random time": ({ from, to }) => `prices/history?key="wheat"&time=${randomBetween(from, to)}`,
};

async function measureTableRequests(
  nodes: readonly FilledNode[],
  { entries, versions, repeat }: FlagsOf<typeof makeCommand>,
) {
  const rows: (string | number)[][] = [];
  for (const [name, pathOf] of Object.entries(REQUESTS)) {
    const times = nodes.map((): number[] => []);
    for (let turn = -WARM_UP_ROUNDS; turn < repeat; turn++)
      for (const [at, node] of nodes.entries()) {
        const ms = await measureRequestMs(`${node.url}/v1/collections/${pathOf(node)}&limit=${PAGE}`);
        if (turn >= 0) times[at]?.push(ms);
      }
    rows.push([name, ...times.map((each) => round(quantile(each, 0.5), 1))]);
  }
  const sizes = [`${SMALL} entries and versions`, `${entries} entries, ${versions} versions`];
  return { lines: [formatMarkdownTable([`median of ${repeat}, ms`, ...sizes], rows)] };
}

async function measureRequestMs(url: string): Promise<number> {
  const began = performance.now();
  const page = (await (await fetchAsOwner(url)).json()) as {
    readonly entries?: unknown[];
    readonly versions?: unknown[];
  };
  const ms = performance.now() - began;
  if ((page.entries ?? page.versions)?.length !== PAGE)
    throw new Error(`${url} has no full page: ${JSON.stringify(page)}`);
  return ms;
}
