/** `cairn collections prove` and `verify`, on a chain that changes its producers, its engine and its application. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { computeBounds } from "../../../src/audit/collections/selection.ts";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { decodeStateProofTree } from "../../../chain/state/tree/stateProofTree.ts";
import { TreeStore } from "../../../chain/state/tree/treeStore.ts";
import { ColumnSample, createCsvFormat } from "../../../src/client/columns.ts";
import { formatKey } from "../../../src/client/light/readableState.ts";
import { usePythonVerifier } from "../../client/light/pythonVerifier.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { deleteBlocks } from "../../fixtures/deleteBlocks.ts";
import { chainGenesis, type ChainShape, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";
import { at, cairn, followerOn, running, signSnapshot, start, stop } from "../../readers/nodes.ts";
import claims from "./claims.ts";

const python = usePythonVerifier();
const CODE = `--application ${at("code", "claims.ts")}`;
const GENESIS = `--genesis ${at("full", "genesis.json")}`;
const [COUNT, SNAPSHOT, NEWEST] = [2_100, 24, 30];
const NOTES = [
  { key: ["alba", 1], value: { text: "=1+1" } },
  { key: ["alba", 2], value: { text: "007" } },
  { key: ["albatross", 1], value: { text: "Zürich", total: { amount: 1.5 } } },
];

/** Block 2 files the claims, and every block writes its height into a note. */
function makeOperations(name: string): object {
  const height = Number.parseInt(name);
  const clock = { note: [["clock", height]] };
  if (height === 3) return [clock, { note: NOTES.map(({ key, value }) => [key, value]) }, { order: "A" }];
  return height === 2 ? [clock, { file: [0, COUNT, 1] }] : clock;
}

const SHAPE: ChainShape = {
  ...SMALL_CHAIN,
  blocks: NEWEST,
  transactionsPerBlock: 1,
  blocksPerCertificate: 2,
  reversible: 0,
  blockIntervalMs: 100_000,
  firstPort: await reservePorts(),
  application: { code: claims, makeOperations },
  changes: [
    { height: 5, producers: [0, 1, 3] },
    { height: 11, producers: [0, 1, 3, 4], engine: "bft" },
  ],
};

const timeOf = (height: number, ms = 0): string =>
  new Date((chainGenesis().value as { time: number }).time + 100_000 * height + ms).toISOString();
const run = (line: string) => answerOf(line.trim().split(/ +/), at());
const readLines = (file: string) =>
  readFileSync(at(file), "utf8")
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));
const listOutput = (): string[] => readdirSync(at()).filter((name) => name.startsWith("never"));

async function prove(words: string, file = "proof"): Promise<void> {
  rmSync(at(file), { force: true });
  await cairn(`collections prove ${words} ${CODE} --out ${file}`);
}

/** Expects that both verifiers accept a file with the same report. */
async function accept(file: string, flags = "") {
  rmSync(at("entries"), { force: true });
  const words = `${at(file)} ${GENESIS} ${flags}`.trim();
  const report = JSON.parse(await cairn(`collections verify ${words} --out entries --json`));
  const second = await python?.(words.split(" "));
  if (second) {
    expect(second.status, second.out).toBe(0);
    const { id: _, signers: __, ...same } = JSON.parse(second.out);
    expect(report).toMatchObject(same);
  }
  return { ...report, list: readLines("entries") };
}

async function refuse(file: string, why: string, flags = ""): Promise<void> {
  const words = `${at(file)} ${GENESIS} ${flags}`.trim();
  expect(await run(`collections verify ${words} --out never`)).toMatchObject({
    status: 1,
    out: expect.stringContaining(why),
  });
  expect(listOutput()).toEqual([]);
  if (python) expect(await python(words.split(" "))).toMatchObject({ status: 1 });
}

async function expectNoProof(words: string, status: number, why: string): Promise<void> {
  expect(await run(`collections prove ${words} ${CODE} --out never`)).toMatchObject({
    status,
    err: expect.stringContaining(why),
  });
  expect(listOutput()).toEqual([]);
}

