/** `cairn backup` on chains of `makeChain`, whose blocks are the same for the same shape. */
import fs, {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { assert, beforeAll, describe, expect, test, vi } from "vitest";
import { toHex } from "../../base/bytes.ts";
import { type Header, headerMessage } from "../../chain/block/header.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { readManifest } from "../../src/backup/backupFolder.ts";
import { openBackupSource } from "../../src/backup/backupSource.ts";
import { createBackup } from "../../src/backup/createBackup.ts";
import { generateNodeKey, writeNodeKey } from "../../src/directory/keys.ts";
import { startHttp } from "../../src/http/server.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { listPages, packPage, readPage } from "../../src/storage/history/pageFile.ts";
import { decodeBlock } from "../../chain/block/block.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { SILENT } from "../../src/system/logging.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { ALL_KEYS, type ChainShape, makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { packedToy } from "../node/code/packedToy.ts";
import { startIn } from "../node/filledNode.ts";

const root = scratchDirectory();
const at = (...names: string[]): string => join(root, ...names);
const cairn = (line: string) => answerOf(line.split(" "), root);
const json = async (line: string) => JSON.parse((await cairn(`${line} --json`)).out);
const refusal = (status: number, words: RegExp) => ({ status, err: expect.stringMatching(words) });
const LISTEN = "--listen 127.0.0.1:0";

/** The chain changes its rules, its producers and its engine. */
const SHAPE: ChainShape = {
  ...SMALL_CHAIN,
  firstPort: await reservePorts(),
  rules: 1,
  changes: [
    { height: 5, producers: [0, 1, 2, 3], rulesVersion: RULES_VERSION },
    { height: 13, producers: [0, 1, 2, 3], engine: "bft" },
  ],
  blocks: 25,
};

let copies = 0;
function copyOf(name: string): string {
  const copy = `${name}-${++copies}`;
  cpSync(at(name), at(copy), { recursive: true });
  return copy;
}

function edit(dir: string, sql: string): void {
  const database = new Database(at(dir, "chain.db"));
  database.exec(sql);
  database.close();
}

function rowsOf(dir: string): unknown[] {
  const database = new Database(at(dir, "chain.db"), { readonly: true });
  const blocks = "b.height, id, header, signature, body FROM chain JOIN blocks b ON b.number = block ORDER BY 1";
  const tables = ["pointer", "certificates", "producers", "evidence"].map((table) => `* FROM ${table}`);
  const rows = [blocks, ...tables].map((what) => database.prepare(`SELECT ${what}`).all());
  database.close();
  return rows;
}

const filesOf = (folder: string) =>
  readdirSync(at(folder)).flatMap((name) => (name === "lock" ? [] : [[name, readFileSync(at(folder, name), "hex")]]));

/** The names of the two parts of the backup `whole`. */
const PARTS = { first: "0000000001-0000000012", second: "0000000013-0000000025" };
const find = (folder: string, start: string): string =>
  at(
    folder,
    readdirSync(at(folder)).find((name) => name.startsWith(start))!,
  );

beforeAll(async () => {
  await makeChain(at("early"), { ...SHAPE, blocks: 12, changes: SHAPE.changes!.slice(0, 1) });
  await makeChain(at("node"), SHAPE);
  await cairn("backup create early first");
  cpSync(at("first"), at("whole"), { recursive: true });
  await cairn("backup create node whole");
});

describe("cairn backup create", () => {
  test("A later run adds only the new blocks, and a run without new blocks adds no part", async () => {
    const folder = copyOf("first");
    expect(await json(`backup create node ${folder}`)).toMatchObject({ height: 25, added: { blocks: 13 } });
    expect(await json(`backup create node ${folder}`)).toMatchObject({ height: 25, added: { blocks: 0, bytes: 0 } });
    expect(filesOf(folder).map(([name]) => name)).toEqual([
      expect.stringContaining(PARTS.first),
      expect.stringContaining(PARTS.second),
      "backup.json",
      "genesis.json",
    ]);
    expect(filesOf(folder)[0]).toEqual(filesOf("first")[0]);
  });

  test("A run says that the uncommitted blocks of a stopped node are left out", async () => {
    expect((await cairn(`backup create node ${copyOf("whole")}`)).err).toContain(
      "2 newer blocks in node are not in the backup",
    );
  });

  test("A pruned node continues a backup that reaches its first block, and leaves no gap", async () => {
    const [pruned, folder] = [copyOf("node"), copyOf("first")];
    deleteBlocks(at(pruned), 13);
    expect(await cairn(`backup create ${pruned} none`)).toMatchObject(
      refusal(1, /lacks blocks 1 to 12[^]*Back up a node/),
    );
    expect(await cairn("backup verify none")).toMatchObject(refusal(1, /never completed/));
    await cairn(`backup create ${pruned} ${folder}`);
    expect(filesOf(folder)[1]).toEqual(filesOf("whole")[1]);
    deleteBlocks(at(pruned), 15);
    expect(await cairn(`backup create ${pruned} ${copyOf("first")}`)).toMatchObject(
      refusal(1, /lacks blocks 13 to 14/),
    );
  });

  test("Another chain, another fork, a node that is behind and a missing block leave the backup as it was", async () => {
    await makeChain(at("fork"), { ...SHAPE, blocks: 16, valueBytes: 21 });
    await cairn("init other");
    const [holed, prunedFork, folder] = [copyOf("node"), copyOf("fork"), copyOf("first")];
    edit(holed, "DELETE FROM chain WHERE height = 20");
    deleteBlocks(at(prunedFork), 13);
    expect(await cairn(`backup create other ${folder}`)).toMatchObject(refusal(1, /is a backup of chain/));
    for (const fork of ["fork", prunedFork])
      expect(await cairn(`backup create ${fork} ${folder}`)).toMatchObject(refusal(1, /block 12 .* different forks/));
    expect(await cairn(`backup create ${holed} ${folder}`)).toMatchObject(refusal(1, /does not give block 20/));
    expect(filesOf(folder)).toEqual(filesOf("first"));
    expect(await cairn("backup create early whole")).toMatchObject(refusal(1, /only up to 12/));
    expect(await cairn("backup create node early")).toMatchObject(refusal(1, /early is not empty/));
  });

  test("A first run that fails is not a backup, and the next run completes it despite leftovers", async () => {
    const source = await openBackupSource(at("node"));
    const failing = createBackup(source, at("broken"), ({ done }) => {
      if (done === 24) throw new Error("the disk is full");
    });
    await expect(failing).rejects.toThrow("the disk is full");
    source[Symbol.dispose]();
    expect(await cairn("backup verify broken")).toMatchObject(refusal(1, /never completed/));
    for (const name of ["part.new", "part.new.unfinished"]) writeFileSync(at("broken", name), "a beginning");
    expect(await json("backup create node broken")).toMatchObject({ added: { blocks: 25 } });
    expect(await json("backup verify broken")).toMatchObject({ ok: true, height: 25 });
  });

  test("A folder that has only a storage system's entries counts as empty", async () => {
    for (const name of ["volume", "volume-audit", "volume-node"]) mkdirSync(at(name, ".snapshot"), { recursive: true });
    for (const line of ["create early volume", "verify volume --audit volume-audit", "restore volume volume-node"])
      expect(await cairn(`backup ${line}`)).toMatchObject({ status: 0 });
  });

  test("A second run at the same time is refused", async () => {
    const lock = acquireLock(at("whole"));
    expect(await cairn("backup create node whole")).toMatchObject(refusal(3, /another backup is writing/));
    lock.release();
  });

  test("Blocks without a certificate are restored as uncommitted, until a later run adds the certificate", async () => {
    const lacking = copyOf("early");
    edit(lacking, "DELETE FROM certificates WHERE height = 12");
    expect((await cairn(`backup create ${lacking} late`)).err).toContain("no certificate for blocks 9 to 12");
    expect(await json("backup restore late uncommitted")).toMatchObject({ height: 12, irreversibleHeight: 8 });
    expect(await json("inspect uncommitted")).toMatchObject({
      head: { height: 12 },
      irreversible: { height: 8 },
      stateHeight: 8,
    });
    expect(await json("backup create early late")).toMatchObject({ certifiedHeight: 12, added: { blocks: 0 } });
    expect(await json("backup verify late")).toMatchObject({ irreversibleHeight: 12 });
  });
});

describe("A damaged backup", () => {
  const flip = (file: string): void => {
    const bytes = readFileSync(file);
    bytes[bytes.length - 5]! ^= 1;
    writeFileSync(file, bytes);
  };
  const cut = (file: string): void => truncateSync(file, readFileSync(file).length - 10);
  test.each([
    ["a missing first part", PARTS.first, rmSync, /12-\w+.pages is missing/, undefined],
    ["a missing last part", PARTS.second, rmSync, /25-\w+.pages is missing/, 12],
    ["ten missing bytes", PARTS.second, cut, /25-\w+.pages is damaged/, 12],
    [
      "half a part",
      PARTS.second,
      (file: string) => truncateSync(file, readFileSync(file).length >> 1),
      /25-\w+.pages is damaged/,
      expect.any(Number),
    ],
    ["a flipped bit", PARTS.first, flip, /12-\w+.pages is damaged/, undefined],
    ["a truncated manifest", "backup.json", cut, /backup.json is damaged.*create writes it again/, 25],
    ["a binary manifest", "backup.json", (file: string) => writeFileSync(file, Buffer.of(0x80)), /is not JSON/, 25],
    [
      "a wrong height in the manifest",
      "backup.json",
      (file: string) => writeFileSync(file, readFileSync(file, "utf8").replace('"from": 13', '"from": 14')),
      /must match its file's name/,
      25,
    ],
    ["a missing manifest", "backup.json", rmSync, /backup.json is missing/, 25],
    ["a missing genesis", "genesis.json", rmSync, /genesis.json.*create repairs it/, undefined],
  ])(
    "With %s, the good blocks can be restored, and the next run repairs the folder",
    { tags: ["release"] },
    async (_, name, damage, words, lastGood) => {
      const folder = copyOf("whole");
      damage(find(folder, name));
      expect(await cairn(`backup restore ${folder} never`)).toMatchObject(refusal(1, words));
      expect(existsSync(at("never"))).toBe(false);
      const { ok, lastGood: named } = await json(`backup verify ${folder}`);
      expect([ok, named]).toEqual([false, lastGood]);
      if (named !== undefined)
        expect(await json(`backup restore ${folder} ${folder}-node --to ${named}`)).toMatchObject({
          ok: true,
          height: named,
        });
      expect((await json(`backup create node ${folder}`)).repaired).toEqual([expect.stringContaining(name)]);
      expect(await json(`backup verify ${folder}`)).toMatchObject({ ok: true, irreversibleHeight: 25 });
    },
  );

  test("A part is not repaired from another fork, or from a node that has pruned its blocks", async () => {
    await makeChain(at("rival"), { ...SHAPE, blocks: 16, valueBytes: 22 });
    const [folder, pruned] = [copyOf("whole"), copyOf("node")];
    deleteBlocks(at(pruned), 13);
    cut(find(folder, PARTS.first));
    const before = filesOf(folder);
    expect(await cairn(`backup create rival ${folder}`)).toMatchObject(refusal(1, /block 12 .* different forks/));
    expect(await cairn(`backup create ${pruned} ${folder}`)).toMatchObject(
      refusal(1, /lacks blocks from 1 on to repair/),
    );
    expect(filesOf(folder).slice(0, 2)).toEqual(before.slice(0, 2));
  });

  test("A height that the backup does not reach is refused", async () => {
    expect(await cairn("backup verify whole --to 26")).toMatchObject(refusal(1, /ends with block 25/));
  });

  test("A manifest of a later format is named, and not replaced", async () => {
    const folder = copyOf("whole");
    writeFileSync(at(folder, "backup.json"), '{"format":"cairn-backup/5"}');
    for (const line of [`verify ${folder}`, `restore ${folder} never`, `create node ${folder}`])
      expect(await cairn(`backup ${line}`)).toMatchObject(refusal(1, /later release/));
    expect(existsSync(at("never"))).toBe(false);
  });

  test("A lost manifest gets its former entries, and none is made while a part is damaged, too", async () => {
    const folder = copyOf("whole");
    const { parts } = readManifest(at(folder));
    rmSync(at(folder, "backup.json"));
    await cairn(`backup create node ${folder}`);
    expect(readManifest(at(folder)).parts).toEqual(parts);
    for (const name of ["backup.json", PARTS.second]) cut(find(folder, name));
    const before = filesOf(folder);
    expect(await cairn(`backup create node ${folder}`)).toMatchObject(refusal(1, /25-\w+.pages is damaged/));
    expect(filesOf(folder)).toEqual(before);
    expect(await json(`backup verify ${folder}`)).toMatchObject({ ok: false, lastGood: 12 });
  });

  test.each([
    ["time", (header: Header) => ({ ...header, time: header.time + 1 })],
    ["height", (header: Header) => ({ ...header, height: 70 })],
  ])("A block with a changed %s is not among the good blocks", async (_, change) => {
    const folder = copyOf("whole");
    const file = find(folder, PARTS.second);
    const page = readPage(file, [...listPages(file)][0]!);
    const bytes = Buffer.from(page.entries[5]!.block);
    const block = decodeBlock(bytes);
    assert(block.ok);
    bytes.set(headerMessage.encode(change(block.value.header)), bytes.indexOf(block.value.headerBytes));
    writeFileSync(file, packPage({ ...page, entries: page.entries.with(5, { block: bytes }) }));
    expect(await json(`backup verify ${folder}`)).toMatchObject({ ok: false, lastGood: 12 });
    expect(await json(`backup verify ${folder} --to 12`)).toMatchObject({ ok: true });
  });

  test("A part that the disk cannot read is repaired", async () => {
    const failure = Object.assign(new Error("i/o error"), { code: "EIO", syscall: "read" });
    const fail = (...asked: unknown[]): void => (asked.at(-1) as (error: Error) => void)(failure);
    const spy = vi.spyOn(fs, "read").mockImplementationOnce(fail);
    const { repaired } = await json(`backup create node ${copyOf("whole")}`).finally(() => spy.mockRestore());
    expect(repaired).toEqual([expect.stringContaining(PARTS.first)]);
  });

  test("Two nodes that each have the blocks of one part repair both, although neither can continue the backup", async () => {
    const [folder, pruned] = [copyOf("whole"), copyOf("node")];
    deleteBlocks(at(pruned), 13);
    for (const name of [PARTS.first, PARTS.second]) cut(find(folder, name));
    expect(await cairn(`backup create ${pruned} ${folder}`)).toMatchObject({
      ...refusal(1, /lacks blocks from 1 on/),
      out: expect.stringMatching(/25-\w+.pages was damaged/),
    });
    expect(await cairn(`backup create early ${folder}`)).toMatchObject({
      ...refusal(1, /only up to 12/),
      out: expect.stringMatching(/12-\w+.pages was damaged/),
    });
    expect(filesOf(folder).slice(0, 2)).toEqual(filesOf("whole").slice(0, 2));
    expect(readManifest(at(folder))).toEqual(readManifest(at("whole")));
  });
});

test(
  "The blocks before the damage of a truncated chain.db can be shown, verified, exported and imported",
  { tags: ["release"] },
  async () => {
    await makeChain(at("long"), { ...SMALL_CHAIN, firstPort: SHAPE.firstPort, blocks: 120, valueBytes: 2_000 });
    const file = at("long", "chain.db");
    truncateSync(file, readFileSync(file).length >> 1);
    const { status, err } = await cairn("inspect long");
    const good = Number(/last good block is (\d+)/.exec(err)?.[1]);
    expect([status, good > 5 && good < 120]).toEqual([1, true]);
    expect(await json("inspect long block 5")).toMatchObject({ height: 5 });
    expect(await cairn(`inspect long block ${good + 1}`)).toMatchObject({ status: 1 });
    expect(await json(`inspect long verify --to ${good}`)).toMatchObject({ ok: true, blocks: good });
    expect(await cairn(`inspect long export --format protobuf --to ${good} --out saved`)).toMatchObject({ status: 0 });
    expect(await json("import saved rescued --genesis long/genesis.json")).toMatchObject({ height: good });
    expect(await cairn("backup create long of-long")).toMatchObject(refusal(1, /last good block/));

    // This cut takes all certificates.
    truncateSync(file, readFileSync(file).length >> 1);
    expect(await json("inspect long block 5")).toMatchObject({ height: 5, certificate: null });
    expect(await cairn("inspect long export --format protobuf --to 5 --out uncertified")).toMatchObject({ status: 0 });
  },
);

describe("cairn backup restore", () => {
  test("The node has the rows of the original, proves them without peers, and gives the same backup by its URL", async () => {
    expect(await cairn(`backup restore whole restored --genesis node/genesis.json ${LISTEN}`)).toMatchObject({
      status: 0,
      err: "",
    });
    expect(rowsOf("restored")).toEqual(rowsOf("node"));
    expect(await json("inspect restored verify")).toMatchObject({
      ok: true,
      stateHeight: 25,
      indexHeight: 25,
      evidence: 1,
    });
    const node = await startIn(at("restored"));
    const http = await startHttp(node.api, { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
    try {
      const id = toHex(node.api.block("2")!.block.transactionIds.subarray(0, 32));
      const trust = `--genesis node/genesis.json --url ${http.url}`;
      writeFileSync(at("proof.json"), (await cairn(`tx show ${id} --proof --url ${http.url}`)).out);
      expect(await cairn("tx verify proof.json --genesis node/genesis.json")).toMatchObject({ status: 0 });
      expect(await answerOf(["kv", "get", "key 1.0", "--verify", ...trust.split(" ")], root)).toMatchObject({
        status: 0,
      });
      expect((await cairn(`backup create restored ${copyOf("whole")}`)).err).toContain("Only its URL shows");
      const folder = copyOf("first");
      // The node has no peers, so the command takes all its blocks and says that newer ones may exist.
      const notCurrent = { status: 1, err: expect.stringContaining("the backup is not current") };
      expect(await cairn(`backup create ${http.url} ${folder}`)).toMatchObject(notCurrent);
      expect(filesOf(folder)[1]).toEqual(filesOf("whole")[1]);
      expect(await json(`backup verify ${folder}`)).toMatchObject({ ok: true, evidence: 1 });
    } finally {
      await http.close();
      await node.stop();
    }
  });

  test("Another genesis, a trusted block that is not in the backup, and a used directory are refused", async () => {
    await cairn("init foreign");
    expect(await cairn("backup restore whole never --genesis foreign/genesis.json")).toMatchObject(
      refusal(1, /backup of chain/),
    );
    const { id } = await json("backup verify whole");
    expect(await cairn(`backup restore first never --trust 25:${id}`)).toMatchObject(
      refusal(1, /end before the trusted/),
    );
    expect(await cairn(`backup verify first --trust 7:${id}`)).toMatchObject(refusal(1, /not the trusted block/));
    expect(await cairn("backup restore whole foreign")).toMatchObject(refusal(2, /holds a node already/));
    expect(existsSync(at("never"))).toBe(false);
  });

  test("A restored directory loses its vote record with the key of a producer, and keeps it with a rotated key", async () => {
    mkdirSync(at("rotated", ".unfinished", "node"), { recursive: true }); // as a killed restore leaves it
    await cairn(`backup restore first rotated ${LISTEN}`);
    const stolen = copyOf("rotated");
    rmSync(at(stolen, "node.key"));
    writeNodeKey(at(stolen, "node.key"), ALL_KEYS[0]!);
    await cairn("keys rotate rotated");
    const verdicts: string[] = [];
    for (const dir of ["rotated", stolen]) {
      await (await startIn(at(dir))).stop();
      const chain = ChainReader.open(at(dir));
      verdicts.push(chain.readMeta().record.verdict);
      chain.close();
    }
    expect(verdicts).toEqual(["ok", "missing"]);
  });

  test("Verification asks only a producer for a vote record, which a restored node drops with its saved key", async () => {
    const faults: unknown[] = [];
    for (const [dir, key] of [
      ["saved-follower", generateNodeKey()],
      ["saved-producer", ALL_KEYS[0]!],
    ] as const) {
      await cairn(`backup restore first ${dir} ${LISTEN}`);
      rmSync(at(dir, "node.key"));
      writeNodeKey(at(dir, "node.key"), key);
      await (await startIn(at(dir))).stop();
      faults.push(JSON.parse((await cairn(`inspect ${dir} verify --json`)).out).fault);
    }
    expect(faults).toMatchObject([undefined, { kind: "vote record", detail: "it is missing" }]);
  });

  test("A backup has the packed application, which runs only if the trusted genesis or the operator names it", async () => {
    const packed = packedToy(1);
    writeFileSync(at("toy"), packed.bytes);
    await cairn("init coded --application ./toy --trusted");
    expect(await cairn("backup create coded with-code")).toMatchObject({ status: 0 });
    expect(JSON.stringify(readdirSync(at("with-code"), { recursive: true }))).not.toMatch(/key|config/);
    expect(await cairn("backup verify with-code")).toMatchObject(refusal(2, /If you trust that code/));
    expect(await cairn("backup verify with-code --application coded")).toMatchObject({ status: 0 });
    expect(await cairn("backup restore with-code recoded --genesis coded/genesis.json")).toMatchObject({ status: 0 });
    expect(readdirSync(at("recoded", "code"))).toEqual([`${packed.code}.cairn`]);
    rmSync(at("coded", "code"), { recursive: true });
    expect(await cairn("backup create coded without-code")).toMatchObject(refusal(1, /not the application code/));
  });
});
