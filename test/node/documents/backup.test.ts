import { cpSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { State } from "../../../chain/state/state.ts";
import { attachDocument, documents as withDocuments } from "../../../src/accounts/documents/index.ts";
import { accounts, allow, approvedBy } from "../../../src/accounts/v2/index.ts";
import { readDocumentState } from "../../../src/application/documents/documentState.ts";
import { application, onlyScheduled } from "../../../src/application/index.ts";
import { generateNodeKey, writeNodeKey } from "../../../src/directory/keys.ts";
import { keyOf, testChain } from "../../../tools/sim/testChain.ts";
import { testDocument, testGrant } from "../../../tools/sim/testDocument.ts";
import { checkDocuments, describeAbsentDocuments } from "../../../src/backup/checkDocuments.ts";
import { requestFullScrub } from "../../../src/backup/scrubFiles.ts";
import { openSavedUploads, saveDocuments } from "../../../src/backup/backupDocuments.ts";
import { openDocumentSource } from "../../../src/backup/documentSource.ts";
import { apply, findCopies, hold, makeFolder, makeSample, openStore, type Sample } from "./fixture.ts";

const EMPTY_STATE = { get: () => undefined, range: () => [] } as never;

async function backUp(dir: string, folder: string, documents = openDocumentSource(dir, "chain", EMPTY_STATE, false)) {
  const run = {
    source: { name: "node", documents },
    folder,
    manifest: {},
    problems: [],
    repaired: [],
    onProgress: () => undefined,
  };
  return { ...(await saveDocuments(run as never)), problems: run.problems.join("\n") };
}

/** Checks a backup against a state that names the sample. */
function check(folder: string, { id, file }: Sample, target?: string, manifest = {}) {
  const state = {
    listChanges: (_: string, after: number) => (after === 0 ? [{ change: 1, id }] : []),
    findRecord: () => ({ files: [file] }),
  };
  return checkDocuments({ folder, manifest } as never, state as never, target, () => undefined);
}

async function makeBackup() {
  const [dir, folder] = [makeFolder(), makeFolder()];
  const store = openStore(dir);
  const sample = await hold(store);
  expect(await backUp(dir, folder)).toEqual({ files: 1, bytes: sample.data.length, erased: 0, problems: "" });
  return { dir, folder, store, sample };
}

test("A node that has lost its disk drops from a backup only what is erased", async () => {
  const { folder, sample } = await makeBackup();
  const dir = makeFolder();
  expect((await backUp(dir, folder)).problems).toContain("documents of north, whose erasures node does not follow");
  const store = openStore(dir);
  await apply(store, [sample]);
  expect(await backUp(dir, folder)).toMatchObject({ erased: 0, problems: "" });
  expect(findCopies(folder, sample)).toEqual([sample.path]);
  await apply(store, [], [sample]);
  expect(await backUp(dir, folder)).toMatchObject({ erased: 1, problems: "" });
  expect(findCopies(folder, sample)).toEqual([]);
});

test("A damaged file of the node fails the run, delays no erasure, and is tried again", async () => {
  const { dir, folder, store, sample } = await makeBackup();
  const damaged = await hold(store, makeSample(100));
  writeFileSync(join(dir, damaged.path), Buffer.alloc(100));
  await apply(store, [], [sample]);
  expect(await backUp(dir, folder)).toMatchObject({
    files: 0,
    erased: 1,
    problems: expect.stringContaining(damaged.id),
  });
  writeFileSync(join(dir, damaged.path), damaged.data);
  expect(await backUp(dir, folder)).toMatchObject({ files: 1, problems: "" });
});

test("A document that is erased while it is copied does not fail the run", async () => {
  const { dir, store, sample } = await makeBackup();
  const source = openDocumentSource(dir, "chain", EMPTY_STATE, false);
  const read = async function* () {
    await apply(store, [], [sample]);
    yield* source.read(sample.file);
  };
  expect(await backUp(dir, makeFolder(), { ...source, read })).toMatchObject({ files: 0, problems: "" });
});

test("A document whose file is deleted some time before the index has its erasure does not fail the run", async () => {
  const { dir, store, sample } = await makeBackup();
  const source = openDocumentSource(dir, "chain", EMPTY_STATE, false);
  rmSync(join(dir, sample.path));
  let lists = 0;
  const list = async (after: number) => {
    if (++lists === 6) await apply(store, [], [sample]);
    return source.list(after);
  };
  expect(await backUp(dir, makeFolder(), { ...source, list })).toMatchObject({ files: 0, problems: "" });
});

test("A run waits for a file that the node is fetching, and fails if it does not come", async () => {
  const { dir, folder, store } = await makeBackup();
  const sample = makeSample(100);
  await apply(store, [sample]);
  expect((await backUp(dir, folder)).problems).toContain(`${sample.file.root}: the node lacks this file`);
  const source = openDocumentSource(dir, "chain", EMPTY_STATE, false);
  let lists = 0;
  const list = async (after: number) => {
    if (++lists === 3) await hold(store, sample);
    return source.list(after);
  };
  expect(await backUp(dir, folder, { ...source, list })).toMatchObject({ files: 1, problems: "" });
});

test.for([
  ["south", true, true],
  ["south", false, false],
  ["north", true, false],
])(
  "A missing file of %s (absent at all own holders: %s) is named and fails no backup: %s",
  async ([payer, isAbsent, passes]) => {
    const [dir, folder, sample] = [makeFolder(), makeFolder(), makeSample(100, payer)];
    const store = openStore(dir);
    await apply(store, [sample]);
    await store.run({ kind: "defer", file: sample.file, state: "missing", dueAt: 1, isAbsent });
    const run = {
      source: { documents: openDocumentSource(dir, "chain", EMPTY_STATE, false) },
      folder,
      manifest: {},
      problems: [],
    };
    await saveDocuments(run);
    const { damaged } = await check(folder, sample, undefined, run.manifest);
    const named = describeAbsentDocuments(run, EMPTY_STATE, 0);
    expect([run.problems.length, damaged.length, named.length]).toEqual(passes ? [0, 0, 1] : [1, 1, 0]);
  },
);

test("A directory whose state cannot show that all erasures are applied is no source of documents", async () => {
  const { dir, folder } = await makeBackup();
  expect((await backUp(dir, folder, openDocumentSource(dir, "chain", undefined, false))).problems).toContain(
    "erasures",
  );
});

test("A check finds a damaged file of the backup, a restore leaves it out, and a full run repairs it", async () => {
  const { dir, folder, sample } = await makeBackup();
  const restored = makeFolder();
  writeFileSync(join(folder, sample.path), Buffer.alloc(sample.data.length));
  for (const target of [undefined, restored])
    expect(await check(folder, sample, target)).toMatchObject({
      damaged: [join(folder, sample.path)],
    });
  expect(findCopies(restored, sample)).toEqual([]);
  expect(await backUp(dir, folder)).toMatchObject({ files: 0 });
  requestFullScrub(folder);
  expect(await backUp(dir, folder)).toMatchObject({ files: 1 });
  expect(await check(folder, sample, restored)).toMatchObject({ files: 1, damaged: [] });
  expect(findCopies(restored, sample)).toEqual([sample.path]);
});

test("A check finds a deleted file of the backup until a run repairs it, and does not report an erased one", async () => {
  const { dir, folder, store, sample } = await makeBackup();
  const listDamaged = async (target?: string) => (await check(folder, sample, target))?.damaged;
  rmSync(join(folder, "documents", "held"), { recursive: true });
  for (const target of [undefined, makeFolder()])
    expect(await listDamaged(target)).toEqual([join(folder, sample.path)]);
  expect(await backUp(dir, folder)).toMatchObject({ files: 1 });
  expect(await listDamaged()).toEqual([]);
  await apply(store, [], [sample]);
  await backUp(dir, folder);
  expect(await listDamaged()).toEqual([]);
});

test("A holder that lacks an erasure does not bring the document back into a backup", async () => {
  const { dir, folder, store, sample } = await makeBackup();
  const behind = makeFolder();
  await hold(openStore(behind), sample);
  await apply(store, [], [sample]);
  expect(await backUp(dir, folder)).toMatchObject({ erased: 1 });
  await backUp(behind, folder);
  expect(findCopies(folder, sample)).toEqual([]);
});

test("A restore leaves out an erased document that a mirror of the backup has kept", async () => {
  const { dir, folder, store, sample } = await makeBackup();
  const [mirror, restored] = [makeFolder(), makeFolder()];
  cpSync(folder, mirror, { recursive: true });
  await apply(store, [], [sample]);
  await backUp(dir, folder);
  cpSync(folder, mirror, { recursive: true });
  expect(await check(mirror, sample, restored)).toMatchObject({ files: 0, damaged: [] });
  expect(findCopies(restored, sample)).toEqual([]);
});

test("The first backup of a holder fails if its disk for documents is not mounted", async () => {
  const dir = makeFolder();
  symlinkSync(join(dir, "disk"), join(dir, "documents"));
  expect((await backUp(dir, makeFolder())).problems).toContain("not mounted");
});

test("A saved upload counts as the file of a document that has been attached since", async () => {
  const [{ folder }, restored, sample] = [await makeBackup(), makeFolder(), makeSample(100)];
  await openSavedUploads(folder).storeFromStream(sample.file, sample.parts);
  const documents = { organisations: ["north"], uploads: [{ ...sample.file, organisation: "north" }] };
  expect(await check(folder, sample, restored, { documents })).toMatchObject({ damaged: [] });
  const store = openStore(restored);
  await apply(store, [sample]);
  expect(await store.readChunk(sample.file, 1)).toEqual(sample.data);
});

const input = z.object({ file: z.any() });
const papers = application("papers", {})
  .use(accounts())
  .use(withDocuments())
  .operation("ask", input, approvedBy({ role: "admin", count: 2 }), () => undefined)
  .operation("due", input, onlyScheduled, () => undefined)
  .operation("plan", input, allow(), (given, _, { schedule, time }) => schedule("key", time + 1e9, "due", given))
  .operation("send", input, allow(), ({ file }, state) => attachDocument(state, file, file));

function openChain() {
  const found = (name: string) => ({ title: name, admins: { a: keyOf(name), b: keyOf(`${name} b`) } });
  const initialState = { organisations: { north: found("north"), south: found("south") } };
  const beginBlock = vi.spyOn(State.prototype, "beginBlock");
  const chain = testChain(papers, { initialState, trusted: true });
  const [view] = beginBlock.mock.contexts;
  beginBlock.mockRestore();
  const toText = (key: Uint8Array) => Buffer.from(key).toString("latin1");
  const database = {
    get: (key) => view.get(toText(key)),
    range: (start, end, limit) =>
      view.range(toText(start), toText(end), limit).map((row) => ({ ...row, key: Buffer.from(row.key, "latin1") })),
  };
  return { chain, view, database };
}

test.for([
  [["south"], [], true],
  [["south"], ["north"], false],
  [["north", "south"], [], false],
])("If %j have moved away, a backup without south's document for %j passes: %s", async ([moved, to, passes]) => {
  const [{ chain, view, database }, dir, folder, key] = [openChain(), makeFolder(), makeFolder(), generateNodeKey()];
  writeNodeKey(join(dir, "node.key"), key);
  const store = openStore(dir);
  const file = testDocument({ by: "south", about: "a", to });
  chain.as("south").send({ file });
  for (const name of ["north", "south"]) {
    const nodes = [moved.includes(name) ? keyOf("other") : key.publicKey];
    chain.as(`${name} b`).approve({ request: chain.as(name).setDocumentNodes({ nodes }).result.request });
    await apply(store, [{ file: { ...file.body, id: file.id, payer: "south" } }], [], name);
  }
  const documents = openDocumentSource(dir, "chain", database, false);
  const run = { source: { documents }, folder, manifest: {}, problems: [] };
  await saveDocuments(run);
  const { damaged } = await checkDocuments(run, readDocumentState(view), undefined, () => undefined);
  const named = describeAbsentDocuments(run, view, 0);
  expect([run.problems.length, damaged.length]).toEqual(passes ? [0, 0] : [1, 2]);
  if (passes) expect(named).toEqual([expect.stringContaining("documents of south")]);
});

test.for(["ask", "plan"])(
  "A check names each upload that the operation %s awaits and the backup lacks",
  (operation) => {
    const { chain, view } = openChain();
    const [attached, fresh] = ["a", "b"].map((about) => testDocument({ by: "north", about }));
    const grant = testGrant({ document: attached.id, by: "north", to: ["south"] });
    chain.as("north").send({ file: attached });
    chain.as("north")[operation]({ file: [attached, fresh, grant, testDocument({ by: "south", about: "c" })] });
    const describe = (uploads: object[]) =>
      describeAbsentDocuments({ manifest: { documents: { organisations: ["north"], uploads } } }, view, chain.time);
    const uploads = [
      { id: attached.id, ...grant.key },
      ...[fresh.key, fresh.body].map((file) => ({ id: fresh.id, ...file })),
    ];
    expect([[], uploads.slice(0, 2), uploads].map(describe)).toEqual([
      [expect.stringContaining("(2)")],
      [expect.stringContaining("(1)")],
      [],
    ]);
  },
);
