/** The bytes and commits that small writes cost. */
import { randomBytes } from "node:crypto";
import fs, { constants, readFileSync, statSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { ChainStore } from "../../../src/storage/chain/chainStore.ts";
import { DurableFile } from "../../../src/storage/chain/durableFile.ts";
import { readIoBytes } from "../../../tools/network/resourceUsage.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { block, irreversible, makeChain, removeDirectory, Told } from "../fixtures.ts";

const HEAD = Buffer.from("head");
const MIB = 1024 * 1024;

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

function openFile() {
  const path = join(scratchDirectory(), "file");
  const file = new DurableFile(path, HEAD);
  onTestFinished(() => file.close());
  return { path, file, append: (bytes: Buffer) => promisify(file.append.bind(file))([bytes], bytes.length) };
}

test.runIf(process.platform === "linux")("A small append writes one page, also after a large one", async () => {
  const { file, append } = openFile();
  await append(Buffer.alloc(MIB, 1));
  file.rewind();
  const countBytes = (): number => readIoBytes(process.pid, "write_bytes") ?? 0;
  const costs: number[] = [];
  for (let i = 0; i < 21; i++) {
    const before = countBytes();
    await append(Buffer.alloc(3_000, 2));
    costs.push(countBytes() - before);
  }
  // The first folios of a file are small anyway, and some writes also pay for the file's time stamp.
  expect(Math.min(...costs.slice(10))).toBeLessThanOrEqual(4_096);
  expect(file.position).toBe(20 * 4_096 + 3_000);
});

test.each(["OK", "EINVAL", "ENOTSUP"])("Appends of any size keep all earlier ones; direct I/O: %s", async (code) => {
  const { openSync } = fs;
  vi.spyOn(fs, "openSync").mockImplementation((path, flags, mode) => {
    if (code === "OK" || (Number(flags) & constants.O_DIRECT) === 0) return openSync(path, flags, mode);
    throw Object.assign(new Error("refused"), { code });
  });
  syncBuiltinESMExports();
  const { path, file, append } = openFile();
  const expected = Buffer.alloc(9 * MIB);
  expected.set(HEAD);
  for (const [index, length] of [4_094, 1, 4_093, 4_096, 10, 5_000, 7, 4_000, 8 * MIB + 9, 30].entries()) {
    await append(Buffer.alloc(length, index + 1));
    expected.fill(index + 1, file.position - length, file.position);
  }
  expect(readFileSync(path).subarray(0, expected.length).equals(expected)).toBe(true);
});

test("A long append takes no memory of its own, and can be repeated after a short write", async () => {
  const { path, file, append } = openFile();
  const [first, last] = [randomBytes(30), randomBytes(30)];
  const parts = [randomBytes(5), randomBytes(8 * MIB), randomBytes(7)];
  const appendParts = () => promisify(file.append.bind(file))(parts, 8 * MIB + 12);
  const { writev } = fs;
  const memories = new Set<ArrayBufferLike>();
  let room = 8 * MIB;
  const writeWithinRoom = (descriptor: number, [pages]: [Uint8Array], start: number, onEnd: () => void): void => {
    memories.add(pages.buffer);
    writev(descriptor, [pages.subarray(0, room - start)], start, onEnd);
  };
  vi.spyOn(fs, "writev").mockImplementation(writeWithinRoom as unknown as typeof writev);
  syncBuiltinESMExports();
  await append(first);
  await expect(appendParts()).rejects.toMatchObject({ code: "ENOSPC" });
  room = Infinity;
  await appendParts();
  await append(last);
  const expected = Buffer.concat([HEAD, first, ...parts, last], statSync(path).size);
  expect(readFileSync(path).equals(expected)).toBe(true);
  expect(memories.size).toBe(1);
});

test("chain.db takes twenty small blocks with one message, and less than 64 KiB of log", async () => {
  const dir = makeChain();
  onTestFinished(() => removeDirectory(dir));
  const [persisted, stored] = [new Told(), new Told()];
  const store = await ChainStore.open(
    dir,
    {
      onPersisted: (token) => persisted.done(token),
      onStored: (token) => stored.done(token),
      onError: (error) => expect.unreachable(error.message),
    },
    { storeEveryMs: 1_000_000 },
  );
  for (let token = 1; token <= 20; token++)
    store.persist({ token, blocks: [block(token, "main", 200)], irreversible: irreversible(token) });
  await persisted.until(20);
  const posted = vi.spyOn(Worker.prototype, "postMessage");
  store.stopBatching();
  await stored.until(20);
  const [messages, { size }] = [posted.mock.calls.length, statSync(join(dir, "chain.db-wal"))];
  await store.close();
  expect(messages).toBe(1);
  expect(size).toBeLessThan(64 * 1024);
});
