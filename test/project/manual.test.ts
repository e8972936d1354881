// The manual stays true to the repository: no dates; links, files, commands and headings that
// it names exist, and so do the pages and headings that comments name. It uses the field's terms.

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import * as GUARANTEES from "../../consensus/bft/guarantees.ts";
import { GENERATED as GENERATED_FILES } from "../../scripts/generate.mjs";
import { OLDEST_CLIENT, OLDEST_PEER } from "../../base/supportedReleases.ts";
import { PREVIOUS } from "../fixtures/previousRelease.ts";
import { SOAK_NAMES } from "../soak/soak.ts";

const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));

/** Written by a command, each compared with the code by a test of its own. */
const GENERATED = /^docs\/(design\/(conformance\.md|modes\/)|reference\/(commands|errors|limits|metrics|settings)\.md)/;

/** What `npm run soak` and `npm run generate` can be asked for. */
const WORDS: ReadonlySet<string> = new Set(["all", ...SOAK_NAMES, ...Object.keys(GENERATED_FILES)]);

const MONTH = "(?:January|February|March|April|May|June|July|August|September|October|November|December)";
const DATE = new RegExp(`\\b(?:\\d{4}-\\d\\d-\\d\\d|\\d{1,2}\\.? ${MONTH}|${MONTH} (?:\\d{1,2},? )?\\d{4})\\b`);
const PATH = /(?<![\w./:-])(?:bin|chain|consensus|docs|net|proto|scripts|src|test|tools)\/[\w./-]+/g;
/** A page that a comment names, and maybe a section of it: `docs/design/protocol.md, section 4, "Transactions"`. */
const REFERENCE =
  /((?:docs\/[\w/-]+|README|ARCHITECTURE|CONTRIBUTING)\.md)(?:, sections? (\d)(?: and (\d))?)?(?:, \\?"([^"\\]+)\\?")?/g;

/** The text of a file; undefined where there is none. */
type Read = (file: string) => string | undefined;

interface Line {
  readonly number: number;
  readonly text: string;
  /** In a code block: what is shown there is as wide as it is, and may hold times. */
  readonly isCode: boolean;
}

