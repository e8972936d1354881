/** Backups with snapshots, gaps and many parts. The chain's blocks are minutes apart, so a snapshot holds few of them. */
import fs, { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { beforeAll, describe, expect, test, vi } from "vitest";
import { hashSnapshotRoot, signedRootMessage } from "../../consensus/snapshotProof.ts";
import { readManifest } from "../../src/backup/backupFolder.ts";
import { type BackupSource, openBackupSource } from "../../src/backup/backupSource.ts";
import { createBackup } from "../../src/backup/createBackup.ts";
import { DEFAULT_SIZES } from "../../src/backup/backupRun.ts";
import { startHttp } from "../../src/http/server.ts";
import type { Check } from "../../src/inspect/verificationReport.ts";
import { copyHistory } from "../../src/snapshot/copyHistory.ts";
import { makeSnapshot } from "../../src/snapshot/makeSnapshot.ts";
import { SnapshotFolder } from "../../src/snapshot/snapshotFolder.ts";
import { readSignedOrCurrentSnapshot } from "../../src/snapshot/takeSnapshot.ts";
import { SILENT } from "../../src/system/logging.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { ALL_KEYS, makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { chainOf, startIn } from "../node/filledNode.ts";

const root = scratchDirectory();
const at = (...names: string[]): string => join(root, ...names);
const cairn = (line: string) => answerOf(line.split(" "), root);
const json = async (line: string) => JSON.parse((await cairn(`${line} --json`)).out);
const failure = (words: RegExp) => ({ status: 1, err: expect.stringMatching(words) });
const listChecks = async (line: string): Promise<string> =>
  ((await json(line)).checks as Check[]).map(({ kind, from, to }) => `${kind} ${from}-${to}`).join(", ");
const listFiles = (folder: string, suffix: string): string[] =>
  readdirSync(at(folder)).filter((name) => name.endsWith(suffix));
const LISTEN = "--listen 127.0.0.1:0";
const SHAPE = {
  ...SMALL_CHAIN,
  engine: "bft",
  reversible: 0,
  blockIntervalMs: 1_800_000,
  firstPort: await reservePorts(),
} as const;

let copies = 0;
function copy(name: string): string {
  cpSync(at(name), at(`copy${++copies}`), { recursive: true });
  return `copy${copies}`;
}

function prune(name: string, firstKept: number): string {
  const pruned = copy(name);
  deleteBlocks(at(pruned), firstKept);
  return pruned;
}

function flipByte(folder: string, name: string): void {
  const bytes = readFileSync(at(folder, name));
  bytes[bytes.length >> 1]! ^= 1;
  writeFileSync(at(folder, name), bytes);
}

/** Makes a node with a signed snapshot of its last block. */
async function makeSignedNode(name: string, height: number, valueBytes = 20): Promise<void> {
  await makeChain(at(name), { ...SHAPE, blocks: height, valueBytes });
  await signSnapshot(at(name), height);
}

async function signSnapshot(dir: string, height: number): Promise<void> {
  const [chain, snapshots] = [chainOf(dir), SnapshotFolder.open(dir, Number.POSITIVE_INFINITY, SILENT)];
  makeSnapshot({ ...chain, height, file: snapshots.getTemporaryPath(height) });
  const signed = await snapshots.add(snapshots.getTemporaryPath(height), height);
  const signatures = ALL_KEYS.slice(0, 4)
    .map((key) => ({ signer: key.publicKey, signature: key.sign(hashSnapshotRoot(chain.chainId, signed)) }))
    .sort((a, b) => a.signer.localeCompare(b.signer));
  await snapshots.addProof(height, signedRootMessage.encode({ root: signed, signatures }));
  snapshots.close();
}

async function create(
  node: string,
  folder: string,
  change: (source: BackupSource) => Partial<BackupSource>,
  sizes = DEFAULT_SIZES,
) {
  using source = await openBackupSource(at(node));
  return await createBackup({ ...source, ...change(source) }, at(folder), () => undefined, sizes);
}

/** Expects a node with all blocks, receipts and entries of the index. */
async function expectWhole(dir: string, blocks: number): Promise<void> {
  const report = await json(`inspect ${dir} verify`);
  expect(report).toMatchObject({ ok: true, blocks, indexEntries: 5 * blocks });
  expect([report.firstHeight, report.firstReceiptHeight]).toEqual([undefined, undefined]);
}

beforeAll(async () => {
  for (const height of [12, 28, 44]) await makeSignedNode(`node${height}`, height);
  await makeSignedNode("fork", 28, 21);
  await makeChain(at("node48"), { ...SHAPE, blocks: 48 });
  await cairn("backup create node12 first");
  for (const height of [12, 28, 44, 48]) await cairn(`backup create node${height} whole`);
  cpSync(at("first"), at("gapped"), { recursive: true });
  for (const node of [prune("node28", 19), prune("node44", 35), prune("node48", 35)])
    await cairn(`backup create ${node} gapped`);
});

describe("The snapshot of a backup", () => {
  test("A restore executes only the blocks after it, and gives a node with the whole history", async () => {
    expect(listFiles("whole", ".snapshot")).toEqual(["0000000044.snapshot"]);
    expect(await listChecks("backup restore whole quick")).toBe("hashes 1-44, snapshot 44-44, executed 45-48");
    await expectWhole("quick", 48);
    expect(await listChecks("backup restore whole slow --execute")).toBe("executed 1-48");
    expect(await listChecks("backup restore whole before --to 40")).toBe("executed 1-40");
    expect(await listChecks("backup verify whole")).toBe("executed 1-48, snapshot 44-44");
  });

  test("A node that is restored up to the block of the snapshot proves its blocks", async () => {
    await cairn("backup restore first exact");
    expect(await cairn("inspect exact proof block 3")).toMatchObject({ status: 0 });
    await expectWhole("exact", 12);
  });

  test("A trusted block below the snapshot has to be its ancestor", async () => {
    const { id } = readManifest(at("first")).parts[0]!;
    expect(await json(`backup restore whole trusting --trust 12:${id}`)).toMatchObject({ baseHeight: 44 });
    expect(await cairn(`backup restore whole never --trust 13:${id}`)).toMatchObject(failure(/not the trusted block/));
    expect(await cairn(`backup restore gapped never --trust 12:${id}`)).toMatchObject(failure(/name one from 35 on/));
  });

  test("A damaged one fails the verification, is not used by a restore, and is replaced by the next run", async () => {
    const folder = copy("whole");
    flipByte(folder, "0000000044.snapshot");
    expect(await cairn(`backup verify ${folder}`)).toMatchObject(failure(/44.snapshot is damaged/));
    expect(await listChecks(`backup restore ${folder} fallen`)).toBe("executed 1-48");
    expect(await cairn(`backup create node48 ${folder}`)).toMatchObject(failure(/44.snapshot is damaged/));
    await cairn(`backup create node44 ${folder}`);
    expect(await json(`backup verify ${folder}`)).toMatchObject({ ok: true });
  });

  test.each(["verify FOLDER", "restore FOLDER overtaken"])(
    "The command %s begins again if a run replaces it meanwhile",
    async (line) => {
      const folder = copy("first");
      const { read } = fs;
      const spy = vi.spyOn(fs, "read").mockImplementationOnce((...asked: unknown[]) => {
        void create("node28", folder, () => ({})).finally(() => Reflect.apply(read, fs, asked));
      });
      const report = await json(`backup ${line.replace("FOLDER", folder)}`).finally(() => spy.mockRestore());
      expect(report).toMatchObject({ ok: true, height: 28 });
      expect(existsSync(at(folder, "recheck"))).toBe(false);
    },
  );

  test("An incomplete one, or one of another fork, does not replace it", async () => {
    const folder = copy("first");
    const { problems } = await create("node28", folder, (source) => ({
      async *readSnapshot() {
        for await (const record of source.readSnapshot()) if (record.kind !== "block") yield record;
      },
    }));
    expect(problems).toEqual([expect.stringContaining("was not saved")]);
    await expect(
      create("node28", folder, () => ({ readSnapshot: () => readSignedOrCurrentSnapshot(at("fork")) })),
    ).rejects.toThrow("different forks");
    expect(await listChecks(`backup verify ${folder}`)).toBe("executed 1-28, snapshot 12-12");
  });

  test("A signed one whose state differs from its header does not replace it", async () => {
    await makeChain(at("flipped"), { ...SHAPE, blocks: 28, valueBytes: 20 });
    const state = new Database(at("flipped", "state.db"));
    state.exec("UPDATE state SET value = zeroblob(20) WHERE key = (SELECT max(key) FROM state)").close();
    await signSnapshot(at("flipped"), 28);
    const folder = copy("first");
    expect(await cairn(`backup create flipped ${folder}`)).toMatchObject(failure(/was not saved: its state is not/));
    expect(await listChecks(`backup verify ${folder}`)).toBe("executed 1-28, snapshot 12-12");
  });

  test("A damaged file of the node does not replace it, and the blocks are still saved", async () => {
    const node = copy("node28");
    flipByte(join(node, "snapshots"), "28.snapshot");
    const folder = copy("first");
    expect(await cairn(`backup create ${node} ${folder}`)).toMatchObject(failure(/was not saved: part 0 is damaged/));
    expect(await listChecks(`backup verify ${folder}`)).toBe("executed 1-28, snapshot 12-12");
  });

  test("A restore executes while receipts are missing, until a run adds them", { tags: ["release"] }, async () => {
    const bare = copy("node28");
    rmSync(at(bare, "state.db"));
    expect((await cairn(`backup create ${bare} bare`)).err).toContain("lacks receipts within blocks 1 to 28");
    expect(await listChecks("backup restore bare executed")).toBe("executed 1-28");
    await cairn("backup create node28 bare");
    expect(listFiles("bare", ".pages")).toHaveLength(1);
    expect(await json("backup restore bare copied")).toMatchObject({ baseHeight: 28 });
    await expectWhole("copied", 28);
  });

  test("The first snapshot of a pruned node stays for audits, also after the loss of the manifest", async () => {
    for (const node of ["node12", "node28", "node44"])
      expect(await cairn(`backup create ${prune(node, 5)} based`)).toMatchObject({ status: 0 });
    const { base, snapshot, parts } = readManifest(at("based"));
    rmSync(at("based", "backup.json"));
    expect(await json("backup verify based")).toMatchObject({ ok: false, lastGood: 44 });
    await cairn(`backup create ${prune("node44", 35)} based`);
    expect(readManifest(at("based"))).toMatchObject({ base, snapshot, parts });
    expect(await listChecks("backup verify based")).toBe(
      "signatures 5-12, snapshot 12-12, executed 13-44, snapshot 44-44",
    );
  });
});

describe("A gap", () => {
  test("The run that leaves it fails, and later runs warn of it", { tags: ["release"] }, async () => {
    const [pruned, folder] = [prune("node28", 19), copy("first")];
    await cairn(`backup create ${pruned} late`);
    await cairn(`backup restore late serving ${LISTEN}`);
    const node = await startIn(at("serving"));
    const http = await startHttp(node.api, { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
    const answer = await cairn(`backup create ${http.url} ${folder}`);
    await http.close();
    await node.stop();
    expect(answer).toMatchObject(failure(/lacks blocks 13 to 18, which are not here yet/));
    expect(await cairn(`backup create ${pruned} ${copy("first")}`)).toMatchObject(failure(/has a gap: .* 13 to 18/));
    expect(readManifest(at(folder)).parts[1]).toMatchObject({ from: 19, height: 28 });
    expect(await cairn(`backup create ${pruned} ${folder}`)).toMatchObject({
      status: 0,
      err: expect.stringMatching(/^warning: .* 13 to 18.*\n$/),
    });
  });

  test("Each range gets the check that is possible, with one snapshot for all, and a full node fills the gaps", async () => {
    const folder = copy("gapped");
    expect(listFiles(folder, ".snapshot")).toHaveLength(1);
    expect(await listChecks(`backup verify ${folder}`)).toBe(
      "executed 1-12, signatures 19-28, signatures 35-44, snapshot 44-44, executed 45-48",
    );
    expect(await cairn(`backup restore ${folder} never --to 24`)).toMatchObject(failure(/--to 12/));
    expect(await json(`backup create node48 ${folder}`)).toMatchObject({ gaps: [], added: { blocks: 12 } });
    expect(await listChecks(`backup verify ${folder}`)).toBe("executed 1-48, snapshot 44-44");
  });

  test("Another fork neither continues a backup after a gap nor fills one", async () => {
    const folder = copy("first");
    expect(await cairn(`backup create ${prune("fork", 19)} ${folder}`)).toMatchObject(failure(/different forks/));
    expect(readdirSync(at(folder))).toEqual(readdirSync(at("first")));
    await cairn(`backup create ${prune("node44", 19)} upper`);
    expect(await cairn("backup create fork upper")).toMatchObject(failure(/different forks/));
    expect(listFiles("upper", ".pages")).toHaveLength(1);
  });

  test("A first part that is lost together with the manifest leaves a gap", async () => {
    const folder = copy("whole");
    for (const name of ["backup.json", listFiles(folder, ".pages")[0]!]) rmSync(at(folder, name));
    expect(await cairn(`backup create ${prune("node48", 35)} ${folder}`)).toMatchObject(failure(/blocks 1 to 12/));
    expect(await json(`backup verify ${folder}`)).toMatchObject({ gaps: [{ from: 1, to: 12 }] });
  });

  test("A backup of a node that has yet to copy its history fails until it has those blocks", async () => {
    const node = prune("node44", 35);
    for (const name of listFiles("whole", ".pages")) cpSync(at("whole", name), at(node, "history", name));
    expect(await cairn(`backup create ${node} early`)).toMatchObject(failure(/blocks 1 to 34.* not here yet/));
    expect(await cairn(`backup create ${node} early`)).toMatchObject({ status: 1 });
    await cairn("backup create node44 early");
    expect(await cairn(`backup create ${node} early`)).toMatchObject({ status: 0 });
  });

  test("A run goes on if the node prunes blocks while they are copied", async () => {
    const node = copy("node44");
    const { manifest } = await create(node, copy("first"), (source) => ({
      async *readBlocks(range) {
        // A source reads ahead, so the blocks after the pruning are requested anew.
        if (range.from <= 16 && range.to > 16) {
          yield* source.readBlocks({ ...range, to: 16 });
          deleteBlocks(at(node), 30);
          yield* source.readBlocks({ ...range, from: 17 });
        } else yield* source.readBlocks(range);
      },
    }));
    expect(manifest.parts.map(({ from, height }) => `${from}-${height}`)).toEqual(["1-12", "13-16", "30-44"]);
  });
});

describe("A nightly run", () => {
  const runNightly = async (folder: string) =>
    (await create("node48", folder, () => ({}), { ...DEFAULT_SIZES, rereadBytes: 1 })).repaired.length;

  test("Old parts are read in rotation, and all at once after a failed verification", async () => {
    const folder = copy("whole");
    flipByte(folder, listFiles(folder, ".pages")[2]!);
    expect([await runNightly(folder), await runNightly(folder), await runNightly(folder)]).toEqual([0, 0, 1]);
    for (const name of listFiles(folder, ".pages").slice(1, 3)) flipByte(folder, name);
    expect(await json(`backup verify ${folder}`)).toMatchObject({ ok: false, lastGood: 12 });
    expect(await runNightly(folder)).toBe(2);
    expect(existsSync(at(folder, "recheck"))).toBe(false);
  });

  test("An audit reads no part that it has checked before", async () => {
    const folder = copy("whole");
    await cairn(`backup verify ${folder} --to 28 --audit audit`);
    flipByte(folder, listFiles(folder, ".pages")[0]!);
    expect(await listChecks(`backup verify ${folder} --audit audit`)).toBe(
      "audited 1-28, executed 29-48, snapshot 44-44",
    );
  });

  test("The last line of a check names the blocks before a backup's first, and those after --to", async () => {
    await cairn(`backup create ${prune("node12", 5)} headless`);
    await cairn(`backup create ${prune("node28", 5)} headless`);
    expect((await cairn("backup verify headless --to 20")).out).toMatch(/before 5; .* left out the blocks after 20\n$/);
  });

  test("An audit says what it leaves out, and reads the parts that fill a gap or that a restore executes", async () => {
    const audit = (folder: string) => cairn(`backup verify ${folder} --audit thorough`);
    await audit("gapped");
    expect((await audit("gapped")).out).toMatch(/left out the blocks up to 48.*\n$/);
    for (const index of [1, -1]) {
      const folder = copy("gapped");
      await cairn(`backup create node48 ${folder}`);
      flipByte(folder, listFiles(folder, ".pages").at(index)!);
      expect(await audit(folder)).toMatchObject(failure(/pages is damaged/));
    }
  });

  test("An audit fails for an old part that is missing, or that another command has found damaged", async () => {
    const [lacking, flipped, part] = [copy("whole"), copy("whole"), listFiles("whole", ".pages")[0]!];
    const audit = (folder: string) => cairn(`backup verify ${folder} --audit nightly`);
    await audit("whole");
    rmSync(at(lacking, part));
    expect(await audit(lacking)).toMatchObject(failure(/pages is missing/));
    flipByte(flipped, part);
    for (const finder of ["verify", `create ${prune("node48", 35)}`]) {
      await cairn(`backup ${finder} ${flipped}`);
      expect(await audit(flipped)).toMatchObject(failure(/pages is damaged/));
    }
  });

  test("An audit checks the new blocks before a gap, too", async () => {
    await cairn("backup verify first --audit interrupted");
    expect(await listChecks("backup verify gapped --audit interrupted")).toBe(
      "signatures 19-28, signatures 35-44, snapshot 44-44, executed 45-48",
    );
    const folder = copy("first");
    await cairn(`backup verify ${folder} --audit late-audit`);
    for (const node of ["node28", prune("node44", 35)]) await cairn(`backup create ${node} ${folder}`);
    expect(await listChecks(`backup verify ${folder} --audit late-audit`)).toBe(
      "audited 1-12, executed 13-28, signatures 35-44, snapshot 44-44",
    );
  });

  test("An audit accepts a trusted block below its checkpoint only if that is an ancestor", async () => {
    const [folder, { id }] = [copy("whole"), readManifest(at("first")).parts[0]!];
    const line = `backup verify ${folder} --audit trusted --trust`;
    await cairn(`${line} 12:${id}`);
    expect(await cairn(`${line} 12:${id}`)).toMatchObject({ status: 0 });
    expect(await cairn(`${line} 13:${id}`)).toMatchObject(failure(/not the trusted block/));
  });

  test("A node that adds receipts cannot spoil an old part with a false certificate", async () => {
    const bare = copy("node28");
    rmSync(at(bare, "state.db"));
    await cairn(`backup create ${bare} sound`);
    await create("node28", "sound", (source) => ({
      async *readBlocks(range) {
        for await (const entry of source.readBlocks(range)) yield { ...entry, certificate: Uint8Array.of(1) };
      },
    }));
    expect(await json("backup verify sound")).toMatchObject({ ok: true });
  });
});

describe("cairn backup fill", () => {
  test(
    "A restore with a damaged old part makes the node and fails, and a good backup completes it",
    { tags: ["release"] },
    async () => {
      const folder = copy("whole");
      flipByte(folder, listFiles(folder, ".pages")[1]!);
      expect(await cairn(`backup restore ${folder} short`)).toMatchObject(
        failure(/has the state, but lacks old blocks/),
      );
      expect(await cairn("backup fill gapped short")).toMatchObject(failure(/still lacks block 18/));
      expect(await json("backup fill whole short")).toMatchObject({ ok: true, firstHeight: 1 });
      await expectWhole("short", 48);
    },
  );

  test("The command fails if the node and the backup both lack the first blocks", async () => {
    await cairn(`backup create ${prune("node44", 19)} recent`);
    expect(await cairn(`backup fill recent ${prune("node44", 35)}`)).toMatchObject(failure(/still lacks block 18/));
  });

  test("A backup in the node's folder of page files keeps its parts", async () => {
    const node = prune("node44", 35);
    cpSync(at("whole"), at(node, "history"), { recursive: true });
    expect(await cairn(`backup fill ${node}/history ${node}`)).toMatchObject(failure(/move the backup away/));
    await copyHistory(at(node), chainOf(at(node)).chainId);
    expect(readdirSync(at(node, "history"))).toEqual(readdirSync(at("whole")));
  });

  test("A running node gets the blocks of its gaps", { tags: ["release"] }, async () => {
    await cairn(`backup restore gapped running ${LISTEN}`);
    const node = await startIn(at("running"));
    const answer = await cairn("backup fill whole running");
    await node.stop();
    expect(answer).toMatchObject({ status: 0, out: expect.stringContaining("has blocks 1 to 48") });
  });
});
