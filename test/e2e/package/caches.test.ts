/** The built program shares images between its processes. */
// @module-tag release
import { execFile } from "node:child_process";
import {
  chmodSync,
  cpSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { RUNTIMES } from "../../../chain/execution/runtimes.ts";
import { CAIRN } from "../../../tools/network/processes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const VECTORS = join(import.meta.dirname, "../../vectors");
const run = promisify(execFile);
const listImages = (dir: string): string[] => globSync(join(dir, "**/*.image")).sort();

test.each(RUNTIMES)(
  "The build has the runtime $release, with its licence, and needs no npm package for it",
  async ({ hash, release }) => {
    const dir = scratchDirectory();
    for (const folder of ["base", "chain", "src/runtime/isolation"])
      cpSync(join(CAIRN, "../../dist", folder), join(dir, folder), { recursive: true });
    writeFileSync(join(dir, "package.json"), '{"type":"module"}');
    const cwd = join(dir, "src/runtime/isolation");
    expect(sha256Hex(readFileSync(join(cwd, `runtime-${release}.wasm`)))).toBe(hash);
    expect(readFileSync(join(cwd, "quickjs.LICENSE"), "utf8")).toContain("Permission is hereby granted");
    const script = `const runtime = require("../../../chain/execution/runtimes.js").getRuntime("${hash}");
    process.stdout.write(require("./runtime.js").buildRuntime(runtime))`;
    const { stdout } = await run(process.execPath, ["-e", script], {
      cwd,
      env: {},
      encoding: "buffer",
      maxBuffer: 2 ** 24,
    });
    expect(sha256Hex(stdout)).toBe(hash);
  },
);

test("Processes that fill the cache together, and one that only reads it, give the pinned results and steps", async () => {
  const dir = scratchDirectory();
  const expectPinned = async (): Promise<void> => {
    const env = { NODE_COMPILE_CACHE: dir };
    const { stdout } = await run(process.execPath, [join(VECTORS, "isolatedSteps.mjs")], { env });
    expect(stdout).toBe(readFileSync(join(VECTORS, "isolated.txt"), "utf8"));
  };
  const listInodes = (): number[] => listImages(dir).map((file) => statSync(file).ino);
  await Promise.all([expectPinned(), expectPinned()]);
  const written = listInodes();
  expect(written).toHaveLength(2); // the image and the description
  await expectPinned();
  expect(listInodes()).toEqual(written);
});

test("Founding a chain uses the cache of images, and verifying it does not", async () => {
  const cwd = scratchDirectory();
  const cairn = (line: string) =>
    run(process.execPath, [CAIRN, ...line.split(" ")], { cwd, env: { XDG_CACHE_HOME: cwd } });
  writeFileSync(join(cwd, "code.cairn"), gunzipSync(readFileSync(join(VECTORS, "isolated.cairn.gz"))));
  writeFileSync(
    join(cwd, "package.json"),
    JSON.stringify({ cairn: { application: "./code.cairn", initialState: {} } }),
  );
  await cairn("init node --application ./code.cairn");
  expect(listImages(cwd)).not.toEqual([]);
  for (const file of listImages(cwd)) rmSync(file);
  await cairn("inspect node verify");
  expect(listImages(cwd)).toEqual([]);
});

test("The command does not use a cache folder that everybody may write", async () => {
  const dir = scratchDirectory();
  mkdirSync(join(dir, "cairn"));
  chmodSync(join(dir, "cairn"), 0o777);
  await run(process.execPath, [CAIRN, "--version"], { env: { XDG_CACHE_HOME: dir } });
  expect(readdirSync(join(dir, "cairn"))).toEqual([]);
});
