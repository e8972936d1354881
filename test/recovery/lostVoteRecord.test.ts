/** `cairn producers confirm-lost-record` on real files. */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import Database from "better-sqlite3";
import { describe, expect, test } from "vitest";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import type { EngineName } from "../../chain/genesis.ts";
import { makeGenesisBlock } from "../../chain/genesisBlock.ts";
import { makeJointSets } from "../../chain/producers/producerSets.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { decodeVoteRecord } from "../../consensus/engines/engineChange.ts";
import { createEngineAdapter } from "../../consensus/engines/engineAdapters.ts";
import { type VsrRecord, vsrRecordMessage } from "../../consensus/vsr/vsrVoteRecord.ts";
import { buildRecordAfterLoss } from "../../consensus/engines/lostVoteRecord.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { ChainDirectory } from "../../src/inspect/chainDirectory.ts";
import { toFailure } from "../../src/cli/error.ts";
import { confirmLostRecordCommand } from "../../src/cli/producers/lostVoteRecord.ts";
import { joinCommand } from "../../src/cli/founding/join.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";
import { DECISION_LOGS } from "../../src/directory/nodeDirectory.ts";
import { readGenesisFile, toGenesis } from "../../src/directory/genesisFile.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { findVoteRecordWarning } from "../../src/node/disk/restoreFromDisk.ts";
import { replaceLostVoteRecord } from "../../src/recovery/lostVoteRecord.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { crashedAfter } from "../storage/fixtures.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const root = scratchDirectory();
let made = 0;

function directory(engine: EngineName, producers: number): string {
  const dir = join(root, `net${made++}`);
  const plan = {
    name: "test",
    rules: RULES_VERSION,
    engine,
    followers: 0,
    basePort: BASE_PORT,
    hosts: ["127.0.0.1"],
    time: 1_700_000_000_000,
  };
  const network = createNetwork(dir, { ...plan, producers });
  if (!network.ok) throw new Error(network.error.messages.join("; "));
  return (network.value[1] as (typeof network.value)[0]).dir;
}

function edit(dir: string, sql: string): void {
  const database = new Database(join(dir, "chain.db"));
  database.prepare(sql).run();
  database.close();
}
const LOSE = "DELETE FROM record";
const DAMAGE = "UPDATE record SET bytes = x'0801'";

function recordOf(dir: string): ReturnType<ChainDirectory["readVoteRecord"]> {
  const chain = ChainDirectory.open(dir);
  try {
    return chain.readVoteRecord();
  } finally {
    chain.close();
  }
}

async function refusal(dir: string): Promise<string> {
  const done = await replaceLostVoteRecord(dir, true, 0);
  return done.ok ? "none" : done.error.code;
}

describe.each([
  ["raft", 3],
  ["bft", 4],
] as const)("A lost vote record under %s", (engine, producers) => {
  test.each([
    ["missing", LOSE],
    ["damaged", DAMAGE],
  ])("A vote record that is %s is replaced after --confirm, which is logged", async (verdict, sql) => {
    const dir = directory(engine, producers);
    edit(dir, sql);
    await expect(confirmLostRecordCommand(dir, {})).rejects.toMatchObject({
      kind: "invalid",
      message: expect.stringMatching(new RegExp(`${verdict}.*Nothing was done.*--confirm`)) as string,
    });
    expect(recordOf(dir)).toEqual({ verdict });
    expect(existsSync(join(dir, DECISION_LOGS.lostRecords))).toBe(false);

    expect(await confirmLostRecordCommand(dir, { confirm: true, json: true })).toBe(0);
    expect(recordOf(dir)).toMatchObject({ verdict: "ok", record: { engine, content: { view: 1, unknownUpTo: 0 } } });
    const [line, ...rest] = readFileSync(join(dir, DECISION_LOGS.lostRecords), "utf8").split("\n");
    expect(JSON.parse(line as string)).toMatchObject({ verdict, engine, unknownUpTo: 0 });
    expect(rest).toEqual([""]);
    // The new record counts as a whole one, so a second confirmation is refused.
    await expect(confirmLostRecordCommand(dir, { confirm: true })).rejects.toMatchObject({ kind: "refused" });
  });

  test("An outdated vote record is replaced by one with a higher view", async () => {
    const dir = directory(engine, producers);
    const decoded = decodeVoteRecord(kitOf(dir).createInitialRecord());
    if (!decoded.ok) throw new Error(decoded.error.detail);
    const old = { ...decoded.value.content, view: 7, outdated: true };
    edit(dir, LOSE);
    // Written with the checksum of the table.
    const { raftRecordMessage } = await import("../../consensus/raft/raftVoteRecord.ts");
    const { bftRecordMessage } = await import("../../consensus/bft/bftVoteRecord.ts");
    const { hashVoteRecord } = await import("../../src/storage/chain/chainChecksum.ts");
    const bytes = engine === "raft" ? raftRecordMessage.encode(old) : bftRecordMessage.encode(old as never);
    const database = new Database(join(dir, "chain.db"));
    database.prepare("INSERT INTO record (one, bytes, sha256) VALUES (1, ?, ?)").run(bytes, hashVoteRecord(bytes));
    database.close();
    expect((await replaceLostVoteRecord(dir, true, 0)).ok).toBe(true);
    expect(recordOf(dir)).toMatchObject({ record: { content: { view: 8, unknownUpTo: 7 } } });
    const { record } = recordOf(dir) as Extract<ReturnType<typeof recordOf>, { verdict: "ok" }>;
    expect(record.content.outdated).toBeUndefined();
  });
});

