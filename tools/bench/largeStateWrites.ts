/**
 * `cairn bench state`: measures the cost of a write to a state that is larger than its database's cache. Random keys
 * are written in batches, as by a node under load, through the node's own database thread.
 */
import { statSync } from "node:fs";
import { Command } from "@commander-js/extra-typings";
import { FLUSH_TRANSACTIONS } from "../../consensus/replica/stateFlusher.ts";
import { DerivedStore } from "../../src/storage/derived/derivedStore.ts";
import { getStateDbPath } from "../../src/storage/derived/stateDatabase.ts";
import { readIoBytes } from "../network/resourceUsage.ts";
import { round } from "./statistics.ts";
import { type FlagsOf, integer, integers } from "./flags.ts";
import { defineBenchmark, formatRowsAsMarkdown, withScratchDir } from "./runner.ts";
import { COLLECTION, fillState, makeStateKey } from "./fillState.ts";

interface Row {
  readonly keys: number;
  readonly megabytes: number;
  /** CPU time of a write, µs. */
  readonly writeUs: number;
  /** Bytes that go to the disk for each write. Undefined when the system does not report it. */
  readonly writtenBytes: number | undefined;
  /** CPU time of reading a random key, µs. */
  readonly readUs: number;
}

const CHAIN_ID = "00".repeat(32);
const READS = 50_000;

function makeCommand() {
  return new Command("bench state")
    .description("Measures what a write to a random key costs, by the number of keys in the state.")
    .option("--keys <list>", "numbers of keys, separated by commas", integers(1, 100_000_000), [10_000, 1_000_000])
    .option("--bytes <n>", "size of each value in bytes", integer(1, 1_000_000), 200)
    .option("--runs <n>", `runs of ${FLUSH_TRANSACTIONS} writes that are measured`, integer(1, 10_000), 40)
    .option("--changes", "note the keys that change, as nodes do for applications with collections")
    .option("--json", "print the report as JSON")
    .addHelpText("after", "\nExample:\n  cairn bench state --keys 10000,100000,1000000,10000000");
}

type Flags = FlagsOf<typeof makeCommand>;

export const run = defineBenchmark(makeCommand, async (flags) => {
  const rows: Row[] = [];
  for (const keys of flags.keys) rows.push(await withScratchDir((dir) => measureRandomWrites(dir, keys, flags)));
  const table = formatRowsAsMarkdown(rows, {
    keys: (row) => row.keys,
    "state.db, MB": (row) => row.megabytes,
    "a write, µs of CPU time": (row) => row.writeUs,
    "bytes to the disk": (row) => row.writtenBytes,
    "a read, µs": (row) => row.readUs,
  });
  return { json: { ...flags, rows }, isCompact: true, lines: [table] };
});

async function measureRandomWrites(dir: string, keys: number, { bytes, runs, changes }: Flags): Promise<Row> {
  fillState(dir, CHAIN_ID, keys, bytes);
  const megabytes = round(statSync(getStateDbPath(dir)).size / 1e6, 0);
  let failure: Error | undefined;
  let wake = (): void => undefined;
  const store = await DerivedStore.open(
    dir,
    { onStateApplied: () => wake(), onError: (error) => ((failure = error), wake()) },
    { chainId: CHAIN_ID, index: false, ...(changes && { collections: [COLLECTION] }) },
  );
  let height = 0;
  const write = async (count: number): Promise<void> => {
    for (const end = height + count; height < end;) {
      const applied = new Promise<void>((resolve) => (wake = resolve));
      store.apply({ height: ++height, id: CHAIN_ID, changes: makeRandomChanges(keys, bytes), blocks: [] });
      await applied;
      if (failure !== undefined) throw failure;
    }
  };
  try {
    await write(Math.ceil(runs / 4));
    const [used, written] = [process.cpuUsage(), readIoBytes(process.pid, "write_bytes")];
    await write(runs);
    const [afterUse, afterWriting] = [process.cpuUsage(used), readIoBytes(process.pid, "write_bytes")];
    const making = process.cpuUsage();
    for (let i = 0; i < runs; i++) makeRandomChanges(keys, bytes);
    const spent = toCpuMicroseconds(afterUse) - toCpuMicroseconds(process.cpuUsage(making));
    const reading = process.cpuUsage();
    for (let i = 0; i < READS; i++) store.get(makeStateKey(Math.floor(Math.random() * keys)));
    const writes = runs * FLUSH_TRANSACTIONS;
    return {
      keys,
      megabytes,
      writeUs: round(spent / writes, 1),
      writtenBytes:
        written === undefined || afterWriting === undefined ? undefined : round((afterWriting - written) / writes, 0),
      readUs: round(toCpuMicroseconds(process.cpuUsage(reading)) / READS, 1),
    };
  } finally {
    await store.close();
  }
}

/** Returns new values for random keys, sorted by key, as a node flushes a batch of blocks to the database. */
function makeRandomChanges(keys: number, bytes: number): { readonly key: Uint8Array; readonly value: Uint8Array }[] {
  const drawn = Uint32Array.from({ length: FLUSH_TRANSACTIONS }, () => Math.floor(Math.random() * keys)).sort();
  const value = Buffer.alloc(bytes, Math.floor(Math.random() * 256));
  return Array.from(new Set(drawn), (index) => ({ key: makeStateKey(index), value }));
}

function toCpuMicroseconds({ user, system }: NodeJS.CpuUsage): number {
  return user + system;
}
