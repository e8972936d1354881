// Readers can type what the manual shows: its commands and flags, settings, routes and imports exist. (For metrics see
// test/node/health/metrics.test.ts.)

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";
import { SETTINGS } from "../../src/directory/settings.ts";
import { ContractDocument } from "../contract/document.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { appOf, FakeNode, testGenesis } from "../http/fakeNode.ts";

const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));
const read = (file: string): string => readFileSync(join(REPOSITORY, file), "utf8");

/** The pages that people write. A generated page begins with a comment. */
const PAGES = findFiles(["README.md", "CONTRIBUTING.md", "docs/{.,guides,design,reference}/*.md"])
  .map((file) => ({ file, text: read(file) }))
  .filter(({ text }) => !text.startsWith("<!-- Written by"));

/** What the pages set as code, in blocks and in lines, each with its page. A command may go on after a backslash. */
const PIECES = PAGES.flatMap(({ file, text }) =>
  [...text.replace(/\\\n\s*/g, "").matchAll(/```\w*\n([^]*?)```|`([^`]+)`/g)].map(([, block, inline = ""]) => ({
    file,
    code: block ?? inline.replace(/\n\s*/g, " "),
  })),
);

/** All that a pattern finds in code. It fails if that is next to nothing, because then the pattern is wrong. */
function found(pattern: RegExp): readonly { readonly file: string; readonly name: string }[] {
  const names = PIECES.flatMap(({ file, code }) =>
    [...code.matchAll(pattern)].map(([all, name = all]) => ({ file, name })),
  );
  expect(names.length).toBeGreaterThan(5);
  return names;
}

const shown = ({ file, name }: { file: string; name: string }): string => `${file}: ${name}`;

test("commands and their flags", { tags: ["slow"] }, async () => {
  const { out } = await answerOf(["completion", "bash"], REPOSITORY);
  const wordsAfter = new Map(
    [...out.matchAll(/^ {4}"(.*)"\) words="(.*)" ;;$/gm)].map(([, path = "", words = ""]) => [path, words.split(" ")]),
  );
  expect(wordsAfter.size).toBeGreaterThan(30);
  const faults = found(/(?<=^|[\s(])cairn (?=[a-z]|--[a-z])([^#|>&;)\n]+)/gm).flatMap(({ file, name }) => {
    let path = "";
    for (const word of name.trim().split(/\s+/)) {
      if (wordsAfter.has(`${path} ${word}`)) path += ` ${word}`;
      else if (path === "" && !word.startsWith("--")) return [`${file}: there is no cairn ${word}`];
      else if (/^--[a-z]/.test(word) && !/^ (?:sim|bench)$/.test(path) && !wordsAfter.get(path)?.includes(word))
        return [`${file}: cairn${path} has no ${word}`];
    }
    return [];
  });
  expect(faults).toEqual([]);
});

test("settings", () => {
  const names: ReadonlySet<string> = new Set(SETTINGS.map(({ name }) => name));
  const sections = [...new Set(SETTINGS.map(({ name }) => name.split(".")[0]))].join("|");
  // Files such as node.key, and variables of examples, look like settings.
  const settings = found(new RegExp(`(?<![\\w./])(?:${sections})\\.(?!key|db|api|url)[a-z][A-Za-z]+(?![\\w.(])`, "g"));
  const ofGenesis = [
    "application.name",
    "application.version",
    "application.code",
    "application.initialState",
    "application.stateFile",
  ];
  expect(settings.filter(({ name }) => !names.has(name) && !ofGenesis.includes(name)).map(shown)).toEqual([]);
});

test("routes", { tags: ["slow"] }, async () => {
  const own = new FakeNode(testGenesis({ application: { name: "tickets" } }));
  own.description = { operations: {}, queries: { list: {} }, collections: ["tickets"] };
  const documents = [new FakeNode(), own].map(async (node) =>
    (await (await appOf(node)).inject("/openapi.json")).json(),
  );
  const paths = (await Promise.all(documents)).flatMap((json) => new ContractDocument(json).operations);
  const known = paths.map(({ path }) => new RegExp(`^${path.replace(/\{\w+\}/g, "[^/]+")}$`));
  const routes = found(/\/v1\/[\w/{}.-]*/g).filter(({ name }) => !known.some((path) => path.test(name)));
  expect(routes.map(shown)).toEqual([]);
});

test("imports", () => {
  const { exports } = JSON.parse(read("package.json")) as {
    readonly exports: Readonly<Record<string, { readonly types: string }>>;
  };
  const imports = found(/^import (?:type )?\{[^}]+\} from "cairn-ledger.*";$/gm).flatMap(({ file, name: line }) => {
    const [, names = "", entry = ""] = /\{(.*)\} from "cairn-ledger(.*)"/.exec(line) ?? [];
    const source = (
      exports[`.${entry.replace("-client", "/client")}`] ?? exports[`.${entry.replace("-client", "")}`]
    )?.types
      .replace("./dist/", "")
      .replace(/d\.ts$/, "ts");
    const words = source === undefined ? [] : read(source).split(/\W+/);
    return names
      .split(",")
      .map((name) => name.trim().replace("type ", ""))
      .filter((name) => !words.includes(name))
      .map((name) => `${file}: ${entry} has no ${name}`);
  });
  expect(imports).toEqual([]);
});
