/** Records how Node.js resolved the imports of trusted code, for `cairn pack` and for the digest of unpacked code. */
import { fileURLToPath, pathToFileURL } from "node:url";
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { type ImportingFile, getPackageRelease, walkImports } from "../packing/sourceFiles.ts";
import { readLossyText } from "../../system/textFile.ts";

/** Resolved imports: importing file's URL -> import specifier -> imported file's path. */
const importsOf = new Map<string, Map<string, string>>();

/** Records a resolved import of one of an application's files. */
export function noteImport(parentUrl: string, specifier: string, url: string): void {
  if (!url.startsWith("file:")) return;
  importsOf.set(parentUrl, (importsOf.get(parentUrl) ?? new Map<string, string>()).set(specifier, fileURLToPath(url)));
}

/** Lists a loaded application's entry file and the files that it imports, directly or indirectly. */
export function filesFrom(entry: string, follows: (file: string) => boolean): ImportingFile[] {
  return walkImports(entry, follows, (file) => importsOf.get(pathToFileURL(file).href) ?? new Map());
}

/** SHA-256 over the texts of an application's own files, and the names and versions of the packages that they import. */
export function digestOf(entry: string, isOwn: (file: string) => boolean): string {
  const parts = filesFrom(entry, isOwn).map(({ file, imports }) => [
    normalizeText(readLossyText(file)),
    ...imports.flatMap(([, imported]) => (isOwn(imported) ? [] : (getPackageRelease(imported)?.release ?? ""))),
  ]);
  return sha256Hex(utf8(JSON.stringify(parts)));
}
