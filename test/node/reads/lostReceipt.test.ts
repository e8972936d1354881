/** A transaction that failed, submitted again to a node that began with a signed snapshot and has no receipts before it. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { encodeTransaction } from "../../../chain/block/transaction.ts";
import { utf8 } from "../../../base/bytes.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { startHttp } from "../../../src/http/server.ts";
import { getProofPath, getSnapshotDir, getSnapshotPath } from "../../../src/storage/storedSnapshot.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { directoryOf, openFiller, proofOf, snapshotOf, startIn } from "../filledNode.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";

const BLOCKS = 240;
const root = scratchDirectory();

test("a client asks its other nodes whether the transaction failed", async () => {
  const dir = join(root, "source");
  // The newest blocks are of the last seconds, so that the transaction has not expired.
  const filler = await openFiller(dir, { time: Date.now() - 121_000 });
  let failed = new Uint8Array(0);
  const failing = (time: number): Uint8Array[] => {
    failed = encodeTransaction({ payload: utf8("no operations"), nonce: new Uint8Array(16), expiresAt: time + 50_000 });
    return [failed];
  };
  const blocks = Array.from({ length: BLOCKS - 1 }, () => filler.makeBlock(1));
  await filler.commitBlocks([...blocks, filler.makeBlock(1, failing)], true);
  await filler.close();

  mkdirSync(getSnapshotDir(dir));
  const snapshot = snapshotOf(dir, BLOCKS, getSnapshotPath(dir, BLOCKS));
  const { key, genesis } = directoryOf(dir);
  writeFileSync(getProofPath(dir, BLOCKS), proofOf(snapshot.root, genesis.chainId, key));
  expect(await answerOf(["snapshot", "create", "source", "--out", "file"], root)).toMatchObject({ status: 0 });
  const restore = [
    "snapshot",
    "restore",
    "file",
    "joined",
    "--listen",
    await reserveAddress(),
    "--peer",
    directoryOf(dir).config.p2p.listen,
    "--genesis",
    "source/genesis.json",
  ];
  expect((await answerOf(restore, root)).out).toContain("signed by");

  const running: { stop(): Promise<void> }[] = [];
  const urls: string[] = [];
  try {
    for (const name of ["source", "joined"]) {
      const node = await startIn(join(root, name));
      running.unshift(node);
      await expect.poll(() => node.api.status().consensus.leader).toBeTruthy();
      const http = await startHttp(node.api, { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
      running.unshift({ stop: () => http.close() });
      urls.unshift(http.url);
      const outcome = await new CairnClient(urls).submit(failed);
      expect([name, outcome.status]).toEqual([name, "rejected"]);
    }
  } finally {
    for (const each of running) await each.stop();
  }
});