function linesOf(page: string): readonly Line[] {
  let isCode = false;
  return page.split("\n").map((text, index) => {
    const isFence = /^\s*(?:```|~~~)/.test(text);
    if (isFence) isCode = !isCode;
    return { number: index + 1, text, isCode: isCode || isFence };
  });
}

function headingsOf(page: string): readonly string[] {
  const headings = linesOf(page).map(({ text, isCode }) => (isCode ? null : /^#{1,6} +(.+?) *#*$/.exec(text)));
  return headings.flatMap((heading) => heading?.[1] ?? []);
}

/** The anchors of a page, as code hosts make them of its headings. */
function anchorsOf(page: string): ReadonlySet<string> {
  const anchors = new Set<string>();
  for (const heading of headingsOf(page)) {
    const words = heading.replace(/\]\([^)]*\)/g, "").toLowerCase();
    const anchor = words.replace(/[^\p{L}\p{N}\s_-]/gu, "").replace(/\s/g, "-");
    let unique = anchor;
    for (let again = 1; anchors.has(unique); again++) unique = `${anchor}-${again}`;
    anchors.add(unique);
  }
  return anchors;
}

function linkFault(file: string, target: string, read: Read): string | undefined {
  if (/^[a-z]+:/.test(target)) return undefined;
  const [path = "", anchor] = target.split("#");
  const to = path === "" ? file : posix.join(dirname(file), path);
  const page = read(to);
  if (page === undefined) return `links to ${to}, which does not exist`;
  if (anchor !== undefined && !anchorsOf(page).has(anchor)) return `${to} has no heading #${anchor}`;
  return undefined;
}

function commandFaults(text: string, read: Read): readonly string[] {
  const { scripts } = JSON.parse(read("package.json") as string) as { scripts: Record<string, string> };
  const names = [...text.matchAll(/\bnpm run ([\w:-]+)/g)].map((command) => command[1] as string);
  const lost = names.filter((name) => scripts[name] === undefined).map((name) => `npm run ${name}`);
  for (const [command, name = ""] of text.matchAll(/\bnpm run (?:soak|generate) ([a-z][\w-]*)/g))
    if (!WORDS.has(name)) lost.push(command);
  return lost.map((command) => `there is no ${command}`);
}

function textFaults(file: string, text: string, read: Read): readonly (string | undefined)[] {
  const code = text.match(/`[^`]*`/g)?.join(" ") ?? "";
  const words = text.replace(/`[^`]*`/g, "");
  const links = [...words.matchAll(/\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]: *(\S+)/g)];
  const paths = code.match(PATH) ?? [];
  return [
    DATE.test(words) ? `a date (${DATE.exec(words)?.[0]}): the manual tells of today` : undefined,
    ...links.map((link) => linkFault(file, (link[1] ?? link[2]) as string, read)),
    ...paths.map((path) => (read(path) === undefined ? `there is no ${path}` : undefined)),
  ];
}

function faultsOf(file: string, read: Read): readonly string[] {
  return linesOf(read(file) as string).flatMap(({ number, text, isCode }) =>
    [...(isCode ? [] : textFaults(file, text, read)), ...commandFaults(text, read)]
      .filter((fault) => fault !== undefined)
      .map((fault) => `${file}:${number}: ${fault}`),
  );
}

/**
 * References in a source file to what the manual does not have. A title is a heading, or the bold beginning of a
 * paragraph.
 */
function lostReferences(source: string, read: Read): readonly string[] {
  const text = source.replace(/\n\s*(?:\*|\/\/|#)\s?/g, " ");
  const references = [...text.matchAll(REFERENCE)].filter(([, file = "", first, second, title]) => {
    const page = read(file);
    if (page === undefined) return true;
    const headings = headingsOf(page);
    const sections = [first, second].filter((each) => each !== undefined);
    const hasTitle = title === undefined || headings.some((each) => each.replace(/^\d\. /, "") === title);
    return (
      !sections.every((each) => headings.some((heading) => heading.startsWith(`${each}. `))) ||
      !(hasTitle || page.includes(`**${title}`))
    );
  });
  return references.map(([reference]) => reference);
}

/** The text of a file of the repository; of a folder, nothing. */
function readRepository(file: string): string | undefined {
  const path = join(REPOSITORY, file);
  if (!existsSync(path)) return undefined;
  return statSync(path).isDirectory() ? "" : readFileSync(path, "utf8");
}

function filesIn(folder: string): readonly string[] {
  const names = readdirSync(join(REPOSITORY, folder), { recursive: true, encoding: "utf8" });
  return names.filter((name) => !name.includes("node_modules")).map((name) => posix.join(folder, name));
}

const TOP_PAGES = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"];
const allPages = [...TOP_PAGES, ...filesIn("docs")].filter((file) => file.endsWith(".md"));
const pages = allPages.filter((file) => !GENERATED.test(file));

test.each(pages)("%s", (file) => {
  expect(faultsOf(file, readRepository)).toEqual([]);
});

type Replacements = readonly (readonly [RegExp, string])[];

/** Words that readers would have to translate, each with what to write instead. */
const AVOIDED: Replacements = [
  [/\bprocessors?\b/i, "CPU"],
  [/\bdear(?:er|est)?\b/i, "expensive"],
  [/\bmend(?:s|ed|ing)?\b/i, "fix"],
  [/\b(?:liars?|lying)\b/i, "Byzantine"],
  [/\b(?:is|are) no (?:producer|follower|leader)s?\b/i, '"is not a"'],
  [/\bno longer\b/i, "the present behaviour"],
  [/\b(?:earlier|older) releases?\b/i, "the number of the release"],
];

/** Finds avoided words outside of code and link targets, also across line breaks. */
function avoidedWords(page: string, avoided = AVOIDED): readonly string[] {
  const lines = linesOf(page).map(({ text, isCode }) => (isCode ? "" : text));
  const prose = lines.join(" ").replace(/`[^`]*`|\]\([^)]*\)/g, " _ ");
  const words = prose.replace(/\s+/g, " ");
  return avoided.flatMap(([pattern, usual]) => pattern.exec(words)?.map((word) => `"${word}": write ${usual}`) ?? []);
}

test("the manual uses the field's usual terms", () => {
  expect(allPages).toContain("docs/design/protocol.md");
  const faults = allPages.flatMap((file) => avoidedWords(readRepository(file) as string).map((it) => `${file}: ${it}`));
  expect(faults).toEqual([]);
});

test.each([
  ["in prose", "Liars are dearer.", ['"dearer": write expensive', '"Liars": write Byzantine']],
  ["across a line break", "1. It is no\n   longer so.", ['"no longer": write the present behaviour']],
  ["nowhere in code, link targets or longer words", "`liar`, [a](b.md#liar), amend\n```\nliar\n```", []],
])("avoided words are found %s", (_, page, faults) => {
  expect(avoidedWords(page)).toEqual(faults);
});

/** A pattern cannot tell a company from the other meanings of these words, so user pages avoid those meanings, too. */
const COMPANY_SYNONYMS: Replacements = [
  [/\bmembers?\b/i, "organisation, or field"],
  [/(?<!\bthird[ -])\bpart(?:y|ies)\b/i, "organisation, or approver"],
  [/\bschedulers?\b/i, "organisation"],
];

test("Hand-written user pages call a company an organisation", () => {
  const userPages = pages.filter((file) => /^(?:README|docs\/(?!design\/|reference\/typescript))/.test(file));
  expect(userPages).toEqual(
    expect.arrayContaining(["README.md", "docs/glossary.md", "docs/guides/accounts.md", "docs/reference/genesis.md"]),
  );
  const faults = userPages.flatMap((file) =>
    avoidedWords(readRepository(file) as string, COMPANY_SYNONYMS).map((fault) => `${file}: ${fault}`),
  );
  expect(faults).toEqual([]);
});

test.each([
  ["## Members", 1],
  ["A member's node tells [both parties](a.md) and the *scheduler*.", 3],
  ["| a party | schedulers |", 2],
  ["Remember `cairn member`, [a cap](a.md#member), a third\nparty and third-party code.", 0],
])("The text %j has %i other words for an organisation", (page, count) => {
  expect(avoidedWords(page, COMPANY_SYNONYMS)).toHaveLength(count);
});

test("pages, sections and headings that sources name are there", () => {
  const folders = ["base", "bin", "chain", "consensus", "net", "proto", "scripts", "src", "test", "tools"];
  const sources = folders
    .flatMap((folder) => filesIn(folder))
    .filter((file) => /\.(?:[cm]?[jt]s|py|proto|html)$/.test(file) && !file.endsWith("manual.test.ts"));
  expect(sources.length).toBeGreaterThan(100);
  const lost = sources.flatMap((file) =>
    lostReferences(readRepository(file) as string, readRepository).map((reference) => `${file}: ${reference}`),
  );
  expect(lost).toEqual([]);
});

const OTHER = "# Other\n## A `word`, and more\n## Twice\n## Twice\n## 4. Rules\n**Time.** It passes.\n";
const FILES: Readonly<Record<string, string>> = {
  "docs/other.md": OTHER,
  "top.md": "",
  "src/there.ts": "",
  "package.json": `{ "scripts": { "there": "", "soak": "" } }`,
};

describe("a page is refused for", () => {
  const faults = (page: string): readonly string[] =>
    faultsOf("docs/page.md", (file) => (file === "docs/page.md" ? page : FILES[file]));

  test.each([
    ["a date in figures", "measured on 2026-01-31", "a date (2026-01-31)"],
    ["a date in words", "since 3 March", "a date (3 March)"],
    ["a month and a year", "in March 2026", "a date (March 2026)"],
    ["a link to no file", "see [this](none.md)", "links to docs/none.md, which does not exist"],
    ["a picture that is not there", "![a picture](none.svg)", "links to docs/none.svg"],
    ["a reference to no file", "[this]: ../none.md", "links to none.md"],
    ["a link to no heading", "see [this](other.md#else)", "docs/other.md has no heading #else"],
    ["a link to no heading of its own", "see [above](#above)", "docs/page.md has no heading #above"],
    ["a file that is not there", "see `src/none.ts`", "there is no src/none.ts"],
    ["a command that is not there", "type `npm run none -- 5`", "there is no npm run none"],
    ["a soak that is not there", "type `npm run soak none`", "there is no npm run soak none"],
  ])("%s", (_, line, fault) => {
    expect(faults(`# Page\n\n${line}\n`)).toEqual([expect.stringContaining(`docs/page.md:3: ${fault}`)]);
  });

  test("nothing else", () => {
    const page = `# Page
[one](../top.md), [two](other.md#a-word-and-more), [three](other.md#twice-1)
[four](#page), [five](https://host/none), 2026 blocks
| ${"word ".repeat(30)}|
\`2026-01-31\` is how a date looks, \`[no](link)\`
\`src/there.ts\`, \`/src/route\`, \`npm run there\`
\`\`\`
at 2026-01-31: ${"wide ".repeat(40)} [no](link)
\`\`\`
`;
    expect(faults(page)).toEqual([]);
  });
});

describe("a comment's reference to the manual", () => {
  test.each([
    ["a page", "/** Of docs/other.md. */", []],
    ["a section and a title, over two lines", `// It is so (docs/other.md, section 4,\n// "Time").`, []],
    ["a heading", `/**\n * As docs/other.md, "Twice", says.\n */`, []],
    ["no page", "// docs/none.md", ["docs/none.md"]],
    ["no section", "// docs/other.md, section 5", ["docs/other.md, section 5"]],
    ["no heading, in a message", `"see docs/other.md, \\"Space\\""`, [`docs/other.md, \\"Space\\"`]],
  ])("%s", (_, source, lost) => {
    expect(lostReferences(source, (file) => FILES[file])).toEqual(lost);
  });
});

test("The manual names the oldest peer and client, and the commit of the release that the tests build", () => {
  const page = readRepository("docs/reference/compatibility.md").replaceAll(/\s+/g, " ");
  expect(page).toContain(`| ${PREVIOUS.release} | ${PREVIOUS.commit.slice(0, 9)} |`);
  expect(page).toContain(`nodes from ${OLDEST_PEER.release} on`);
  expect(page).toContain(`clients and commands from ${OLDEST_CLIENT} on`);
  expect([OLDEST_PEER.release, OLDEST_CLIENT], "Only the previous release is tested").toEqual([
    PREVIOUS.release,
    PREVIOUS.release,
  ]);
});

test("The security page states the figures of BFT's guarantees as the code has them", () => {
  const page = readFileSync(new URL("../../docs/security.md", import.meta.url), "utf8").replaceAll(/\s+/g, " ");
  for (const statement of [
    `irreversible within ${GUARANTEES.INCLUSION_MAX_MS / 1000} s`,
    `its time is within ${GUARANTEES.BLOCK_TIME_SKEW_MAX_MS / 1000} s`,
    `at least ${100 * GUARANTEES.RATE_SHARE_MIN} % of their rate`,
    `${GUARANTEES.UNCERTIFIED_BLOCKS_MAX} uncertified blocks, or ${GUARANTEES.UNCERTIFIED_BYTES_MAX / 2 ** 20} MiB`,
    `${GUARANTEES.EMPTY_BLOCKS_MAX} empty blocks`,
  ])
    expect(page).toContain(statement);
});
