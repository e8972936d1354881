// The import rule (scripts/check-imports.mjs) holds for this tree, and finds a planted fault of each kind.

import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { beforeAll, describe, expect, test } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";

const SCRIPT = fileURLToPath(new URL("../../scripts/check-imports.mjs", import.meta.url));
const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));

/** A tree that keeps the rule, with what is easily mistaken for a fault. */
const CLEAN: Readonly<Record<string, string>> = {
  "base/hash.ts": `import { createHash } from "node:crypto";\nexport const hash = createHash;`,
  "base/bytes.ts": `// Date.now() and await in a comment\nexport const text = "Promise fetch process.exit()";`,
  "chain/block.ts": `import { text } from "../base/bytes.ts";\nexport const block = { process: text, Date: 1 }.process;`,
  "net/types.ts": `import "../base/bytes.ts";\nexport interface Lane { fetch(): number }`,
  "net/link/types.ts": `import "../types.ts";\nexport const open = async () => new Date();`,
  "net/transport/routes.ts": `import type { Lane } from "../types.ts";\nexport const read = (lane: Lane) => lane.fetch();`,
  "consensus/raft/election.ts": `import "../../chain/block.ts";`,
  "consensus/replica/step.ts": `import type { Lane } from "../../net/types.ts";\nimport "../raft/election.ts";`,
  "src/system/clock.ts": `import "../../consensus/replica/step.ts";\nexport const now = () => Date.now();`,
  "src/cli/main.ts": `export const bench = () => import("../../tools/bench.ts");\nimport "../client/index.ts";`,
  "src/client/index.ts": `import type {} from "../api/node.ts";\nimport "../../base/bytes.ts";`,
  "tools/bench.ts": `import "../src/system/clock.ts";`,
};

const FORBIDDEN_IMPORTS: readonly (readonly [file: string, source: string, why: string])[] = [
  ["base/x.ts", `import "../chain/block.ts";`, "base must not import chain"],
  ["base/x.ts", `import type {} from "../consensus/replica/step.ts";`, "base must not import consensus/replica"],
  ["chain/x.ts", `import "../consensus/raft/election.ts";`, "chain must not import consensus"],
  ["chain/x.ts", `export * from "../net/transport/routes.ts";`, "chain must not import net/transport"],
  ["chain/x.ts", `export type X = import("../src/system/clock.ts").X;`, "chain must not import src/system"],
  ["chain/x.ts", `import "better-sqlite3";`, "chain must not import better-sqlite3"],
  ["net/link/x.ts", `import "../../chain/block.ts";`, "net/link must not import chain"],
  ["net/transport/x.ts", `import "../../consensus/raft/election.ts";`, "net/transport must not import consensus"],
  ["net/transport/x.ts", `import type {} from "../link/types.ts";`, "net/transport must not import net/link"],
  ["consensus/x.ts", `import "../net/transport/routes.ts";`, "consensus must not import net/transport"],
  ["consensus/x.ts", `import type {} from "./raft/election.ts";`, "consensus must not import consensus/raft"],
  ["consensus/sync/x.ts", `import type {} from "../mempool/mempool.ts";`, "sync must not import consensus/mempool"],
  ["consensus/x.ts", `import type {} from "./replica/step.ts";`, "consensus must not import consensus/replica"],
  [
    "consensus/replica/x.ts",
    `import type {} from "../../net/link/types.ts";`,
    "consensus/replica must not import net/link",
  ],
  ["consensus/replica/x.ts", `import "../../src/system/clock.ts";`, "consensus/replica must not import src/system"],
  ["src/node/x.ts", `import "../../tools/bench.ts";`, "src/node must not import tools"],
  ["src/node/x.ts", `export const x = () => import("../../tools/bench.ts");`, "src/node must not import tools"],
  ["src/node/x.ts", `import "../../test/fixture.ts";`, "src/node must not import test/fixture.ts"],
  ["src/cli/x.ts", `import "../../tools/bench.ts";`, "src/cli may load tools by import() only"],
  ["src/node/x.ts", `import "../cli/main.ts";`, "src/node must not import src/cli"],
  ["src/node/reads/x.ts", `import type {} from "../apiTypes.ts";`, "src/node/reads must not import a later part"],
  ["src/node/health/x.ts", `import "../code/genesisCode.ts";`, "src/node/health must not import a later part"],
  ["src/client/x.ts", `import { statusRoute } from "../api/node.ts";`, "only types of src/api"],
  ["src/client/x.ts", `import type {} from "../http/server.ts";`, "src/client must not import src/http"],
  ["src/api/x.ts", `import type {} from "../directory/config.ts";`, "src/api must not import src/directory"],
  ["src/api/x.ts", `import type {} from "libp2p";`, "src/api must not import libp2p"],
  ["src/storage/x.ts", `import "../directory/config.ts";`, "src/storage must not import src/directory"],
  ["src/node/x.ts", `import type {} from "../http/server.ts";`, "src/node must not import src/http"],
  ["src/runtime/isolation/x.ts", `import "../trusted/steps.ts";`, "must not import src/runtime/trusted"],
  ["src/runtime/packing/x.ts", `import "../trusted/steps.ts";`, "must not import src/runtime/trusted"],
  ["src/runtime/packing/x.ts", `import "../loading/loadApplication.ts";`, "must not import src/runtime/loading"],
  ["src/utils/x.ts", `export {};`, "belongs to no layer"],
  ["chain/x.ts", `export const = 1;`, "cannot be parsed"],
];

