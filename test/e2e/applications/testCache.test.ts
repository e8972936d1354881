/** Tests of an application reuse its packed form, and never one that is out of date. */
import childProcess from "node:child_process";
import {
  chmodSync,
  globSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { writeSourceTrustMode } from "../../../src/directory/findApplication.ts";
import { MemoryImageCache } from "../../../src/runtime/isolation/memoryImageCache.ts";
import { areFilesUnchanged, recordInput, withRecordedInputs } from "../../../src/runtime/packing/packInputs.ts";
import type * as Packing from "../../../src/runtime/packing/packIsolated.ts";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { importBuilt, runBuilt } from "../../fixtures/builtPackage.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";
import { type Files, write } from "../../runtime/sandbox/written.ts";
import { start } from "./builtNode.ts";

const { packForTest } = await importBuilt<typeof Packing>("runtime/packing/packIsolated");
const { VERSION } = await importBuilt<{ VERSION: string }>("node/release");

const exporting = (text: string): string => `export default ${JSON.stringify(text)};`;
const manifest = (name: string, more = {}): string => JSON.stringify({ name, type: "module", ...more });
const aliasing = (compilerOptions: object): string => JSON.stringify({ compilerOptions });

/** The source of an application whose query `it` returns the default exports of these modules. */
function importing(...specifiers: string[]): string {
  return `import { application } from "cairn-ledger/application";
    ${specifiers.map((each, at) => `import value${at} from "${each}";`).join("\n")}
    const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
    export default application("odd", {}).query("it", any, () => [${specifiers.map((_, at) => `value${at}`).join()}]);`;
}

class Project {
  readonly root: string;
  readonly cache = scratchDirectory();

  constructor(files: Files) {
    this.root = write(scratchDirectory(), files);
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text);
  }

  link(path: string, target: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    rmSync(join(this.root, path), { force: true });
    symlinkSync(join(this.root, target), join(this.root, path));
  }

  listCached(): string[] {
    return globSync(join(this.cache, "images-*/*"));
  }

  /** Packs, and returns all code or the failure's message. A pack that is not reused replaces a file of the cache. */
  pack(file = "app/main.ts"): { readonly text: string; readonly isReused: boolean } {
    const listVersions = () => this.listCached().map((each) => `${statSync(each).ino} ${statSync(each).birthtimeMs}`);
    const before = listVersions().join();
    const made = packForTest({ file: join(this.root, file) }, this.cache);
    if (!made.ok) return { text: made.error.message, isReused: false };
    const text = made.value.packed.modules.map((each) => each.text).join("\n");
    return { text, isReused: listVersions().join() === before };
  }

  /** Makes each change while the cache has the application. A change brings its own title into the code. */
  expectNoticed(changes: Readonly<Record<string, (title: string) => void>>): void {
    expect(this.pack().isReused).toBe(false);
    for (const [title, change] of Object.entries(changes)) {
      const before = this.pack();
      expect([before.isReused, before.text.includes(title)], `before ${title}`).toEqual([true, false]);
      change(title);
      expect(this.pack().text.includes(title), title).toBe(true);
    }
  }
}

test("An application is packed again after a change of its files, or of the file that an import finds", () => {
  const project = new Project({
    "app/package.json": manifest("app"),
    "app/main.ts": importing("./edited.ts", "./short", "./folder", "./links/to/file.ts"),
    "app/edited.ts": exporting("an edit of the same SIZE and time"),
    "app/short.ts": exporting(""),
    "app/folder/index.ts": exporting(""),
    "app/first/file.ts": exporting(""),
    "app/second/file.ts": exporting("another target of a link"),
  });
  project.link("app/links/to", "app/first");
  const edited = join(project.root, "app/edited.ts");
  utimesSync(edited, 1, 1);
  project.expectNoticed({
    "an edit of the same size and time": (title) => (writeFileSync(edited, exporting(title)), utimesSync(edited, 1, 1)),
    "a file with a preferred extension": (title) => project.write("app/short.js", exporting(title)),
    "a file beside a folder": (title) => project.write("app/folder.ts", exporting(title)),
    "another target of a link": () => project.link("app/links/to", "app/second"),
    "Cannot find module": () => rmSync(edited),
  });
});

