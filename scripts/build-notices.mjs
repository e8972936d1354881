// Writes what a security review asks for: the notices of all libraries that the package has copies of, and their list in
// CycloneDX. `npm sbom` describes the installed packages instead, of which a node loads only the native ones.
//
//   node scripts/build-notices.mjs LIST       LIST has the folder of each bundled package in a line

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { readManifest, readNotice } from "./bundled-packages.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const own = readManifest(root);

/** Finds the package that Node.js loads from a folder. */
function resolvePackage(name, from) {
  const folder = join(from, "node_modules", name);
  return existsSync(folder) || dirname(from) === from ? folder : resolvePackage(name, dirname(from));
}

const withDependencies = (folder) => [
  folder,
  ...Object.keys(readManifest(folder).dependencies ?? {}).flatMap((name) =>
    withDependencies(resolvePackage(name, folder)),
  ),
];

const folders = [
  ...readFileSync(process.argv[2], "utf8").trim().split("\n"),
  ...own.bundleDependencies.flatMap((name) => withDependencies(resolvePackage(name, root))),
  // scripts/build-runtime.mjs copies their binaries.
  ...Object.keys(own.devDependencies)
    .filter((name) => name.startsWith("quickjs-wasi"))
    .map((name) => resolvePackage(name, root)),
];
const toPurl = ({ name, version }) => `pkg:npm/${name.replace("@", "%40")}@${version}`;
const byPurl = new Map(folders.map((folder) => [toPurl(readManifest(folder)), folder]));
const sorted = [...byPurl.keys()].sort().map((purl) => byPurl.get(purl));

function toComponent(manifest, type = "library") {
  const { name, version, license } = manifest;
  const licenses = typeof license === "string" ? [{ expression: license }] : undefined;
  return { type, "bom-ref": toPurl(manifest), name, version, purl: toPurl(manifest), licenses };
}

// The file has no time and no serial number, so that equal sources give an equal package.
const sbom = {
  bomFormat: "CycloneDX",
  specVersion: "1.5",
  version: 1,
  metadata: { component: toComponent(own, "application") },
  components: sorted.map((folder) => toComponent(readManifest(folder))),
};
writeFileSync(join(root, "dist", "sbom.cdx.json"), `${JSON.stringify(sbom, undefined, 2)}\n`);
writeFileSync(join(root, "dist", "THIRD-PARTY-LICENSES"), sorted.map(readNotice).join(`\n${"-".repeat(80)}\n\n`));