function kitOf(dir: string): ReturnType<typeof createEngineAdapter> {
  const file = readGenesisFile(join(dir, "genesis.json"));
  if (!file.ok) throw new Error(file.error.message);
  const genesis = toGenesis(file.value);
  return createEngineAdapter(genesis, makeGenesisBlock(genesis, createKvApplication()).block.id);
}

describe("A lost vote record under VSR", () => {
  test("Under VSR, a confirmed loss marks the new vote record as lost together with others, and is not confirmed twice", async () => {
    const dir = directory("vsr", 3);
    edit(dir, LOSE);
    expect(await confirmLostRecordCommand(dir, { confirm: true, json: true })).toBe(0);
    expect(recordOf(dir)).toMatchObject({
      verdict: "ok",
      record: { engine: "vsr", content: { lostWithOthers: true } },
    });
    expect(await refusal(dir)).toBe("RECORD_IS_WHOLE");
    const { record } = recordOf(dir) as Extract<ReturnType<typeof recordOf>, { verdict: "ok" }>;
    const bytes = vsrRecordMessage.encode(record.content as VsrRecord);
    expect(findVoteRecordWarning("vsr", "chain.db", bytes)?.message).toMatch(/others with it/);
  });
});

describe("A known key in a new directory", () => {
  const from = async (name: string, flags: object) => {
    const dir = directory("raft", 3);
    const made = join(root, name);
    copyKeyInto(root, relative(root, join(dir, "node.key")), name);
    await joinCommand(made, join(dir, "genesis.json"), { yes: true, json: true, ...flags });
    return recordOf(made).verdict;
  };
  test("A new directory with an existing key gets a first vote record only with --vote-record first", async () => {
    expect(await from("first", { voteRecord: "first" })).toBe("ok");
    expect(await from("lost", { voteRecord: "lost" })).toBe("missing");
  });
  test("A new directory with an existing key is refused without --vote-record", async () => {
    await expect(from("unsaid", {})).rejects.toThrow(/has a node run with this key.*--vote-record lost.*first/);
    expect(existsSync(join(root, "unsaid", "chain.db"))).toBe(false);
  });
});

test("A record that is damaged in chain.db is not lost if the journal has a newer one", async () => {
  const dir = directory("raft", 3);
  const chain = new Database(join(dir, "chain.db"));
  const record = chain.prepare("SELECT bytes FROM record").pluck().get() as Buffer;
  chain.close();
  const crashed = await crashedAfter(dir, [{ blocks: [], record }]);
  edit(crashed, DAMAGE);
  expect(await refusal(crashed)).toBe("RECORD_IS_WHOLE");
  rmSync(crashed, { recursive: true });
});

test.each([
  ["raft", 2],
  ["bft", 2],
  ["bft", 3],
] as const)(
  "Under %s, one of %i producers gets a new record, although a quorum needs it",
  async (engine, producers) => {
    const dir = directory(engine, producers);
    edit(dir, LOSE);
    expect(await replaceLostVoteRecord(dir, true, 0)).toMatchObject({ ok: true, value: { verdict: "missing" } });
  },
);

describe("confirm-lost-record refuses", () => {
  test("confirm-lost-record does not replace an intact vote record", async () => {
    expect(await refusal(directory("raft", 3))).toBe("RECORD_IS_WHOLE");
  });
  test("During a change of the engine, no new record is made if the others of one set cannot open a view alone", () => {
    const keys = ["1", "2", "3", "4"].map((digit) => digit.repeat(64));
    const set = (count: number) => makeConfiguration(keys.slice(0, count));
    const zero = { view: 0, height: 0, id: "0".repeat(64) };
    const left = { firstEngine: "raft", view: 3, head: zero, genesis: zero, old: undefined } as const;
    expect(buildRecordAfterLoss({ ...left, sets: makeJointSets(set(3), set(4), 5) }, false).ok).toBe(true);
    expect(buildRecordAfterLoss({ ...left, sets: makeJointSets(set(3), set(2), 5) }, false).ok).toBe(true);
    const underBft = { ...set(3), engine: "bft" } as const;
    expect(buildRecordAfterLoss({ ...left, sets: makeJointSets(set(3), underBft, 5) }, false)).toMatchObject({
      error: { code: "OTHERS_ARE_TOO_FEW", producers: 3 },
    });
  });
  test("confirm-lost-record refuses the directory of a running node", async () => {
    const dir = directory("raft", 3);
    edit(dir, LOSE);
    const lock = acquireLock(dir);
    expect(await confirmLostRecordCommand(dir, { confirm: true }).catch(toFailure)).toMatchObject({
      kind: "unavailable",
      message: expect.stringContaining("in use") as string,
    });
    lock.release();
    expect(recordOf(dir)).toEqual({ verdict: "missing" });
  });
});

describe("The warning of a start about the vote record", () => {
  const kit = kitOf(directory("raft", 3));
  const said = (found: Parameters<typeof findVoteRecordWarning>[2], engine: EngineName = "raft"): string | undefined =>
    findVoteRecordWarning(engine, "chain.db", found)?.message;

  test("A start with a lost vote record warns, and names the command that helps", () => {
    for (const verdict of ["missing", "damaged"] as const)
      expect(said(verdict)).toMatch(new RegExp(`is ${verdict}: .*recovering.*new key.*confirm-lost-record`));
    expect(said(new Uint8Array([255]))).toMatch(/not readable/);
    expect(said("missing", "vsr")).toMatch(
      /when the other producers have reported their state; if.*have lost their records too.*confirm-lost-record/,
    );
  });
  test("A start with an intact vote record gives no warning", () => {
    expect(said(kit.createInitialRecord())).toBeUndefined();
  });
});
