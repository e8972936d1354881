/** A follower returns by a snapshot. Its only peer is a pruned follower, behind which the only producer runs. */
import { appendFileSync, cpSync, existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { writeNodeKey } from "../../src/directory/keys.ts";
import type { NodeApi } from "../../src/node/apiTypes.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { decodeStoredBlock } from "../../src/storage/chain/storedBlocks.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { ALL_KEYS, makeChain } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts } from "../fixtures/resources.ts";
import { chainOf } from "../node/filledNode.ts";
import { at, followerOn, reached, running, signSnapshot, start, startJoining, stop } from "./nodes.ts";

const BLOCKS = 40;
/** The returning followers have the blocks up to this height, and the other nodes have only the later ones. */
const HELD = 6;

/** Makes a node on a chain's databases that dials only the given peers. */
async function makeNode(chain: string, name: string, listen: string, peers: string[]): Promise<void> {
  await followerOn(chain, name, `--listen ${listen}`);
  const p2p = `listen = "${listen}"\npeers = ${JSON.stringify(peers)}\noutboundPeers = 0`;
  writeFileSync(at(name, "config.toml"), `[p2p]\n${p2p}\n`);
}

beforeAll(async () => {
  const shape = {
    transactionsPerBlock: 2,
    blocksPerCertificate: 2,
    blockIntervalMs: 15_000,
    valueBytes: 4,
    signed: false,
    reversible: 0,
    firstProducers: 1,
    firstPort: await reservePorts(),
  };
  await makeChain(at("chain"), { ...shape, blocks: BLOCKS });
  await makeChain(at("early"), { ...shape, blocks: HELD });
  // The producer has made these blocks, lost its disk, and begun `chain` after a later start.
  await makeChain(at("forgotten"), { ...shape, blocks: HELD, blockIntervalMs: 100 });
  const chain = ChainReader.open(at("chain"));
  const { height, view, time } = decodeStoredBlock("", chain.readBlockAt(1)!).header;
  chain.close();
  await signSnapshot("chain", BLOCKS, [0]);
  deleteBlocks(at("chain"), HELD + 1);
  const restarts = { chainId: chainOf(at("chain")).chainId, blocks: [{ height, view, time }] };
  writeFileSync(at("restart-blocks.json"), JSON.stringify(restarts));
});
afterEach(() => stop(...running.keys()));

/** Starts a producer, its pruned follower, and behind that a follower that has the blocks of a chain. */
async function returnWith(chain: string, name: string): Promise<NodeApi> {
  const [producer, peer] = [`${name}-producer`, `${name}-peer`];
  // The producer does not listen at its address in the genesis, so only the peer finds it.
  const [producerAddress, peerAddress] = [await reserveAddress(), await reserveAddress()];
  await makeNode("chain", producer, producerAddress, []);
  rmSync(at(producer, "node.key"));
  writeNodeKey(at(producer, "node.key"), ALL_KEYS[0]!);
  cpSync(at("restart-blocks.json"), at(producer, "restart-blocks.json"));
  await makeNode("chain", peer, peerAddress, [producerAddress]);
  // The peer neither copies the returning follower's blocks nor, without new snapshots, prunes further ones.
  appendFileSync(at(peer, "config.toml"), `[storage]\nkeepBlocks = ${BLOCKS - HELD}\nsnapshotSeconds = 0\n`);
  await makeNode(chain, name, "127.0.0.1:0", [peerAddress]);
  await start(producer);
  const { api } = await start(peer);
  await vi.waitUntil(() => api.notReadyBecause() === undefined, 60_000);
  expect(api.status().firstHeight).toBe(HELD + 1);
  await startJoining(name);
  return running.get(name)!.api;
}

test("A follower keeps its own blocks, which no other node has, and is ready", async () => {
  const api = await returnWith("early", "same");
  await reached("same", BLOCKS);
  await vi.waitUntil(() => readdirSync(at("same", "archive")).length === 0, 60_000);
  expect(api.status()).toMatchObject({ firstHeight: 0, firstReceiptHeight: 0, peers: 1 });
  expect(running.get("same-peer")!.api.status().firstHeight).toBe(HELD + 1);
  await vi.waitUntil(() => api.notReadyBecause() === undefined, 60_000);
});

test("A follower of a history that the producer has forgotten halts, and keeps its databases", async () => {
  const api = await returnWith("forgotten", "other");
  const hasHalted = (): boolean => api.status().problems.some(({ code }) => code === "HALTED");
  await vi.waitUntil(() => hasHalted() || api.status().irreversible.height > HELD, 60_000);
  expect(api.notReadyBecause()).toContain("FINALITY_CONFLICT");
  expect(api.status()).toMatchObject({ irreversible: { height: HELD }, peers: 1 });
  expect(existsSync(at("other", "archive"))).toBe(false);
});

test("A follower that has halted for a conflict takes no snapshot after a restart, when no producer reports", async () => {
  const hasEnded = (): boolean => {
    const { problems, irreversible } = running.get("again")!.api.status();
    return problems.some(({ code }) => code === "HALTED") || irreversible.height > HELD;
  };
  await returnWith("forgotten", "again");
  await vi.waitUntil(hasEnded, 60_000);
  await stop("again", "again-peer", "again-producer");
  await start("again-peer");
  await startJoining("again");
  await vi.waitUntil(hasEnded, 60_000);
  const { api } = running.get("again")!;
  expect(api.status().irreversible.height).toBe(HELD);
  expect(api.notReadyBecause()).toContain("FINALITY_CONFLICT");
});
