// The reference of the TypeScript API is written from the package's declarations, and its examples compile.

import { spawnSync } from "node:child_process";
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Declarations } from "./declarations.ts";
import { TYPE_CASES } from "./typeCases.ts";
import { exportsOf, partsOf, type EntryPoint, signaturesOf, typescriptPages } from "./typescriptPages.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
const MANIFEST = readFileSync(join(REPOSITORY, "package.json"), "utf8");
const ENTRIES: readonly EntryPoint[] = Object.entries(
  (JSON.parse(MANIFEST) as { exports: Record<string, { types?: string }> }).exports,
).flatMap(([path, { types }]) =>
  types === undefined
    ? []
    : { name: join("cairn-ledger", path), file: types.replace("./dist/", "").replace("d.ts", "ts") },
);

/** The exports that a new user needs first. Each has an example. */
const MAIN = {
  "cairn-ledger": ["startNode"],
  "cairn-ledger/client": [
    "CairnClient",
    "ApplicationClient",
    "ClientError",
    "newSigner",
    "signerOf",
    "browserSigner",
    "passkeySigner",
  ],
  "cairn-ledger/client/light": ["LightClient", "checkSaved"],
  "cairn-ledger/client/sealed": ["seal", "unseal"],
  "cairn-ledger/application": ["application", "collection", "onlyScheduled"],
  "cairn-ledger/accounts/v2": ["accounts", "allow", "approvedBy", "requireSealed"],
  "cairn-ledger/client/documents": ["DocumentClient", "verifyDocument"],
  "cairn-ledger/documents/v1": ["documents"],
  "cairn-ledger/chains/v1": ["chains"],
  "cairn-ledger/testing": ["testChain", "simulate"],
};

/** A copy of the package that has only its declarations. Examples in it import the package by its name. */
let folder: string;
let declarations: Declarations;

function compile(name: string, config: object): { status: number | null; output: string } {
  const file = join(folder, `${name}.json`);
  writeFileSync(file, JSON.stringify(config));
  const tsc = join(REPOSITORY, "node_modules/typescript/bin/tsc");
  const { status, stdout, stderr } = spawnSync(process.execPath, [tsc, "-p", file], { cwd: folder, encoding: "utf8" });
  return { status, output: stdout + stderr };
}

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "cairn-api-"));
  writeFileSync(join(folder, "package.json"), MANIFEST);
  symlinkSync(join(REPOSITORY, "node_modules"), join(folder, "node_modules"));
  const emitted = compile("declarations", {
    extends: join(REPOSITORY, "tsconfig.build.json"),
    compilerOptions: { emitDeclarationOnly: true, outDir: "dist", tsBuildInfoFile: "dist/.tsbuildinfo" },
    files: ENTRIES.map(({ file }) => join(REPOSITORY, file)),
    include: [],
  });
  if (emitted.status !== 0) throw new Error(emitted.output);
  declarations = new Declarations(REPOSITORY, join(folder, "dist"));
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

const examplesIn = (comment: string): string[] =>
  partsOf(comment).tags.flatMap(({ tag, text }) => (tag === "example" ? text : []));

test("The reference of the TypeScript API is up to date", async () => {
  const pages = await typescriptPages(ENTRIES, declarations);
  const reference = join(REPOSITORY, "docs/reference");
  for (const [file, lines] of pages) {
    const hint = "if the change is intended, run npm run generate names";
    await expect(`${lines.join("\n")}\n`, hint).toMatchFileSnapshot(join(reference, file));
  }
  const stale = globSync("typescript/*", { cwd: reference }).filter((file) => !pages.has(file));
  expect(stale, "delete the pages of entry points that do not exist").toEqual([]);
});

test.each(Object.entries(MAIN))("The main exports of %s have examples", (name, main) => {
  const items = ENTRIES.filter((entry) => entry.name === name).flatMap((entry) => exportsOf(entry, declarations));
  const shown = items.filter(({ signatures }) => signatures.some(({ comment }) => examplesIn(comment).length > 0));
  expect(main.filter((each) => !shown.some((item) => item.name === each))).toEqual([]);
});

test("All examples compile against the package's declarations", () => {
  const comments = ENTRIES.flatMap((entry) => [
    { name: "entry", comment: declarations.module(entry.file).comment },
    ...exportsOf(entry, declarations).flatMap((item) =>
      signaturesOf(item).map(({ comment }) => ({ name: item.name, comment })),
    ),
  ]);
  const owners = new Map(comments.flatMap(({ name, comment }) => examplesIn(comment).map((code) => [code, name])));
  mkdirSync(join(folder, "examples"));
  for (const [at, [code, name]] of [...owners].entries()) {
    const file = /^\/\/ (\w+\.ts)\n/.exec(code)?.[1] ?? `${name}-${at}.ts`;
    writeFileSync(join(folder, "examples", file), code, { flag: "wx" });
  }
  const config = {
    extends: join(REPOSITORY, "tsconfig.json"),
    compilerOptions: { rootDir: ".", noUnusedLocals: true },
    include: ["examples"],
    exclude: [],
  };
  expect(compile("examples", config)).toEqual({ status: 0, output: "" });
});

test("The types of calls, upgrades and approvals take right programs, and name the mistakes of wrong ones", () => {
  writeFileSync(join(folder, "cases.ts"), TYPE_CASES);
  const { output } = compile("cases", {
    extends: join(REPOSITORY, "templates/common/tsconfig.json"),
    include: ["cases.ts"],
  });
  const errors = output
    .trim()
    .split(/\n(?! )/)
    .map((text) => ({ line: Number(/^cases.ts\((\d+)/.exec(text)?.[1]), text }));
  const expected = TYPE_CASES.split("\n").flatMap((code, index) => {
    const [, text] = code.split("// error: ");
    return text === undefined ? [] : { line: index + 1, text: expect.stringContaining(text) };
  });
  expect(errors).toEqual(expected);
});
