// The digest that tells builds apart. It depends only on the names and contents of the sources, so a checkout, an archive
// without git and a clone by npm give the same digest.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

const FOLDERS = ["base", "bin", "chain", "consensus", "net", "scripts", "src", "templates", "tools"];
const SETTINGS = ["package.json", "package-lock.json", "tsconfig.json", "tsconfig.build.json"];
/** The Python verifier and the driver of Fabric are not built, and editors and file managers leave hidden files behind. */
const IGNORED = /^tools\/(?:proofs|fabric)\/|\/\./;

/** Returns the SHA-256 of the sources below `root`, in hex. */
export function digestOfSources(root) {
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true })
      .map((name) => join(folder, String(name)).replaceAll("\\", "/"))
      .filter((file) => !IGNORED.test(file) && statSync(join(root, file)).isFile()),
  );
  const hash = createHash("sha256");
  for (const file of [...SETTINGS, ...files.sort((a, b) => (a < b ? -1 : 1))]) {
    const content = readFileSync(join(root, file));
    hash.update(`${file} ${content.length}\n`).update(content);
  }
  return hash.digest("hex");
}
