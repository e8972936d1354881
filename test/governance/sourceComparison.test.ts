/** `propose` and `approve` compare the sources of two packed files. */
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { encodePackedFile, type Packed } from "../../src/runtime/loading/packedFile.ts";
import { toJavaScript } from "../../src/runtime/packing/guestLibrary.ts";
import { arrangeForReview, listOmissibleFields, TYPES_MODULE } from "../../src/runtime/packing/reviewLayout.ts";
import { readTypedSources } from "../../src/runtime/packing/typedSources.ts";
import { writeCode } from "../../src/directory/codeFiles.ts";
import { computeCodeChange } from "../../src/governance/codeChange.ts";
import { diffFiles } from "../../src/governance/packedDifference.ts";
import { compareSources, listComparedEvents } from "../../src/governance/sourceComparison.ts";
import { unwrapOrFail } from "../../src/system/failure.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { createConfirmationCallbacks } from "../../src/cli/producers/formatCodeChange.ts";

const root = scratchDirectory();
type Files = Record<string, string>;

/** Packs files as trusted code without a bundler. The first file is the entry. */
async function pack(version: number, files: Files, imports: Files = {}): Promise<Packed> {
  const dir = mkdtempSync(join(root, "project"));
  const own = Object.entries(files).map(([path, text]) => ({ path, text, imports }));
  for (const { path, text } of [...own, { path: "package.json", text: "{}" }]) {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
  const entry = own[0]!.path;
  const packages = Object.values(imports).filter((path) => path.startsWith("node_modules/"));
  const all = [...own, ...packages.map((path) => ({ path, text: "", imports: {} }))];
  const modules = arrangeForReview(join(dir, entry), await readTypedSources(join(dir, entry)), all);
  return unwrapOrFail(encodePackedFile({ name: "shop", version, isIsolated: false, entry, modules }), "invalid");
}

const listProblems = (current: Packed, proposed: Packed, removed: string[] = []): string =>
  compareSources(current, proposed, removed)
    .mistakes.map(({ problem }) => problem)
    .join();

const listWarnings = (current: Packed, proposed: Packed): string =>
  compareSources(current, proposed, []).warnings?.join() ?? "";

/** Packs a collection with the given type arguments, or with the type of the given schema. */
function packCollection(type: string): Promise<Packed> {
  const isSchema = /^(?:z|v|t\.base)\./.test(type);
  return pack(1, {
    "app.ts": `import * as t from "./index.ts"; import type { Box as Crate } from "./index.js";
      const Row = ${isSchema ? type : 0}; type Row = z.infer<typeof Row>;
      function make<V, K = string>() { return collection<V, K>(); } const of = <V>() => ({ c: make<V>() });
      const rows = make<${isSchema ? "Row" : type}>().counted(); application("shop", { c: rows });`,
    "index.ts": 'export * from "./index.ts"; export * from "./types.ts";',
    "types.ts": `export interface Box<T> { a: T } export interface Tree extends Box<string> { trees: Tree[] }
      export const STATES = ["a", "b"] as const, base = z.object({ a: z.int() }); export type Key = [id: string];`,
  });
}

test.each([
  ["{ a: 1; b: true }", "{ readonly b: boolean; a: 1 | 2; n?: string }"],
  ["Crate<Crate<'x'>>", "{ a: { a: string | null } }"],
  ["t.Tree", "Readonly<t.Tree> & Partial<{ n: 1 }>"],
  ["{ is: 'a'; a: 1 }", "{ is: 'b'; b: 1 } | { is: 'a'; a: 1 }"],
  ["Array<1>, [string, 1]", "readonly 1[], [...t.Key, number]"],
  ["{ a: number }", "t.base.extend({ n: z.string().max(9).optional() })"],
  ["z.enum(t.STATES)", "z.enum([...t.STATES, 'c'])"],
  ["v.object({ a: v.number() })", "v.object({ a: v.pipe(v.number(), v.integer()), n: v.optional(v.string()) })"],
  ["string", "TypeOfPackage"],
])("A bug fix may change the type %s to %s", async (old, next) => {
  expect(compareSources(await packCollection(old), await packCollection(next), [])).toEqual({
    frozen: [],
    mistakes: [],
  });
});

test.each([
  ["{ mwh: number }", "{ kwh: number }", "c.value.mwh"],
  ["Crate<number[]>", "import('./types.ts').Box<string[]>", "c.value.a[]"],
  ["Record<string, 1>", "Record<string, Sealed<1>>", "c.value[key]"],
  ["{ a: 1 } & ({ b: 1 } | { c: 1 })", "{ a: 2 } & ({ b: 1 } | { c: 1 })", "c.value.a"],
  ["1", "1, number", "c.key"],
  ["1, t.Key", "1, [...t.Key, number]", "c.key[1]"],
  ["t.base.strict()", "z.object({ ...t.base.shape, n: z.int().default(0) })", "c.value.n"],
  ["z.array(z.int().min(0))", "z.string().array()", "c.value[]"],
])("A bug fix must not change the type %s to %s", async (old, next, place) => {
  expect(listProblems(await packCollection(old), await packCollection(next))).toContain(`of ${place} changes`);
});

test.each([
  ["{ status: string }", "{ status: 'open' | 'closed' }", "c.value.status"],
  ["{ a: 1; note?: 1 }", "{ a: 1; remark?: 1 }", "c.value.note"],
  ["{ a: 1 }", "{ a: 1; n: TypeOfPackage }", "c.value.n"],
  ["{ a?: 1 }", "{ a: 1 }", "c.value.a"],
  ["t.Tree", "Omit<t.Tree, 'a'>", "c.value.a"],
  ["(typeof t.STATES)[number]", "'a'", "c.value"],
  ["Record<string, number>", "{ EUR: number }", "c.value[key]"],
])("A change from %s to %s, which the entries may fit, gets only a warning", async (old, next, place) => {
  expect(compareSources(await packCollection(old), await packCollection(next), [])).toMatchObject({
    mistakes: [],
    warnings: [expect.stringContaining(`of ${place} changes`)],
  });
});

test("A bug fix that removes a collection gets a warning, and code without listed types is not compared", async () => {
  const [typed, untyped] = [await packCollection("1"), await pack(1, { "app.ts": "" })];
  expect(compareSources(typed, untyped, ["c"]).warnings?.[0]).toContain("of c changes");
  expect(listProblems(untyped, typed) + listProblems(typed, untyped)).toBe("");
});

test("Files that all export each other, and nested generic types, give a bounded list of types", async () => {
  const names = Array.from({ length: 9 }, (_, index) => `${index}.ts`);
  const exports = names.map((name) => `export * from "./${name}";`).join("");
  const { modules } = await pack(1, {
    "app.ts": `${exports} type Pair<T> = [T, T];
      const parts = { c: collection<Array<${"Pair<".repeat(30)}1${">".repeat(30)}>>() };`,
    ...Object.fromEntries(names.map((name) => [name, exports])),
  });
  expect(modules.find(({ path }) => path === TYPES_MODULE)?.text.length).toBeLessThan(1 << 20);
});

test("A packed file tells which fields an entry may lack, without those that an upgrade has removed", async () => {
  const packed = await pack(2, {
    "app.ts": `import "./frozen/1/app.ts";
      const parts = { a: collection<{ cents: 1 }>(), b: collection<{ kind: 1 } | { kind: 2; why: string }>() };
      const next = { a: collection<{ amount: 1; note?: string }>() };
      const open = { c: collection<TypeOfPackage>(), d: collection<Record<string, 1>>() };`,
    "frozen/1/app.ts": "const parts = { a: collection<{ tag?: string }>() };",
  });
  expect(listOmissibleFields(packed)).toEqual({ a: ["note"], b: ["why"] });
});

test.each([
  "collection<ReturnType<typeof make> & { rank?: number }>()",
  "collection<Child>(); interface Child extends TypeOfPackage { rank: 1 }",
  "collection<Twice>(); interface Twice { rank: 1 } interface Twice { note?: string }",
  "collection<typeof sample>(); const sample: TypeOfPackage = { rank: 1 }",
  "collection<typeof sample>(); const sample = { rank: 1 } as TypeOfPackage",
  'collection<Pick<{ rank: 1, note?: string }, "rank" | KeysOfPackage>>()',
  "collection<z.infer<typeof row>>(); const row = z.object({ ...shapeOfPackage, rank: z.number() })",
  "collection<z.infer<typeof row>>(); const row = z.object({ rank: z.number() }).catchall(z.string())",
  "collection<z.infer<typeof row>>(); const row = z.looseObject({ rank: z.number() })",
  "collection(schemaWithoutJsonSchema)",
  "collectionOfPackage()",
])("A packed file does not claim to know all fields of %s", async (source) => {
  const [declaration, rest = ""] = source.split("; ");
  const packed = await pack(2, {
    "app.ts": `${rest};
      application("x", { a: collection<{ cents: 1 }>(), b: collection<{ id: 1; note: TypeOfPackage }>() })
        .nextVersion({ a: ${declaration} }, { b: (old) => old });`,
  });
  expect(listOmissibleFields(packed)).toEqual({ b: ["note"] });
});

test("The types in a file of release 0.8.0, which can lack fields, tell nothing about the fields of entries", async () => {
  const packed = await pack(2, { "app.ts": "" });
  const types = { path: TYPES_MODULE, imports: {}, text: '{"a": {"key": "string", "value": {"rank": "number"}}}' };
  expect(listOmissibleFields({ ...packed, modules: [types] })).toEqual({});
});

const declareEvent = (type: string): string =>
  `application("x", { issued: ${type.startsWith("z.") ? `event(${type})` : `event<${type}>()`} });`;
/** Packs a version whose frozen copies declare the earlier types of an event, or with "" no event. */
function packEvents(...types: string[]): Promise<Packed> {
  const sources = types.map((type) => type && declareEvent(type));
  const frozen = sources.slice(0, -1).map((text, at) => [`frozen/${at + 1}/app.ts`, text] as const);
  const imports = frozen.map(([path]) => `import "./${path}";`).join("");
  return pack(types.length, { "app.ts": imports + sources.at(-1), ...Object.fromEntries(frozen) });
}
const withoutTypes = (packed: Packed): Packed => ({
  ...packed,
  modules: packed.modules.filter(({ path }) => !path.endsWith(TYPES_MODULE)),
});
const findEventChange = (current: Packed, proposed: Packed, serving?: number): string | undefined =>
  /events changes at (\S+),/.exec(JSON.stringify(compareSources(current, proposed, [], serving).mistakes))?.[1];

test.each([
  ["{ mwh: number }", "{ kwh: number }", "issued.mwh"],
  ["{ id: string; amount?: string }", "{ id: string; gross?: string }", "issued.amount"],
  ["{ id: string }", "{ id: string; by: string }", "issued.by"],
  ["{ lines: { n: number }[] }", "{ lines: { n: string }[] }", "issued.lines[].n"],
  ["z.object({ total: z.string() })", "z.object({ net: z.string().max(9) })", "issued.total"],
  ["{ id: string }", "{ id: string; by?: string }", undefined],
  ['{ state: "open" }', '{ state: "open" | "closed" }', undefined],
  ["{ id: string }", "z.object({ id: z.string() })", undefined],
])("An event's change from %s to %s is refused at %s, however the version is made", async (old, next, place) => {
  const [first, second] = [await packEvents(old), await packEvents(old, next)];
  const inheriting = await pack(2, { "app.ts": declareEvent(old) + declareEvent(next) });
  const found = [second, await packEvents(next), inheriting].map((each) => findEventChange(first, each));
  expect([...found, findEventChange(withoutTypes(first), second)]).toEqual([place, place, place, place]);
  // Without a list of the code in force, a change by `nextVersion` has no known direction.
  expect(findEventChange(withoutTypes(first), inheriting) === undefined).toBe(place === undefined);
});

test("Only the proposal that changes an event is refused, also if it revives a name", async () => {
  const [old, next] = ["{ mwh: number }", "{ kwh: number }"];
  const [second, third] = [await packEvents(old, next), await packEvents(old, next, next)];
  for (const current of [second, withoutTypes(second)])
    expect([findEventChange(current, second), findEventChange(current, third)]).toEqual([undefined, undefined]);
  expect(findEventChange(await packEvents(old, ""), await packEvents(old, "", next))).toBe("issued.mwh");
  expect(findEventChange(second, await packEvents(old, old), 1)).toBeUndefined();
});

test("An event that a bug fix revives is compared, also if the version in force has no other event", async () => {
  const [current, proposed] = [
    await packEvents("{ mwh: number }", ""),
    await packEvents("{ mwh: number }", "{ kwh: number }"),
  ];
  expect(compareSources(current, proposed, [], undefined, ["issued"]).mistakes).toMatchObject([
    { problem: expect.stringContaining("issued.mwh") },
  ]);
});

test.each([
  ["{ id: string }", ["issued"]],
  ["ReturnType<typeof make>", []],
  ["{ id: string; lines: Line[] }", []],
  ["{ id: string } & TypeOfPackage", []],
])("An event of the type %s counts as compared in %j", async (type, compared) => {
  const [plain, typed] = [await packEvents("{ id: string }"), await packEvents(type)];
  expect([listComparedEvents(plain, typed), listComparedEvents(typed, plain)]).toEqual([compared, compared]);
  expect(listComparedEvents(withoutTypes(plain), typed)).toEqual([]);
});

const APP = `import "zod"; import "./rate.json"; const f = () => { return 1; }, parts = { c: collection<number>() };`;
const packFirst = () => pack(1, { "app.ts": APP, "rate.json": "[1]" }, { zod: "node_modules/1-zod.js" });
function packSecond(files: Files = {}, imports: Files = {}, version = 2): Promise<Packed> {
  const copy = { "frozen/1/app.ts": APP, "frozen/1/rate.json": "[1]" };
  const all = { "upgrade.ts": 'import "./frozen/1/app.ts";', ...copy, "app.ts": "", ...files };
  return pack(version, all, { zod: "node_modules/2-zod.js", ...imports });
}

test("A copy is verified despite its layout, against trusted and isolated code, and after a failed migration", async () => {
  const first = await packFirst();
  const modules = first.modules.filter(({ path }) => path !== TYPES_MODULE).map(toJavaScript);
  const respelled = APP.replace('"./rate.json"', "'../1/rate.json'").replace("{ c:", '{ "c":');
  const copy = `// A comment.\n${respelled.replaceAll(";", "\n")}`;
  const proposed = await packSecond({ "frozen/1/app.ts": copy }, {}, 3);
  for (const current of [first, { ...first, isIsolated: true, modules }, await packSecond()])
    expect(compareSources(current, proposed, [])).toEqual({ frozen: [{ version: 1, verified: true }], mistakes: [] });
  for (const current of [undefined, { ...first, version: 2 }])
    expect(compareSources(current, proposed, [])).toEqual({ frozen: [{ version: 1, verified: false }], mistakes: [] });
  expect(proposed.modules.slice(0, 2).map(({ path }) => path)).toEqual(["upgrade.ts", "app.ts"]);
});

test.each<[string, Files, Files, string]>([
  ["another value", { "frozen/1/rate.json": '["1"]' }, {}, "frozen/1/rate.json"],
  ["a line break after return", { "frozen/1/app.ts": APP.replace("return", "return\n") }, {}, "frozen/1/app.ts"],
  ["a further file", { "frozen/1/more.ts": "" }, {}, "frozen/1/more.ts"],
  ["an import of today's file", {}, { "./rate.json": "rate.json" }, "frozen/1/app.ts"],
  ["a redirected package", {}, { zod: "node_modules/2-other.js" }, "frozen/1/app.ts"],
])("A copy with %s gets a warning, and is shown for review", async (_, files, imports, place) => {
  const proposed = await packSecond(files, imports);
  for (const current of [await packFirst(), await packSecond()]) {
    expect(compareSources(current, proposed, [])).toEqual({
      frozen: [{ version: 1, verified: false }],
      mistakes: [],
      warnings: [expect.stringContaining(`in force, in ${place}. If`)],
    });
    const shown = diffFiles(current, proposed).map(({ to }) => to);
    expect(shown.filter((path) => path?.startsWith("frozen/"))).toEqual([place]);
  }
});

test("A copy whose type is narrower gets a warning", async () => {
  const proposed = await packSecond({ "frozen/1/app.ts": APP.replace("number", "1 | 2") });
  expect(listProblems(await packFirst(), proposed)).toBe("");
  expect(listWarnings(await packFirst(), proposed)).toContain("the type of c.value");
});

test("A version may change its types while the earlier one serves after a failed migration", async () => {
  const packTyped = (type: string) => packSecond({ "upgrade.ts": `f({ c: collection<${type}>() });` });
  const [failed, corrected] = [await packTyped("string"), await packTyped("boolean")];
  expect([1, 2].map((serving) => compareSources(failed, corrected, [], serving).mistakes.length)).toEqual([0, 1]);
});

test("An enum that loses a value changes the stored form", async () => {
  const packEnum = (members: string) => pack(1, { "app.ts": `enum E { ${members} } f({ c: collection<E>() });` });
  expect(listProblems(await packEnum("A, B"), await packEnum("A, B, C"))).toBe("");
  expect(compareSources(await packEnum("A, B"), await packEnum("A = 1, B"), []).warnings?.[0]).toContain("c.value");
});

test("Only --force lets a copy with another stored type be signed, and it stays unverified", async () => {
  const [first, second] = [await packFirst(), await packSecond({ "frozen/1/app.ts": APP.replace("number", "string") })];
  writeCode(root, "installed", first);
  const difference = { code: { from: first.code, to: second.code } } as never;
  expect(() => computeCodeChange(root, second, difference)).toThrow(/the type of c.value\n.*run cairn freeze/);
  const { force } = createConfirmationCallbacks([root], { force: true }, difference);
  expect(computeCodeChange(root, second, difference, { force })).toMatchObject({
    frozen: [{ version: 1, verified: false }],
    overridden: [expect.stringContaining("the type of c.value")],
  });
});

test("A change to a migration that has begun is told to need a new version, unless that migration has failed", async () => {
  const packUpgrade = (rest: string) =>
    packSecond({ "upgrade.ts": `import "./frozen/1/app.ts"; a.upgradeFrom${rest}` });
  const current = await packUpgrade("(b, {});");
  writeCode(root, "installed", current);
  const review = async (rest: string, serving?: number) => {
    const proposed = await packUpgrade(rest);
    const difference = { code: { from: current.code, to: proposed.code } } as never;
    return computeCodeChange(root, proposed, difference, { serving });
  };
  const findWarnings = async (rest: string, serving?: number) => (await review(rest, serving)).warnings;
  for (const rest of ["(b, { c: (n) => -n });", "(b, {}).setUp(fill);"]) {
    expect(await findWarnings(rest)).toEqual([expect.stringMatching(/in upgrade.ts.*needs a new version/)]);
    expect(await findWarnings(rest, 1)).toBeUndefined();
  }
  const same = await review("( b, {}, ) // A comment changes nothing.");
  expect(same.warnings).toBeUndefined();
  expect(same.notCompared).toContainEqual(expect.stringContaining("functions that the migration to version 2 imports"));
});
