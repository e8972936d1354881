/** The second file of a chain gives other results for old blocks, as after the update of a package. Nothing is lost by that. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { listCodeHashesByAge } from "../../../src/directory/codeFiles.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { packedToy } from "../../node/code/packedToy.ts";
import { answerOf, start } from "./builtOrMutated.ts";

const FILES = { one: packedToy(1, 1), two: packedToy(2, 2), three: packedToy(3, 2), draft: packedToy(4, 2) };
const { one, two, three, draft } = FILES;
const PLANTED = packedToy(9, 0, 'throw new Error("it was evaluated");');
const until = (isSo: () => boolean) => vi.waitUntil(isSo, 60_000);

test("backups, exports and followers execute each block with its own file", { timeout: 300_000 }, async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  mkdirSync(join(root, "alone"));
  for (const [name, { bytes }] of Object.entries(FILES)) writeFileSync(join(root, `${name}.cairn`), bytes);
  writeFileSync(join(root, "alone", "three.cairn"), three.bytes);
  const run = (words: string) => answerOf(words.split(" "), root);
  const cairn = async (words: string) => {
    const answer = await run(words);
    expect(answer.status, `${words}: ${answer.err}`).toBe(0);
  };
  const places = (i: number) => `--listen 127.0.0.1:${port + 2 * i} --http 127.0.0.1:${port + 2 * i + 1}`;
  await cairn(`init a --application one.cairn --trusted --open ${places(0)}`);
  const producer = await start(join(root, "a"));
  const write = async () => producer.client.submit(await producer.client.preparePayload(Uint8Array.of(7)));
  await write();
  for (const name of ["two", "three"]) {
    await cairn(`producers propose a --application ${name}.cairn`);
    await write();
  }
  await cairn(`code fetch ${three.code.slice(0, 12)} --url ${producer.url} --out fetched`);
  await cairn(`backup create ${producer.url} backup`);
  await cairn(`inspect ${producer.url} export --out blocks`);

  const GENESIS = "--genesis a/genesis.json";
  const all = [one.code, two.code, three.code].sort();
  for (const [dir, command] of [
    ["trusted", `backup restore backup trusted ${GENESIS}`],
    ["beside", "backup restore backup beside --application three.cairn"],
    ["imported", `import blocks imported ${GENESIS} --application one.cairn`],
  ] as const) {
    await cairn(command);
    expect(listCodeHashesByAge(join(root, dir), "installed").sort(), command).toEqual(all);
  }
  await cairn("inspect trusted verify --against a");
  await cairn(`inspect ${producer.url} verify ${GENESIS} --application trusted`);
  writeFileSync(join(root, "backup", "code", `${PLANTED.code}.cairn`), PLANTED.bytes);
  for (const command of ["inspect backup", "inspect backup verify"])
    expect((await run(command)).err, command).toContain("chain.db does not exist, because backup is a backup");
  // Without the genesis, the backup's own files do not run.
  for (const command of ["backup verify backup", "inspect a verify"]) {
    const { status, out, err } = await run(`${command} --application alone/three.cairn`);
    expect([status, out + err], command).toEqual([1, expect.stringContaining(`application code ${one.code}`)]);
  }

  const follower = async (i: number, file: string, ...installed: string[]) => {
    await cairn(`join f${i} a/genesis.json --yes --application ${file}.cairn ${places(i)}`);
    for (const each of installed) await cairn(`code install f${i} ${each}.cairn`);
    return start(join(root, `f${i}`));
  };
  const { height } = producer.api.status().irreversible;
  const waitsFor = ({ api }: typeof producer, code: string) =>
    until(() => api.status().health?.code === "CODE_MISSING" && JSON.stringify(api.status()).includes(code));
  // The third file gives the results of the second, so only the first is needed.
  const late = await follower(1, "three");
  await waitsFor(late, one.code);
  await cairn("code install f1 one.cairn");
  await until(() => late.api.status().irreversible.height >= height);
  await late.stop();
  const drafted = await follower(2, "one", "draft");
  await waitsFor(drafted, two.code);
  expect(drafted.api.code?.(draft.code)?.isInstalled).toBe(true);
});

test("a restore names missing old code, and its node rebuilds a lost state from the snapshot", async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  for (const [name, { bytes }] of Object.entries(FILES)) writeFileSync(join(root, `${name}.cairn`), bytes);
  const cairn = (words: string) => answerOf(words.split(" "), root);
  await cairn(`init a --application one.cairn --trusted --listen 127.0.0.1:${port} --http 127.0.0.1:${port + 1}`);
  const producer = await start(join(root, "a"));
  const write = async () => producer.client.submit(await producer.client.preparePayload(Uint8Array.of(7)));
  await write();
  await cairn("producers propose a --application two.cairn");
  await write();
  await until(() => (producer.api.status().snapshot?.height ?? 0) > 3);
  await producer.stop();
  await cairn("backup create a backup");
  rmSync(join(root, "backup", "code", `${one.code}.cairn`));
  const flags = `--genesis a/genesis.json --application backup/code/${two.code}.cairn`;
  const restored = await cairn(`backup restore backup b ${flags} --listen 127.0.0.1:0 --http 127.0.0.1:0`);
  expect(restored).toMatchObject({ status: 0, err: expect.stringContaining(one.code) });
  rmSync(join(root, "b", "state.db"));
  const { api } = await start(join(root, "b"));
  expect(api.status().firstReceiptHeight).toBeGreaterThan(1);
});

test("a follower that has joined with a file that its chain never names stops when a producer reports its code", async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  for (const [name, { bytes }] of Object.entries({ two, draft })) writeFileSync(join(root, name), bytes);
  const cairn = (words: string) => answerOf(words.split(" "), root);
  await cairn(`init a --application ./two --trusted --open --listen 127.0.0.1:${port} --http 127.0.0.1:0`);
  await cairn(`join b a/genesis.json --yes --application ./draft --listen 127.0.0.1:${port + 1} --http 127.0.0.1:0`);
  const peer = `--peer 127.0.0.1:${port + 1} --listen 127.0.0.1:0 --http 127.0.0.1:0`;
  await cairn(`join c a/genesis.json --yes --application ./draft ${peer}`);
  const [{ api }] = [await start(join(root, "b")), await start(join(root, "c"))];
  // Another new follower says nothing about the code in force.
  await until(() => api.peers().some(({ phase }) => phase === "idle"));
  expect(api.status().consensus.status).not.toBe("halted");
  await start(join(root, "a"));
  await until(() => api.status().health?.code === "CODE_MISSING");
  expect(api.status().consensus.status).toBe("halted");
});