const NOT_DETERMINISTIC: readonly (readonly [source: string, why: string])[] = [
  [`export const x = Date.now();`, "Date"],
  [`export const x = new Date();`, "Date"],
  [`export const x = performance.now();`, "performance"],
  [`export const x = Math.random();`, "Math.random"],
  [`export const x = Math["random"]();`, "Math.random"],
  [`export const { random } = Math;`, "Math other than"],
  [`setTimeout(() => 1, 1);`, "setTimeout"],
  [`setInterval(() => 1, 1);`, "setInterval"],
  [`setImmediate(() => 1);`, "setImmediate"],
  [`queueMicrotask(() => 1);`, "queueMicrotask"],
  [`process.exit();`, "process"],
  [`console.log(1);`, "console"],
  [`globalThis.setTimeout(() => 1);`, "globalThis"],
  [`crypto.randomUUID();`, "crypto"],
  [`fetch("x");`, "fetch"],
  [`export const x = { fetch };`, "fetch"],
  [`Promise.resolve();`, "Promise"],
  [`export type X = Promise<void>;`, "Promise"],
  [`export async function x() {}`, "async function"],
  [`export const x = async () => 1;`, "async function"],
  [`export class X { async x() {} }`, "async function"],
  [`await 1;`, "await"],
  [`for await (const x of []) x;`, "for await"],
  [`export const x = () => import("./y.ts");`, "import()"],
  [`export const x = import.meta.url;`, "import.meta"],
  [`import "node:fs";`, "must not import node:fs"],
  [`import "fs";`, "must not import fs"],
  [`import type {} from "node:crypto";`, "must not import node:crypto"],
];

const DETERMINISTIC_FOLDERS = ["base", "chain", "net/transport", "consensus/raft", "consensus/replica"];

const root = scratchDirectory();

/** A tree that keeps the rule, but for what is planted in it. */
function plant(name: string, planted: Readonly<Record<string, string>>): string {
  const tree = join(root, name);
  for (const [file, source] of Object.entries({ ...CLEAN, ...planted })) {
    mkdirSync(dirname(join(tree, file)), { recursive: true });
    writeFileSync(join(tree, file), source);
  }
  return tree;
}

