/** The life cycle of uploads, with a real store, and the state that accounts, calls and jobs write. */
import { existsSync, statfsSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { createSeededRandom } from "../../../base/random.ts";
import { State } from "../../../chain/state/state.ts";
import { attachDocument, documents } from "../../../src/accounts/documents/index.ts";
import { accounts, allow, approvedBy } from "../../../src/accounts/v2/index.ts";
import { readDocumentState } from "../../../src/application/documents/documentState.ts";
import { application, fail, onlyScheduled } from "../../../src/application/index.ts";
import { hasDiskSpace, isDiskLow, measureDocumentDisk } from "../../../src/node/documents/documentDisk.ts";
import { UploadLifeCycle } from "../../../src/node/documents/uploadLifeCycle.ts";
import { keyOf, testChain } from "../../../tools/sim/testChain.ts";
import { testDocument } from "../../../tools/sim/testDocument.ts";
import { findCopies, makeFolder, makeSample, openStore, upload } from "./fixture.ts";

const DAY_MS = 86_400_000;
const input = z.object({ file: z.any() });
const attach = ({ file }, state) => attachDocument(state, file, { by: "north", about: "a" });
const papers = application("papers", {})
  .use(accounts({ inbox: true }))
  .use(documents())
  .job("mailing", input, { over: (_, { organisations }) => organisations, each: () => fail("CLOSED", "it is closed") })
  .operation("offer", input, approvedBy({ role: "admin", count: 2 }, { withinMs: 30 * DAY_MS }), attach)
  .operation("publish", input, onlyScheduled, attach)
  .operation("refuse", input, onlyScheduled, () => fail("CLOSED", "it is closed"))
  .operation("plan", input.extend({ call: z.string() }), allow(), ({ file, call }, _, { schedule, time }) =>
    schedule(file.hash, time + 20 * DAY_MS, call, { file }),
  )
  .operation("mail", input, allow(), (given, { mailing }) => mailing.start("all", given));

function openHolder() {
  const found = (name: string) => ({ title: name, admins: { a: keyOf(name), b: keyOf(`${name} b`) } });
  const initialState = { organisations: { north: found("north"), south: found("south") } };
  const beginBlock = vi.spyOn(State.prototype, "beginBlock");
  const chain = testChain(papers, { initialState, trusted: true, time: Date.now() });
  const [state] = beginBlock.mock.contexts;
  beginBlock.mockRestore();
  const dir = makeFolder();
  const store = openStore(dir);
  const view = { isCurrent: true, blockTime: chain.time, readState: () => readDocumentState(state) };
  const hasRequestEnded = (request: string) => chain.query.requestStatus({ request }).status !== "waiting";
  const uploads = new UploadLifeCycle(store, { getView: () => view, hasRequestEnded });
  const addUpload = async () => {
    const sample = makeSample(1_100);
    await upload(store, sample);
    const { id, root, bytes } = sample.file;
    const file = {
      ...testDocument({ by: "north", about: "a" }),
      id,
      hash: id.slice(6),
      size: 1,
      body: { root, bytes },
    };
    return { id, file, exists: () => findCopies(dir, sample).length > 0 };
  };
  const passDays = async (days: number) => {
    view.blockTime = chain.time += days * DAY_MS;
    await uploads.expire(chain.time);
  };
  return { chain, view, uploads, hasRequestEnded, addUpload, passDays };
}

test.each([1, 2, 3, 4])("An upload stays exactly while it is young, attached or awaited (seed %i)", async (seed) => {
  const { chain, uploads, hasRequestEnded, addUpload, passDays } = openHolder();
  const random = createSeededRandom(seed);
  const all = [];
  for (let i = 0; i < 8; i++) all.push({ ...(await addUpload()), requests: [], isGone: false });
  const isNeeded = ({ id, requests }) => chain.state.documentRecords.has(id) || !requests.every(hasRequestEnded);
  for (let day = 3; day < 60; day += 3) {
    for (const each of all.filter(({ id, isGone }) => !isGone && !chain.state.documentRecords.has(id))) {
      const request = each.requests.find((name) => !hasRequestEnded(name));
      const action = random.below(16);
      if (action === 0) {
        const discarded = uploads.discard("north", each.id);
        if (isNeeded(each)) await expect(discarded).rejects.toMatchObject({ code: "UPLOAD_IN_USE" });
        else await discarded;
        each.isGone = !isNeeded(each);
      } else if (request === undefined) {
        if (action < 9) each.requests.push(chain.as("north").offer({ file: each.file }).result.request);
      } else if (action === 1) chain.as("north b").approve({ request });
      else if (action === 2) chain.as("north b").decline({ request });
    }
    await passDays(3);
    for (const each of all) each.isGone ||= day > 8 && !isNeeded(each);
    expect(all.map(({ exists }) => exists())).toEqual(all.map(({ isGone }) => !isGone));
  }
});

test.each([
  ["a waiting call", "call", (north, file) => north.plan({ file, call: "publish" }), 19],
  ["a failed call", "call", (north, file) => north.plan({ file, call: "refuse" }), 40],
  ["a job", "job", (north, file) => north.mail({ file }), 40],
  ["a request that has only its id", "request", (north, file) => north.offer({ file: file.id }), 29],
])("An upload is kept and listed for %s", async (_, kind, name, days) => {
  const { chain, uploads, addUpload, passDays } = openHolder();
  const [{ id, file }, unnamed] = [await addUpload(), await addUpload()];
  name(chain.as("north"), file);
  await passDays(days);
  expect(unnamed.exists()).toBe(false);
  await expect(uploads.discard("north", id)).rejects.toThrow(`the ${kind} `);
  expect((await uploads.list("north", "")).uploads).toMatchObject([{ id, state: "named", namedBy: { kind } }]);
});

test("Requests keep their uploads on every page of the state", async () => {
  const { chain, uploads, addUpload, passDays } = openHolder();
  for (const { file } of await Promise.all(Array.from({ length: 70 }, addUpload))) chain.as("north").offer({ file });
  await passDays(9);
  expect((await uploads.list("north", "")).uploads).toHaveLength(70);
});

test("Another organisation's request cannot stop the owner from discarding an upload", async () => {
  const { chain, uploads, addUpload } = openHolder();
  const { id, file, exists } = await addUpload();
  chain.as("south").offer({ file });
  expect([await uploads.discard("north", id), exists()]).toEqual([true, false]);
});

test("A node that is behind expires no upload, and a clock that is ahead ends no request", async () => {
  const { chain, view, uploads, addUpload } = openHolder();
  const [named, unnamed] = [await addUpload(), await addUpload()];
  chain.as("north").offer({ file: named.file });
  for (const isCurrent of [false, true]) {
    view.isCurrent = isCurrent;
    await uploads.expire(chain.time + 99 * DAY_MS);
    expect([named.exists(), unnamed.exists()]).toEqual([true, !isCurrent]);
  }
});

test.runIf(existsSync("/dev/shm"))("Space is measured on the disk to which the folder of documents leads", () => {
  const dir = makeFolder();
  symlinkSync("/dev/shm", join(dir, "documents"));
  const { blocks, bsize } = statfsSync("/dev/shm");
  expect(measureDocumentDisk(dir)?.totalBytes).toBe(blocks * bsize);
});

test.each([48e6, 1e10, 4e12])("A disk of %d bytes gives a warning before and when it refuses a file", (totalBytes) => {
  const disk = { totalBytes, freeBytes: totalBytes };
  expect([isDiskLow(disk, 0), isDiskLow(disk, 1e9)]).toEqual([false, !hasDiskSpace(disk, 1e9)]);
  while (!isDiskLow(disk, 0)) disk.freeBytes *= 0.99;
  expect(hasDiskSpace(disk, 1e6)).toBe(true);
});
