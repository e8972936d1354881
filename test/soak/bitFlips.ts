/**
 * Changes one bit after the other in a copy of a chain, in every kind of thing that is stored. `cairn inspect verify`
 * has to name that thing, and where it is.
 */
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { toHex } from "../../base/bytes.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { type GenesisFile, parseGenesis } from "../../src/directory/genesisFile.ts";
import { decodePosition } from "../../src/storage/derived/indexEntries.ts";
import { StorageError } from "../../src/storage/types.ts";
import { makeScratchDir, removeScratchDir } from "../../src/inspect/scratchDirs.ts";
import { round } from "../../tools/bench/statistics.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";
import {
  type Fault,
  type FaultKind,
  formatFault,
  type VerificationReport,
} from "../../src/inspect/verificationReport.ts";
import { flipBit, type Flip, type Flipped } from "../fixtures/flip.ts";
import { type ChainShape, makeChain } from "../fixtures/makeChain.ts";
import { verifyDirectory } from "../../src/inspect/verifyDirectory.ts";

/** The fault that verification has to name. */
interface Named {
  /** `unopenable` means that the database is refused before any row is read. */
  readonly kind: FaultKind | "unopenable";
  readonly height?: number;
  /** True when the fault has to name the key of the changed state row. */
  readonly key?: true;
  readonly detail?: RegExp;
  /** Number of the changed entry of an index page. The fault has to name the place that the entry has now. */
  readonly entry?: number;
}

interface Case extends Flip {
  readonly file: "chain.db" | "state.db" | "index.db";
  readonly named: Named;
}

/** Heights of the chain under test. */
interface Stored {
  readonly irreversible: number;
  /** A block with a certificate, a tenth of the way up. */
  readonly certified: number;
  /** The highest reversible block. */
  readonly reversible: number | undefined;
  readonly hasEvidence: boolean;
}

/** Bit of a height that is flipped, so that the new height is above all others. */
const FAR = 28;
const away = (height: number): number => height ^ (1 << FAR);