function check(tree: string): { readonly status: number | null; readonly output: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [SCRIPT, tree], { encoding: "utf8" });
  return { status, output: stdout + stderr };
}

/** Returns the faults that a check reported for the first line of a file. */
function faultsOf(file: string, output: string): string {
  const lines = output.split("\n").filter((line) => line.startsWith(`${file}:1: `));
  return lines.join("\n");
}

describe("the import rule", () => {
  test("holds in this repository", { tags: ["release"] }, () => {
    expect(check(REPOSITORY)).toMatchObject({ status: 0, output: expect.stringMatching(/^imports: ok \(\d+ files\)/) });
  });

  test("passes a tree that keeps it", () => {
    const output = `imports: ok (${Object.keys(CLEAN).length} files)\n`;
    expect(check(plant("clean", {}))).toEqual({ status: 0, output });
  });

  test("fails where there is nothing to check", () => {
    const nothing = { status: 1, output: expect.stringContaining("nothing was checked") };
    expect(check(join(root, "nothing"))).toMatchObject(nothing);
  });

  test("fails for one file that breaks it", () => {
    const [[file, source, why]] = FORBIDDEN_IMPORTS as [(typeof FORBIDDEN_IMPORTS)[number]];
    const { status, output } = check(plant("one", { [file]: source }));
    expect([status, faultsOf(file, output)]).toEqual([1, expect.stringContaining(why)]);
  });

  test("fails if a route reaches a type of an engine through another file", () => {
    const tree = plant("reach", {
      "src/api/node.ts": `import type {} from "../../consensus/proofs/proofs.ts";`,
      "consensus/proofs/proofs.ts": `import type {} from "../raft/election.ts";`,
    });
    const why = "the routes or the clients reach this file, so it must not import consensus/raft/election.ts";
    expect(check(tree)).toEqual({ status: 1, output: expect.stringContaining(why) });
  });

  test("fails for a file that imports itself by way of others, by a type alone", () => {
    const { status, output } = check(plant("circle", { "base/bytes.ts": `import type {} from "../chain/block.ts";` }));
    expect([status, output]).toEqual([
      1,
      expect.stringContaining("base/bytes.ts: imports itself, by chain/block.ts, base/bytes.ts"),
    ]);
  });

  test("A cycle that only `import()` closes fails the check", () => {
    const files = { "src/cli/a.ts": `await import("./b.ts");`, "src/cli/b.ts": `import type {} from "./a.ts";` };
    const { status, output } = check(plant("lazy", files));
    expect([status, output]).toEqual([1, expect.stringContaining("src/cli/a.ts: imports itself, by src/cli/b.ts")]);
  });

  describe("names", () => {
    // Each in a file of its own, all in one tree: a check is a process.
    const planted = FORBIDDEN_IMPORTS.map(([file, source, why], i) => {
      return { file: file.replace("x.ts", `x${i}.ts`), source, why };
    });
    let output: string;
    beforeAll(() => {
      const sources = planted.map(({ file, source }) => [file, source] as const);
      ({ output } = check(plant("forbidden", Object.fromEntries(sources))));
    });

    test.each(planted)("$file: $source", ({ file, why }) => {
      expect(faultsOf(file, output)).toContain(why);
    });
  });
});

describe("deterministic folders must not use", () => {
  const planted = NOT_DETERMINISTIC.map(([source, why], i) => ({ source, why, name: `planted${i}.ts` }));
  let output: string;
  beforeAll(() => {
    const sources = planted.flatMap(({ name, source }) =>
      DETERMINISTIC_FOLDERS.map((folder) => [`${folder}/${name}`, source] as const),
    );
    ({ output } = check(plant("deterministic", Object.fromEntries(sources))));
  });

  test.each(planted)("$source", ({ name, why }) => {
    for (const folder of DETERMINISTIC_FOLDERS) expect(faultsOf(`${folder}/${name}`, output), folder).toContain(why);
  });
});
