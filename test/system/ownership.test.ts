/** Commands give the files that they make the right owners and permissions. */
import { chmodSync, chownSync, linkSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { createGenesisFile } from "../../src/directory/newGenesis.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { unwrapOrFail } from "../../src/system/failure.ts";
import { writeAtomically } from "../../src/system/atomicFile.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const isRoot = process.getuid?.() === 0;
const SERVICE = 54_321;
const root = scratchDirectory();

function makeNode(dir: string, isPrivate: boolean): string {
  const key = generateNodeKey();
  const producers = [{ name: "north", key: key.publicKey, address: "127.0.0.1:1" }];
  const genesis = unwrapOrFail(
    createGenesisFile({ name: "c", time: 0, engine: "raft", producers, isOpen: !isPrivate }),
  );
  expect(createNodeDirectory(dir, { genesis, key, settings: {}, isOpen: !isPrivate }).ok).toBe(true);
  return dir;
}

function homeOfService(name: string): string {
  const dir = join(root, name);
  mkdirSync(dir);
  chownSync(dir, SERVICE, SERVICE);
  return dir;
}

test.skipIf(process.platform === "win32")(
  "The directory of a node is closed to other users, even on an open chain",
  () => {
    const existing = join(root, "existing");
    mkdirSync(existing);
    chmodSync(existing, 0o755);
    for (const dir of [join(root, "new"), existing]) expect(statSync(makeNode(dir, false)).mode & 0o777).toBe(0o700);
  },
);

test.skipIf(!isRoot)("All that root makes in the directory of a service belongs to the service", async () => {
  const home = homeOfService("home");
  const dir = makeNode(join(home, "nodes", "north"), true);
  writeAtomically(join(dir, "followers.json"), "{}");
  expect(statSync(join(dir, "followers.json")).uid).toBe(SERVICE);
  const lock = acquireLock(dir);
  writeFileSync(join(dir, "state.db"), "");
  lock.release();
  const names = await readdir(home, { recursive: true });
  expect(names).toContain("nodes/north/chain.db");
  expect(names.filter((name) => statSync(join(home, name)).uid !== SERVICE)).toEqual([]);
});

test.skipIf(!isRoot)("Root gives away no file outside the directory to which a link leads", () => {
  const dir = homeOfService("links");
  const outside = join(root, "outside");
  mkdirSync(outside);
  const [soft, hard] = [join(outside, "soft"), join(outside, "hard")];
  for (const file of [soft, hard]) writeFileSync(file, "kept");
  symlinkSync(outside, join(dir, "folder"));
  symlinkSync(soft, join(dir, "followers.json.cairn-new"));
  linkSync(hard, join(dir, "hard"));
  writeAtomically(join(dir, "followers.json"), "{}");
  acquireLock(dir).release();
  expect([outside, soft, hard].map((path) => statSync(path).uid)).toEqual([0, 0, 0]);
  expect(readFileSync(soft, "utf8")).toBe("kept");
});