test("An application is packed again after a change of its packages", () => {
  const project = new Project({
    "app/package.json": manifest("app", { imports: { "#named": "./one.ts", "#mapped": "linked" } }),
    "app/main.ts": importing("outer", "#named", "#mapped"),
    "app/one.ts": exporting(""),
    "app/two.ts": exporting("other imports in package.json"),
    "node_modules/outer/package.json": manifest("outer"),
    "node_modules/outer/index.js": 'export { default } from "inner";',
    "node_modules/inner/package.json": manifest("inner"),
    "node_modules/inner/index.js": exporting(""),
    "node_modules/inner/other.js": exporting("another entry of a package"),
    "store/1/package.json": manifest("linked"),
    "store/1/index.js": exporting(""),
    "store/2/package.json": manifest("linked"),
    "store/2/index.js": exporting("another release behind a link"),
  });
  project.link("node_modules/linked", "store/1");
  const imports = { "#named": "./two.ts", "#mapped": "linked" };
  project.expectNoticed({
    "a patched package": (title) => project.write("node_modules/inner/index.js", exporting(title)),
    "another entry of a package": () =>
      project.write("node_modules/inner/package.json", manifest("inner", { main: "other.js" })),
    "a nearer package": (title) => project.write("node_modules/outer/node_modules/inner/index.js", exporting(title)),
    "another release behind a link": () => project.link("node_modules/linked", "store/2"),
    "other imports in package.json": () => project.write("app/package.json", manifest("app", { imports })),
  });
});

test("An application is packed again after a change of its aliases, or of the files that they may name", () => {
  const project = new Project({
    "app/package.json": manifest("app"),
    "app/main.ts": importing("first", "second"),
    "node_modules/first/index.js": exporting(""),
    "node_modules/second/index.js": exporting(""),
    "app/one.ts": exporting("a new tsconfig.json"),
    "app/two.ts": exporting("an edit of an extended tsconfig"),
    "base.json": aliasing({ paths: { first: ["./app/one.ts"] } }),
  });
  const paths = { first: ["../generated/value", "../two.ts"] };
  project.expectNoticed({
    "a new tsconfig.json": () => project.write("app/tsconfig.json", '{ "extends": "../base.json" }'),
    "an edit of an extended tsconfig": () => project.write("base.json", aliasing({ baseUrl: "./app/lib", paths })),
    "an earlier target of an alias": (title) => project.write("app/generated/value.ts", exporting(title)),
    "a file under baseUrl": (title) => project.write("app/lib/second.ts", exporting(title)),
  });
});

test("An application is packed again after a change that only the resolver knows of", () => {
  const referencing = (target: string) =>
    JSON.stringify({ include: ["."], compilerOptions: { paths: { rates: [target] } } });
  const project = new Project({
    "app/package.json": manifest("app", { imports: { "#config": "./current.ts" } }),
    "app/tsconfig.json": JSON.stringify({ files: [], references: [{ path: "tsconfig.app.json" }] }),
    "app/tsconfig.app.json": referencing("./empty.ts"),
    "app/main.ts": importing("#config", "rates", "built"),
    "app/empty.ts": exporting(""),
    "app/live.ts": exporting("a link behind imports"),
    "app/rates.ts": exporting("a referenced tsconfig"),
    "node_modules/built/package.json": manifest("built", { main: "dist/index.js" }),
    "node_modules/built/index.js": exporting(""),
    "node_modules/built/dist/index.d.ts": "",
  });
  project.link("app/current.ts", "app/empty.ts");
  project.expectNoticed({
    "a link behind imports": () => project.link("app/current.ts", "app/live.ts"),
    "a referenced tsconfig": () => project.write("app/tsconfig.app.json", referencing("./rates.ts")),
    "a main file that is built later": (title) => project.write("node_modules/built/dist/index.js", exporting(title)),
  });
});

test("An application is packed again after a change of its frozen versions", () => {
  const project = new Project({
    "app/package.json": manifest("app"),
    "app/tsconfig.json": aliasing({ paths: { rate: ["./rate.ts"] } }),
    "app/main.ts": importing("./frozen/1/edited.ts", "./frozen/1/rated.ts"),
    "app/rate.ts": exporting(""),
    "app/frozen/1/edited.ts": exporting(""),
    "app/frozen/1/rated.ts": 'export { default } from "rate";',
    "node_modules/rate/index.js": exporting("a manifest, by which an alias stops applying"),
  });
  project.expectNoticed({
    "an edit of a frozen file": (title) => project.write("app/frozen/1/edited.ts", exporting(title)),
    "a manifest, by which an alias stops applying": () =>
      project.write("app/frozen/1/frozen.json", '{ "application": "main.ts", "upgrade": "upgrade.ts" }'),
  });
});

test("Inputs that change during the packing are not kept, even if the change is undone", async () => {
  const file = join(write(scratchDirectory(), { "a.ts": "1" }), "a.ts");
  const record = async (meanwhile: () => unknown) =>
    (await withRecordedInputs(async () => (recordInput(file), await meanwhile())))[1];
  expect(areFilesUnchanged((await record(() => undefined))!.files)).toBe(true);
  const undone = await record(() => {
    // The clock of a file system lags behind that of the process.
    const since = Date.now();
    do for (const text of ["2", "1"]) writeFileSync(file, text);
    while (statSync(file).ctimeMs < since + 1);
  });
  expect(undone).toBeUndefined();
  expect(await record(() => rmSync(file))).toBeUndefined();
});

