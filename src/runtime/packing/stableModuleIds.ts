/** A plug-in of the bundler that makes its output the same in every folder. */
import { isBuiltin } from "node:module";
import { isAbsolute, relative, sep } from "node:path";
import { pathToFileURL } from "node:url";
import type { Plugin } from "rolldown";
import type { Resolver } from "./resolver.ts";
import { recordLoadedFile, getPackageRelease } from "./sourceFiles.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { readLossyText } from "../../system/textFile.ts";

interface Redirections {
  /** Maps a file to the file that is bundled instead. */
  readonly replacement?: (file: string, importer: string | undefined) => string;
  /** Without a resolver, the bundler's options decide where imports lead. */
  readonly resolver?: Resolver;
}

/** The module that stands for one which a package leaves out in browsers. */
const EMPTY_ID = "empty.cjs";

/**
 * Identifies each module by its package and version, such as `zod@4.1.0/index.js`, so that the bundle does not depend
 * on where the package manager installed it.
 * @param packages collects the names and versions
 */
export function createStableIdPlugin(
  folder: string,
  isOwn: (file: string) => boolean,
  packages: Set<string>,
  { replacement = (file) => file, resolver }: Redirections,
): Plugin {
  const modules = new Map<string, { readonly file: string; readonly text: string }>();
  /** Module ids by resolved file path. */
  const ids = new Map<string, string>();
  return {
    name: "placeless",
    async resolveId(specifier, importer, { kind }) {
      const from = importer && modules.get(importer)?.file;
      const target = from && resolver?.find(specifier, from, kind === "require-call" ? "require" : "import");
      if (target === false) return EMPTY_ID;
      if (resolver && target === undefined && isBuiltin(specifier)) return false;
      const found = await this.resolve(target ?? specifier, from, { kind });
      if (found === null || found.external !== false || !isAbsolute(found.id)) return found;
      const file = replacement(found.id, from);
      const seen = ids.get(file);
      if (seen !== undefined) return { ...found, id: seen };
      if (isOwn(file)) throw new Error(`${importer} imports ${file}, which is a file of the application`);
      if (file.endsWith(".node")) throw new Error(`${importer} imports ${specifier}, which is native code`);
      const { release = "files", folder: root = folder } = getPackageRelease(file) ?? {};
      packages.add(release);
      recordLoadedFile(pathToFileURL(file).href);
      const id = `${release}/${relative(root, file).split(sep).join("/")}`;
      const text = normalizeText(readLossyText(file));
      const known = modules.getOrInsert(id, { file, text });
      if (known.text !== text) throw new Error(`${file} and ${known.file} differ, and both are ${id}`);
      ids.set(file, id);
      return { ...found, id };
    },
    load(id) {
      if (id === EMPTY_ID) return "module.exports = {};";
      const known = modules.get(id);
      return known && { code: known.text, meta: { file: known.file } };
    },
  };
}