/** Returns a case for each column that matters, of each table. */
function casesOf({ irreversible, certified: h, reversible: r, hasEvidence }: Stored): Case[] {
  const one = "one = 1";
  const at = `height = ${h}`;
  const middleOf = (name: string, key: string): string =>
    `${key} = (SELECT ${key} FROM ${name} LIMIT 1 OFFSET (SELECT count(*) / 2 FROM ${name}))`;
  const pages = middleOf("pages", "number");
  const rows: [Case["file"], Flip["table"], string, string, Named, number?][] = [
    ["chain.db", "meta", "key = 'chainId'", "value", { kind: "unopenable" }],
    ["chain.db", "record", one, "bytes", { kind: "vote record" }],
    ["chain.db", "record", one, "sha256", { kind: "vote record" }],
    ["chain.db", "blocks", at, "header", { kind: "header", height: h }],
    ["chain.db", "blocks", at, "signature", { kind: "signature", height: h }],
    ["chain.db", "blocks", at, "body", { kind: "body", height: h }],
    ["chain.db", "blocks", at, "id", { kind: "block id", height: h }],
    ["chain.db", "blocks", at, "parent", { kind: "block row", height: h }],
    ["chain.db", "blocks", at, "height", { kind: "block row", height: away(h) }, FAR],
    ["chain.db", "blocks", at, "crc", { kind: "block row", height: h, detail: /checksum/ }],
    ["chain.db", "chain", at, "block", { kind: "chain row", height: h }],
    ["chain.db", "chain", at, "height", { kind: "chain row", height: away(h) }, FAR],
    ["chain.db", "certificates", at, "certificate", { kind: "certificate", height: h }],
    ["chain.db", "certificates", at, "id", { kind: "certificate", height: h }],
    ["chain.db", "certificates", at, "height", { kind: "certificate", height: away(h) }, FAR],
    ["chain.db", "certificates", at, "crc", { kind: "certificate", height: h, detail: /checksum/ }],
    ["chain.db", "pointer", one, "height", { kind: "irreversible pointer", height: away(irreversible) }, FAR],
    ["chain.db", "pointer", one, "id", { kind: "irreversible pointer", height: irreversible }],
    ["chain.db", "pointer", one, "certificate", { kind: "irreversible pointer", height: irreversible }],
    ["chain.db", "pointer", one, "frontier", { kind: "frontier", height: irreversible }],
    ["chain.db", "pointer", one, "crc", { kind: "irreversible pointer", height: irreversible, detail: /checksum/ }],
    ["state.db", "meta", "key = 'chainId'", "value", { kind: "unopenable" }],
    ["state.db", "receipts", at, "receipts", { kind: "receipts", height: h }],
    ["state.db", "receipts", at, "height", { kind: "receipts", height: h, detail: /missing/ }, FAR],
    ["state.db", "state", middleOf("state", "key"), "value", { kind: "state row", height: irreversible, key: true }],
    ["state.db", "state", middleOf("state", "key"), "key", { kind: "state row", height: irreversible, key: true }],
    ["state.db", "applied", one, "height", { kind: "state" }, FAR],
    ["state.db", "applied", one, "id", { kind: "state", height: irreversible }],
    ["index.db", "meta", "key = 'chainId'", "value", { kind: "unopenable" }],
    ["index.db", "meta", "key = 'height'", "value", { kind: "index" }, FAR],
    ["index.db", "segments", "1", "segment", { kind: "database file", detail: /segment \d+ lacks page 0/ }, 12],
    ["index.db", "segments", "1", "entries", { kind: "index", detail: /number of entries/ }],
    ["index.db", "segments", "1", "fences", { kind: "index", detail: /fence/ }],
    ["index.db", "pages", pages, "number", { kind: "database file", detail: /segment \d+ lacks page/ }, 22],
    // The sixth entry: the second word of its id, then the last word of its place.
    ["index.db", "pages", pages, "entries", { kind: "index entry", entry: 5 }, 8 * (16 * 5 + 7)],
    ["index.db", "pages", pages, "entries", { kind: "index entry", entry: 5 }, 8 * (16 * 5 + 12)],
  ];
  if (r !== undefined) {
    const above = `height = ${r}`;
    rows.push(
      ["chain.db", "blocks", above, "header", { kind: "header", height: r }],
      ["chain.db", "blocks", above, "signature", { kind: "signature", height: r }],
      ["chain.db", "reversible", above, "height", { kind: "block row", height: away(r) }, FAR],
      ["chain.db", "reversible", above, "block", { kind: "block row", height: r }],
    );
  }
  if (hasEvidence) {
    const named = { kind: "evidence" } as const;
    for (const column of ["producer", "kind", "bytes"]) rows.push(["chain.db", "evidence", "1", column, named]);
    rows.push(["chain.db", "evidence", "1", "crc", { ...named, detail: /checksum/ }]);
  }
  return rows.map(([file, name, where, column, named, bit]) => ({
    file,
    table: name,
    where,
    column,
    named,
    ...(bit !== undefined && { bit }),
  }));
}

const LONG_CHAIN: Omit<ChainShape, "blocks"> = {
  transactionsPerBlock: 100,
  valueBytes: 180,
  blocksPerCertificate: 20,
  reversible: 2,
  signed: false,
};

export interface FlipResult {
  /** File, table and column, as `chain.db blocks.header`. */
  readonly changed: string;
  /** The fault in the words of `cairn inspect verify`. */
  readonly told: string;
  readonly kind: string;
  readonly height: number | undefined;
  readonly isExact: boolean;
  readonly seconds: number;
}

export interface FlipsReport {
  /** The unchanged chain. */
  readonly before: VerificationReport;
  readonly seconds: number;
  readonly results: readonly FlipResult[];
  /** The copy after all bits were changed back. */
  readonly after: VerificationReport;
}

/** Flips bits in a copy of `dir`, one at a time, and verifies the copy each time. */
export async function runBitFlips(dir: string, note: (result: FlipResult) => void): Promise<FlipsReport> {
  const root = makeScratchDir("cairn-bit-flips-");
  const copy = join(root, "copy");
  try {
    cpSync(dir, copy, { recursive: true });
    const genesis = genesisOf(copy);
    const verify = (): Promise<VerificationReport> =>
      verifyDirectory(copy, genesis, createKvApplication(), () => undefined);
    const began = performance.now();
    const before = await verify();
    const seconds = (performance.now() - began) / 1000;
    const results: FlipResult[] = [];
    for (const each of casesOf(storedIn(copy))) {
      const result = await runOne(copy, each, verify);
      results.push(result);
      note(result);
    }
    return { before, seconds, results, after: await verify() };
  } finally {
    removeScratchDir(root);
  }
}

