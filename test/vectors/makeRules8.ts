/**
 * This script wrote rules8.json.gz and its results, with the build of 0.6.0. They are final, because chains depend on these
 * results. Do not write them again: new rules get files of their own.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { CAIRN, runProgram } from "../../tools/network/processes.ts";
import { OtherChain } from "../accounts/chains/otherChain.ts";
import { HEAD } from "../runtime/isolation/guests.ts";
import { linkPackage } from "../stored/makeApplication.ts";
import { getResultsFile, KINDS, replaySample, SAMPLE_FILE } from "./rules8.ts";

const SOURCE = `${HEAD}import { repeating } from "cairn-ledger/application";
import { accounts } from "cairn-ledger/accounts/v2";
import { acceptEntry, acceptEvents, chainProof, chains } from "cairn-ledger/chains/v1";
const first = application("odd", { rows: collection<{ cents: number; note?: string }>(), texts: collection<string>().versioned() })
  .use(accounts({ adminApprovals: 1 }))
  .use(chains())
  .operation("entry", chainProof, (input, state) => acceptEntry(state, input, "nets"))
  .operation("events", chainProof, (input, state) => acceptEvents(state, input, "closed"))
  .operation("write", any, (row, { rows }) => rows.set("a", row))
  .operation("read", any, (field, { rows }) => rows.get("a")[field] ?? null)
  .operation("fill", any, (length, { texts }) => texts.set("a", "x".repeat(length)))
  .operation("tick", any, repeating((after) => after + 60_000), (_, __, { scheduledFor }) => scheduledFor)
  .operation("begin", any, (agoMs, _, { schedule, time }) => schedule("tick", time - agoMs, "tick", {}));
export default first.nextVersion(
  { rows: collection<{ note?: string; isOld?: true; currency: string }>() },
  { rows: ({ cents, note, ...row }) => ({ ...row, isOld: true, currency: "EUR" }) },
);
`;

async function pack(...flags: readonly string[]): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), "cairn-vector-"));
  try {
    linkPackage(dir, join(CAIRN, "..", ".."));
    writeFileSync(join(dir, "package.json"), '{"type":"module"}');
    writeFileSync(join(dir, "odd.ts"), SOURCE);
    await runProgram(process.execPath, [CAIRN, "pack", "./odd.ts", "--out", "odd.cairn", ...flags], { cwd: dir });
    return readFileSync(join(dir, "odd.cairn"), "utf8");
  } finally {
    rmSync(dir, { recursive: true });
  }
}

const [NORTH, SOUTH] = ["aa".repeat(32), "bb".repeat(32)];
const organisations = {
  north: { title: "North", admins: { a: NORTH } },
  south: { title: "South", admins: { a: SOUTH } },
};
const [chain, pair] = ["pair", new OtherChain()];
const sample = {
  packed: { isolated: await pack(), trusted: await pack("--trusted") },
  initialState: { organisations },
  calls: [
    {
      author: SOUTH,
      operation: { registerChain: { chain, genesis: pair.genesis, members: ["north", "south"] } } as object,
    },
  ],
};
assert(sample.packed.trusted.includes("cairn-optional-fields.json"));

const request: unknown = JSON.parse(/"request":([^,}]+)/.exec(replaySample(sample, "trusted"))![1]!);
const may = { entry: { chain, proof: pair.proveEntry("may", 5) } };
const forger = Object.assign(new OtherChain(), { chooseSigners: ([own]: readonly string[]) => [own!, own!] });
const operations = [
  { approve: { request } },
  may,
  may,
  { entry: { chain, proof: forger.proveEntry("june", 6) } },
  { events: { chain, proof: pair.proveTransaction("a", { ok: true, events: [{ closed: 1 }, { paid: 2 }] }) } },
  { followChain: { chain, changes: [pair.change([0, 2])] } },
  { entry: { chain, proof: pair.proveEntry("june", 7) } },
  // The repeating call runs once for the five minutes before it was scheduled.
  { begin: 300_000 },
  // Inherited code may omit and read the optional fields, but no others.
  { write: { currency: "EUR" } },
  { write: {} },
  { read: "note" },
  { read: "cents" },
  // The largest value of a collection fits into its history. Trusted code lacks the steps to make it.
  { fill: 1024 * 1024 - 2 },
  { fill: 1 },
];
sample.calls.push(...operations.map((operation) => ({ author: NORTH, operation })));
writeFileSync(SAMPLE_FILE, gzipSync(JSON.stringify(sample), { level: 9 }));
for (const kind of KINDS) writeFileSync(getResultsFile(kind), replaySample(sample, kind));
