/** Cost for a light client of following a chain whose producers have changed often (docs/design/proofs.md). */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { certificateMessage } from "../../../consensus/certificate.ts";
import { ackMessage } from "../../../consensus/messages/leading.ts";
import { makeProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { makeHeadProof } from "../../../consensus/proofs/proofs.ts";
import { LightNode } from "../../../src/client/light/proofFetcher.ts";
import { TrustAnchor } from "../../../src/client/light/trustAnchor.ts";
import { trustedGenesis } from "../../../src/client/light/trustedGenesis.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { makeGenesisBlock } from "../../../chain/genesisBlock.ts";
import { createKvApplication } from "../../../src/kv/kv.ts";
import { parseGenesis, toGenesis } from "../../../src/directory/genesisFile.ts";
import { ChainReader } from "../../../src/storage/chain/chainReader.ts";
import { makeBlockLog } from "../../../src/storage/chain/storedBlocks.ts";
import { checkSaved, LightClient } from "../../../src/client/light/index.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { deleteBlocks } from "../../fixtures/deleteBlocks.ts";
import { type Forgery, ServedChain } from "../../fixtures/byzantineServer.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const CHANGES = 50;
const URL_OF_IT = "http://node";
const root = scratchDirectory();

/**
 * Four of six keys every four blocks, in an order that is always new, since a set that returns would prove a head by
 * itself.
 */
const ORDERS = [0, 1, 2, 3, 4, 5].flatMap((a) =>
  [0, 1, 2, 3, 4, 5].flatMap((b) =>
    [0, 1, 2, 3, 4, 5]
      .flatMap((c) => [0, 1, 2, 3, 4, 5].map((d) => [a, b, c, d]))
      .filter((set) => new Set(set).size === 4),
  ),
);
const changes = Array.from({ length: CHANGES }, (_, i) => ({
  height: 3 + 4 * i,
  producers: ORDERS[5 * i + 1] as number[],
}));

/** Proofs of the first change above each height, as nodes send them. */
function shownToNodes(dir: string, engine: "raft" | "bft") {
  const reader = ChainReader.open(dir);
  const genesis = makeGenesisBlock(toGenesis(chainGenesis(engine)), createKvApplication()).block;
  const log = makeBlockLog(reader, genesis, (error) => {
    throw error;
  });
  const shown = Array.from({ length: 4 * CHANGES }, (_, height) => log.findChangeProof(height));
  reader.close();
  return shown;
}

describe.each(["raft", "bft"] as const)(`${CHANGES} changes of four producers, %s`, (engine) => {
  it("A light client follows many producer changes from the genesis with three requests and less than 100 kB, and stores two proofs", async () => {
    const dir = join(root, engine);
    const blocks = 4 * CHANGES + 4;
    const shape = { ...SMALL_CHAIN, engine, blocks, transactionsPerBlock: 1, blocksPerCertificate: 2, reversible: 0 };
    await makeChain(dir, { ...shape, changes });
    const chain = new ServedChain(dir, chainGenesis(engine));
    const asked: string[] = [];
    let bytes = 0;
    let newest = blocks;
    const fetch = async (url: string): Promise<Response> => {
      const response = await chain.fetch(undefined, chain.proofsUpTo(newest))(url);
      asked.push(new URL(url).pathname);
      bytes += (await response.clone().arrayBuffer()).byteLength;
      return response;
    };
    const open = (state?: unknown): Promise<LightClient> =>
      LightClient.open(chainGenesis(engine).value, [URL_OF_IT], { platform: { fetch }, ...(state ? { state } : {}) });

    const light = await open();
    expect((await light.sync()).head.height).toBe(blocks);
    expect(light.genesis.changes?.length).toBe(CHANGES);
    expect(asked).toEqual(["/v1/proofs/head", "/v1/proofs/producers", "/v1/proofs/producers"]);
    expect(bytes).toBeLessThan(100_000);
    expect(JSON.stringify(light.state).length).toBeLessThan(bytes);

    const follower = await open();
    for (newest = 4; newest <= blocks; newest += 4) await follower.sync();
    expect(follower.head).toEqual(light.head);
    expect(follower.state?.producers?.map(({ changes: each }) => each.length)).toEqual([32, CHANGES - 32]);
    expect((await open(JSON.parse(JSON.stringify(follower.state)))).head).toEqual(light.head);
    chain.close();

    // A node that has deleted nearly all blocks sends the same proofs, also to nodes that are far behind.
    const before = shownToNodes(dir, engine);
    deleteBlocks(dir, blocks - 9);
    expect(shownToNodes(dir, engine)).toEqual(before);
    expect(before[0]?.height).toBeLessThan(10);
    const left = new ServedChain(dir, chainGenesis(engine));
    const platform = { fetch: left.fetch() };
    const young = await LightClient.open(chainGenesis(engine).value, [URL_OF_IT], { platform });
    await young.sync();
    expect([young.head, young.genesis.changes]).toEqual([light.head, light.genesis.changes]);
    expect((await young.block(blocks - 9)).id).toBe(left.viewAt(blocks - 9)?.block.id);
    left.close();
  });
});

it("Producers who left and returned prove the head and earlier blocks to a client that knows no change", async () => {
  const dir = join(root, "again");
  const back = [
    { height: 3, producers: [0, 1, 2, 3, 4] },
    { height: 7, producers: [0, 1, 2] },
    { height: 15, producers: [0, 1, 5] },
  ];
  const shape = { ...SMALL_CHAIN, blocks: 20, transactionsPerBlock: 1, blocksPerCertificate: 2, reversible: 0 };
  await makeChain(dir, { ...shape, changes: back });
  const chain = new ServedChain(dir, chainGenesis());
  const young = chain.fetch(undefined, chain.proofsUpTo(12));
  const light = await LightClient.open(chainGenesis().value, [URL_OF_IT], { platform: { fetch: young } });
  expect((await light.sync()).head.height).toBe(12);
  expect(light.genesis.changes).toBeUndefined();
  expect((await light.block(6)).id).toBe(chain.viewAt(6)?.block.id);
  expect((await light.sync()).nodes).toEqual([{ url: URL_OF_IT, height: 12, verdict: "current" }]);

  // A node that leaves out the two sets in between does not make another one look like a Byzantine node.
  const leavesOut: Forgery = (path, served) => {
    const body = served.body as { readonly changes: readonly unknown[] };
    return path.startsWith("/v1/proofs/producers?above=0")
      ? { ...served, body: { ...body, changes: body.changes.slice(2) } }
      : served;
  };
  const told = await LightClient.open(chainGenesis().value, [URL_OF_IT], {
    platform: { fetch: chain.fetch(leavesOut) },
  });
  expect((await told.sync()).head.height).toBe(20);
  expect(told.genesis.changes?.map(({ height }) => height)).toEqual([15]);
  const behind = chain.fetch(undefined, chain.proofsUpTo(6));
  const fetch = (url: string): Promise<Response> => (url.startsWith(URL_OF_IT) ? chain.fetch() : behind)(url);
  const options = { platform: { fetch }, state: told.state };
  const later = await LightClient.open(chainGenesis().value, [URL_OF_IT, "http://behind"], options);
  expect((await later.sync()).nodes.map(({ verdict, height }) => [verdict, height])).toEqual([
    ["current", 20],
    ["behind", 6],
  ]);
  chain.close();
});

/** A chain whose only producer changes the version in every second block, and a node that serves its proofs. */
function serveChanges(count, changesAPage, onPage = () => undefined) {
  const key = generateNodeKey();
  const value = chainGenesis().value;
  const file = parseGenesis({ ...value, producers: [{ ...value.producers[0], key: key.publicKey }] }).value;
  const genesis = toGenesis(file);
  const { chainId } = genesis;
  const first = makeGenesisBlock(genesis, createKvApplication()).block.header;
  const setAfter = (i) => (i === 0 ? genesis.configuration : makeConfiguration([key.publicKey], { application: i }));
  const certify = (i) => {
    const [height, next] = [2 * i + 2, setAfter(i + 1)];
    const named = { height, view: 1, configuration: setAfter(i).hash, nextConfiguration: next.hash };
    const headerBytes = headerMessage.encode({ ...first, ...named });
    const ack = ackMessage.encode({ view: 1, height, id: sha256Hex(headerBytes) });
    const acks = [
      { signer: key.publicKey, position: 0, signature: key.sign(computeSigningDigest("ack", chainId, ack)) },
    ];
    const certificate = certificateMessage.encode({ view: 1, path: [headerBytes], acks });
    return { chainId, height, headerBytes, next, historyPath: [], certificate };
  };
  const last = certify(count);
  const head = makeHeadProof({ ...last, from: last.height, fromHeaderBytes: last.headerBytes, consistencyPath: [] });
  const fetch = async (url) => {
    if (url.includes("/head")) return Response.json(head);
    onPage();
    const above = Number(new URL(url).searchParams.get("above"));
    const page = Array.from({ length: Math.min(changesAPage, count - above / 2) }, (_, i) => certify(above / 2 + i));
    return Response.json(makeProducersProof(chainId, above, page));
  };
  const ask = (now) =>
    new LightNode(URL_OF_IT, { platform: { fetch, now } }, 10_000).fetchBlock(
      last.height,
      new TrustAnchor(trustedGenesis(file.value)),
    );
  return { genesis: file.value, ask };
}

it(
  "A client follows 10,000 changes, and the genesis is enough to check what it saves",
  { tags: ["release"] },
  async () => {
    const { genesis, ask } = serveChanges(10_000, 32);
    const { proof, trust } = await ask(() => 0);
    expect(await checkSaved({ ...proof, producers: trust.proofs }, genesis)).toMatchObject({ changes: 10_000 });
  },
);

it("A client gives up a node that drips its changes", async () => {
  let now = 0;
  const { why } = await serveChanges(100, 1, () => (now += 9_000)).ask(() => now);
  expect([why, now]).toEqual([expect.stringContaining("too slowly"), 36_000]);
});