async function runOne(dir: string, each: Case, verify: () => Promise<VerificationReport>): Promise<FlipResult> {
  const flipped = write(dir, each.file, (database) => flipBit(database, each));
  const began = performance.now();
  const fault = await faultOf(verify);
  const seconds = (performance.now() - began) / 1000;
  write(dir, each.file, (database) => flipped.undo(database));
  const { kind = "nothing", height } = fault ?? {};
  const row = each.table === "meta" ? ` where ${each.where}` : "";
  const changed = `${each.file} ${each.table}.${each.column}${row}`;
  const told =
    fault === undefined ? "nothing is wrong" : fault.kind === "unopenable" ? fault.detail : formatFault(fault as Fault);
  return { changed, told, kind, height, isExact: isNamed(fault, each.named, flipped), seconds };
}

type Told = Omit<Fault, "kind"> & { readonly kind: Named["kind"] };

async function faultOf(verify: () => Promise<VerificationReport>): Promise<Told | undefined> {
  try {
    return (await verify()).fault;
  } catch (error) {
    if (error instanceof StorageError) return { kind: "unopenable", detail: error.message };
    throw error;
  }
}

function isNamed(fault: Told | undefined, named: Named, { before, after }: Flipped): boolean {
  if (fault === undefined || fault.kind !== named.kind) return false;
  if (named.entry !== undefined) {
    const words = new Uint32Array(Uint8Array.from(after["entries"] as Buffer).buffer);
    const place = decodePosition(words, named.entry);
    return fault.height === place.height && fault.index === place.index;
  }
  if (fault.height !== named.height) return false;
  if (named.detail !== undefined && !named.detail.test(fault.detail)) return false;
  if (named.key === undefined) return true;
  // One row is missing, and one is too many. Verification names the first of them.
  const keys = [before, after].map((row) => toHex(row["key"] as Buffer)).sort();
  return fault.key === keys[0];
}

function write<T>(dir: string, file: string, work: (database: Database.Database) => T): T {
  const database = new Database(join(dir, file));
  try {
    return work(database);
  } finally {
    database.close();
  }
}

function storedIn(dir: string): Stored {
  return write(dir, "chain.db", (database) => {
    const number = (sql: string): number | null => database.prepare<[], number | null>(sql).pluck().get() ?? null;
    const irreversible = number("SELECT height FROM pointer");
    const certified = number(`SELECT min(height) FROM certificates WHERE height >= ${(irreversible ?? 0) / 10}`);
    if (irreversible === null || certified === null) throw new Error(`${dir}: nothing is irreversible there`);
    return {
      irreversible,
      certified,
      reversible: number("SELECT max(height) FROM reversible") ?? undefined,
      hasEvidence: number("SELECT count(*) FROM evidence") !== 0,
    };
  });
}

function genesisOf(dir: string): GenesisFile {
  const parsed = parseGenesis(JSON.parse(readFileSync(join(dir, "genesis.json"), "utf8")));
  if (!parsed.ok) throw new Error(parsed.error.message);
  return parsed.value;
}

/** Flips bits in a copy of `dir`, or of a new chain of so many transactions. */
export async function flipBits({ engine, transactions, dir, note }: SoakOptions): Promise<SoakReport> {
  const root = makeScratchDir("cairn-bit-flips-chain-");
  try {
    const chain = dir === "" ? join(root, "chain") : dir;
    if (dir === "") {
      const blocks = Math.ceil(transactions / LONG_CHAIN.transactionsPerBlock);
      await makeChain(chain, { ...LONG_CHAIN, blocks, engine: engine === "bft" ? "bft" : "raft" });
      note("the chain is made");
    }
    const { before, seconds, results, after } = await runBitFlips(chain, ({ told, isExact, changed }) =>
      note(`${isExact ? "exact" : "WRONG"}  ${changed}: ${told}`),
    );
    const wrong = results.filter((each) => !each.isExact);
    const faults = wrong.map(({ changed, told }) => `a changed bit of ${changed} is told as: ${told}`);
    if (!before.ok) faults.push("the chain does not verify as it is");
    if (!after.ok) faults.push("the chain does not verify when all bits are changed back");
    const { blocks, transactions: checked } = before;
    return { figures: { blocks, transactions: checked, "verified in s": round(seconds, 1) }, faults };
  } finally {
    removeScratchDir(root);
  }
}
