/** Loading code is most of a short command's time, so a command loads only what it uses. */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CAIRN } from "../../tools/network/processes.ts";
import { reserveAddress, scratchDirectory } from "../fixtures/resources.ts";

const NO_NODE = `http://${await reserveAddress()}`;

test.for(["status", "kv get key", "call order {}"])("cairn %s loads no schemas, runtime or libp2p", (command) => {
  const preload = join(scratchDirectory(), "listFiles.cjs");
  writeFileSync(preload, 'process.on("exit", () => console.log(JSON.stringify(Object.keys(require.cache))));');
  const args = ["--require", preload, CAIRN, ...command.split(" "), "--url", NO_NODE];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  expect(stderr).toContain("cannot reach");
  // The bundler names each source file in a comment.
  const sources = (JSON.parse(stdout) as string[]).flatMap(
    (file) => readFileSync(file, "utf8").match(/(?<=^\/\/ )\S+$/gm) ?? [],
  );
  expect(sources).toContain("src/client/client.ts");
  expect(sources.filter((file) => /node_modules\/(?:zod|@?libp2p)\/|^src\/runtime\//.test(file))).toEqual([]);
});

test("A node starts from few files", () => {
  const files = readdirSync(join(CAIRN, "../../dist/command")).filter((name) => name.startsWith("nodeMain"));
  expect(files).toContain("nodeMain.js");
  expect(files.length).toBeLessThan(10);
});
