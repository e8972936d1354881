/** Commands leave the files alone that they were not asked to replace. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { createRestoredNodeDirectory } from "../../src/directory/restoredNode.ts";
import { writeAtomically } from "../../src/system/atomicFile.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { reserveAddress, scratchDirectory } from "../fixtures/resources.ts";
import { directoryOf } from "../node/filledNode.ts";

const root = scratchDirectory();
const run = (line: string) => answerOf(line.split(" "), root);
const read = (name: string): string => readFileSync(join(root, name), "utf8");

beforeAll(async () => {
  await run(`init node --listen ${await reserveAddress()}`);
});

test("An approval is not written over a key", async () => {
  const key = read("node/node.key");
  writeFileSync(join(root, "proposal.json"), "{}");
  const answer = await run("producers approve proposal.json node --out node/node.key --yes");
  expect(answer).toMatchObject({ status: 2, err: expect.stringContaining("node.key exists and is not a proposal") });
  expect(read("node/node.key")).toBe(key);
});

test("Replacing a file leaves a draft with the suffix .new alone", async () => {
  await run("join follower node/genesis.json --yes");
  const drafts = ["follower/node.key.new", "list.json.new"];
  for (const name of drafts) writeFileSync(join(root, name), "draft");
  writeAtomically(join(root, "list.json"), "[]");
  expect(await run("keys rotate follower")).toMatchObject({ status: 0 });
  expect(drafts.map(read)).toEqual(["draft", "draft"]);
});

test("A failed restore keeps what others have put into its new parent folder", async () => {
  const node = { genesis: directoryOf(join(root, "node")).genesis, key: generateNodeKey(), settings: {} };
  const restored = createRestoredNodeDirectory(join(root, "nodes", "first"), node, async () => {
    writeFileSync(join(root, "nodes", "second"), "kept");
    throw new Error("damaged");
  });
  await expect(restored).rejects.toThrow("damaged");
  expect(read("nodes/second")).toBe("kept");
});