function writeEdited(file: string, edit: (lines: ReturnType<typeof readLines>) => unknown): string {
  const lines = readLines(file);
  edit(lines);
  writeFileSync(at("edited"), lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
  return "edited";
}

beforeAll(async () => {
  mkdirSync(at("code"));
  const source = fileURLToPath(new URL("claims.ts", import.meta.url));
  writeFileSync(at("code", "claims.ts"), `export { default } from ${JSON.stringify(source)};\n`);
  await makeChain(at("full"), SHAPE);
  await makeChain(at("earlier"), { ...SHAPE, blocks: SNAPSHOT });
  await signSnapshot("earlier", SNAPSHOT, [0, 1, 3], undefined, claims);
  cpSync(at("earlier", "snapshots"), at("full", "snapshots"), { recursive: true });
  await cairn("backup create full backup");
  await followerOn("full", "pruned", `${CODE} --listen 127.0.0.1:0 --http 127.0.0.1:0`);
  deleteBlocks(at("pruned"), 20);
  await cairn("backup create pruned short");
  writeFileSync(at("changes"), await cairn(`producers prove --url ${(await start("pruned")).url}`));
  await prove(`full claims --time ${timeOf(3, 5)}`, "all");
  await prove("full claims --index insurer --value alba", "alba");
});
afterEach(() => rmSync(at("never"), { force: true }));
afterAll(() => stop("pruned"));

test("A proof of several pages gives all entries, and says from when until when they were in force", async () => {
  const { list, ...report } = await accept("all", `--collection claims --time ${timeOf(4, -1)}`);
  expect(report).toMatchObject({ height: 3, nextTime: Date.parse(timeOf(4)), entries: COUNT, migrating: false });
  expect(list.map(({ key }: { key: number }) => key)).toEqual([...Array(COUNT).keys()]);
});

test.each([
  ["the stored state", NEWEST],
  ["a replayed state", 3],
])("A proof of %s can unload the tree's branches after each page", async (_, height) => {
  const trim = vi.spyOn(TreeStore.prototype, "trim");
  const count = async (name: string) => {
    trim.mockClear();
    await prove(`full ${name} --height ${height}`);
    return { trims: trim.mock.calls.length, lines: readLines("proof").length };
  };
  const [small, large] = [await count("notes"), await count("claims")];
  trim.mockRestore();
  expect([large.lines - small.lines, large.trims - small.trims]).toEqual([2, 2]);
});

test.each([
  ["full", 6],
  ["backup", 13],
  ["backup", SNAPSHOT],
  ["url", 27],
])("The source %s proves the state of block %i by its time, with the newest producers", async (source, height) => {
  await prove(`${source === "url" ? running.get("pruned")?.url : source} notes --from clock --time ${timeOf(height)}`);
  const proven = await accept("proof", `--time ${timeOf(height)} --producers ${at("changes")}`);
  expect(proven).toMatchObject({ height, certifiedEngine: "bft", list: [{ key: "clock", value: height }] });
});

test("One value of an index gives its entries, and shows no other key but two neighbours", async () => {
  const { list } = await accept("alba", "--collection claims --index insurer --value alba");
  expect(list).toEqual(
    Array.from({ length: COUNT / 2 }, (_, n) => ({ key: 2 * n, value: { insurer: "alba", at: 2, text: "x" } })),
  );
  const trees = readLines("alba")
    .slice(1)
    .flatMap(({ tree, entryTree }) => [tree, entryTree]);
  const shown = trees.flatMap((tree) => decodeStateProofTree(Buffer.from(tree, "base64url"))?.entries);
  expect(new Set(shown.flatMap((entry) => entry?.key ?? [])).size).toBe(2 * list.length + 2);
});

test.each([
  ["full", "claims --from 7 --before 9", [7, 8]],
  ["full", 'notes --prefix ["alba"]', NOTES.slice(0, 2).map(({ key }) => key)],
  ["short", "notes --prefix alba", NOTES.map(({ key }) => key)],
  ["full", "notes_history --prefix clock --height 1", [["clock", 1]]],
  ["pruned", "drafts", []],
  ["full", "notes --from 12345678901234567890 --before 12e4567", []],
  ["full", "claims --index insurer --value alb", []],
])("The source %s proves exactly the keys of %s", async (source, words, keys) => {
  await prove(`${source} ${words}`);
  expect((await accept("proof", `--collection ${words}`)).list).toMatchObject(keys.map((key) => ({ key })));
});

test.each<[string, string, Parameters<typeof writeEdited>[1], string]>([
  ["without its first page", "all", (lines) => lines.splice(1, 1), "a page is missing"],
  ["without a middle page", "all", (lines) => lines.splice(2, 1), "a page is missing"],
  ["without its last page", "all", (lines) => lines.pop(), "cut short"],
  ["with a repeated page", "all", (lines) => lines.push(lines[3]), "repeated"],
  [
    "with a page that claims the next one's range",
    "all",
    (lines) => (lines[1].end = lines.splice(2, 1)[0].end),
    "may leave out",
  ],
  ["without an entry", "all", (lines) => lines[1].values.pop(), "has 999 entries"],
  ["with an added entry", "all", (lines) => lines[3].values.push("MQ"), "has 101 entries"],
  ["with an altered entry", "all", (lines) => (lines[1].values[5] = "MQ"), "values[5] in line 2"],
  ["with an altered entry of an index", "alba", (lines) => (lines[1].entryValues[5] = "MQ"), "entryValues[5]"],
  ["with the entries of other rows", "alba", (lines) => (lines[1].entryTree = lines[2].entryTree), "entryValues[0]"],
  ["with another name", "all", ([head]) => (head.selection.collection = "drafts"), "start"],
  ["with a narrower range", "all", ([head]) => (head.selection.before = 5), "outside the range"],
  ["with a label of its own", "all", ([head]) => (head.time = 1), "does not belong"],
  ["with pages of another state", "alba", ([head]) => (head.block = readLines("all")[0].block), "state hash"],
  ["with a later block as the next one", "all", ([head]) => (head.next = readLines("alba")[0].block), "child"],
  ["without its changes of the producers", "all", ([head]) => (head.producers = []), "lacks changes"],
])("A proof %s is refused, and leaves no output", (_, file, edit, why) =>
  refuse(writeEdited(file, edit), why, `--producers ${at("changes")}`),
);

test.each([
  ["alba", "--collection claims"],
  ["alba", `--time ${timeOf(NEWEST)}`],
  ["all", "--collection notes"],
  ["all", "--height 4"],
  ["all", `--time ${timeOf(3, -1)}`],
  ["all", `--time ${timeOf(4)}`],
])("The valid proof %s is no answer to %s", (file, flags) => refuse(file, "the proof is of", flags));

test.each(["selection", "entryValues"])("A line that has the field %s twice is refused", (name) => {
  writeFileSync(at("twice"), readFileSync(at("alba"), "utf8").replace(`"${name}"`, '$&:["MQ"],$&'));
  return refuse("twice", name);
});

test("A file that was saved again holds, or the message names the cause", async () => {
  await prove("full notes --prefix alba");
  const text = readFileSync(at("proof"), "utf8");
  const windows = `\ufeff${text.replaceAll("\n", "\r\n")}\r\n`;
  for (const saved of [
    windows,
    Buffer.from(windows, "utf16le"),
    Buffer.from(windows, "utf16le").swap16(),
    text.trim(),
  ]) {
    writeFileSync(at("saved"), saved);
    expect((await accept("saved")).list).toEqual(NOTES);
  }
  writeFileSync(at("saved"), text.slice(0, -9));
  await refuse("saved", "cut short");
  expect((await run(`tx verify proof ${GENESIS}`)).err).toContain("cairn collections verify");
});

test("CSV is that of the explorer, and keeps text as text", async () => {
  await prove("full notes --prefix alba");
  const { err } = await run(`collections verify proof ${GENESIS} --out notes.csv --decimal-comma`);
  const { heading, formatRows } = createCsvFormat(NOTES, undefined, ",");
  expect(readFileSync(at("notes.csv"), "utf8")).toBe(heading + formatRows(NOTES));
  expect(readFileSync(at("notes.csv"), "utf8")).toContain(`"alba";1;"'=1+1"`);
  expect(err).toMatch(/2 cells have an added apostrophe.*JSON lines/);
});

test("CSV has the declared names of a key if the application is given, and otherwise says how to get them", async () => {
  await prove("full lines");
  const named = await run(`collections verify proof ${GENESIS} ${CODE} --out named.csv`);
  expect(readFileSync(at("named.csv"), "utf8")).toBe('\ufeff"order","position","order (2)"\r\n"A",1,"A"\r\n');
  expect(named.err).toBe("wrote named.csv\n");
  expect((await run(`collections verify proof ${GENESIS} --out numbered.csv`)).err).toContain("give --application");
});

test.each([
  ["claims --index insurer --value alba", 'claims 2099 and claims.insurer ["boreal",1]'],
  ["claims --from 7 --before 9", "claims 9"],
  ["lines", 'claims.insurer ["boreal",2099] and notes ["alba",1]'],
])("The proof of %s comes with a list of the other keys that it discloses", async (words, keys) => {
  rmSync(at("proof"), { force: true });
  expect((await run(`collections prove full ${words} ${CODE} --out proof`)).out).toContain(`discloses  ${keys}, from`);
  const { neighbours } = JSON.parse((await run(`collections prove full ${words} ${CODE} --out never --json`)).out);
  expect(neighbours.map(formatKey).join(" and ")).toBe(keys);
  const [, ...pages] = readLines("never");
  const shown = pages.flatMap(({ tree }) => decodeStateProofTree(Buffer.from(tree, "base64url"))?.entries ?? []);
  const selected = pages.flatMap(({ values }) => values);
  expect(new Set(shown.flatMap((entry) => entry?.key ?? [])).size).toBe(selected.length + neighbours.length);
});

test.each([
  [
    'lines --prefix ["A","1"]',
    `--prefix ["A","1"] has a string as element 2, but the nearest keys of lines have a number there: write '["A",1]'`,
  ],
  [
    "claims --index insurer --value [7]",
    `--value [7] has a number as element 1, but the nearest keys of claims.insurer have a string there: write '["7"]'`,
  ],
])("The selection %s is not proven, because it has the wrong form", async (words, message) => {
  await expectNoProof(`full ${words}`, 2, message);
});

test.each(['lines --prefix ["A",2]', "claims --index insurer --value alb"])(
  "The empty selection %s is proven without a warning",
  async (words) => {
    expect(await run(`collections prove full ${words} ${CODE} --out never`)).toMatchObject({ status: 0, err: "" });
    expect(await run(`collections verify never ${GENESIS}`)).toMatchObject({ status: 0, err: "" });
  },
);

test("A file whose selection has the wrong form holds with a warning", async () => {
  await prove('full lines --prefix ["A",0]');
  const selection = { collection: "lines", prefix: ["A", "1"] };
  const { start, end } = unwrapOrFail(computeBounds(selection));
  const encode = (text: string): string => Buffer.from(text, "latin1").toString("base64url");
  const file = writeEdited("proof", ([head, page]) => {
    head.selection = selection;
    Object.assign(page, { start: encode(start), end: encode(end) });
  });
  const err = expect.stringContaining('warning: --prefix ["A","1"] has a string as element 2');
  expect(await run(`collections verify ${file} ${GENESIS}`)).toMatchObject({ status: 0, err });
});

test("The proof of a name that the application never had gives a warning, and is refused if the application is given", async () => {
  await prove("full drafts");
  expect(await run(`collections verify proof ${GENESIS} ${CODE}`)).toMatchObject({ status: 0, err: "" });
  const encode = (text: string): string => Buffer.from(text, "latin1").toString("base64url");
  const file = writeEdited("proof", ([head, page]) => {
    head.selection.collection = "draft";
    Object.assign(page, { start: encode("draft\0"), end: encode("draft\0\xff") });
  });
  expect(await run(`collections verify ${file} ${GENESIS} --collection draft`)).toMatchObject({
    status: 0,
    err: expect.stringContaining("warning: draft has no entries at all"),
  });
  expect(await run(`collections verify ${file} ${GENESIS} ${CODE} --out never`)).toMatchObject({
    status: 1,
    out: expect.stringContaining("has no collection draft;"),
  });
  expect(listOutput()).toEqual([]);
});

test.each([
  [
    '"7" --collection claims',
    `warning: key "7" is a string, but the nearest keys of claims begin with a number: write '7'\n`,
  ],
  [
    "A --collection lines",
    `warning: key "A" is too short, since the nearest keys of lines have 2 elements: compare it with a stored key\n`,
  ],
  ["7 --collection claims", ""],
  [`${COUNT} --collection claims`, ""],
])("The history of %s, its proof and the check of that warn only of a wrong form", async (words, err) => {
  expect(await run(`inspect full history ${words} ${CODE}`)).toMatchObject({ status: 0, err });
  const proof = await run(`inspect full proof key ${words} ${CODE}`);
  expect(proof).toMatchObject({ status: 0, err });
  writeFileSync(at("entry"), proof.out);
  expect(await run(`tx verify entry ${GENESIS}`)).toMatchObject({ status: 0, err });
});

test("A small sample has the columns of all entries", () => {
  const makers = [
    (n: number) => ({ [`f${n}`]: n < 998 ? "a" : n }),
    (n: number) => ({ map: { [n]: n }, a: { b: n } }),
    (n: number) => (n ? { n } : n),
  ];
  for (const make of makers) {
    const entries = Array.from({ length: 1_000 }, (_, n) => ({ key: n < 999 ? n : [n, 1], value: make(n) }));
    const sample = new ColumnSample();
    sample.add(entries);
    expect(sample.entries.length).toBeLessThan(60);
    expect(createCsvFormat(sample.entries, [], ".").heading).toBe(createCsvFormat(entries, [], ".").heading);
  }
});

test.each([
  ["full claim", 2, "no collection claim;"],
  ["full letters", 2, "no collection letters;"],
  ["full letters_history", 2, "no collection letters_history;"],
  ["full notes --before 2041", 2, `write '"2041"'`],
  ["full claims --index insurer --value 7", 2, `write '"7"'`],
  ["full claims --prefix 7", 2, "begin with a number"],
  ["full claims --index owner --value a", 2, "it has claims.insurer"],
  ["full claims --from 5 --before 5", 2, "no key can be"],
  ["full claims --time 2026-01-01", 2, "that day ends at"],
  ["full claims --height 0", 1, "that of the genesis"],
  ["full claims --height 31", 1, "newest certified block here is 30"],
  [`full claims --time ${timeOf(NEWEST)}`, 1, "not settled"],
  [`full claims --time ${timeOf(0, -1)}`, 1, "the chain began"],
  [`pruned claims --time ${timeOf(3)}`, 1, "backup"],
  ["pruned claims --height 22", 1, "backup"],
  [`short claims --time ${timeOf(3)}`, 1, "has only blocks"],
])("There is no proof of %s", expectNoProof);

test("A chain of old rules proves its state from the upgrade on", async () => {
  await makeChain(at("old"), {
    ...SHAPE,
    blocks: 8,
    rules: 2,
    application: { code: claims, makeOperations: () => ({ file: [0, 3, 1] }) },
    changes: [{ height: 3, producers: [0, 1, 2], rulesVersion: 3 }],
  });
  await expectNoProof("old claims --height 4", 1, "version 2 of the rules");
  await prove("old claims --height 7");
  expect(await accept("proof", `--genesis ${at("old", "genesis.json")}`)).toMatchObject({ entries: 3 });
});

test("During a migration, a proof says so, and shows neither an index nor values of two forms", async () => {
  // Unpacked code migrates in the background only with one producer, and with more than 500 entries.
  await makeChain(at("upgraded"), {
    ...SHAPE,
    firstProducers: 1,
    application: { code: claims, makeOperations: (name) => ({ file: [0, name === "1.0" ? 501 : 0, 1] }) },
    changes: [{ height: 3, producers: [0], applicationVersion: 2 }],
  });
  const genesis = `--genesis ${at("upgraded", "genesis.json")}`;
  await prove("upgraded claims --height 6");
  expect(await accept("proof", genesis)).toMatchObject({ applicationVersion: 2, migrating: true, entries: 501 });
  await expectNoProof("upgraded claims --height 6 --index insurer --value alba", 1, "during the migration");
  const outcomes = new Set<string>();
  for (let height = 6; !outcomes.has("converted"); height++) {
    rmSync(at("proof"), { force: true });
    const { status, err } = await run(`collections prove upgraded claims --height ${height} ${CODE} --out proof`);
    const list = status === 0 ? (await accept("proof", genesis)).list : [];
    const count = list.filter(({ value }: { value: object }) => "isNew" in value).length;
    if (status !== 0) expect(err).toContain("has rewritten only a part of claims");
    outcomes.add(
      status === 0 ? (({ 0: "old", 501: "converted" } as Record<number, string>)[count] ?? "mixed") : "refused",
    );
  }
  expect([...outcomes]).toEqual(["old", "refused", "converted"]);
  await prove("upgraded claims --index insurer --value alba");
  expect(await accept("proof", genesis)).toMatchObject({ applicationVersion: 2, migrating: false });
  await refuse(
    writeEdited("proof", ([head]) => delete head.versionTree),
    "during the migration",
    genesis,
  );
  await expectNoProof("upgraded drafts", 1, "has removed drafts");
});

test("All pages are of one state while the chain is busy, and large values make short pages", async ({
  onTestFinished,
}) => {
  const node = await startSoleNode(at("busy"), claims, undefined, undefined, 1);
  onTestFinished(node.stop);
  cpSync(node.genesisFile, at("busy", "node", "genesis.json"));
  const { submit } = node.client.for<typeof claims>("claims");
  await submit.file([0, 24, 100_000]);
  for (const source of [node.url, "busy/node"]) {
    const proving = { isOver: false };
    const writeAll = async (): Promise<void> => {
      for (let count = 0; count < 50 && !proving.isOver; count++) await submit.file([22, 23, 1]);
    };
    await Promise.all([
      writeAll(),
      prove(`${source} claims --index insurer --value alba`).finally(() => (proving.isOver = true)),
    ]);
    const { list, height } = await accept("proof", `--genesis ${node.genesisFile}`);
    expect([list.length, list.at(-1).value.at, readLines("proof").length]).toEqual([12, height, 3]);
  }
});
