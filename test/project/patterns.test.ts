/** The paths and patterns in the settings of the tools match files, so that no renaming takes a file out of a check. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { getFileInfo } from "prettier";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";
import { TIERS } from "../tiers.ts";

const REPOSITORY = join(import.meta.dirname, "../..");
const read = (file: string): string => readFileSync(join(REPOSITORY, file), "utf8");
const readLines = (file: string): string[] => read(file).trim().split("\n");
const readSettings = (file: string) =>
  JSON.parse(
    read(file)
      .replaceAll(/^ *\/\/.*$/gm, "")
      .replaceAll(/,(?=\s*[\]}])/g, ""),
  );

/** Programs make these folders, so a fresh clone lacks them. */
const GENERATED = readLines(".gitignore").map((line) => line.replaceAll("/", ""));
const { entry, ignore } = readSettings("knip.jsonc");
const { ignorePatterns, overrides } = readSettings(".oxlintrc.json");

const PATTERNS: Readonly<Record<string, readonly string[]>> = {
  ".prettierignore": readLines(".prettierignore").map((line) => line.replace(/^!/, "")),
  ".oxlintrc.json": [...ignorePatterns, ...overrides.flatMap(({ files }) => files)],
  "knip.jsonc": [...entry, ...ignore],
  "test/tiers.ts": Object.values(TIERS).flatMap((folders) => folders.map((folder) => `test/${folder}/**/*.test.ts`)),
  ...Object.fromEntries(
    findFiles("tsconfig*.json").map((file) => {
      const { files = [], include = [], exclude = [] } = readSettings(file);
      return [file, [...files, ...include, ...exclude]];
    }),
  ),
};

test.each(Object.entries(PATTERNS))("Each pattern in %s matches a file", { tags: ["slow"] }, (_, patterns) => {
  const ofSources = patterns.filter((pattern) => !GENERATED.includes(pattern.replace("/**", "")));
  expect(findFiles(ofSources, ["dist", ".cache"])).not.toEqual([]);
});

test("No ignore file hides a folder of sources from the formatters", { tags: ["slow"] }, async () => {
  const ignorePath = [".gitignore", ".prettierignore"].map((file) => join(REPOSITORY, file));
  const sources = findFiles("{base,bin,chain,consensus,net,scripts,src,test,tools}/**/*.{ts,js,mjs}");
  const byFolder = new Map(sources.map((file) => [join(file, ".."), file]));
  const hidden: string[] = [];
  for (const file of byFolder.values())
    if ((await getFileInfo(join(REPOSITORY, file), { ignorePath, resolveConfig: false })).ignored) hidden.push(file);
  expect(hidden).toEqual([]);
});

test("A pattern fails if one of its choices matches nothing", () => {
  expect(findFiles("{README,package}.{md,json}").sort()).toEqual(["README.md", "package.json"]);
  expect(() => findFiles("{README,gone}.md")).toThrow("nothing matches gone.md");
  expect(() => findFiles(["README.md", "gone/*.ts"])).toThrow("nothing matches gone/*.ts");
});
