/** `propose`, `approve` and `code diff` show the same review of proposed code, on a node's machine and away from it. */
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { createConfirmationCallbacks } from "../../src/cli/producers/formatCodeChange.ts";
import { writeCode } from "../../src/directory/codeFiles.ts";
import { computeCodeChange } from "../../src/governance/codeChange.ts";
import { summarizeDifference } from "../../src/governance/packedDifference.ts";
import { encodePackedFile, type Packed } from "../../src/runtime/loading/packedFile.ts";
import { TYPES_MODULE } from "../../src/runtime/packing/reviewLayout.ts";
import { unwrapOrFail } from "../../src/system/failure.ts";
import { start } from "../e2e/applications/startedNode.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { isolatedToy, packedToy } from "../node/code/packedToy.ts";

type Files = Readonly<Record<string, string>>;

/** An isolated application with further files. `imports` belongs to each of them. */
function packWith(files: Files, imports: Files = {}): Packed {
  const toy = isolatedToy(1, 1);
  const modules = [...toy.modules, ...Object.entries(files).map(([path, text]) => ({ path, text, imports }))];
  return unwrapOrFail(encodePackedFile({ ...toy, modules }), "invalid");
}

const packTyped = (value: unknown): Packed =>
  packWith({ [TYPES_MODULE]: JSON.stringify({ notes1: { key: "string", value } }) });
const bundle = (release: string, code = ""): string => `// Bundled from ${release}\n${code}`;

test("A signer whose directory has only the genesis gets the verdict of the server", async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  const cairn = (line: string) => answerOf(line.split(" "), root);
  const [first, renamed] = [packTyped({ mwh: "number" }), packTyped({ kwh: "number" })];
  writeFileSync(join(root, "first.cairn"), first.bytes);
  writeFileSync(join(root, "renamed.cairn"), renamed.bytes);
  await cairn(`testnet net --producers 2 --application first.cairn --base-port ${port}`);
  const [{ url }] = await Promise.all([start(join(root, "net/node0")), start(join(root, "net/node1"))]);
  expect((await cairn(`status --url ${url}`)).out).toMatch(
    new RegExp(`application +toy, version 1, code ${first.code}`),
  );
  const sign = (words: string, laptop: string, flags = ` --url ${url}`) => {
    mkdirSync(join(root, laptop), { recursive: true });
    cpSync(join(root, "net/node0/genesis.json"), join(root, laptop, "genesis.json"));
    return cairn(`producers ${words} ${laptop} --key net/node1/node.key --yes${flags}`);
  };

  const refusal = await cairn("producers propose net/node0 --application renamed.cairn");
  expect(refusal).toMatchObject({ status: 1, err: expect.stringContaining("stored form of notes1.value.mwh") });
  const forced = await cairn("producers propose net/node0 --application renamed.cairn --force --json");
  const commands = ["propose --application renamed.cairn", `approve ${JSON.parse(forced.out).proposal}`];
  for (const [at, words] of [...commands, "approve proposal.json"].entries())
    expect(await sign(words, `laptop${at}`), words).toMatchObject({ status: 1, err: refusal.err });

  const offline = await sign("approve proposal.json --out signed.json --application renamed.cairn", "safe", "");
  expect(offline.out).toContain("not compared: anything, because safe lacks the code in force");
  expect(offline).toMatchObject({
    status: 1,
    err: expect.stringContaining("has not tried the proposed code: no node of the chain answers"),
  });

  const online = await sign("approve proposal.json --force --json", "laptop2");
  expect(JSON.parse(online.out)).toMatchObject({ trials: [{ node: "node0", trial: { works: true } }] });
  const { out } = await sign("approve proposal.json --force", "laptop2");
  const shown = await cairn(/Read the changes with: cairn (.+)/.exec(out)?.[1] ?? expect.fail(out));
  expect(shown.out).toMatch(/^-.*"mwh".*\n\+.*"kwh"/m);
});

test("A review names the inputs and stored types that it could not compare", () => {
  const dir = scratchDirectory();
  const listGaps = (current: Packed, proposed: Packed): readonly string[] | undefined => {
    writeCode(dir, "received", current);
    return computeCodeChange(dir, proposed, { code: { from: current.code, to: proposed.code } } as never).notCompared;
  };
  const [inputs, types] = [expect.stringContaining("inputs of add"), expect.stringContaining("types of notes1")];
  const known = packTyped({ a: "number" });
  expect(listGaps(known, packTyped({ a: ["number", "null"] }))).toEqual([inputs]);
  for (const other of [packTyped({ a: "unknown" }), packWith({})])
    expect([listGaps(known, other), listGaps(other, known)]).toEqual(Array(2).fill([inputs, types]));
  const trusted = packedToy(1, 0, "process.exit(1);");
  expect(listGaps(trusted, known)).toEqual([expect.stringContaining("runs here only after cairn code install")]);
});

