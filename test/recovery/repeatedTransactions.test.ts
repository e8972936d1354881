/** The answers of a recovered chain to a transaction that an earlier chain has executed, or may have. */
import { readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { toHex, utf8 } from "../../base/bytes.ts";
import {
  computeTransactionId,
  encodeTransaction,
  toAuthorSignatureClaim,
  type Transaction,
} from "../../chain/block/transaction.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { parseGenesis, toGenesis } from "../../src/directory/genesisFile.ts";
import { readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { writeTwoHistories } from "../../src/directory/twoHistoriesFile.ts";
import { startHttp } from "../../src/index.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { PredecessorChains } from "../../src/node/reads/predecessorTransactions.ts";
import { startNode } from "../../src/node/startNode.ts";
import { SILENT } from "../../src/system/logging.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const basePort = await reservePorts();
const root = scratchDirectory();
const HOUR_MS = 3_600_000;
const BLOCK = { height: 1, id: "a".repeat(64) };
const author = generateNodeKey();
const cairn = (...words: string[]) => answerOf(words, root);

function readDirectory(dir: string) {
  const read = readNodeDirectory(join(root, dir), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  return read.value;
}

const toPut = (name: string, expiresAt: number): Transaction => ({
  payload: encodeKvPayload([{ kind: "put", key: utf8(name), value: utf8("value") }]),
  nonce: utf8(name.padEnd(16)),
  expiresAt,
});

function sign(transaction: Transaction, chainId: string): Uint8Array {
  const blank = { ...transaction, author: author.publicKey, signature: new Uint8Array(64) };
  const { digest } = toAuthorSignatureClaim(chainId, encodeTransaction(blank), blank)!;
  return encodeTransaction({ ...blank, signature: author.sign(digest) });
}

/** Makes a chain whose first block has an unsigned and a signed transaction. Its second block is an hour ahead. */
async function makeOldChain(name: string, fields: Partial<Transaction> = {}) {
  const time = Date.now() - HOUR_MS;
  const plan = { name, rules: RULES_VERSION, producers: 1, followers: 0, basePort, hosts: ["127.0.0.1"], time };
  expect(createNetwork(join(root, name), { ...plan, engine: "raft" })).toMatchObject({ ok: true });
  const { dir, genesis, key } = readDirectory(`${name}/node0`);
  const puts: Transaction[] = [];
  const makeTransaction = (each: string, blockTime: number): Uint8Array => {
    const put = { ...toPut(each, blockTime + genesis.limits.expiryAheadMs), ...fields };
    return puts.push(put) === 1 ? encodeTransaction(put) : sign(put, genesis.chainId);
  };
  const options = { dir, genesis, keys: [key], view: 1, blockIntervalMs: HOUR_MS, makeTransaction };
  const builder = await OfflineChainBuilder.open(options);
  await builder.commitBlocks([builder.makeBlock(2), builder.makeBlock(1)], true);
  await builder.close();
  return { chainId: genesis.chainId, unsigned: puts[0]!, signed: puts[1]!, latest: puts[2]! };
}

const recover = (from: string, to: string, ...flags: string[]) =>
  cairn("recover", from, "--producer", "node0", "--out", `${to}-out`, "--confirm", ...flags);

/** Continues the chain of a directory in a new one, and starts its producer. */
async function startSuccessor(from: string, to: string, ...flags: string[]) {
  expect(await recover(from, to, ...flags)).toMatchObject({ status: 0 });
  copyKeyInto(root, `${from}/node.key`, to);
  const ports = ["--listen", `127.0.0.1:${basePort}`, "--http", `127.0.0.1:${basePort + 1}`];
  const joined = await cairn("join", to, `${to}-out/genesis.json`, "--yes", "--vote-record", "first", ...ports);
  expect(joined).toMatchObject({ status: 0 });
  return start(to);
}

async function start(dir: string) {
  const directory = readDirectory(dir);
  const node = await startNode({ ...directory, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const { http: settings, transactionBytes } = directory.config;
  const http = await startHttp(node.api, { ...settings, transactionBytes, log: SILENT });
  const stop = () => http.close().then(() => node.stop());
  onTestFinished(stop);
  await expect.poll(() => node.api.status().irreversible.height).toBeGreaterThan(0);
  const ask = async (path: string, init?: RequestInit) => {
    const answer = await fetchAsOwner(`${http.url}/v1/transactions${path}`, init);
    return { httpStatus: answer.status, ...(await answer.json()) };
  };
  return {
    chainId: directory.genesis.chainId,
    stop,
    post: (body: Uint8Array) =>
      ask("", { method: "POST", headers: { "content-type": "application/octet-stream" }, body }),
    lookUp: (bytes: Uint8Array) => ask(`/${toHex(computeTransactionId(bytes))}`),
  };
}

test("A call with an idempotency key that is signed again is left to its record, which has the first id", async () => {
  const { chainId, signed } = await makeOldChain("keyed", {
    payload: utf8('[{"pay":{}},{"cairn.idempotencyKey":"a"}]'),
  });
  const next = await startSuccessor("keyed/node0", "after keyed", "--reset-time");
  const copy = sign(signed, next.chainId);
  await next.post(copy);
  expect(await next.lookUp(copy)).toMatchObject({ httpStatus: 404 });
  expect(await next.lookUp(sign(signed, chainId))).toMatchObject({ httpStatus: 200, chainId });
});

test("A transaction that is signed again gets its first outcome, also after a second recovery", async () => {
  const { chainId, signed } = await makeOldChain("copies");
  const first = { chainId, height: 1, index: 1, receipt: { ok: true } };
  const second = await startSuccessor("copies/node0", "second", "--reset-time");
  for (const copy of [sign(signed, second.chainId), sign({ ...signed, isTextSigned: true }, second.chainId)]) {
    expect(await second.post(copy)).toMatchObject({ httpStatus: 409, error: { details: first } });
    expect(await second.lookUp(copy)).toMatchObject({ status: "irreversible", ...first });
  }
  const other = sign({ ...signed, nonce: new Uint8Array(16), expiresAt: Date.now() + 30_000 }, second.chainId);
  expect(await second.post(other)).toMatchObject({ httpStatus: 200, status: "irreversible" });
  await second.stop();

  // A single producer that has signed two histories recovers without a reset of the time.
  const twoHistories = { code: "SIGNED_TWO_HISTORIES", own: BLOCK, other: BLOCK, ownFrom: 1 } as const;
  writeTwoHistories(join(root, "second"), twoHistories, []);
  // Without the records of the first chain, the third would execute its last transaction again in an hour.
  renameSync(join(root, "second/genesis.state"), join(root, "aside"));
  expect(await recover("second", "third")).toMatchObject({
    status: 1,
    err: expect.stringContaining("--risk-running-twice"),
  });
  renameSync(join(root, "aside"), join(root, "second/genesis.state"));
  const third = await startSuccessor("second", "third");
  expect(await third.post(sign(signed, third.chainId))).toMatchObject({ httpStatus: 409, error: { details: first } });
  const { latestExpiry } = readDirectory("second").genesis.continues!;
  expect(readDirectory("third").genesis.continues).toMatchObject({ latestExpiry });
});

test("A node without genesis.state neither takes a transaction that may have run, nor calls it expired", async () => {
  const { unsigned, signed, latest } = await makeOldChain("bare");
  await (await startSuccessor("bare/node0", "without", "--reset-time")).stop();
  rmSync(join(root, "without/genesis.state"));
  const node = await start("without");
  const unknown = { httpStatus: 503, error: { code: "BUSY", message: expect.stringContaining("genesis.state") } };
  const copies = [signed, latest, toPut("expired", Date.now() - HOUR_MS)].map((each) => sign(each, node.chainId));
  for (const bytes of [encodeTransaction(unsigned), ...copies]) {
    expect(await node.post(bytes)).toMatchObject(unknown);
    expect((await node.lookUp(bytes)).error.details).toEqual({ unrecordedBefore: latest.expiresAt + 1 });
  }
  const later = encodeTransaction(toPut("later", latest.expiresAt + 1));
  expect(await node.post(later)).toMatchObject({ error: { code: "EXPIRES_TOO_LATE" } });
});

test("With the records of 0.8.0, which lack content ids, only a key or a later expiry lets a transaction in", async () => {
  const { unsigned, signed } = await makeOldChain("earlier");
  expect(await recover("earlier/node0", "earlier", "--reset-time")).toMatchObject({ status: 0 });
  const out = join(root, "earlier-out");
  const json = JSON.parse(readFileSync(join(out, "genesis.json"), "utf8"));
  delete json.continues.latestExpiry;
  const genesis = toGenesis(parseGenesis(json).value);
  const chains = PredecessorChains.open(out, genesis, (why) => expect.fail(why))!;
  expect(chains.findCopy(encodeTransaction(unsigned))).toMatchObject({ place: { height: 1, index: 0 } });
  const keyed = { ...signed, payload: utf8('[{"pay":{}},{"cairn.idempotencyKey":"order 7"}]') };
  const later = { ...signed, expiresAt: genesis.time + genesis.limits.expiryAheadMs + 1 };
  expect([signed, keyed, later].map((each) => chains.mayRunAgain(sign(each, genesis.chainId)))).toEqual([
    true,
    false,
    false,
  ]);
});
