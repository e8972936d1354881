/** The code uses the manual's words: blocks are committed, and faulty nodes are Byzantine (docs/glossary.md). */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";

const ROOT = join(import.meta.dirname, "../..");
const SOURCES = "{base,chain,consensus,net,proto,src,tools,test,examples,templates}/**/*.{ts,proto}";

/** "Decide" and "lie" have ordinary meanings, too. These are the phrases in which they replace the field's terms. */
const AVOIDED: readonly (readonly [RegExp, string])[] = [
  [/\b(?:liars?|lying|lied)\b/, "Byzantine"],
  [
    /\b(?:may|not|that|producers?|nodes?|leaders?|peers?|an?) lies?\b(?! (?:in|one|between|above|below|beside)\b)/,
    "Byzantine",
  ],
  [/\bundecided (?:blocks?|transactions?|views?|since|ms)\b/, "uncommitted"],
  [/\b(?:is|are|was|be) deci(?:ded|ding)\b(?! (?:by|on|only|or)\b)|\bdecided (?:blocks?|height|views?)\b/, "committed"],
  [/\bdecides? (?:about )?(?:an? |the )?(?:next )?(?:blocks?|transactions?|nothing)\b/, '"commit" or "vote on"'],
];

/** Public codes, fields and values keep their names: in quotes, as properties, or in a list of them. */
const PUBLIC = /PRODUCER_LIED|liar-caught|undecidedMs:|["`./](?:lying|liars)\b|\b(?:lying|liars)(?:[:=,)`]| [}>=])/g;

/** Finds avoided words in comments, strings and identifiers. */
function avoidedWords(line: string): readonly string[] {
  const words = line
    .replace(PUBLIC, "")
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .replaceAll("_", " ")
    .toLowerCase();
  return AVOIDED.flatMap(([pattern, usual]) => pattern.exec(words)?.map((word) => `"${word}": write ${usual}`) ?? []);
}

test.each([
  ["const isLiar = true;", ['"liar": write Byzantine']],
  ["// Producers may lie.", ['"may lie": write Byzantine']],
  ["const UNDECIDED_VIEWS_MAX = 8;", ['"undecided views": write uncommitted']],
  ["oracles.decidedBlocks()", ['"decided blocks": write committed']],
  ['// The gate decides which links stay. Buffers may lie in a pool. The verdict is "lying".', []],
])("The vocabulary check reports old terms, and accepts ordinary English: %s", (line, faults) => {
  expect(avoidedWords(line)).toEqual(faults);
});

test("The code says commit and Byzantine, as the manual does", { tags: ["slow"] }, () => {
  // The checks in test/project quote the avoided words.
  const files = findFiles(SOURCES, ["test/project/*"]);
  expect(files).toContain("consensus/bft/voting.ts");
  const faults = files.flatMap((file) =>
    [file, ...readFileSync(join(ROOT, file), "utf8").split("\n")].flatMap((line, number) =>
      avoidedWords(line).map((fault) => `${file}:${number}: ${fault}`),
    ),
  );
  expect(faults).toEqual([]);
});
