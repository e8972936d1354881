// Tells which npm packages a bundle has copied, and reads their notices.

import { appendFileSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns the folder of the package that has a module; undefined for Cairn's own files. */
export function findPackageFolder(id) {
  return /^(?!\0).*node_modules[\\/](?:@[\w.-]+[\\/])?[\w.-]+/.exec(id)?.[0];
}

/** Adds the folders of a bundle's packages to the file that scripts/build.mjs names. Other builds record nothing. */
export const recordPackages = {
  name: "record-packages",
  generateBundle(_, files) {
    const list = process.env["CAIRN_BUNDLED_PACKAGES"];
    const modules = Object.values(files).flatMap((file) => Object.entries(file.modules ?? {}));
    const folders = modules.flatMap(([id, { renderedLength }]) => (renderedLength > 0 && findPackageFolder(id)) || []);
    if (list !== undefined) appendFileSync(list, [...new Set(folders)].map((folder) => `${folder}\n`).join(""));
  },
};

export function readManifest(folder) {
  return JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
}

/** Returns a package's name, version and licence files. A package without such a file has its terms in its README. */
export function readNotice(folder) {
  const { name, version, license, author } = readManifest(folder);
  const read = (pattern) =>
    readdirSync(folder, { withFileTypes: true })
      .filter((entry) => entry.isFile() && pattern.test(entry.name))
      .map((entry) => entry.name)
      .sort()
      .map((file) => readFileSync(join(folder, file), "utf8").trim());
  const files = read(/^(?:licen[cs]e|copying|notice)/i);
  const stated = /^#+ Licen[cs]e\b(.*?)(?=^#|$(?![^]))/ims.exec(read(/^readme/i).join("\n"))?.[1].trim();
  const text = String(license).includes("Apache-2.0") ? "; the file LICENSE has the text of Apache-2.0" : "";
  const byline = `Licence: ${license}${text}${author ? `. Author: ${author.name ?? author}` : ""}`;
  return `${[`${name} ${version}`, ...(files.length > 0 ? files : [byline, stated ?? []].flat())].join("\n\n")}\n`;
}
