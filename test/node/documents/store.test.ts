import { cpSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { PART_BYTES } from "../../../chain/documents/records.ts";
import { FILE_OVERHEAD_BYTES } from "../../../consensus/documents/types.ts";
import { DocumentSubsystem } from "../../../src/node/documents/documentSubsystem.ts";
import type { DocumentStore } from "../../../src/storage/documents/documentStore.ts";
import { testDocument } from "../../../tools/sim/testDocument.ts";
import { apply, findCopies, hold, makeFolder, makeSample, openStore, type Sample, upload } from "./fixture.ts";

const findState = (store: DocumentStore, { id, file }: Sample) => store.findFileState(id, file.root);
const refusal = (code: string) => expect.objectContaining({ code });

async function fetchFile(store: DocumentStore, { file, list, parts }: Sample): Promise<void> {
  for (const [piece, data] of [...[list, ...parts].entries()].reverse())
    await store.run({ kind: "write", file, piece, data });
  await store.run({ kind: "finish", file });
}

test("A store without documents writes nothing", async () => {
  const dir = makeFolder();
  const store = openStore(dir);
  await store.run({ kind: "apply", organisation: "north", cursor: 0, files: [], erased: [] });
  expect([readdirSync(dir), store.readCursors().get("north")]).toEqual([[], 0]);
});

test("An upload is held once a record names it, in either order and across a restart", async () => {
  const [dir, early, late] = [makeFolder(), makeSample(), makeSample(100)];
  const before = openStore(dir);
  await upload(before, early);
  await expect(before.readChunk(early.file, 1)).rejects.toEqual(refusal("DOCUMENT_MISSING"));
  await before.close();
  const store = openStore(dir);
  await apply(store, [early, late]);
  expect([
    findState(store, early),
    store.listPayersOfMissingFiles(),
    store.listFilesDueForFetch("north", 0, 9),
  ]).toEqual(["held", ["north"], [{ ...late.file, tries: 0 }]]);
  await upload(store, late);
  await store.finishUpload("repeated", late.file);
  expect([await store.readChunk(early.file, 2), await store.readChunk(late.file, 1)]).toEqual([
    early.parts[1],
    late.data,
  ]);
  expect([store.listPayersOfMissingFiles(), store.countStoredBytes("north")]).toEqual([
    [],
    PART_BYTES + 200 + 2 * FILE_OVERHEAD_BYTES,
  ]);
  expect(findCopies(dir, early)).toEqual([early.path]);
});

test("An upload that does not match its root is refused, and leaves nothing", async () => {
  const [dir, sample] = [makeFolder(), makeSample()];
  const store = openStore(dir);
  for (const parts of [[], [sample.parts[0]], [sample.parts[0], Buffer.alloc(100)], [...sample.parts, Buffer.alloc(1)]])
    await expect(upload(store, { ...sample, parts })).rejects.toEqual(refusal("UPLOAD_INVALID"));
  expect(findCopies(dir, sample)).toEqual([]);
});

test("Each organisation's waiting uploads stay within the quota, and the disk keeps its reserve", async () => {
  const [dir, first] = [makeFolder(), makeSample(600)];
  const store = openStore(dir, { quotaBytes: 1_000 });
  await upload(store, first);
  await expect(upload(store, makeSample(600))).rejects.toEqual(refusal("DOCUMENT_QUOTA"));
  await upload(store, makeSample(600), "south");
  await apply(store, [first]);
  await upload(store, makeSample(600));
  await expect(upload(openStore(makeFolder(), { hasSpace: () => false }), first)).rejects.toThrow("nearly full");
});

test("A refused or discarded upload holds no quota, even if more of its parts arrive", async () => {
  const [dir, sample] = [makeFolder(), makeSample(3 * PART_BYTES)];
  const store = openStore(dir, { quotaBytes: 2 * PART_BYTES });
  const send = (name: string, part: number) => store.uploadPart("north", name, part, sample.parts[part - 1]);
  await send("ann.large", 1);
  for (const part of [3, 2]) await expect(send("ann.large", part)).rejects.toEqual(refusal("DOCUMENT_QUOTA"));
  await send("ann.other", 1);
  expect(await store.discardUnfinished("south", "sam", "other")).toBe(false);
  expect(await store.discardUnfinished("north", "bob", "other")).toBe(true);
  await expect(send("ann.other", 2)).rejects.toThrow("discarded");
  expect(findCopies(dir, sample)).toEqual([]);
  await upload(store, makeSample(2 * PART_BYTES));
});

test("The epoch of an upload changes exactly when the node has lost its parts", async () => {
  const [dir, sample] = [makeFolder(), makeSample(100)];
  const store = openStore(dir);
  const first = await store.uploadPart("north", "name", 1, sample.data);
  await store.dropIdleUploads(Date.now());
  expect(await store.uploadPart("north", "name", 1, sample.data)).toBe(first);
  await store.dropIdleUploads(Date.now() + 600_001);
  expect(findCopies(dir, sample)).toEqual([]);
  const second = await store.uploadPart("north", "name", 1, sample.data);
  await store.close();
  expect(new Set([first, second, await openStore(dir).uploadPart("north", "name", 1, sample.data)]).size).toBe(3);
});

test("A file that is deleted or cut under a running node is not called held, and is fetched again", async () => {
  const dir = makeFolder();
  const store = openStore(dir);
  const [deleted, cut] = [await hold(store), await hold(store)];
  rmSync(join(dir, deleted.path));
  truncateSync(join(dir, cut.path), PART_BYTES);
  expect([findState(store, deleted), findState(store, cut)]).toEqual(["fetching", "fetching"]);
  await expect.poll(() => store.listFilesDueForFetch("north", 0, 9)).toHaveLength(2);
});

test("An erasure deletes held, partial and uploaded files, and nothing brings them back", async () => {
  const [dir, partial, uploaded] = [makeFolder(), makeSample(), makeSample()];
  const store = openStore(dir);
  const all = [await hold(store), partial, uploaded];
  await apply(store, [partial]);
  await store.run({ kind: "write", file: partial.file, piece: 1, data: partial.parts[0] });
  await upload(store, uploaded);
  expect(all.flatMap((sample) => findCopies(dir, sample))).toHaveLength(3);
  expect(all.map(({ id }) => store.hasAnyFileOfDocument(id))).toEqual([true, true, true]);
  await apply(store, [], all);
  expect(all.map(({ id }) => store.hasAnyFileOfDocument(id))).toEqual([false, false, false]);
  expect(all.flatMap((sample) => findCopies(dir, sample))).toEqual([]);
  await apply(store, all);
  await fetchFile(store, partial);
  await expect(upload(store, uploaded)).rejects.toEqual(refusal("DOCUMENT_ERASED"));
  expect([
    all.flatMap((sample) => findCopies(dir, sample)),
    store.countStoredBytes("north"),
    store.listPayersOfMissingFiles(),
  ]).toEqual([[], 0, []]);
});

test("A record that copies a root neither gets that file nor harms it", async () => {
  const store = openStore(makeFolder());
  const original = await hold(store);
  const { id } = makeSample(1, "west");
  const copy = { ...original, id, file: { ...original.file, id } };
  await apply(store, [copy]);
  for (const file of [copy.file, { ...original.file, bytes: 5 }])
    await expect(store.readChunk(file, 1)).rejects.toEqual(refusal("DOCUMENT_MISSING"));
  await apply(store, [], [copy]);
  expect(await store.readChunk(original.file, 2)).toEqual(original.parts[1]);
});

test("A lost list is computed again, and a damaged file is fetched again", async () => {
  const dir = makeFolder();
  const store = openStore(dir);
  const sample = await hold(store);
  rmSync(join(dir, `${sample.path}.list`));
  expect(await store.readChunk(sample.file, 0)).toEqual(sample.list);
  writeFileSync(join(dir, sample.path), Buffer.concat([sample.parts[0], Buffer.alloc(100)]));
  await expect(store.readChunk(sample.file, 2)).rejects.toEqual(refusal("DOCUMENT_MISSING"));
  await store.run({ kind: "defer", file: sample.file, state: "missing", dueAt: 50 });
  expect([findState(store, sample), store.listFilesDueForFetch("north", 49, 9)]).toEqual(["missing", []]);
  store.index.scheduleRetry(sample.id);
  expect(store.listFilesDueForFetch("north", 0, 9)).toMatchObject([{ tries: 1 }]);
  await fetchFile(store, sample);
  expect([findState(store, sample), findCopies(dir, sample)]).toEqual(["held", [sample.path]]);
});

test.each<[string, (file: string) => void, string?]>([
  ["absent", (file) => rmSync(file)],
  ["cut off", (file) => truncateSync(file, 5_000)],
  ["of another chain", () => undefined, "other"],
])("An index that is %s is built again from the feed and the files", async (_, spoil, chainId = "chain") => {
  const dir = makeFolder();
  const before = openStore(dir);
  const sample = await hold(before);
  await before.close();
  spoil(join(dir, "documents", "index.db"));
  const store = openStore(dir, { chainId });
  expect([...store.readCursors()]).toEqual([["north", 0]]);
  await apply(store, [sample]);
  expect(findState(store, sample)).toBe("held");
});

test("A file counts as absent until a holder gives a piece, or the node restarts", async () => {
  const [dir, sample] = [makeFolder(), makeSample()];
  const { file } = sample;
  const countAbsent = ({ index }: typeof store) => index.listUsageTotals().reduce((sum, { absent }) => sum + absent, 0);
  const store = openStore(dir);
  await apply(store, [sample]);
  await store.run({ kind: "defer", file, state: "fetching", dueAt: 1, isAbsent: true });
  expect(countAbsent(store)).toBe(1);
  await store.run({ kind: "write", file, piece: 0, data: sample.list, isAbsent: false });
  expect(countAbsent(store)).toBe(0);
  await store.run({ kind: "defer", file, state: "missing", dueAt: 1, isAbsent: true });
  await store.close();
  expect(countAbsent(openStore(dir))).toBe(0);
});

test("A fetched file stays held when the index loses its last writes", async () => {
  const [dir, sample] = [makeFolder(), makeSample()];
  const index = join(dir, "documents", "index.db");
  const first = openStore(dir);
  await apply(first, [sample]);
  await first.close();
  cpSync(index, join(dir, "older"));
  const second = openStore(dir);
  await fetchFile(second, sample);
  await second.close();
  cpSync(join(dir, "older"), index);
  const store = openStore(dir);
  expect(findState(store, sample)).toBe("fetching");
  await store.run({ kind: "defer", file: sample.file, state: "missing", dueAt: 1 });
  expect(findState(store, sample)).toBe("held");
});

test("A check deletes erased files that were copied back, and has lost files fetched again", async () => {
  const [dir, older] = [makeFolder(), makeFolder()];
  const store = openStore(dir);
  const [kept, erased, lost] = [await hold(store), await hold(store), await hold(store)];
  // These erasures put the last one beyond the first page of the index.
  const earlier = Array.from({ length: 600 }, () => makeSample(1));
  cpSync(join(dir, "documents", "held"), older, { recursive: true });
  await apply(store, [], [...earlier, erased]);
  cpSync(older, join(dir, "documents", "held"), { recursive: true });
  rmSync(join(dir, lost.path));
  await store.reconcileIndexWithDisk();
  expect([findCopies(dir, kept), findCopies(dir, erased)]).toEqual([[kept.path], []]);
  expect([findState(store, kept), findState(store, lost)]).toEqual(["held", "fetching"]);
});

test.each([
  ["before the start", "a link that leads nowhere"],
  ["before the start", "an empty mount point"],
  ["under a running node", "an empty mount point"],
])(
  "A disk that is unmounted %s, and leaves %s, gets its erasure when it returns, and none is confirmed until then",
  async (when, rest) => {
    const [dir, mounts] = [makeFolder(), makeFolder()];
    const [disk, away] = [join(mounts, "disk"), join(mounts, "away")];
    mkdirSync(disk);
    symlinkSync(disk, join(dir, "documents"));
    let store = openStore(dir);
    const sample = await hold(store);
    if (when === "before the start") await store.close();
    renameSync(disk, away);
    if (rest === "an empty mount point") mkdirSync(disk);
    if (when === "before the start") store = openStore(dir);
    const erase = () => apply(store, [], [sample]).catch(() => "failed");
    expect([await erase(), store.hasAnyFileOfDocument(sample.id)]).toEqual(["failed", true]);
    // Without a state, the node signs neither that it has the file nor that it lacks it.
    expect(findState(store, sample)).toBeUndefined();
    rmSync(disk, { recursive: true, force: true });
    renameSync(away, disk);
    await expect.poll(erase).toBeUndefined();
    expect([store.hasAnyFileOfDocument(sample.id), findCopies(mounts, sample)]).toEqual([false, []]);
  },
);

test("A node begins anew if its operator deletes the folder, or declares an empty one to be right", async () => {
  const dir = makeFolder();
  const folder = join(dir, "documents");
  const restart = async (change: () => void): Promise<string | undefined> => {
    change();
    const store = openStore(dir);
    const fault = store.findFault();
    if (fault === undefined) await hold(store);
    await store.close();
    return fault;
  };
  const empty = (): void => readdirSync(folder).forEach((name) => rmSync(join(folder, name), { recursive: true }));
  expect(await restart(() => mkdirSync(folder))).toBeUndefined();
  // A folder of release 0.6.0 has no marker, and gets one.
  expect(await restart(() => rmSync(`${folder}-used`))).toBeUndefined();
  expect(await restart(empty)).toContain(`delete ${folder}-used`);
  expect(await restart(() => rmSync(`${folder}-used`))).toBeUndefined();
  expect(await restart(() => rmSync(folder, { recursive: true }))).toBeUndefined();
});

test.each(["folder", "index"])(
  "A node that has lost its %s reports it, and does not claim to hold all",
  async (lost) => {
    const dir = makeFolder();
    const config = { documents: { organisations: ["north"], quotaBytes: 1e9 } };
    const getView = () => ({ holdsFor: ["north"], isCurrent: true, isDrained: true });
    const node = new DocumentSubsystem({ dir, config, genesis: { chainId: "chain" }, key: {} }, false, { getView });
    onTestFinished(() => node.stop());
    await apply(node.store, [makeSample(1)]);
    const report = () => [node.readStatus()?.current, node.readHealth()?.fault];
    expect(report()).toEqual([true, undefined]);
    if (lost === "folder") renameSync(join(dir, "documents"), join(dir, "away"));
    else node.store.index.fault = "it is damaged";
    expect(report()).toEqual([false, expect.any(String)]);
  },
);

test.each([
  [9, 0, 1],
  [0, 9, 1],
  [9, 9, 0],
])("With the node's clock %i days on, and the producers' %i, %i of one upload stays", async (own, common, left) => {
  const [dayMs, now] = [86_400_000, Date.now()];
  const state = { findRecord: () => undefined, listPendingOperations: () => ({ entries: [] }) };
  const host = { getView: () => ({ isCurrent: true, readState: () => state }), now: () => now + common * dayMs };
  const config = { documents: { organisations: ["north"], quotaBytes: 1e9 } };
  const node = new DocumentSubsystem(
    { dir: makeFolder(), config, genesis: { chainId: "chain" }, key: {} },
    false,
    host,
  );
  onTestFinished(() => node.stop());
  await upload(node.store, makeSample(1));
  vi.setSystemTime(now + own * dayMs);
  onTestFinished(() => void vi.useRealTimers());
  const expire = vi.spyOn(node.service.uploads, "expire");
  node.start();
  await expire.mock.results[0].value;
  expect((await node.store.listUploads()).finished).toHaveLength(left);
});

test("A node of a recovered chain reports what it had erased on the old chain, until that is erased again", async () => {
  const [dir, kept, revived, erased, unknown] = [makeFolder(), ...[1, 2, 3, 4].map((bytes) => makeSample(bytes))];
  const old = openStore(dir, { chainId: "old" });
  await apply(old, [kept], [revived, erased, unknown]);
  await old.close();
  const records = new Map<string, object>([kept, revived, erased].map(({ id }) => [id, { erased: id === erased.id }]));
  let change = 1;
  const state = { findRecord: (id: string) => records.get(id), readLastChange: () => change };
  const options = { dir, config: {}, genesis: { chainId: "new", continues: { chainId: "old" } }, key: {} };
  const open = () =>
    new DocumentSubsystem(options, false, { getView: () => ({ holdsFor: [], readState: () => state }) });
  // The first start replaces the old index, and may fail before it reads the state.
  await open().stop();
  const node = open();
  onTestFinished(() => node.stop());
  expect(node.readHealth()?.revived?.ids).toEqual(new Set([revived.id]));
  records.set(revived.id, { erased: true });
  change++;
  expect(node.readHealth()?.revived?.ids.size).toBe(0);
});

test.each([
  { isDev: false, missing: 1 },
  { isDev: true, missing: 0 },
])("A testDocument lacks its upload, except under cairn dev: $isDev", async ({ isDev, missing }) => {
  const state = { findRecord: () => undefined, listNodes: () => [] };
  const view = { holdsFor: ["north"], isCurrent: true, readState: () => state };
  const host = { getView: () => view, awaitLinearizable: async () => "readable" };
  const config = { documents: { organisations: ["north"], quotaBytes: 1e9 } };
  const node = new DocumentSubsystem(
    { dir: makeFolder(), config, genesis: { chainId: "chain" }, key: {} },
    isDev,
    host,
  );
  onTestFinished(() => node.stop());
  const { id, by, body } = testDocument({ by: "north", about: "a" });
  expect((await node.service.checkUploads([{ id, by, root: body.root }])).missing).toHaveLength(missing);
});

test("An upload that is deleted under a running node is not listed, and holds no quota", async () => {
  const [dir, sample] = [makeFolder(), makeSample(600)];
  const store = openStore(dir, { quotaBytes: 1_000 });
  await upload(store, sample);
  rmSync(join(dir, findCopies(dir, sample)[0]));
  expect((await store.listUploads()).finished).toEqual([]);
  await upload(store, sample);
  rmSync(join(dir, "documents", "uploads"), { recursive: true });
  expect((await store.listUploads()).finished).toEqual([]);
});
