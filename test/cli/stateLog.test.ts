/** A state.db that is deleted after a crash, as docs/reference/directory.md says, and not rebuilt from block 1. */
import { execFileSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, test } from "vitest";
import { encodeTransaction } from "../../chain/block/transaction.ts";
import { utf8 } from "../../base/bytes.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { directoryOf, startIn } from "../node/filledNode.ts";
import { reserveAddress, reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";

const BASE_PORT = await reservePorts();
const root = scratchDirectory();
const put = (key: string, time: number) =>
  encodeTransaction({
    payload: encodeKvPayload([{ kind: "put", key: utf8(key), value: utf8(key.padEnd(3_000, ".")) }]),
    nonce: utf8(key.padEnd(16)),
    expiresAt: time + 50_000,
  });
/** Waits until state.db has the state after this block. */
const isApplied = (height: number) =>
  expect
    .poll(() => {
      const state = new Database(join(root, "new/state.db"), { readonly: true });
      const applied = state.prepare("SELECT height FROM applied").pluck().get() as number;
      state.close();
      return applied;
    })
    .toBeGreaterThanOrEqual(height);

test(
  "a state.db that was deleted after kill -9 is rebuilt without the log of the old one",
  { timeout: 60_000 },
  async () => {
    const plan = {
      name: "old",
      rules: RULES_VERSION,
      engine: "raft" as const,
      producers: 3,
      followers: 0,
      basePort: BASE_PORT,
      hosts: ["127.0.0.1"],
    };
    expect(createNetwork(join(root, "net"), { ...plan, time: 1_700_000_000_000 })).toMatchObject({ ok: true });
    const producerKeys = [0, 1, 2].map((i) => directoryOf(join(root, `net/node${i}`)).key);
    const filler = await OfflineChainBuilder.open({
      dir: join(root, "net/node0"),
      genesis: directoryOf(join(root, "net/node0")).genesis,
      keys: producerKeys,
      view: 1,
      makeTransaction: put,
    });
    await filler.commitBlocks(
      Array.from({ length: 20 }, () => filler.makeBlock(2)),
      true,
    );
    await filler.close();
    const flags = ["--lost", "node1", "--lost", "node2", "--producer", "node0", "--confirm"];
    expect(await answerOf(["recover", "net/node0", ...flags], root)).toMatchObject({ status: 0 });
    copyKeyInto(root, "net/node0/node.key", "new");
    const joining = ["--yes", "--vote-record", "first", "--listen", await reserveAddress()];
    expect(await answerOf(["join", "new", "recovered/genesis.json", ...joining], root)).toMatchObject({
      status: 0,
    });

    const node = await startIn(join(root, "new"));
    const submit = async (name: string) => {
      const [result] = await node.api.submit([put(name, node.api.now())], "irreversible", 60_000);
      expect(result).toMatchObject({ status: "irreversible" });
    };
    await expect.poll(() => node.api.status().irreversible.height).toBeGreaterThan(0);
    for (let i = 0; i < 20; i++) await submit(`early${i}`);
    await isApplied(node.api.status().irreversible.height - 1);
    // As the node does itself when 64 MiB are in the log.
    const sql = `const D=require("better-sqlite3");const d=new D(process.argv[1]);console.log(JSON.stringify(d.pragma("wal_checkpoint(PASSIVE)")));process.kill(process.pid,"SIGKILL")`;
    try {
      execFileSync(process.execPath, ["-e", sql, join(root, "new/state.db")], { stdio: "inherit" });
    } catch {
      // it was killed, so that it does not end the log
    }
    for (let i = 0; i < 3; i++) await submit(`zlate${i}`);
    await isApplied(node.api.status().irreversible.height - 1);
    execFileSync("cp", ["-r", join(root, "new"), join(root, "killed")]);
    await node.stop();

    expect(existsSync(join(root, "killed/state.db-wal"))).toBe(true);
    rmSync(join(root, "killed/state.db")); // directory.md: "stop the node, delete the file, start the node"
    const again = await startIn(join(root, "killed"));
    const has = (name: string) => again.api.read(utf8(name), "irreversible") !== undefined;
    const keys = ["1.0", "20.1", ...Array.from({ length: 20 }, (_, i) => `early${i}`), "zlate0", "zlate1", "zlate2"];
    try {
      expect(keys.filter((name) => !has(name))).toEqual([]);
    } finally {
      await again.stop();
    }
  },
);