test("Only an intact and private cache of the same build is used, and never by cairn pack", async () => {
  const project = new Project({ "main.ts": importing("./value.ts"), "value.ts": exporting("from the sources") });
  const file = join(project.root, "main.ts");
  const pack = () => project.pack("main.ts");
  pack();
  project.write("main.test.ts", "");
  pack();
  project.write("main.test.ts", "// Tests and their output are no inputs.");
  project.write("output.json", "{}");
  expect(pack().isReused).toBe(true);

  // An entry with other code shows whether the cache is read.
  const folder = dirname(project.listCached()[0] as string);
  const module = new URL("../../../dist/src/runtime/packing/reusedPacks.js", import.meta.url).href;
  const key = JSON.stringify(["pack", process.version, module, { file, mayBeCached: true }]);
  const entry = new MemoryImageCache(folder, VERSION).read(key) as Packing.PackResponse;
  const planted = { ...entry, result: { ok: true, value: { packed: { modules: [{ text: "planted" }] } } } };
  const plant = (build = VERSION): string => {
    rmSync(folder, { recursive: true });
    new MemoryImageCache(folder, build).write(key, planted);
    return project.listCached()[0] as string;
  };
  plant();
  expect(pack().text).toBe("planted");
  const env = { NODE_COMPILE_CACHE: project.cache };
  await runProgram(process.execPath, [CAIRN, "pack", file, "--out", "a.cairn"], { cwd: project.root, env });
  expect(readFileSync(join(project.root, "a.cairn"), "utf8")).toContain("from the sources");

  const faults = {
    "another build": () => plant(`${VERSION}0`),
    "a damaged file": () => truncateSync(plant(), 100),
    "a file that others may write": () => chmodSync(plant(), 0o666),
    "a folder that others may write": () => chmodSync(dirname(plant()), 0o777),
    "a folder that cannot be made": () => (renameSync(folder, `${folder}.away`), writeFileSync(folder, "")),
  };
  for (const [title, cause] of Object.entries(faults)) {
    cause();
    expect(pack().text.includes("from the sources"), title).toBe(true);
  }
});

test("Test files that run together fill the user's cache, and a later one reuses it", async () => {
  const project = new Project({
    "main.ts": importing("./value.ts"),
    "value.ts": exporting("first"),
    "run.js": `import { testChain } from "cairn-ledger/testing"; import odd from "./main.ts";
      console.log(testChain(odd).query.it()[0]);`,
  });
  mkdirSync(join(project.root, "node_modules"));
  symlinkSync(join(CAIRN, "../.."), join(project.root, "node_modules/cairn-ledger"));
  const run = (variables = {}) => {
    const env = { NODE_COMPILE_CACHE: undefined, XDG_CACHE_HOME: project.cache, ...variables };
    return runProgram(process.execPath, ["run.js"], { cwd: project.root, env, withinMs: 200_000 });
  };
  const listVersions = () =>
    globSync(join(project.cache, "cairn/images-*/*")).map((each) => statSync(each).birthtimeMs);
  expect(await run({ NODE_DISABLE_COMPILE_CACHE: "1" })).toBe("first\n");
  expect(listVersions()).toEqual([]);
  expect(await Promise.all([run(), run(), run()])).toEqual(["first\n", "first\n", "first\n"]);
  const filled = listVersions();
  expect(filled).not.toEqual([]);
  expect([await run(), listVersions()]).toEqual(["first\n", filled]);
  project.write("value.ts", exporting("second"));
  expect(await run()).toBe("second\n");
});

test("cairn code try packs once if the chain runs the same source file", async () => {
  const { root } = new Project({ "main.ts": importing() });
  await runBuilt(["init", "node", "--application", "./main.ts", "--trusted"], root);
  const environment = { CAIRN_HTTP_LISTEN: await reserveAddress(), CAIRN_P2P_LISTEN: await reserveAddress() };
  await (await start(join(root, "node"), environment)).stop();
  writeSourceTrustMode(join(root, "node"), "isolated");
  const spawned = vi.spyOn(childProcess, "spawnSync");
  onTestFinished(() => (spawned.mockRestore(), syncBuiltinESMExports()));
  syncBuiltinESMExports();
  expect(await runBuilt(["code", "try", "main.ts", "--from", "node"], root)).toContain("passes its trial");
  expect(spawned.mock.calls.filter(([, words]) => String(words).includes("packProcess"))).toHaveLength(1);
});
