/** A node that joined by a snapshot knows the chain before it. The producers have changed often there. */
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { compareBytes, toBinaryString, utf8 } from "../../base/bytes.ts";
import { sha256 } from "../../base/hash.ts";
import type { Header } from "../../chain/block/header.ts";
import { makeInitialSetsHistory } from "../../chain/producers/producerSets.ts";
import { signedRootMessage } from "../../consensus/snapshotProof.ts";
import { LightClient } from "../../src/client/light/index.ts";
import { verifyNode } from "../inspect/verifyNode.ts";
import { encodeBlocks, buildDatabasesFromSnapshot } from "../../src/snapshot/buildDatabases.ts";
import { makeSnapshot } from "../../src/snapshot/makeSnapshot.ts";
import { StateVerifier } from "../../src/snapshot/stateVerifier.ts";
import { StoredSnapshot } from "../../src/storage/storedSnapshot.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { CHAIN_WRITER_SETTINGS, getChainDbPath } from "../../src/storage/chain/chainSchema.ts";
import { openWriter } from "../../src/storage/connection.ts";
import { STATE_FORMAT, getStateDbPath } from "../../src/storage/derived/stateDatabase.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { naiveStateHash } from "../fixtures/naiveTree.ts";
import { ServedChain } from "../fixtures/byzantineServer.ts";
import { chainOf } from "../node/filledNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const BLOCKS = 400;
const root = scratchDirectory();
const whole = join(root, "whole");
/** The last one is under way. */
const heights = [3, 17, 150, 260, 300, 399];
const changes = heights.map((height, i) => ({ height, producers: [0, 1, 2, 3, 4, 5].filter((at) => at !== i) }));

beforeAll(async () => {
  const shape = { ...SMALL_CHAIN, blocks: BLOCKS, transactionsPerBlock: 1, blocksPerCertificate: 2, reversible: 0 };
  await makeChain(whole, { ...shape, changes });
});

let made = 0;
/** @param height of a block that may not be the newest: then the state is not its own */
function make(dir: string, height = BLOCKS, before?: string) {
  const state = openWriter(getStateDbPath(dir), STATE_FORMAT.writer);
  state.exec(`UPDATE applied SET height = ${height}`);
  state.close();
  const file = join(root, `${made++}.snapshot`);
  return { file, snapshot: makeSnapshot({ ...chainOf(dir), expiryAheadMs: 20_000, dir, height, file, before })! };
}

function join_(file: string, from = whole): string {
  const dir = join(root, `joined${made++}`);
  mkdirSync(dir);
  copyFileSync(join(from, "genesis.json"), join(dir, "genesis.json"));
  const snapshot = StoredSnapshot.open(file);
  const { root: signedRoot, hashes, firstHeight } = snapshot;
  const parts = `${file}.parts`;
  writeFileSync(parts, Buffer.concat([...snapshot.readParts()]));
  snapshot.close();
  const chain = ChainReader.open(from);
  const blocks = `${file}.blocks`;
  writeFileSync(blocks, encodeBlocks(chain.readRange(firstHeight, signedRoot.height)));
  chain.close();
  const proof = signedRootMessage.encode({ root: signedRoot, signatures: [] });
  const { chainId, genesis } = chainOf(from);
  expect(buildDatabasesFromSnapshot({ dir, chainId, genesis, parts, blocks, proof, hashes }, () => true)).toBe(true);
  return dir;
}

it("a node that joined, or deleted blocks, makes the same snapshots as one that has all blocks", () => {
  const { file, snapshot } = make(whole);
  expect(make(join_(file)).snapshot).toEqual(snapshot);
  for (const firstKept of [4, 18, 152, 190]) {
    const dir = join(root, `from${firstKept}`);
    cpSync(whole, dir, { recursive: true });
    deleteBlocks(dir, firstKept);
    expect(make(dir).snapshot).toEqual(snapshot);
  }
});

it("a snapshot that continues an earlier one is the same as one that is made anew", () => {
  const { snapshot } = make(whole);
  for (const height of [10, 155, 290, 399]) {
    const earlier = make(whole, height).file;
    expect(make(whole, BLOCKS, earlier).snapshot).toEqual(snapshot);
  }
});

it("a node that joined shows light clients the way from the genesis", async () => {
  const dir = join_(make(whole).file);
  // The node hears of the newest certificate as soon as it has a link.
  const chain = openWriter(getChainDbPath(dir), CHAIN_WRITER_SETTINGS);
  chain.prepare("ATTACH ? AS whole").run(getChainDbPath(whole));
  chain.exec(`INSERT INTO certificates SELECT * FROM whole.certificates WHERE height = ${BLOCKS}`);
  chain.close();
  const served = new ServedChain(dir, chainGenesis());
  const all = new ServedChain(whole, chainGenesis());
  const sync = async (chain: ServedChain): Promise<LightClient> => {
    const light = await LightClient.open(chainGenesis().value, ["http://node"], { platform: { fetch: chain.fetch() } });
    await light.sync();
    return light;
  };
  const [light, other] = [await sync(served), await sync(all)];
  expect([light.head, light.genesis.changes]).toEqual([other.head, other.genesis.changes]);
  expect(light.genesis.changes?.length).toBeGreaterThan(3);
  served.close();
  all.close();
});

it("a state that is not the header's is refused since version 3 of the rules, whoever has signed it", async () => {
  const shape = { ...SMALL_CHAIN, reversible: 0, blocks: 16 };
  for (const rulesVersion of [2, 3]) {
    const dir = join(root, `rules${rulesVersion}`);
    await makeChain(dir, { ...shape, rules: 1, changes: [{ height: 5, producers: [0, 1, 2], rulesVersion }] });
    join_(make(dir, 16).file, dir);
    const state = openWriter(getStateDbPath(dir), STATE_FORMAT.writer);
    state.exec("UPDATE state SET value = CAST(value || 'x' AS BLOB) WHERE key = (SELECT max(key) FROM state)");
    state.close();
    const { file } = make(dir, 16);
    if (rulesVersion === 2) join_(file, dir);
    else expect(() => join_(file, dir)).toThrow("false state of block 16");
    deleteBlocks(dir, 3);
    const verified = await verifyNode(dir);
    expect(JSON.stringify(verified).includes("its state is not the one")).toBe(rulesVersion === 3);
  }
});

it("a state of many entries has the root that the header would have", () => {
  const entries = Array.from({ length: 30_000 }, (_, i) => ({ key: sha256(utf8(`${i}`)), value: utf8(`${i}`) }));
  const sorted = entries.toSorted((a, b) => compareBytes(a.key, b.key));
  const all = new Map(sorted.map(({ key, value }) => [toBinaryString(key), value]));
  const { genesis } = chainOf(whole);
  const versions = { rules: 3, application: 1 };
  const check = new StateVerifier({ versions }, () => makeInitialSetsHistory(genesis.configuration), 1);
  for (let at = 0; at < sorted.length; at += 2_500) check.add(sorted.slice(at, at + 2_500));
  const header = { configuration: genesis.configuration.hash } as Header;
  expect(check.matchesHeader({ ...header, stateHash: naiveStateHash(all) })).toBe(true);
  expect(check.matchesHeader({ ...header, stateHash: naiveStateHash(new Map([...all].slice(1))) })).toBe(false);
});
