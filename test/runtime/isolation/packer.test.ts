/** A process that has packed before gives the file that a new one gives. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { packTrusted } from "../../../src/runtime/trusted/packTrusted.ts";
import { Packer } from "../../../src/runtime/packing/packer.ts";
import { packIsolated, type PackResult } from "../../../src/runtime/packing/packIsolated.ts";
import { enableParsedPackageCache, loadWithParsedPackages } from "../../../src/runtime/packing/parsedPackages.ts";
import { PackageChangeDetector } from "../../../src/runtime/packing/packCache.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { HEAD } from "./guests.ts";

const scratch = scratchDirectory();

function write(root: string, path: string, text = "{}"): string {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
  return join(root, path);
}

const readText = (result?: PackResult) =>
  result?.ok === true ? Buffer.from(result.value.packed.bytes).toString() : result?.error.message;

test(
  "The packer follows edits of the application and of its packages, and gives up a request for the next",
  { tags: ["release"], timeout: 300_000 },
  async () => {
    const [root, packer] = [join(scratch, "edits"), new Packer()];
    onTestFinished(() => packer.close());
    const edit = (imports: string) => write(root, "a.js", `${HEAD}${imports}; export default application("odd", {});`);
    write(root, "package.json", '{"type": "module"}');
    for (const name of ["one", "two"]) write(root, `node_modules/${name}/index.js`, `exports.${name} = "old ${name}";`);
    const file = edit('import { one } from "one"');
    const pack = async () => readText((await packer.pack({ file }))?.result);
    expect(await Promise.all([pack(), pack()])).toEqual([undefined, expect.stringContaining("old one")]);
    edit('import { two } from "two"; new TextEncoder()');
    expect(await pack()).toBe(readText(packIsolated({ file })));
    edit('import { two } from "two"; new TextEncoder(); Math.random()');
    expect(await pack()).toMatch(/Math\.random\(\) differs.*a\.js:3/);
    edit('import { two } from "two"');
    write(root, "node_modules/two/index.js", 'exports.two = "new two";');
    expect(await pack()).toContain("new two");
  },
);

test("A source file in Windows-1252 is refused with its line, so that no string of the application changes", () => {
  const root = join(scratch, "encoding");
  write(root, "package.json", '{"type": "module"}');
  const file = join(root, "a.js");
  writeFileSync(file, `// The first line is ASCII.\nexport default "Zürich";`, "latin1");
  expect(readText(packIsolated({ file }))).toContain("a.js: it is not UTF-8 (line 2)");
});

test("A trusted source file in Windows-1252 is refused with its line, too", async () => {
  const root = join(scratch, "trusted-encoding");
  write(root, "package.json", '{"type": "module"}');
  const file = join(root, "a.js");
  const source =
    'import { application } from "cairn-ledger/application";\nexport default application("a", {}); // Zürich';
  writeFileSync(file, source, "latin1");
  expect(await packTrusted(file)).toMatchObject({ error: expect.stringContaining("a.js: it is not UTF-8 (line 2)") });
});

test("Parsed packages run anew for each program, in the order of its imports", () => {
  const makeModule = (path: string, text: string) => ({ path, imports: {}, text });
  const packages = ["a", "b"].map((name) =>
    makeModule(`node_modules/${name}.js`, `(globalThis.ran ??= []).push("${name}");`),
  );
  enableParsedPackageCache();
  const orders = ['import "b"; import "a";', 'import "a";'].map((imports) => {
    const modules = [...packages, makeModule("main", `${imports} globalThis.cairnGuest = () => ran.join();`)];
    return loadWithParsedPackages({ entry: "main", modules })?.call(["", "", ""], 1e6, () => undefined);
  });
  expect(orders).toEqual(["b,a", "a"]);
});

test.for([
  ["src/a.ts", false],
  ["node_modules/.vite/package.json", false],
  ["package.json", true],
  ["node_modules/@a/one/index.js", true],
  ["node_modules/@a/one/package.json", true],
  ["node_modules/@a/two/package.json", true],
  ["src/node_modules/one/package.json", true],
] as const)("A write of %s counts as a change of the installation: %s", ([path, counts]) => {
  const [root, installation] = [join(scratch, path.replaceAll("/", "-")), new PackageChangeDetector()];
  const files = [write(root, "src/a.ts"), write(root, "node_modules/@a/one/index.js")];
  installation.add(files, (file) => file === files[0], Date.now());
  write(root, path, "{ }");
  expect(installation.hasChanged()).toBe(counts);
});

test("A link that leads to another file counts as a change of the installation", () => {
  const [root, installation] = [join(scratch, "links"), new PackageChangeDetector()];
  const [first, second, link] = [write(root, "a.ts"), write(root, "b.ts"), join(root, "link.ts")];
  symlinkSync(first, link);
  installation.add([first], () => true, Date.now());
  rmSync(link);
  symlinkSync(second, link);
  expect(installation.hasChanged()).toBe(true);
});
