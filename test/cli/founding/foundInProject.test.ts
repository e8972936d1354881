/** `cairn found` and `cairn join` in the project of an application. */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { listCodeHashes } from "../../../src/directory/codeFiles.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { startHttp } from "../../../src/index.ts";
import { startNode } from "../../../src/node/startNode.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const SOURCE = 'import { application } from "cairn-ledger/application"; export default application("shop", {});';

/** Makes a project with the directory of one member, and founds a chain in its folder `out`. */
async function openProject() {
  const root = scratchDirectory();
  const write = (path: string, text: string): void => writeFileSync(join(root, path), text);
  const cairn = (line: string) => answerOf(line.split(" "), root);
  write("package.json", '{"type":"module","cairn":{"application":"./shop.js"}}');
  write("shop.js", SOURCE);
  mkdirSync(join(root, "out"));
  await cairn(`member north --address 127.0.0.1:${await reservePorts()}`);
  const found = (flags = "") => cairn(`found north/north.member.json --name c --out out/genesis.json --json${flags}`);
  return { root, write, cairn, found };
}

test("found packs the project's application, and a member who has only the genesis and the sources gets that code", async () => {
  const { root, write, cairn, found } = await openProject();
  write("out/shop-1.cairn", "an earlier file");
  const { out, err } = await found();
  const { application, packedFile } = JSON.parse(out);
  expect({ err, packedFile }).toEqual({ err: "", packedFile: `out/shop-1-${application.code.slice(0, 12)}.cairn` });
  expect(existsSync(join(root, packedFile))).toBe(true);
  expect(readFileSync(join(root, "out/shop-1.cairn"), "utf8")).toBe("an earlier file");

  cpSync(join(root, "out/genesis.json"), join(root, "genesis.json"));
  expect(await cairn("join north genesis.json --yes")).toMatchObject({ status: 0 });
  expect(listCodeHashes(join(root, "north"), "installed")).toEqual([application.code]);
});

test("propose --upgrade proposes the project's sources, once they have a newer version", async () => {
  const { root, write, cairn, found } = await openProject();
  await found();
  await cairn("join north out/genesis.json --yes");
  const directory = readNodeDirectory(join(root, "north"), {}).value;
  const node = await startNode({ ...directory, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const http = await startHttp(node.api, { ...directory.config.http, transactionBytes: 2 ** 20, log: SILENT });
  onTestFinished(() => http.close().then(() => node.stop()));
  const upgrade = (source: string) => (write("shop.js", source), cairn("producers propose north --upgrade"));
  const refused = { status: 1, err: expect.stringContaining("has the newest versions") };

  expect(await upgrade(`${SOURCE} // edited`)).toMatchObject(refused);
  expect(await upgrade("export default {")).toMatchObject(refused);
  expect(await upgrade(SOURCE.replace('"shop", {})', '"other", {}).nextVersion()'))).toMatchObject(refused);
  expect(await upgrade(SOURCE.replace("{})", "{}).nextVersion()"))).toMatchObject({ status: 0 });
  expect(JSON.parse((await cairn(`producers --url ${http.url} --json`)).out).versions.application).toBe(2);
});

test("A member may name the sources, if they give the code of the genesis", { tags: ["release"] }, async () => {
  const { root, write, cairn, found } = await openProject();
  const { code } = JSON.parse((await found()).out).application;
  expect(await cairn("init reader --genesis out/genesis.json --application ./shop.js")).toMatchObject({ status: 0 });
  write("north/config.toml", '[application]\nmodule = "../shop.js"\n');
  expect(await cairn("join north out/genesis.json --yes")).toMatchObject({ status: 0 });
  for (const dir of ["reader", "north"]) expect(listCodeHashes(join(root, dir), "installed")).toEqual([code]);
  write("shop.js", `${SOURCE} // edited`);
  expect(await cairn("join other out/genesis.json --application ./shop.js")).toMatchObject({ status: 2 });
});

test("found warns, and names no code, where the application cannot run isolated", { tags: ["release"] }, async () => {
  const { out, err } = await (await openProject()).found(" --rules 5");
  expect(JSON.parse(out).application).toEqual({ name: "shop", version: 1 });
  expect(err).toMatch(/cannot run as isolated code: that needs version 6[^]*is trusted code/);
});
