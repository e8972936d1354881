/** A node runs the code that the chain names, and only with the consent of its operator. */
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Result } from "../../../base/result.ts";
import { decodePackedFile, type Packed } from "../../../src/runtime/loading/packedFile.ts";
import { describeConcern } from "../../../src/cli/producers/concernMessages.ts";
import {
  getCodePath,
  listCodeHashesByAge,
  removeCode,
  writeCode,
  writeCodeHashList,
} from "../../../src/directory/codeFiles.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { openInstalledCode } from "../../../src/directory/findApplication.ts";
import { findCodeConcerns } from "../../../src/governance/codeChecks.ts";
import { SILENT, startNode } from "../../../src/index.ts";
import { ApplicationCodeManager } from "../../../src/node/code/applicationCodeManager.ts";
import { start as startServing } from "../../e2e/applications/startedNode.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";
import { packedToy } from "./packedToy.ts";

const FIRST = packedToy(1);
/** A file that shows when it is evaluated. */
const OTHER = packedToy(1, 1, 'throw new Error("it was evaluated");');
const SECOND = packedToy(2);
const ADDRESS = await reserveAddress();

const errorOf = (result: Result<unknown, string>): string => (result.ok ? "" : result.error);

/** Makes the directory `a` of a chain whose genesis names {@link FIRST}. */
async function founded() {
  const root = scratchDirectory();
  for (const [name, { bytes }] of Object.entries({ FIRST, OTHER, SECOND })) writeFileSync(join(root, name), bytes);
  const cairn = (words: string) => answerOf(words.split(" "), root);
  expect(await cairn(`init a --application ./FIRST --trusted --listen ${ADDRESS}`)).toMatchObject({ status: 0 });
  const dir = join(root, "a");
  const replaceCode = (by: Packed): void => {
    removeCode(dir, "installed", FIRST.code);
    writeCode(dir, "installed", by);
  };
  return { root, dir, cairn, replaceCode };
}

async function startStoppable(dir: string) {
  const read = readNodeDirectory(dir, {});
  if (!read.ok) throw new Error(read.error.messages.join());
  const config = { ...read.value.config, p2p: { ...read.value.config.p2p, listen: "127.0.0.1:0" } };
  const node = await startNode({
    ...read.value,
    config,
    log: SILENT,
    onFatal: (error) => expect.unreachable(error.message),
  });
  let stopped: Promise<void> | undefined;
  const stop = () => (stopped ??= node.stop());
  onTestFinished(stop);
  return { api: node.api, stop };
}

const start = async (dir: string) => (await startStoppable(dir)).api;

test("a new node is refused other code than the genesis names, before that code is evaluated", async () => {
  const { cairn } = await founded();
  const other = await cairn("join b a/genesis.json --yes --application ./OTHER");
  expect(other).toMatchObject({ status: 2, err: expect.stringContaining(`the genesis names (${FIRST.code})`) });
  expect((await cairn("join b a/genesis.json --yes")).err).toContain(`cairn code fetch ${FIRST.code}`);
  expect(await cairn("join b a/genesis.json --yes --application ./SECOND")).toMatchObject({ status: 0 });
});

test("a node does not start with other code, with a changed file, or with a file that it has only received", async () => {
  const { dir, replaceCode } = await founded();
  appendFileSync(getCodePath(dir, "installed", FIRST.code), 'throw new Error("it was evaluated");\n');
  await expect(start(dir)).rejects.toThrow("was changed");
  replaceCode(OTHER);
  writeCode(dir, "received", FIRST);
  await expect(start(dir)).rejects.toThrow(`cairn code install ${dir} ${FIRST.code}`);
});

test("a producer does not vote with later code, and goes on when the named code is installed [U5]", async () => {
  const { dir, cairn, replaceCode } = await founded();
  replaceCode(SECOND);
  const api = await start(dir);
  expect(api.status().consensus.status).toBe("halted");
  await expect.poll(() => api.status().health?.code).toBe("CODE_MISSING");
  expect(await cairn("code install a FIRST")).toMatchObject({ status: 0 });
  await vi.waitUntil(() => api.status().consensus.status === "leader", 60_000);
  // A trial runs code, too.
  writeCode(dir, "received", OTHER);
  expect(api.tryUpgrade(undefined, OTHER.code)).toMatchObject({
    because: expect.stringContaining("has not installed"),
  });
});

