/** No way to make a chain gives it outdated rules, and a chain that has them still takes nodes. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FIRST_RUNTIME } from "../../chain/execution/runtimes.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { replayChain } from "../../tools/network/replayChain.ts";
import { createNetwork } from "../../src/index.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { backdateRules, copyKeyInto } from "../fixtures/nodeDirectories.ts";
import { makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { moveToRuntime, packSource } from "../runtime/isolation/guests.ts";

const PLAN = {
  name: "c",
  engine: "raft",
  producers: 1,
  followers: 0,
  basePort: 1,
  hosts: ["127.0.0.1"],
  time: 0,
} as const;
const REFUSAL = expect.stringContaining("a new chain needs version 8 of the rules");

const readGenesis = (root: string) => JSON.parse(readFileSync(join(root, "node0", "genesis.json"), "utf8"));

test("createNetwork founds a chain under the newest rules", () => {
  const root = scratchDirectory();
  createNetwork(root, PLAN);
  expect(readGenesis(root).rules).toBe(RULES_VERSION);
});

test("createNetwork refuses rules before version 8, and writes nothing", () => {
  const root = scratchDirectory();
  expect(createNetwork(root, { ...PLAN, rules: 7 })).toMatchObject({ error: { code: "RULES_OUTDATED" } });
  expect(existsSync(join(root, "node0"))).toBe(false);
});

test("A newly packed file founds no chain under rules 8, whose nodes could not all read it", async () => {
  const root = scratchDirectory();
  const packed = await packSource('export default application("odd", {});');
  writeFileSync(join(root, "new.cairn"), packed.bytes);
  writeFileSync(join(root, "old.cairn"), moveToRuntime(packed, FIRST_RUNTIME).bytes);
  const init = (name: string) => answerOf(`init ${name} --rules 8 --application ./${name}.cairn`.split(" "), root);
  expect(await init("new")).toMatchObject({ status: 2, err: expect.stringContaining("needs version 9 of the rules") });
  expect(existsSync(join(root, "new"))).toBe(false);
  expect(await init("old")).toMatchObject({ status: 0 });
});

test("A genesis without rules founds no chain, but takes a follower and a producer that has lost its disk", async () => {
  const root = scratchDirectory();
  const cairn = (line: string) => answerOf(line.split(" "), root);
  createNetwork(root, PLAN);
  writeFileSync(join(root, "old.json"), JSON.stringify({ ...readGenesis(root), rules: undefined, private: undefined }));
  copyKeyInto(root, "node0/node.key", "producer");
  for (const flag of ["--dry-run", "--yes"])
    expect(await cairn(`join producer old.json ${flag} --vote-record first`)).toMatchObject({
      status: 2,
      err: REFUSAL,
    });
  expect(await cairn("join producer old.json --yes --vote-record lost")).toMatchObject({ status: 0 });
  expect(await cairn("join follower old.json --yes")).toMatchObject({ status: 0 });
});

test("A development chain with earlier rules is replayed under them", async () => {
  const root = scratchDirectory();
  createNetwork(root, PLAN);
  backdateRules([join(root, "node0")], 7);
  await replayChain(join(root, "node0"));
  expect(readGenesis(root).rules).toBe(7);
});

test("A recovered chain keeps its earlier rules, and its operator is told to vote on the newest", async () => {
  const root = scratchDirectory();
  await makeChain(join(root, "source"), {
    ...SMALL_CHAIN,
    blocks: 2,
    reversible: 0,
    rules: 7,
    firstPort: await reservePorts(),
  });
  const cairn = (line: string) => answerOf(line.split(" "), root);
  await cairn("backup create source backup");
  await cairn("backup restore backup old");
  const key = (await cairn("keys generate new.key")).out.trim();
  const { out, err } = await cairn(
    `recover old --lost node0 --lost node1 --lost node2 --producer ${key},new,${await reserveAddress()} --confirm`,
  );
  expect(out, err).toMatch(/keeps version 7 of the rules.*--upgrade/);
});
