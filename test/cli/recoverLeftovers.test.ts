/** `cairn recover` from the directory of a node that did not stop cleanly: it never leaves out blocks silently. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { beforeAll, expect, test } from "vitest";
import { encodeTransaction } from "../../chain/block/transaction.ts";
import { utf8 } from "../../base/bytes.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const TIME = 1_700_000_000_000;
const root = scratchDirectory();

function directoryOf(dir: string) {
  const read = readNodeDirectory(join(root, dir), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  return read.value;
}
const transactionOf = (key: string, time: number) =>
  encodeTransaction({
    payload: encodeKvPayload([{ kind: "put", key: utf8(key), value: utf8("old") }]),
    nonce: utf8(key.padEnd(16)),
    expiresAt: time + 1_000,
  });
let differs = false;
const kv = createKvApplication();
const odd: typeof kv = {
  ...kv,
  execute(payload, state, context) {
    if (differs) state.put("odd", utf8("x"));
    return kv.execute(payload, state, context);
  },
};
const copy = (from: string, to: string) => execFileSync("cp", ["-r", join(root, from), join(root, to)]);

const LOST = ["--lost", "node1", "--lost", "node2"];
const found = async (dir: string) => {
  const answer = await answerOf(["recover", dir, ...LOST, "--producer", "node0", "--json"], root);
  return { err: answer.err, status: answer.status, ...(answer.out === "" ? {} : JSON.parse(answer.out)) };
};
const open = (dir: string, application = kv) =>
  OfflineChainBuilder.open({
    dir: join(root, dir),
    genesis: directoryOf(dir).genesis,
    keys: [0, 1, 2].map((i) => directoryOf(`net/node${i}`).key),
    view: 1,
    makeTransaction: transactionOf,
    application,
  });

beforeAll(() => {
  const plan = {
    name: "old",
    rules: RULES_VERSION,
    engine: "raft" as const,
    producers: 3,
    followers: 0,
    basePort: BASE_PORT,
    hosts: ["127.0.0.1"],
  };
  expect(createNetwork(join(root, "net"), { ...plan, time: TIME })).toMatchObject({ ok: true });
  for (const name of ["a", "b", "c", "d", "e"]) copy("net/node0", name);
});

test("recover refuses a directory without its journal, which may be the only file with the last blocks", async () => {
  const filler = await open("a");
  await filler.commitBlocks(
    Array.from({ length: 20 }, () => filler.makeBlock(2)),
    true,
  );
  filler.persistUncommittedBlocks(Array.from({ length: 5 }, () => filler.makeBlock(2)));
  let copies = 0;
  const whole = async () => {
    copy("a", `a-whole${++copies}`);
    return (await found(`a-whole${copies}`)).height;
  };
  await expect.poll(whole).toBe(25);
  copy("a", "a-killed");
  await filler.close();
  rmSync(join(root, "a-killed/chain.journal"));
  expect(await found("a-killed")).toMatchObject({
    status: 1,
    err: expect.stringMatching(/chain\.journal, which is missing/),
  });
});

test("recover finishes a join whose databases were not all moved yet", async () => {
  for (const [name, blocks] of [
    ["b", 20],
    ["c", 60],
  ] as const) {
    const filler = await open(name);
    await filler.commitBlocks(
      Array.from({ length: blocks }, () => filler.makeBlock(2)),
      true,
    );
    await filler.close();
  }
  // The node was killed after the first renaming. docs/design/storage.md: "the next start moves the rest".
  mkdirSync(join(root, "b/joined"));
  for (const name of ["chain.db", "state.db"]) cpSync(join(root, "c", name), join(root, "b/joined", name));
  copy("b", "b-half");
  const answer = await found("b");
  renameSync(join(root, "b-half/joined/state.db"), join(root, "b-half/state.db"));
  expect(await found("b-half")).toMatchObject({ height: 60 });
  expect(answer.height).toBe(60);
});

test("recover refuses a node that has another result for a block that may be irreversible", async () => {
  const filler = await open("d", odd);
  await filler.commitBlocks(
    Array.from({ length: 20 }, () => filler.makeBlock(2)),
    true,
  );
  differs = true;
  filler.persistUncommittedBlocks(Array.from({ length: 5 }, () => filler.makeBlock(2)));
  differs = false;
  await filler.close();
  expect(await found("d")).toMatchObject({ err: expect.stringMatching(/block 21 .* has another result here/) });
});

test("recover takes the best block under BFT if no vote record says what was certified", async () => {
  const plan = {
    name: "bft",
    rules: RULES_VERSION,
    producers: 4,
    followers: 0,
    basePort: BASE_PORT,
    hosts: ["127.0.0.1"],
  };
  expect(createNetwork(join(root, "bft"), { ...plan, engine: "bft", time: TIME })).toMatchObject({ ok: true });
  const filler = await OfflineChainBuilder.open({
    dir: join(root, "bft/node0"),
    genesis: directoryOf("bft/node0").genesis,
    keys: [0, 1, 2, 3].map((i) => directoryOf(`bft/node${i}`).key),
    view: 1,
    makeTransaction: transactionOf,
  });
  await filler.commitBlocks(
    Array.from({ length: 10 }, () => filler.makeBlock(1)),
    true,
  );
  filler.persistUncommittedBlocks([filler.makeBlock(1)]); // the vote record names it: it may have been committed
  await filler.close();
  const flags = ["--lost", "node1", "--lost", "node2", "--lost", "node3", "--producer", "node0"];
  const whole = await answerOf(["recover", "bft/node0", ...flags, "--json"], root);
  expect(JSON.parse(whole.out)).toMatchObject({ height: 11 });
  const database = new Database(join(root, "bft/node0/chain.db"));
  database.exec("DELETE FROM record");
  database.close();
  const answer = await answerOf(["recover", "bft/node0", ...flags], root);
  expect(answer.out).toMatch(/last block +11 /);
});

test("recover names a damaged block above the irreversible one", async () => {
  const filler = await open("e");
  await filler.commitBlocks(
    Array.from({ length: 20 }, () => filler.makeBlock(2)),
    true,
  );
  filler.persistUncommittedBlocks(Array.from({ length: 5 }, () => filler.makeBlock(2)));
  await filler.close();
  const database = new Database(join(root, "e/chain.db"));
  expect(database.prepare("UPDATE blocks SET body = zeroblob(length(body)) WHERE height = 21").run().changes).toBe(1);
  database.close();
  const answer = await answerOf(["recover", "e", ...LOST, "--producer", "node0"], root);
  expect(answer.out + answer.err).toMatch(/damaged|checksum/);
});