test("once the chain has named an installed file, a file that it has not named stands in for no other", async () => {
  const { dir } = await founded();
  const draft = packedToy(3, 0, 'throw new Error("it was evaluated");');
  writeCode(dir, "installed", draft);
  await start(dir);
  const installed = openInstalledCode("toy", undefined, dir);
  expect(errorOf(installed.loadByHash(SECOND.code, 2))).toContain(`cairn code install ${dir} ${SECOND.code}`);
  expect(installed.loadNewest()).toMatchObject({ value: { code: FIRST.code } });
});

test("A node that stops right after the move to packed code needs no source files for its first blocks", async () => {
  const tick = vi.spyOn(ApplicationCodeManager.prototype, "tick").mockReturnValue();
  onTestFinished(() => tick.mockRestore());
  const root = scratchDirectory();
  const dir = join(root, "a");
  writeFileSync(join(root, "toy.mjs"), FIRST.modules[0]!.text);
  await answerOf(`init a --application ./toy.mjs --trusted --listen ${ADDRESS} --http 127.0.0.1:0`.split(" "), root);
  writeCode(dir, "installed", FIRST);
  writeFileSync(join(root, "FIRST"), FIRST.bytes);
  const node = await startServing(dir);
  const moved = await answerOf(`producers propose a --application ./FIRST --url ${node.url}`.split(" "), root);
  expect(moved, moved.err).toMatchObject({ status: 0 });
  await node.stop();
  expect(openInstalledCode("toy", undefined, dir).loadByHash(undefined, 1)).toMatchObject({
    value: { code: FIRST.code },
  });
});

test("the end of a proposal ends the consent to its file, but not a consent that was given afterwards", async () => {
  const { dir, cairn } = await founded();
  writeCode(dir, "installed", OTHER);
  writeCodeHashList(dir, "proposed", [OTHER.code, SECOND.code]);
  expect(await cairn("code install a SECOND")).toMatchObject({ status: 0 });
  await start(dir);
  await vi.waitUntil(() => listCodeHashesByAge(dir, "received").length > 0, 60_000);
  expect(listCodeHashesByAge(dir, "installed")).toEqual([FIRST.code, SECOND.code]);
});

