/** Values that the light client accepts, and every forgery of the state that docs/design/proofs.md mentions. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { toBase64Url } from "../../../base/base64url.ts";
import { toHex, utf8 } from "../../../base/bytes.ts";
import { StateTree } from "../../../chain/state/tree/stateTree.ts";
import { type ProvenState, STATE_PROOF_FORMAT, type StateProof } from "../../../consensus/proofs/stateProof.ts";
import { LightClient, type LightError } from "../../../src/client/light/index.ts";
import { StoredCollection } from "../../../src/application/collection.ts";
import { describeKeyRange, toReadableKey, describeWriteHeight } from "../../../src/client/light/readableState.ts";
import { checkSaved } from "../../../src/client/light/savedProof.ts";
import { toProvenEntries, toEntriesRange } from "../../../src/client/light/verifiedStateReads.ts";
import { verifyValue } from "../../../src/explorer/verify.ts";
import { readProvenRange } from "../../../src/node/reads/provenRange.ts";
import { StateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { type Forgery, refused, ServedChain } from "../../fixtures/byzantineServer.ts";
import { rangeOf } from "../../fixtures/naiveChain.ts";
import { naiveStateHash } from "../../fixtures/naiveTree.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const PYTHON = fileURLToPath(new URL("../../../tools/proofs/check_proof.py", import.meta.url));
const root = scratchDirectory();
const SHAPE = {
  ...SMALL_CHAIN,
  reversible: 0,
  blocks: 16,
  rules: 1,
  changes: [{ height: 5, producers: [0, 1, 2], rulesVersion: 3 }],
};
const chains = {} as Record<"new" | "old", ServedChain>;
/** A key that every chain has, and its value in the new one. */
let key = "";
let value = new Uint8Array(0);

beforeAll(async () => {
  for (const [name, blocks] of [
    ["new", 16],
    ["old", 12],
  ] as const) {
    await makeChain(join(root, name), { ...SHAPE, blocks });
    chains[name] = new ServedChain(join(root, name), chainGenesis("raft", undefined, undefined, 1));
  }
  const state = StateReader.open(join(root, "old"));
  const [entry] = state.range(Uint8Array.of(0), undefined, 1);
  key = Buffer.from(entry?.key ?? "").toString();
  value = Uint8Array.from(entry?.value.subarray(8) ?? []);
  state.close();
});
afterAll(() => {
  for (const chain of Object.values(chains)) chain.close();
});

function open(nodes: Readonly<Record<string, (url: string) => Promise<Response>>>): Promise<LightClient> {
  const fetch = (url: string): Promise<Response> =>
    (nodes[new URL(url).origin] as (url: string) => Promise<Response>)(url);
  return LightClient.open(chains.new.genesis.value, Object.keys(nodes), {
    platform: { fetch: fetch as never },
  });
}

/** Lets a node change its proofs of the state. */
function forging(change: (proof: StateProof) => unknown): Forgery {
  return (path, served) => {
    const isState = path.startsWith("/v1/proofs/state") && served.status === 200;
    return isState ? { ...served, body: change(served.body as StateProof) } : served;
  };
}

