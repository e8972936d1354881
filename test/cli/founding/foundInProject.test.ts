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

/** Founds a chain in a project, and runs its node. `upgrade` edits the sources, and proposes from another folder. */
async function runChain(prepare: (project) => Promise<unknown>) {
  const project = await openProject();
  const { root, write, cairn } = project;
  await prepare(project);
  await cairn("join north out/genesis.json --yes");
  const directory = readNodeDirectory(join(root, "north"), {}).value;
  const node = await startNode({ ...directory, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const http = await startHttp(node.api, { ...directory.config.http, transactionBytes: 2 ** 20, log: SILENT });
  onTestFinished(() => http.close().then(() => node.stop()));
  const upgrade = (source: string, ...flags: string[]) => {
    write("shop.js", source);
    return answerOf(["producers", "propose", join(root, "north"), "--upgrade", ...flags], scratchDirectory());
  };
  return { upgrade, readProducers: async () => JSON.parse((await cairn(`producers --url ${http.url} --json`)).out) };
}

const SECOND_VERSION = SOURCE.replace("{})", "{}).nextVersion()");
const REFUSED = { status: 1, err: expect.stringContaining("has the newest versions") };

test(
  "propose --upgrade proposes the sources that found has packed, once they have a newer version",
  { tags: ["release"] },
  async () => {
    const { upgrade, readProducers } = await runChain(({ found }) => found());
    expect(await upgrade(`${SOURCE} // edited`)).toMatchObject(REFUSED);
    expect(await upgrade("export default {")).toMatchObject(REFUSED);
    expect(await upgrade(SECOND_VERSION, "--limit", "expiryAheadMs=90000")).toMatchObject({ status: 0 });
    expect(await readProducers()).toMatchObject({ versions: { application: 2 }, limits: { expiryAheadMs: 90_000 } });
  },
);

test("propose --upgrade leaves the sources alone if the chain was founded with a packed file", async () => {
  const { upgrade } = await runChain(async ({ cairn, found }) => {
    await cairn("pack --out out/release.cairn");
    await found(" --application out/release.cairn");
  });
  expect(await upgrade(SECOND_VERSION)).toMatchObject(REFUSED);
});

test("A member may name the sources, if they give the code of the genesis", { tags: ["release"] }, async () => {
  const { root, write, cairn, found } = await openProject();
  const { code } = JSON.parse((await found()).out).application;
  expect(await cairn("join reader out/genesis.json --yes --application ./shop.js")).toMatchObject({ status: 0 });
  write("north/config.toml", '[application]\nmodule = "../shop.js"\n');
  expect(await cairn("join north out/genesis.json --yes")).toMatchObject({ status: 0 });
  for (const dir of ["reader", "north"]) expect(listCodeHashes(join(root, dir), "installed")).toEqual([code]);
  write("shop.js", `${SOURCE} // edited`);
  expect(await cairn("join other out/genesis.json --application ./shop.js")).toMatchObject({ status: 2 });
});

test.each(["state.json", "state.jsonl"])(
  "The command found refuses the entries of %s that do not fit their schema",
  async (file) => {
    const { write, found } = await openProject();
    write(
      "shop.js",
      `import { application, collection } from "cairn-ledger/application";
    const check = (value) => (value.cents === "100" ? { issues: [{ message: "text" }] } : { value });
    const schema = { "~standard": { version: 1, vendor: "test", validate: check } };
    const early = { safeParse: (data) => (data.cents === 7 ? { error: { issues: [{ message: "odd" }] } } : { data }) };
    export default application("shop", { accounts: collection(schema), early: collection(early) }).genesis(schema, (rows, state) => {
      for (const { id, cents } of rows) for (const each of [state.accounts, state.early]) each.set(id, { cents });
    });`,
    );
    write(file, JSON.stringify([100, "100", 7].map((cents, at) => ({ id: `A-${at}`, cents }))));
    const { status, err } = await found(` --initial-state ${file}`);
    expect([status, err.match(/entry \S+ of \w+/g)]).toEqual([2, ['entry "A-1" of accounts', 'entry "A-2" of early']]);
  },
);
