// Bundles the client and the light client for web pages, as dist/browser/client.js and light.js, and the explorer page
// that a node serves. That page imports light.js. The page that checks proofs, proof.html, is a single file, which works
// without a node. Prints the sizes.
//
//   node scripts/build-browser.mjs [--quiet] [DIR]

import { createHash } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { rolldown } from "rolldown";
import { recordPackages } from "./bundled-packages.mjs";
import { forBrowsers, withTheme } from "./for-browsers.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const args = process.argv.slice(2);
const dir = args.find((arg) => arg !== "--quiet") ?? join(root, "dist", "browser");
const ENTRIES = {
  client: "src/client/index.ts",
  light: "src/client/light/index.ts",
  sealed: "src/client/sealed/index.ts",
  documents: "src/client/documents/index.ts",
  explorer: "src/explorer/main.ts",
};
const PAGE = ["index.html", "icon.svg", "icon-attention.svg", "icon-failing.svg"];
/** Annotations of pure calls serve the tree shaking here. In the output they would take up to a kilobyte. */
const SMALL = { minify: true, comments: { annotation: false } };

/** These functions only declare a codec or a type guard, so a declaration that nothing uses can be left out. */
const DECLARATIONS = [
  "message",
  "bytes",
  "nested",
  "optional",
  "uint",
  "bool",
  "repeated",
  "fixedBytes",
  "objectWith",
  "listOf",
  "orNull",
  "orAbsent",
];
/** These only allocate a buffer or a table. */
const ALLOCATIONS = ["WireWriter", "SlabAllocator", "ScratchBuffer", "Uint8Array.from", "TextDecoder"];
/** With these, @noble/post-quantum constructs hybrid key exchanges that age does not use. */
const KEY_EXCHANGES = ["QSF", "createKitchenSink", "ecdhKem"];

const lightApart = {
  name: "light-apart",
  resolveId(source, importer) {
    return importer?.startsWith(join(root, "src", "explorer")) && source.endsWith("/client/light/index.ts")
      ? { id: "./light.js", external: true }
      : undefined;
  },
};

for (const [name, input] of Object.entries(ENTRIES)) {
  const out = join(dir, `${name}.js`);
  const bundle = await rolldown({
    input: join(root, input),
    platform: "browser",
    plugins: [lightApart, forBrowsers, recordPackages],
    // Browsers have no Buffer, so the faster paths that use it are left out.
    transform: { define: { "typeof Buffer": '"undefined"' } },
    // The name of a constant is shorter than its text.
    optimization: { inlineConst: false },
    treeshake: {
      moduleSideEffects: false,
      propertyReadSideEffects: false,
      manualPureFunctions: [...DECLARATIONS, ...ALLOCATIONS, ...KEY_EXCHANGES],
    },
    tsconfig: false,
  });
  await bundle.write({ file: out, format: "esm", ...SMALL, sourcemap: true });
  await bundle.close();
  const bytes = readFileSync(out);
  if (!args.includes("--quiet")) console.log(`${out}: ${bytes.length} bytes, ${gzipSync(bytes).length} with gzip`);
}
for (const name of PAGE) copyFileSync(join(root, "src", "explorer", name), join(dir, name));
const style = withTheme(join(root, "src", "explorer", "page.css"));
writeFileSync(join(dir, "page.css"), style);
await buildProofPage();

/** Puts script and style into the page itself. Its policy names their hashes, and allows nothing else. */
async function buildProofPage() {
  const source = (name) => join(root, "src", "explorer", name);
  const bundle = await rolldown({
    input: source("proofPage.ts"),
    platform: "browser",
    plugins: [forBrowsers, recordPackages],
    treeshake: { moduleSideEffects: false },
    tsconfig: false,
  });
  const { output } = await bundle.generate({ format: "iife", ...SMALL });
  await bundle.close();
  // HTML changes these characters, and ends the script at such a tag.
  const script = output[0].code
    .trim()
    .replaceAll("\0", "\\x00")
    .replaceAll("\r", "\\r")
    .replaceAll("</script", "<\\/script");
  const hashOf = (text) => `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
  const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(style)}`;
  const html = readFileSync(source("proof.html"), "utf8")
    .replace("POLICY", () => policy)
    .replace("<style></style>", () => `<style>${style}</style>`)
    .replace("<script></script>", () => `<script>${script}</script>`);
  writeFileSync(join(dir, "proof.html"), html);
  if (!args.includes("--quiet")) console.log(`proof.html: ${html.length} bytes, ${gzipSync(html).length} with gzip`);
}