test.for<[string, (text: string) => string | Buffer]>([
  ["CRLF", (text) => text.replaceAll("\n", "\r\n")],
  ["a byte order mark", (text) => `\ufeff${text}`],
  ["UTF-16", (text) => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le")],
  ["one more line end", (text) => `${text}\n`],
  ["no last line end", (text) => text.slice(0, -1)],
])("join accepts the named file with %s, and refuses another such file without evaluating it", async ([, saved]) => {
  const { root, cairn } = await founded();
  for (const [name, { bytes }] of Object.entries({ FIRST, OTHER }))
    writeFileSync(join(root, name), saved(Buffer.from(bytes).toString()));
  for (const flags of ["", " --dry-run"]) {
    const refused = await cairn(`join b a/genesis.json --application ./OTHER${flags}`);
    expect(refused).toMatchObject({ status: 2, err: expect.stringContaining(`the genesis names (${FIRST.code})`) });
  }
  expect(await cairn("join b a/genesis.json --application ./FIRST --yes")).toMatchObject({ status: 0 });
  expect(listCodeHashesByAge(join(root, "b"), "installed")).toEqual([FIRST.code]);
});

test("join and init load no unpacked code for a genesis that names a packed file", async () => {
  const { root, cairn } = await founded();
  writeFileSync(join(root, "toy.mjs"), `// sent by a member\n${Buffer.from(OTHER.bytes).toString()}`);
  expect((await cairn("join b a/genesis.json --application ./toy.mjs")).err).toContain("is not the packed file");
});

test("a running node forgets code whose consent was taken back, also beside a packed file in its settings", () => {
  const dir = scratchDirectory();
  writeFileSync(join(dir, "first.cairn"), FIRST.bytes);
  writeCode(dir, "installed", SECOND);
  const installed = openInstalledCode("toy", "./first.cairn", dir);
  removeCode(dir, "installed", SECOND.code);
  installed.refresh();
  expect(installed.codes).toEqual([FIRST.code]);
  expect(errorOf(installed.loadByHash(SECOND.code, 2))).toContain("cairn code install");
});

test("a chain that continues a chain with packed code names that code, and its node starts with it", async () => {
  const { root, dir, cairn } = await founded();
  const node = await startStoppable(dir);
  await vi.waitUntil(() => node.api.status().irreversible.height > 0, 60_000);
  await node.stop();
  const { key } = JSON.parse((await cairn("member b --address 127.0.0.1:1 --json")).out);
  const { former } = JSON.parse((await cairn("keys rotate a --force --json")).out);
  const recovered = await cairn(`recover a --lost ${former} --producer ${key},b,127.0.0.1:1 --confirm`);
  expect(recovered, recovered.err).toMatchObject({ status: 0 });
  const joined = await cairn("join b recovered/genesis.json --application recovered/application.cairn --yes");
  expect(joined, joined.err).toMatchObject({ status: 0 });
  expect((await start(join(root, "b"))).producerSet().terms.code).toBe(FIRST.code);
});

test("a proposal warns if its approvals leave too few producers with the code", async () => {
  const warningsWith = async (needed: number): Promise<string> => {
    const producers = ["a", "b", "c", "d"].map((name) => ({ key: name.repeat(64), name, address: "" }));
    const nodes = [{ key: "a".repeat(64), application: { installed: [SECOND.code] } }];
    const standing = {
      client: { get: async () => ({ nodes }) },
      engine: "bft",
      now: { producers, versions: { rules: 1, application: 1 }, approval: { needed } },
    };
    const proposal = { base: "", changesBefore: 0, producers, code: SECOND.code };
    const concerns = await Array.fromAsync(findCodeConcerns(proposal, [], standing as never));
    return concerns.flatMap((concern) => describeConcern(concern, proposal).warnings).join("\n");
  };
  expect(await warningsWith(1)).toContain("3 producers must have the code, and 1 have it");
  expect(await warningsWith(3)).toMatch(/install first: b, c, d$/);
});

test("trusted code with a newer built-in is not packed, and fails its trial", async () => {
  const { root, dir, cairn } = await founded();
  const newer = packedToy(2, 0, 'const quote = () => RegExp.escape("a");');
  writeFileSync(join(root, "toy.mjs"), newer.modules[0]!.text);
  const lacks = expect.stringContaining("Node.js 22.15 lacks RegExp.escape");
  expect(await cairn("pack ./toy.mjs --trusted")).toMatchObject({ status: 2, err: lacks });
  writeCode(dir, "installed", newer);
  const trial = (await start(dir)).tryUpgrade(undefined, newer.code);
  expect("report" in trial && (await trial.report)).toEqual({ state: "fails", unfit: true, because: lacks });
});

test("the refusal of an unknown operation names an installed version that is not in force", () => {
  const dir = scratchDirectory();
  const refusing = 'const ok = false, error = { code: "UNKNOWN_OPERATION", message: "no such operation" };';
  const first = packedToy(1, 0, refusing, "{ ok, error }");
  writeCode(dir, "installed", first);
  const installed = openInstalledCode("toy", undefined, dir);
  installed.current = () => installed.loadByHash(first.code, 1);
  const check = () => installed.application.check(Uint8Array.of(1), { get: () => undefined, range: () => [] }, 1);
  expect(check()).toMatchObject({ error: { message: "no such operation" } });
  writeCode(dir, "installed", packedToy(2, 0, 'throw new Error("it was evaluated");'));
  installed.refresh();
  expect(check()).toMatchObject({ error: { message: expect.stringMatching(/Version 2 .* not in force yet/) } });
});

test("a packed file imports nothing that it does not contain, and is what its first line says", () => {
  const dir = scratchDirectory();
  const importing = packedToy(1, 0, 'import "zod";');
  const decoded = decodePackedFile(
    Buffer.from(Buffer.from(FIRST.bytes).toString().replace('"version":1', '"version":7')),
  );
  const mislabelled = decoded.ok ? decoded.value : FIRST;
  for (const each of [importing, mislabelled]) writeCode(dir, "installed", each);
  const installed = openInstalledCode("toy", undefined, dir);
  expect(errorOf(installed.loadByHash(importing.code, 1))).toContain(
    "imports zod, which the packed file does not contain",
  );
  expect(errorOf(installed.loadByHash(mislabelled.code, 1))).toContain("its first line says 7");
});

test.for([
  ["\n", "\r\n", "line endings"],
  ["packed 1", "packed 5", "later release"],
  ['file "toy.js"', 'file "../toy.js"', "damaged"],
  ["export", '//// cairn file "toy.js" {}\nexport', "two files"],
  ["export", " ".repeat(4 * 1024 * 1024), "at most"],
] as const)("a file in which %j is replaced is refused (%#)", ([old, replacement, why]) => {
  expect(
    errorOf(decodePackedFile(Buffer.from(Buffer.from(FIRST.bytes).toString().replace(old, replacement)))),
  ).toContain(why);
});