describe("proofs of the state", () => {
  it("An empty answer passes on what the node says of the collection's name and the key's form, once for each", async () => {
    const [asked, warnings]: [string[], string[]] = [[], []];
    const fetch = chains.new.fetch((path, served) => {
      if (!path.startsWith("/v1/collections/")) return served;
      asked.push(path.slice("/v1/collections/".length));
      if (path.includes("nest")) return refused(404, "UNKNOWN_COLLECTION");
      return { status: 200, body: { entries: [], ...(path.endsWith("key=7") && { warning: "7 is a number" }) } };
    });
    const light = await LightClient.open(chains.new.genesis.value, ["http://node"], {
      platform: { fetch: fetch as never },
      onWarning: (warning) => warnings.push(warning),
    });
    for (const each of ["7", "8", 7, 8]) expect((await light.entry("nets", each)).value).toBeUndefined();
    for (const prefix of ["a", "b"]) expect((await light.entries("nest", { prefix })).entries).toEqual([]);
    expect(asked).toEqual(["nets?limit=1&key=%227%22", "nets?limit=1&key=7", "nest?limit=1&prefix=a"]);
    expect(warnings).toEqual(["7 is a number", expect.stringContaining("unknown_collection")]);
  });

  it("A block's header has the root of the tree over all state entries", () => {
    const state = StateReader.open(join(root, "new"));
    const entries = state.range(new Uint8Array(0), undefined, 10_000);
    state.close();
    const all = new Map(entries.map((entry) => [Buffer.from(entry.key).toString("latin1"), entry.value]));
    expect(chains.new.viewAt(16)?.block.header.stateHash).toBe(naiveStateHash(all));
  });

  it("A light client learns a value, or that there is none, from nodes that it does not trust", async () => {
    const light = await open({ "http://honest": chains.new.fetch() });
    const found = await light.get(key);
    expect([found.height, toHex(found.value ?? utf8("none"))]).toEqual([16, toHex(value)]);
    expect(found.proof.format).toBe(STATE_PROOF_FORMAT);
    expect(await light.get("no such key")).toMatchObject({ height: 16, value: undefined });
  });

  it("The light client refuses invalid arguments for a state proof before it asks a node", async () => {
    const light = await open({ "http://silent": () => Promise.reject(new Error("asked")) });
    const alone = await open({});
    for (const wrong of [light.get(""), light.transaction("ab"), alone.sync(), alone.get("a")])
      await expect(wrong).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it.each([
    ["denies that a key exists", (proof: StateProof) => ({ ...proof, entries: [] }), "entries are not those"],
    [
      "changes a value",
      (proof: StateProof) => ({ ...proof, entries: [{ ...proof.entries[0], value: toBase64Url(utf8("12345678x")) }] }),
      "entries are not those",
    ],
    [
      "shows fewer entries than a range has",
      (proof: StateProof) => ({ ...proof, end: toBase64Url(utf8("~")) }),
      "tree may leave out",
    ],
    ["leaves out the tree", (proof: StateProof) => ({ ...proof, tree: "" }), "tree is not part of a tree"],
  ])("A node that %s is refused, and the next one is asked", async (_, change, why) => {
    const alone = await open({ "http://byzantine": chains.new.fetch(forging(change)) });
    const refused = await alone.get(key).catch((error: LightError) => error);
    expect(refused).toMatchObject({ code: "NOT_PROVEN", message: expect.stringContaining(why) });
    const light = await open({
      "http://byzantine": chains.new.fetch(forging(change)),
      "http://honest": chains.new.fetch(),
    });
    expect(toHex((await light.get(key)).value ?? utf8("none"))).toBe(toHex(value));
  });

  it("A node that serves an old state is refused by a client that knows a newer block", async () => {
    const old = chains.old.fetch();
    const stale: Forgery = async (path, served) => {
      if (!path.startsWith("/v1/proofs/state")) return served;
      const answer = await old(`http://old${path}`);
      return { status: answer.status, body: await answer.json() };
    };
    const light = await open({ "http://byzantine": chains.new.fetch(stale) });
    await expect(light.get(key)).rejects.toMatchObject({
      code: "NOT_PROVEN",
      message: expect.stringContaining("shows the state of block 12, 16 is known"),
    });
  });

  it("The node's page says whether the value that it shows is proven", async () => {
    const proofs = chains.new.fetch();
    vi.stubGlobal("fetch", async (url: string) =>
      url.endsWith("/v1/genesis") ? Response.json(chains.new.genesis.value) : proofs(url),
    );
    try {
      const verdict = (name: string, shown: Parameters<typeof verifyValue>[2]) =>
        verifyValue("http://node", name, shown);
      const { text, version = 0 } = await (await open({ "http://honest": proofs })).get(key);
      const entry = { value: toBase64Url(value), text, version };
      expect(await verdict(key, entry)).toMatchObject({ holds: true });
      expect(await verdict("no such key", undefined)).toMatchObject({ holds: true });
      for (const shown of [
        { ...entry, value: "AAAA" },
        { ...entry, text: "other" },
        { ...entry, version: 99 },
        undefined,
      ])
        expect(await verdict(key, shown)).toMatchObject({
          holds: false,
          text: expect.stringContaining("differs from this page"),
        });
    } finally {
      vi.unstubAllGlobals();
    }
  });

  describe("A saved proof", () => {
    const [file, genesis] = [join(root, "proof.json"), join(root, "genesis.json")];
    const saved = async (from: string, below = `${from}\0`) => {
      const chain = chains.new;
      const path = `/v1/proofs/state?start=${toBase64Url(utf8(from))}&end=${toBase64Url(utf8(below))}`;
      const producers = [(await chain.answer("/v1/proofs/producers")).body];
      const content = { proof: (await chain.answer(path)).body, producers };
      writeFileSync(file, JSON.stringify(content));
      writeFileSync(genesis, JSON.stringify(chain.genesis.value));
      return content;
    };
    const verify = () => answerOf(["tx", "verify", file, "--genesis", genesis], root);

    it("`cairn tx verify` tells the value of a key, that there is none, or all entries of a range", async () => {
      const { proof } = await saved(key);
      const [entry] = (proof as StateProof).entries;
      const version = Buffer.from(entry?.value ?? "", "base64url").readBigUInt64BE();
      const one = await verify();
      expect([one.status, one.out]).toEqual([0, expect.stringContaining(`proven: the value of ${key}`)]);
      expect(one.out).toMatch(new RegExp(`written +in block ${version}\\nafter +block 16 of`));
      await saved("no such key");
      expect(await verify()).toMatchObject({ status: 0, out: expect.stringContaining("there is no key no such key") });
      const all = (await saved("a", "~")).proof as StateProof;
      const shown = await verify();
      expect(shown.out).toContain(
        `the state from a on, below ~, has these ${all.entries.length} entries and no others`,
      );
      expect(shown.out).toContain(`\n${key}  `);
    });

    it("The page that checks files accepts a saved state proof, and refuses it with another value", async () => {
      const content = await saved(key);
      const found = await checkSaved(content, chains.new.genesis.value);
      expect(found).toMatchObject({ kind: "state", proven: { height: 16, entries: [{}] } });
      const entries = [{ key: toBase64Url(utf8(key)), value: toBase64Url(utf8("12345678x")) }];
      const forged = { ...content, proof: { ...(content.proof as StateProof), entries } };
      expect(await checkSaved(forged, chains.new.genesis.value)).toMatchObject({ kind: "nothing" });
      writeFileSync(file, JSON.stringify(forged));
      expect(await verify()).toMatchObject({ status: 1, out: expect.stringContaining("not proven: entries") });
    });

    it("The Python verifier prints the value of a saved state proof", async () => {
      await saved(key);
      const python = spawnSync("python3", [PYTHON, "--genesis", genesis, file], { encoding: "utf8" });
      if (python.error !== undefined) return;
      expect([python.status, JSON.parse(python.stdout)]).toMatchObject([0, { height: 16, state: [{ key }] }]);
    });
  });

  it("A state key that is not in the format of a collection is shown as base64url", () => {
    const keyOf = (text: string) => toReadableKey(Buffer.from(text, "latin1"), "tickets");
    expect(keyOf("tickets\0\x02ann\0\x27")).toEqual({ collection: "tickets", key: ["ann", true] });
    for (const text of ["tickets", "tickets\0", "tickets\0\x02ann", "tickets\0\x21ab", "tickets\0?"])
      expect(keyOf(text)).toEqual({ key: { base64url: Buffer.from(text, "latin1").toString("base64url") } });
  });

  it("An entry's version is shown as a block of this chain, an earlier chain, or the genesis", () => {
    expect([
      describeWriteHeight(8, 6),
      describeWriteHeight(6, 6),
      describeWriteHeight(3),
      describeWriteHeight(0),
    ]).toEqual(["block 2", "an earlier chain", "block 3", "the genesis"]);
  });

  it.each([
    ["kv", "greet", "greeu", "what begins with greet"],
    ["shop", "tickets\0", "tickets\0\xff", "the collection tickets"],
    ["shop", "tickets\0\x02lot", "tickets\0\x02lot\xff", 'what begins with tickets "lot"'],
    ["shop", "tickets\0\x02a\0\0", "tickets\0\x02c\0\0", 'the state after tickets "a", up to tickets "c",'],
    ["kv", "\0", undefined, "the state"],
    ["kv", "b", undefined, "the state from b on"],
    ["kv", "b", "x", "the state from b on, below x,"],
    // Each of these ranges leaves out the key debt, and must not read as if it had it.
    ["kv", "debt\0", "debt\x01", String.raw`what begins with "debt\u0000"`],
    ["kv", "debt ", "debt!", 'what begins with "debt "'],
    ["kv", "debt\xe2\x80\x8b", "debt\xe2\x80\x8c", String.raw`what begins with "debt\u200b"`],
  ])("In %s, the range from %j to %j is called '%s'", (application, start, end, text) => {
    const bytes = (key: string) => Buffer.from(key, "latin1");
    expect(
      describeKeyRange({ start: bytes(start), end: end === undefined ? end : bytes(end), entries: [] }, application),
    ).toBe(text);
  });

  it("Proven pages of a collection continue where the previous page ended, and have no entries of other collections", () => {
    const memory = new Map<string, Uint8Array>();
    const range: StateView["range"] = (...bounds) => rangeOf(memory, ...bounds);
    const access = {
      get: (name: string) => memory.get(name),
      range,
      put: (name: string, content: Uint8Array) => void memory.set(name, content),
      delete: (name: string) => void memory.delete(name),
    };
    for (const [name, keys] of [
      ["ticket", ["x"]],
      ["tickets", ["a", "b", "c", "d", "e"]],
      ["tickets2", ["y"]],
    ] as const) {
      const collection = new StoredCollection<{ title: string }, string>(name, access);
      for (const each of keys) collection.set(each, { title: `of ${each}` });
    }
    const tree = StateTree.createIncomplete().withMoreEntriesIndexed(100, range);
    const pageAfter = (after?: string) => {
      const { start, end } = toEntriesRange("tickets", after === undefined ? {} : { after });
      const proven = readProvenRange({ tree, ...access }, start, end, { entries: 2, bytes: 1_000_000 });
      const state = { ...proven.range, height: 7, header: { time: 1 } } as unknown as ProvenState;
      return toProvenEntries<{ title: string }>("tickets", {}, state);
    };
    const first = pageAfter();
    expect(first).toMatchObject({
      entries: [{ key: "a", value: { title: "of a" } }, { key: "b" }],
      more: true,
      height: 7,
    });
    expect(pageAfter("b")).toMatchObject({ entries: [{ key: "c" }, { key: "d" }], more: true });
    expect(pageAfter("c")).toMatchObject({ entries: [{ key: "d" }, { key: "e" }], more: false });
  });
});
