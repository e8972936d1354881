// Prints a hash of the core's sources. CI chooses seeds and mutations by it, so each change of the core meets new ones.

import { createHash } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

const root = join(import.meta.dirname, "..");
const hash = createHash("sha256");
for (const file of globSync("{base,chain,consensus,net}/**/*.ts", { cwd: root }).sort()) {
  const content = readFileSync(join(root, file));
  hash.update(`${file} ${content.length}\n`).update(content);
}
console.log(hash.digest("hex").slice(0, 16));
