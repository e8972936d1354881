// The rule of `npm run lint` that oxlint lacks: a comment has to make sense when it is read alone.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findFiles } from "./find-files.mjs";

/** These words begin half a sentence, whose subject only the code below tells. */
const HALF_SENTENCE = /\/\*\* (Of|As|By|Its|Those|Told|That|It|What|Where|Who|Whoever|Whom) /;
const SOURCES = "{base,chain,consensus,net,src,tools,test,examples,templates}/**/*.ts";

// The checks in test/project quote bad comments.
const root = join(import.meta.dirname, "..");
for (const file of findFiles(SOURCES, ["test/project/*"])) {
  for (const [index, line] of readFileSync(join(root, file), "utf8").split("\n").entries()) {
    const word = HALF_SENTENCE.exec(line)?.[1];
    if (word === undefined) continue;
    console.error(`${file}:${index + 1}: the comment begins with "${word}": begin it with its subject`);
    process.exitCode = 1;
  }
}