test("A review warns of code with which idempotency keys would end", () => {
  const dir = scratchDirectory();
  const pack = (hasKeys: boolean, operations: string[]): Packed => {
    const toy = isolatedToy(1, 1, operations);
    const statement = `answers.describe.hasIdempotencyKeys = ${hasKeys};`;
    const modules = toy.modules.map((each) => ({ ...each, text: each.text + statement }));
    return unwrapOrFail(encodePackedFile({ ...toy, modules }), "invalid");
  };
  const listWarnings = (current: Packed, proposed: Packed) => {
    writeCode(dir, "received", current);
    return computeCodeChange(dir, proposed, { code: { from: current.code, to: proposed.code } } as never).warnings;
  };
  const [keyless, keyed, withAccounts] = [pack(false, ["add"]), pack(true, ["add"]), pack(true, ["replaceKeys"])];
  expect(listWarnings(keyed, keyless)).toEqual([expect.stringContaining("idempotency keys end")]);
  expect(listWarnings(withAccounts, keyed)).toEqual([expect.stringContaining("keys of accounts end")]);
  expect([listWarnings(keyless, keyed), listWarnings(keyed, withAccounts)]).toEqual([undefined, undefined]);
});

test("A review names the events that are new, gone, or have another schema", () => {
  const dir = scratchDirectory();
  const packEvents = (events: object): Packed => {
    const toy = isolatedToy(1, 1);
    const statement = `answers.describe.events = ${JSON.stringify(events)};`;
    const modules = toy.modules.map((each) => ({ ...each, text: each.text + statement }));
    return unwrapOrFail(encodePackedFile({ ...toy, modules }), "invalid");
  };
  const compare = (current: Packed, proposed: Packed) => {
    writeCode(dir, "received", current);
    return computeCodeChange(dir, proposed, { code: { from: current.code, to: proposed.code } }, { force: true });
  };
  const [number, text] = [{ type: "number" }, { type: "string" }];
  const current = packEvents({ placed: {}, paid: number, sent: number, seen: {} });
  const change = compare(current, packEvents({ ordered: {}, paid: text, sent: number, seen: text }));
  expect(change).toMatchObject({ events: { added: ["ordered"], removed: ["placed"], changed: ["paid"] } });
  expect(compare(current, current)).not.toHaveProperty("events");
  expect(change.unchecked).toEqual([expect.stringContaining("the data of the events paid, seen, whose")]);

  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  createConfirmationCallbacks([dir], {}, undefined).showCodeChange(change);
  expect(write.mock.calls.join("")).toMatch(
    /new events +ordered\n +removed events +placed\n +events with other data +paid/,
  );
});

test("An updated package is one line of a review, whatever the size of its code", () => {
  const packZod = (release: string, path: string) =>
    packWith({ "app.js": "a", [path]: bundle(release, `${release}\n`.repeat(9_000)) }, { zod: path });
  const [old, next] = [packZod("zod@4.1.0", "node_modules/1-zod.js"), packZod("zod@4.6.7", "node_modules/2-zod.js")];
  expect(summarizeDifference(old, next)).toEqual({
    files: [],
    packages: [{ name: "zod", from: ["4.1.0"], to: ["4.6.7"] }],
  });
});

const FILES = {
  "app.js": "a",
  "other.js": "b",
  "node_modules/1-a.js": bundle("@x/a@1.0.0"),
  "node_modules/url.js": "",
};

test.each<[string, Packed, object]>([
  [
    "other code under the same version",
    packWith({ ...FILES, "node_modules/1-a.js": bundle("@x/a@1.0.0", "steal()") }),
    { packages: [{ name: "@x/a", from: ["1.0.0"], to: ["1.0.0"] }] },
  ],
  ["a changed library", packWith({ ...FILES, "node_modules/url.js": "x" }), { packages: [{ name: "cairn-ledger" }] }],
  ["a further file", packWith({ ...FILES, "frozen/1/more.js": "" }), { files: [{ change: "added" }] }],
  [
    "a redirected import",
    packWith(FILES, { "./app.js": "other.js" }),
    { files: [{ path: "app.js", added: 1 }, { path: "other.js" }] },
  ],
  ["another entry", { ...packWith(FILES), entry: "other.js" }, { files: [{ path: "toy.js" }, { path: "other.js" }] }],
])("A review shows %s", (_, proposed, shown) => {
  expect(summarizeDifference(packWith(FILES), proposed)).toMatchObject(shown);
});

test("A diff cannot hide lines with the codes of a terminal", async () => {
  const root = scratchDirectory();
  writeFileSync(join(root, "old"), packWith({}).bytes);
  writeFileSync(join(root, "new"), packWith({ "app.js": "// \x1b[2m\u2028steal()" }).bytes);
  expect((await answerOf(["code", "diff", "old", "new"], root)).out).toContain("+// \\u001b[2m\\u2028steal()");
});
