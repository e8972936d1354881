/** Snapshots of a chain with two minutes of blocks, each half a second after the other. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { zstdCompressSync } from "node:zlib";
import { beforeAll, describe, expect, it } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { installSnapshot } from "../../src/snapshot/installSnapshot.ts";
import { withLengthPrefix } from "../../src/system/messageStream.ts";
import { readSnapshot, writeSnapshot } from "../../src/snapshot/snapshotFile.ts";
import { takeSnapshot } from "../../src/snapshot/takeSnapshot.ts";
import { verifyNode } from "../inspect/verifyNode.ts";
import { readFirstHeight } from "../../src/inspect/lastGoodBlock.ts";
import { packChainWrite, unpackChainWrite } from "../../src/storage/chain/chainWritePacking.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { CHAIN_WRITER_SETTINGS, getChainDbPath } from "../../src/storage/chain/chainSchema.ts";
import { ChainTables } from "../../src/storage/chain/chainTables.ts";
import { openWriter } from "../../src/storage/connection.ts";
import { fillNode, startIn } from "../node/filledNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { STORED_SNAPSHOTS } from "../stored/make.ts";

const BLOCKS = 240;
const root = scratchDirectory();
const source = join(root, "source");
const kv = createKvApplication();
let snapshot: Uint8Array;
const uncompressed = readFileSync(STORED_SNAPSHOTS[3]);

beforeAll(async () => {
  await fillNode(source, BLOCKS);
  snapshot = await buffer(writeSnapshot(takeSnapshot(source)));
});

async function* inPieces(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += 1_000) yield bytes.subarray(at, at + 1_000);
}

let made = 0;
async function install(bytes: Uint8Array) {
  const dir = join(root, `node${made++}`);
  const settings = { "p2p.listen": "127.0.0.1:0", "http.listen": "127.0.0.1:0" };
  const node = { key: generateNodeKey(), settings };
  const options = { node, resolveApplication: () => kv, onProgress: () => undefined };
  return { dir, result: await installSnapshot(dir, readSnapshot(inPieces(bytes)), options) };
}

it("A snapshot has the state, and the blocks whose transactions have not expired", async () => {
  const { dir, result } = await install(snapshot);
  // Blocks of the last 60 s, and one before them.
  expect(result).toMatchObject({ ok: true, value: { entries: 3 * BLOCKS + 1, blocks: 122, trustsProducers: false } });
  expect(readFirstHeight(dir)).toBe(BLOCKS - 121);
  expect(await verifyNode(dir)).toMatchObject({ ok: true, stateHeight: BLOCKS, blocks: 122 });
});

it("A node continues from a snapshot, and says which old transactions it cannot know", async () => {
  const { dir } = await install(snapshot);
  const node = await startIn(dir);
  try {
    expect(node.api.status()).toMatchObject({ head: { height: BLOCKS }, irreversible: { height: BLOCKS } });
    expect(node.api.read(utf8("first"), "irreversible")).toBeDefined();
    expect([node.api.firstHeight(), node.api.block("5")]).toEqual([BLOCKS - 121, undefined]);
    expect(node.api.block(String(BLOCKS - 1))).toMatchObject({ receipts: [expect.anything(), {}, {}] });
    // The transaction may be in a block that is missing here, so the node must not say that it never came.
    expect(await node.api.transaction("ab".repeat(32))).toMatchObject({ status: "unknown" });
  } finally {
    await node.stop();
  }
});

it("A snapshot has the newest certificate of its node, also if that is of a lower block", async () => {
  const dir = join(root, "uncertified");
  cpSync(source, dir, { recursive: true });
  const connection = openWriter(getChainDbPath(dir), CHAIN_WRITER_SETTINGS);
  const chain = ChainReader.open(dir);
  const irreversible = { ...chain.readMeta().irreversible!, certificate: new Uint8Array(0) };
  const before = chain.findCertificate(1)!;
  chain.close();
  expect(before.height).toBe(BLOCKS - 5);
  const tables = new ChainTables(connection);
  connection.transaction(() => {
    tables.write(unpackChainWrite(packChainWrite({ token: 0, blocks: [], irreversible })));
    connection.exec(`DELETE FROM certificates WHERE height = ${BLOCKS}`);
  })();
  connection.close();
  const options = {
    node: { key: generateNodeKey(), settings: {} },
    resolveApplication: () => kv,
    onProgress: () => undefined,
  };
  const made = join(root, "uncertified-copy");
  const installed = await installSnapshot(made, takeSnapshot(dir), options);
  expect(installed).toMatchObject({ ok: true, value: { certified: { height: BLOCKS - 5 } } });
  expect(await verifyNode(made)).toMatchObject({ ok: true, stateHeight: BLOCKS });
});

it("A backup of a damaged state.db names that file", async () => {
  const dir = join(root, "damaged");
  cpSync(source, dir, { recursive: true });
  const bytes = readFileSync(join(dir, "state.db"));
  for (let at = 3 * 4_096; at < bytes.length; at += 4_096) bytes.fill(0x55, at, at + 300);
  writeFileSync(join(dir, "state.db"), bytes);
  const read = async () => {
    for await (const _ of takeSnapshot(dir));
  };
  await expect(read()).rejects.toThrow(/state\.db is damaged/);
});

it("A node from a snapshot without signatures says what to do if its state.db is gone", async () => {
  const { dir } = await install(snapshot);
  rmSync(join(dir, "state.db"));
  await expect(startIn(dir)).rejects.toThrow(/state\.db is gone, [^]*the blocks below 119, [^]*an empty directory/);
});

it("A snapshot file is compressed", async () => {
  const compressed = await buffer(writeSnapshot(readSnapshot(inPieces(uncompressed))));
  expect(compressed.length).toBeLessThan(0.8 * uncompressed.length);
});

describe("A file that is not a complete snapshot is refused, and leaves no files behind", () => {
  it.each([
    ["A file that is cut short", () => snapshot.subarray(0, snapshot.length - 100), "cut short"],
    ["An empty file", () => new Uint8Array(0), "not a snapshot"],
    ["A text", () => utf8("hello, this is a text and no snapshot"), "not a snapshot"],
    ["A later format", () => utf8("cairn-snapshot/5\nand the rest of it"), "another release"],
    [
      "A file with more bytes after its end",
      () => Buffer.concat([snapshot, snapshot.subarray(17, 200)]),
      "after its end|cut short",
    ],
    [
      "A record that unpacks to 80 MB",
      () =>
        Buffer.concat([
          snapshot.subarray(0, 17),
          withLengthPrefix(Buffer.concat([utf8("z"), zstdCompressSync(Buffer.alloc(80e6))])),
        ]),
      "too large",
    ],
    ["A file with a changed key", () => changed("key 19.1", "key 19.9"), "not in order|checksum"],
  ])("%s is refused", async (_, bytes, words) => {
    await expect(install(bytes())).rejects.toThrow(new RegExp(words));
    expect(readdirSync(root).filter((name) => name === `node${made - 1}` || name.includes("unfinished"))).toEqual([]);
  });

  it("Any changed byte is found", async () => {
    for (let at = 20; at < snapshot.length; at += Math.floor(snapshot.length / 12)) {
      const bytes = Buffer.from(snapshot);
      bytes[at]! ^= 0x10;
      await expect(install(bytes)).rejects.toThrow();
    }
  });
});

function changed(from: string, to: string): Uint8Array {
  const bytes = Buffer.from(uncompressed);
  const at = bytes.indexOf(from, 0, "latin1");
  expect(at).toBeGreaterThan(0);
  bytes.write(to, at, "latin1");
  return bytes;
}
