/** The time at which `cairn recover` begins a chain, and what becomes of the old chain's transactions then. */
import fs, { readFileSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { toHex, utf8 } from "../../base/bytes.ts";
import { computeTransactionId, encodeTransaction, prepareForSigning } from "../../chain/block/transaction.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { CairnClient } from "../../src/client/client.ts";
import { attachTransactionId } from "../../src/client/submit/transactionEncoding.ts";
import { readGenesisFile, toGenesis } from "../../src/directory/genesisFile.ts";
import { readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { writeTwoHistories } from "../../src/directory/twoHistoriesFile.ts";
import { startHttp } from "../../src/index.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { PredecessorChains } from "../../src/node/reads/predecessorTransactions.ts";
import { startNode } from "../../src/node/startNode.ts";
import { SILENT } from "../../src/system/logging.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";

const basePort = await reservePorts();
const root = scratchDirectory();
const YEAR_MS = 365 * 86_400_000;
const LIFETIME_MS = 60_000;
const cairn = (...words: string[]) => answerOf(words, root);

function readDirectory(dir: string) {
  const read = readNodeDirectory(join(root, dir), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  return read.value;
}

async function start(dir: string) {
  const onFatal = (error: Error): void => expect.fail(error.message);
  const node = await startNode({ ...readDirectory(dir), log: SILENT, onFatal });
  onTestFinished(() => node.stop());
  return node;
}

const toPut = (key: string, expiresAt: number) => ({
  payload: encodeKvPayload([{ kind: "put", key: utf8(key), value: utf8("value") }]),
  nonce: utf8(key.padEnd(16)),
  expiresAt,
});

interface OldChain {
  readonly producers?: number;
  readonly time: number;
  readonly blockIntervalMs: number;
  readonly isSigned?: boolean;
  readonly blocks?: number;
}

/** Makes a Raft chain whose node0 has blocks. @returns their transactions, which have the longest lifetime */
async function makeOldChain(name: string, { producers = 1, time, blockIntervalMs, isSigned, blocks = 2 }: OldChain) {
  const plan = { name, rules: RULES_VERSION, producers, followers: 0, basePort, hosts: ["127.0.0.1"], time };
  expect(createNetwork(join(root, name), { ...plan, engine: "raft" })).toMatchObject({ ok: true });
  const { dir, genesis, key } = readDirectory(`${name}/node0`);
  const keys = Array.from({ length: producers }, (_, index) => readDirectory(`${name}/node${index}`).key);
  const transactions: Uint8Array[] = [];
  const makeTransaction = (each: string, blockTime: number): Uint8Array => {
    const put = toPut(each, blockTime + LIFETIME_MS);
    const { digest, encode } = prepareForSigning(genesis.chainId, put, key.publicKey);
    transactions.push(isSigned ? encode(key.sign(digest)) : encodeTransaction(put));
    return transactions.at(-1)!;
  };
  const builder = await OfflineChainBuilder.open({ dir, genesis, keys, view: 1, blockIntervalMs, makeTransaction });
  await builder.commitBlocks(
    Array.from({ length: blocks }, () => builder.makeBlock(1)),
    true,
  );
  await builder.close();
  return transactions;
}

const recover = (name: string, ...flags: string[]) =>
  cairn("recover", `${name}/node0`, "--producer", "node0", "--out", `${name}/out`, ...flags);

test(
  "A recovered chain waits until the old chain's unsigned transactions have expired, and not for signed ones",
  { tags: ["release"] },
  async () => {
    // The old chains are an hour ahead, so that this machine's clock does not matter.
    const time = Date.now() + 3_600_000;
    const findStart = async (name: string, isSigned: boolean): Promise<number> => {
      await makeOldChain(name, { producers: 2, time, blockIntervalMs: 1, isSigned });
      const { out, err } = await recover(name, "--lost", "node1", "--confirm", "--json");
      expect(err).toContain("If the clock is right, add --reset-time");
      return JSON.parse(out).time;
    };
    expect(await findStart("unsigned", false)).toBe(time + 2 + LIFETIME_MS);
    expect(await findStart("signed", true)).toBe(time + 2);
  },
);

test("--reset-time is refused while the other producers can commit", async () => {
  await makeOldChain("three", { producers: 3, time: Date.now() + YEAR_MS, blockIntervalMs: 1 });
  expect(await recover("three", "--reset-time", "--confirm")).toMatchObject({
    status: 1,
    err: expect.stringContaining("2 of 3 producers could go on committing blocks"),
  });
  const stopped = await recover("three", "--reset-time", "--lost", "node1", "--lost", "node2");
  expect(stopped).toMatchObject({ status: 2, out: expect.stringContaining("its time goes back to this machine's") });
});

test("The old directory of a recovered chain confirms no more writes, until its operator gives up the new chain", async () => {
  await makeOldChain("left", { time: Date.now(), blockIntervalMs: YEAR_MS });
  const { chainId } = JSON.parse((await recover("left", "--reset-time", "--confirm", "--json")).out);
  expect(await cairn("doctor", "left/node0")).toMatchObject({ out: expect.stringContaining(`as chain ${chainId}`) });
  expect(await cairn("join", "left/node0", "left/out/genesis.json")).toMatchObject({
    status: 2,
    err: expect.stringContaining("of another chain; to join this chain with its key, copy only node.key"),
  });
  const old = await start("left/node0");
  expect(old.api.status().problems[0]).toMatchObject({
    facts: { reason: "CHAIN_RECOVERED" },
    action: expect.stringContaining("delete recoveries.jsonl"),
  });
  // Programs still need the old chain's blocks for their streams.
  const { config } = readDirectory("left/node0");
  const http = await startHttp(old.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  const keys: unknown[] = [];
  for await (const { key } of new CairnClient(http.url).watch("", { from: 1 })) if (keys.push(key) === 2) break;
  expect(keys).toEqual(["1.0", "2.0"]);
  await http.close();
  await old.stop();

  const file = join(root, "left/node0/recoveries.jsonl");
  const record = readFileSync(file);
  rmSync(file);
  const kept = await start("left/node0");
  await expect.poll(() => kept.api.status().irreversible.height).toBeGreaterThan(2);
  await kept.stop();
  // An old chain that has gone on, as it could under 0.6.0, keeps running.
  writeFileSync(file, record);
  const { api } = await start("left/node0");
  expect(api.status().problems).not.toContainEqual(expect.objectContaining({ code: "HALTED" }));
});

test("A recovery that cannot write its genesis leaves the old chain running, and can be repeated", async () => {
  await makeOldChain("full", { time: Date.now() + YEAR_MS, blockIntervalMs: 1 });
  const { renameSync } = fs;
  const rename = vi.spyOn(fs, "renameSync").mockImplementation((from, to) => {
    if (String(to).endsWith("genesis.json"))
      throw Object.assign(new Error("ENOSPC: no space left"), { code: "ENOSPC" });
    renameSync(from, to);
  });
  syncBuiltinESMExports();
  const failed = await recover("full", "--reset-time", "--confirm").finally(() => {
    rename.mockRestore();
    syncBuiltinESMExports();
  });
  expect(failed.status).not.toBe(0);
  expect((await cairn("doctor", "full/node0")).out).not.toContain("cairn recover has continued");
  expect(await recover("full", "--reset-time", "--confirm")).toMatchObject({ status: 0 });
});

test("The doctor and a recovery tell of the other history that a stopped producer has signed", async () => {
  await makeOldChain("forked", { time: Date.now() - LIFETIME_MS, blockIntervalMs: 1 });
  const [own, other] = [
    { height: 2, id: "a".repeat(64) },
    { height: 30, id: "b".repeat(64) },
  ];
  writeTwoHistories(join(root, "forked/node0"), { code: "SIGNED_TWO_HISTORIES", own, other, ownFrom: 2 }, []);
  expect(await cairn("doctor", "forked/node0")).toMatchObject({
    status: 1,
    out: expect.stringContaining("has signed two histories"),
  });
  expect((await recover("forked")).err).toContain(
    "lacks the other history that this producer has signed, which reaches at least block 30",
  );
});

test("--reset-time refuses to go without pruned transactions, and they are never said to be absent", async () => {
  const time = Date.now();
  await makeOldChain("pruned", { time, blockIntervalMs: YEAR_MS, blocks: 3 });
  deleteBlocks(join(root, "pruned/node0"), 2);
  expect(await recover("pruned", "--reset-time", "--confirm")).toMatchObject({
    status: 1,
    err: expect.stringContaining("add --risk-running-twice"),
  });
  expect(await recover("pruned", "--reset-time", "--confirm", "--risk-running-twice")).toMatchObject({ status: 0 });
  const out = join(root, "pruned/out");
  const chains = PredecessorChains.open(out, toGenesis(readGenesisFile(join(out, "genesis.json")).value), (why) =>
    expect.fail(why),
  );
  expect(chains?.absentFrom).toBeGreaterThan(time + YEAR_MS + LIFETIME_MS);
});

test("A pruned transaction is never said to be absent, although the chain has lowered its limit since", async () => {
  const [old] = await makeOldChain("lowered", { time: Date.now(), blockIntervalMs: 1, blocks: 3 });
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true, now: Date.now() + YEAR_MS });
  onTestFinished(() => void vi.useRealTimers());
  const node = await start("lowered/node0");
  const { config } = readDirectory("lowered/node0");
  const http = await startHttp(node.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  const lower = ["producers", "propose", "lowered/node0", "--limit", "expiryAheadMs=40000", "--yes"];
  expect(await cairn(...lower)).toMatchObject({ status: 0 });
  const { time } = node.api.status().irreversible;
  await http.close();
  await node.stop();
  vi.useRealTimers();
  deleteBlocks(join(root, "lowered/node0"), 2);
  expect(await recover("lowered", "--reset-time", "--confirm", "--risk-running-twice")).toMatchObject({ status: 0 });
  const out = join(root, "lowered/out");
  const genesis = toGenesis(readGenesisFile(join(out, "genesis.json")).value);
  const chains = PredecessorChains.open(out, genesis, (why) => expect.fail(why));
  expect([genesis.limits.expiryAheadMs, chains?.find(computeTransactionId(old!))]).toEqual([40_000, undefined]);
  expect(chains?.absentFrom).toBeGreaterThan(attachTransactionId(old!).expiresAt);
  expect(genesis.continues?.latestExpiry).toBeGreaterThanOrEqual(time + LIFETIME_MS);
});

test("A later recovery from a pruned node keeps the transactions from before a reset of the time", async () => {
  const [old] = await makeOldChain("twice", { time: Date.now() + YEAR_MS, blockIntervalMs: 1 });
  expect(await recover("twice", "--reset-time", "--confirm")).toMatchObject({ status: 0 });
  copyKeyInto(root, "twice/node0/node.key", "second/node0");
  const flags = ["twice/out/genesis.json", "--yes", "--vote-record", "first"];
  const ports = ["--listen", `127.0.0.1:${basePort}`, "--http", `127.0.0.1:${basePort + 1}`];
  expect(await cairn("join", "second/node0", ...flags, ...ports)).toMatchObject({ status: 0 });
  // A node may prune a block once all of its transactions have expired, so an hour passes between the writes.
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  for (const key of ["a", "b"]) {
    vi.setSystemTime(Date.now() + 3_600_000);
    const node = await start("second/node0");
    await expect.poll(() => node.api.status().irreversible.time).toBeGreaterThan(Date.now() - LIFETIME_MS);
    await node.api.submit([encodeTransaction(toPut(key, Date.now() + LIFETIME_MS / 2))], "irreversible", 60_000);
    await node.stop();
  }
  deleteBlocks(join(root, "second/node0"), 2);

  vi.useRealTimers();
  const [state, aside] = [join(root, "second/node0/genesis.state"), join(root, "second/aside")];
  fs.renameSync(state, aside);
  expect((await recover("second", "--reset-time")).err).toContain("Copy genesis.state from another node");
  fs.renameSync(aside, state);
  const recovered = await recover("second", "--reset-time", "--confirm", "--risk-running-twice");
  expect(recovered).toMatchObject({ status: 0, err: expect.not.stringContaining("Copy genesis.state") });
  const out = join(root, "second/out");
  const genesis = toGenesis(readGenesisFile(join(out, "genesis.json")).value);
  const chains = PredecessorChains.open(out, genesis, (why) => expect.fail(why));
  const { chainId } = readDirectory("twice/node0").genesis;
  expect(chains?.absentFrom).toBeGreaterThan(0);
  expect(chains?.find(computeTransactionId(old!))).toMatchObject({ chainId, place: { height: 1 } });
});

test("A chain that is a year ahead says so, and --reset-time brings it back without executing anything again", async () => {
  // The first block is from just now, so that its transaction has not expired. The second is from next year.
  const old = await makeOldChain("ahead", { time: Date.now() - YEAR_MS, blockIntervalMs: YEAR_MS });
  const remedy = expect.stringContaining("A chain that is ahead of the clocks");
  expect(await cairn("doctor", "ahead/node0")).toMatchObject({ status: 1, out: remedy });
  const ahead = await start("ahead/node0");
  await expect
    .poll(() => ahead.api.status().problems)
    .toContainEqual(expect.objectContaining({ code: "CHAIN_TIME_AHEAD", action: remedy }));
  await ahead.stop();

  expect(await recover("ahead", "--reset-time", "--confirm")).toMatchObject({ status: 0, err: "" });
  copyKeyInto(root, "ahead/node0/node.key", "new");
  const flags = ["--yes", "--vote-record", "first"];
  const ports = ["--listen", `127.0.0.1:${basePort}`, "--http", `127.0.0.1:${basePort + 1}`];
  expect(await cairn("join", "new", "ahead/out/genesis.json", ...flags, ...ports)).toMatchObject({
    status: 0,
  });
  const node = await start("new");
  const { api } = node;
  await expect.poll(() => api.status().irreversible.height).toBeGreaterThan(0);
  const { chainId } = readDirectory("ahead/node0").genesis;
  expect(
    await api.submit([...old, encodeTransaction(toPut("new", Date.now() + LIFETIME_MS))], "irreversible", 60_000),
  ).toMatchObject([
    { status: "inChain", chainId, place: { height: 1 } },
    { status: "inChain", chainId, place: { height: 2 } },
    { status: "irreversible" },
  ]);
  expect(api.read(utf8("2.0"), "irreversible")).toBeDefined();
  expect(api.status().irreversible.time).toBeLessThan(Date.now() + 1_000);
  expect(api.status().problems).not.toContainEqual(expect.objectContaining({ code: "CHAIN_TIME_AHEAD" }));

  // A node that is restored from a snapshot knows the old transactions, too, or its operator is warned.
  await node.stop();
  expect(await cairn("snapshot", "create", "new", "--out", "new.snapshot")).toMatchObject({ status: 0 });
  const restore = (dir: string, ...more: string[]) => cairn("snapshot", "restore", "new.snapshot", dir, ...more);
  expect(await restore("bare", "--trust-source", ...ports)).toMatchObject({
    status: 0,
    err: expect.stringContaining("copy genesis.state"),
  });
  const oldId = toHex(computeTransactionId(old[0]!));
  const bare = await start("bare");
  const { config } = readDirectory("bare");
  const http = await startHttp(bare.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  const { unrecordedBefore } = await new CairnClient(http.url).transaction(oldId);
  expect(unrecordedBefore).toBeGreaterThan(attachTransactionId(old[0]!).expiresAt);
  await http.close();
  await bare.stop();
  expect(await restore("restored", "--genesis", "ahead/out/genesis.json", ...ports)).toMatchObject({ status: 0 });
  const restored = await start("restored");
  expect(await restored.api.transaction(oldId)).toMatchObject({ chainId });
});

test("The preview announces the halt of the producer, and a rehearsal on a copy leaves it alone", async () => {
  await makeOldChain("drill", { producers: 2, time: Date.now() - 1_000_000, blockIntervalMs: 1_000 });
  expect((await recover("drill", "--lost", "node1")).out).toMatch(/the producer in drill.node0 halts .*\nto rehearse/);
  fs.cpSync(join(root, "drill"), join(root, "copy"), { recursive: true });
  expect(await recover("copy", "--lost", "node1", "--confirm")).toMatchObject({ status: 0 });
  expect(JSON.stringify((await start("drill/node0")).api.status())).not.toContain("HALTED");
});
