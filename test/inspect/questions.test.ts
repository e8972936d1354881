/** `cairn inspect` gives the same answers for a running node, its URL, and the directory of a stopped, crashed or pruned one. */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { inspectHistory } from "../../src/cli/inspect/inspectState.ts";
import { openChainSource } from "../../src/cli/inspect/openChainSource.ts";
import { createNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { ProducerHistory } from "../../src/http/history/producerHistory.ts";
import { ChainDirectory } from "../../src/inspect/chainDirectory.ts";
import { SILENT, startHttp } from "../../src/index.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { ALL_KEYS, chainGenesis, type ChainShape, makeChain } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { SHOP } from "../fixtures/shop.ts";
import { startSoleNode } from "../fixtures/soleNode.ts";
import { directoryOf, openFiller, startIn } from "../node/filledNode.ts";
import { getOwnerHeaders } from "../../tools/network/fetchAsOwner.ts";

const root = scratchDirectory();
const genesis = join(root, "stopped", "genesis.json");
const cairn = (...args: string[]) => answerOf(args, root);
const inspect = (...args: string[]) => cairn("inspect", ...args);

async function json(...args: string[]) {
  const { status, out, err } = await inspect(...args, "--json");
  expect(status, err).toBe(0);
  return JSON.parse(out);
}

/** The chain begins on 1 January 2026, and has a block every 100 ms. */
const at = (ms: number): string => new Date(Date.UTC(2026, 0) + ms).toISOString();

/** node3 joins in block 3 and leaves in block 9, so that neither the genesis nor the newest state has its name. */
const SHAPE: ChainShape = {
  blocks: 26,
  transactionsPerBlock: 2,
  valueBytes: 4,
  blocksPerCertificate: 2,
  reversible: 0,
  signed: true,
  changes: [
    { height: 3, producers: [0, 3] },
    { height: 9, producers: [0, 1, 2] },
    { height: 15, producers: [0, 1, 2, 4], engine: "bft" },
  ],
};

let firstPort: number;
const urls = { full: "", late: "", forked: "" };
const stops = new Map<string, () => Promise<void>>();

/** Starts a follower in a directory, on the databases of another one if that is named. */
async function follow(name: keyof typeof urls, settings: object, from?: string): Promise<void> {
  const dir = join(root, name);
  const all = { "p2p.listen": await reserveAddress(), "http.listen": "127.0.0.1:0", ...settings };
  if (!existsSync(dir))
    createNodeDirectory(dir, { genesis: chainGenesis("raft", 3, firstPort), key: generateNodeKey(), settings: all });
  if (from !== undefined) cpSync(join(root, from), dir, { recursive: true });
  const node = await startIn(dir);
  const http = await startHttp(node.api, { ...directoryOf(dir).config.http, log: SILENT });
  urls[name] = http.url;
  stops.set(name, () => http.close().then(() => node.stop()));
  await vi.waitUntil(() => node.api.status().irreversible.height === SHAPE.blocks, 60_000);
}

beforeAll(async () => {
  firstPort = await reservePorts();
  await makeChain(join(root, "stopped"), { ...SHAPE, firstPort });
  // Block 7 of this chain has a transaction that no other chain has, and never becomes irreversible.
  await makeChain(join(root, "short"), { ...SHAPE, firstPort, blocks: 6, reversible: 2, failing: "7.1" });
  for (const name of ["crashed", "pruned"]) cpSync(join(root, "stopped"), join(root, name), { recursive: true });
  for (const file of ["state.db", "index.db"]) cpSync(join(root, "short", file), join(root, "crashed", file));
  deleteBlocks(join(root, "pruned"), 20);
  const address = await reserveAddress();
  await follow("full", { "p2p.listen": address }, "stopped");
  await follow("late", { "p2p.peers": [address] });
  await follow("forked", { "p2p.peers": [address] }, "short");
});
afterAll(async () => {
  for (const stop of stops.values()) await stop();
});

describe.each(["stopped", "crashed", "running", "asked over HTTP"])("A node that is %s", (kind) => {
  const where = (): string => ({ running: "full", "asked over HTTP": urls.full })[kind] ?? kind;

  test("Blocks and transactions are found by the short ids that are printed", async () => {
    const [, id = ""] = /^1 +(\w{12}) /m.exec((await inspect(where(), "block", "24")).out) ?? [];
    const found = await json(where(), "tx", id);
    expect(found).toMatchObject({ height: 24, index: 1, status: "irreversible", receipt: { ok: true } });
    expect(await json(where(), "block", found.blockId.slice(0, 12))).toMatchObject({ height: 24 });
  });

  test("The producer and the signers of a block have names, also if they have left", async () => {
    const { producer, signers } = await json(where(), "block", "8");
    expect([producer, ...signers]).toContainEqual({ key: ALL_KEYS[3]?.publicKey, name: "node3" });
    expect((await inspect(where(), "block", "24")).out).toMatch(/signed by +node\d \w+, node\d \w+, node\d/);
    expect((await inspect(where(), "certificates", "--from", "7", "--to", "8")).out).toMatch(/\n8 .*node3.*\n$/);
  });

  test("The history of a key, and a search for transactions, say whether they are complete", async () => {
    const written = await json(where(), "history", "key 22.1");
    expect(written).toMatchObject({ complete: true, transactions: [{ height: 22, index: 1, receipt: { ok: true } }] });
    const author = written.transactions[0].transaction.author.slice(0, 8);
    const range = ["transactions", "--author", author, "--from", "20", "--to", "21"];
    expect(await json(where(), ...range)).toMatchObject({ complete: true, transactions: { length: 4 } });
    const cut = await json(where(), ...range, "--limit", "3");
    expect(cut).toMatchObject({ complete: false, more: true, transactions: { length: 3 } });
    expect((await json(where(), "transactions", "--author", "00000000")).transactions).toEqual([]);
  });

  test("Blocks, transactions and exports are selected by time, with both ends included", async () => {
    const range = ["--from", at(1_950), "--to", at(2_100)];
    const heights = (list) => list.map(({ height }) => height);
    expect(heights((await json(where(), "blocks", ...range)).blocks)).toEqual([20, 21]);
    expect(heights((await json(where(), "transactions", ...range)).transactions)).toEqual([21, 21, 20, 20]);
    const file = join(root, `${kind}.jsonl`);
    expect(await json(where(), "export", "--format", "jsonl", "--to", at(299), "--out", file)).toMatchObject({ to: 2 });
    const day = await inspect(
      where(),
      "blocks",
      "--from",
      "2026-01-01",
      "--to",
      "2026-01-01",
      "--limit",
      "99",
      "--json",
    );
    expect([JSON.parse(day.out).blocks.length, day.err]).toEqual([27, expect.stringContaining("more may follow")]);
    const empty = ["--from", at(2_010), "--to", at(2_090)];
    expect((await json(where(), "blocks", ...empty)).blocks).toEqual([]);
    expect(await json(where(), "transactions", ...empty)).toMatchObject({ complete: true, transactions: [] });
    expect(await inspect(where(), "export", ...empty)).toMatchObject({ status: 0, out: "" });
  });

  test("A period ends at its time, so that the next can begin there, but a last minute counts whole", async () => {
    const list = async (...range) => {
      const { out, err } = await inspect(where(), "transactions", "--json", "--limit", "99", ...range);
      return { count: JSON.parse(out).transactions.length, err };
    };
    expect(await list("--to", "2026-01-01T00:00Z")).toEqual({ count: 0, err: expect.not.stringContaining("note:") });
    expect(await list("--to", "2026-01-01 01:00:01+0100")).toEqual({
      count: (await list("--to", "10")).count,
      err: expect.stringContaining("write --to 2026-01-01T00:00:01.999Z"),
    });
    expect((await list("--to", "2025-12-31T23:59-00:01")).count).toBe((await list()).count);
  });

  test.each([
    ["blocks", ["--from", "20"]],
    ["blocks", ["--to", "7"]],
    ["certificates", ["--from", "18"]],
    ["transactions", ["--from", "23"]],
  ])("A cut list of %s with %j says how to go on, and its pages have each entry once", async (list, range) => {
    const name = ({ height, index }) => `${height}.${index}`;
    const all = await json(where(), list, ...range, "--limit", "99");
    const paged = [];
    for (let next = {}, more = true; more;) {
      const flags = Object.entries(next).flatMap(([flag, value]) => [`--${flag}`, value]);
      const page = await json(where(), list, ...range, ...flags, "--limit", "3");
      paged.push(...page[list].map(name));
      ({ next, more } = page);
    }
    expect([all.more, paged.length > 3, paged.length, new Set(paged)]).toEqual([
      false,
      true,
      all[list].length,
      new Set(all[list].map(name)),
    ]);
  });

  test("Proofs hold with the genesis alone after changes of producers and engine", async () => {
    const [{ id }] = (await json(where(), "history", "key 8.0")).transactions;
    for (const [index, [subject, said]] of (
      [
        [["tx", id.slice(0, 12)], /transaction \w+ is irreversible[^]*author +\w{64}/],
        [["block", "2"], /block 2 is irreversible/],
        [["key", "key 26.1"], /the value of .*key 26\.1/],
        [["key", "absent"], /there is no key/],
      ] as const
    ).entries()) {
      const file = `${kind}-${index}.json`;
      expect(await inspect(where(), "proof", ...subject, "--out", file)).toMatchObject({ status: 0, out: "" });
      expect((await cairn("tx", "verify", file, "--genesis", genesis)).out).toMatch(said);
    }
  });
});

test("A node that caught up across a change of the engine labels each block as a node with all blocks does", async () => {
  const engines = async (where: string) => [
    (await json(where)).engines,
    (await json(where, "blocks", "--limit", "99")).blocks.map(({ engine }: { engine: string }) => engine),
  ];
  const expected = await engines("stopped");
  expect(new Set(expected[1])).toEqual(new Set(["raft", "bft"]));
  expect(await engines(urls.late)).toEqual(expected);
  expect((await json(urls.late)).changes).toEqual((await json("stopped")).changes);
});

test.each([
  ["20260101", 0, "is a height, and the head is at 26; for a time, write --from 2026-01-01"],
  ["1767225600", 0, "write --from 2026-01-01T00:00:00.000Z"],
  ["yesterday", 2, "must be a time, a date or a height"],
  ["\x1b[31mred", 2, "[31mred: must be"],
])("The flag --from %j gets a hint, without any colour code of its own", async (text, status, hint) => {
  const answer = await inspect("stopped", "transactions", "--from", text);
  expect(answer).toMatchObject({ status, err: expect.stringContaining(hint) });
  expect(answer.err).not.toContain("\x1b");
});

test("A history lists the transactions of uncommitted blocks apart", async () => {
  const history = await json("short", "history", "key 8.1");
  expect(history).toMatchObject({ transactions: [], undecided: [{ height: 8, index: 1 }], searched: { to: 6 } });
  expect((await json("short", "history", "key 8.1", "--to", "irreversible")).undecided).toEqual([]);
});

test("The producer history takes no names from a proposal that the chain refused", async () => {
  const chain = ChainDirectory.open(join(root, "stopped"));
  vi.spyOn(chain, "receiptAt").mockReturnValue(new Uint8Array(0));
  const { producers } = await new ProducerHistory(chain).getHistory();
  chain.close();
  expect(producers).toContainEqual({ key: ALL_KEYS[3]?.publicKey, name: "" });
});

test("The producer history is made once, and again with further names when older blocks have arrived", async () => {
  const chain = ChainDirectory.open(join(root, "stopped"));
  const history = new ProducerHistory(chain);
  const firstHeight = vi.spyOn(chain, "firstHeight").mockReturnValue(1_000);
  const [first, second] = [await history.getHistory(), await history.getHistory()];
  firstHeight.mockRestore();
  const whole = await history.getHistory();
  chain.close();
  expect(second).toBe(first);
  expect([first, whole].map(({ producers }) => producers.some(({ name }) => name === ""))).toEqual([true, false]);
});

test("A short id of decimal digits alone is not taken for a height", async () => {
  const dir = join(root, "decimal");
  const filler = await openFiller(dir, {});
  const run = [filler.makeBlock(0)];
  while (!/^[1-9]\d{7}/.test(run.at(-1)?.id ?? "")) run.push(filler.makeBlock(0));
  await filler.commitBlocks(run, true);
  await filler.close();
  const { id = "" } = run.at(-1) ?? {};
  expect(await json(dir, "block", id.slice(0, 8))).toMatchObject({ id });
  const node = await startIn(dir);
  const found = node.api.block(id.slice(0, 8));
  await node.stop();
  expect(found).toMatchObject({ block: { id } });
});

test("A pruned node says what it lacks, and proves what it has", async () => {
  const history = await inspect("pruned", "history", "key 22.1");
  expect([history.status, history.out]).toEqual([
    1,
    expect.stringMatching(/\n22 [^]*INCOMPLETE.*below 20.*ask a node/),
  ]);
  expect(await json("pruned", "history", "key 22.1", "--from", "20")).toMatchObject({ complete: true });
  for (const asked of [
    ["tx", "abcdef012345"],
    ["certificates", "--from", "3"],
    ["verify", "--against", "full"],
  ])
    expect(await inspect("pruned", ...asked)).toMatchObject({ status: 1, err: expect.stringContaining("20") });
  expect(await inspect("pruned", "proof", "key", "key 2.0")).toMatchObject({ status: 0, err: "" });
});

test("A time among pruned blocks gives no answer that looks complete", async () => {
  expect(await json("pruned", "transactions", "--from", at(2_000))).toMatchObject({ complete: true });
  for (const command of ["blocks", "transactions", "export"])
    for (const range of [
      ["--from", at(1_950)],
      ["--to", at(500)],
    ])
      expect(await inspect("pruned", command, ...range), `${command} ${range[0]}`).toMatchObject({ status: 1 });
});

test.each([
  [["--from", "2026-02-30"], 2, "must be a time"],
  [["--from", "31.01.2026"], 2, "such as 2040-01-31"],
  [["--to", "2026-01-01T10:00"], 2, "the time zone is missing"],
  [["--from", "2026-01-02", "--to", "2026-01-01"], 2, "is before --from"],
  [["--to", "2025-12-31"], 1, "the chain begins at 2026-01-01"],
])("inspect blocks %j is refused with status %i, and says: %s", async (flags, status, message) => {
  expect(await inspect("stopped", "blocks", ...flags)).toMatchObject({ status, err: expect.stringContaining(message) });
});

test("Lost blocks are shown with the reason and the outcomes of their transactions, also after a restart", async () => {
  const lost = await json(urls.forked, "lost");
  expect(lost.blocks).toMatchObject([
    { height: 8, winner: { height: 7 }, outcomes: [{ status: "irreversible", height: 8 }, { status: "irreversible" }] },
    {
      height: 7,
      reason: "sameView",
      outcomes: [{ status: "irreversible", height: 7, index: 0 }, { status: "absent" }],
    },
  ]);
  await stops.get("forked")?.();
  expect(await json("forked", "lost")).toEqual(lost);
  await follow("forked", {});
  expect((await json(urls.forked, "forks")).lost).toEqual(lost.blocks);
  const { id, outcomes } = lost.blocks[1];
  expect((await inspect("forked", "block", id.slice(0, 12))).out).toMatch(
    /why +It lost because node\d produced two blocks/,
  );
  expect((await inspect("forked", "tx", outcomes[1].id)).err).toMatch(/was in block 7 \w+, which lost/);
});

test("inspect verify and snapshot verify print the names of the signers", async () => {
  expect((await inspect("stopped", "verify")).out).toMatch(/signed by .*node3/);
  await cairn("snapshot", "create", "stopped", "--out", "made.snapshot");
  expect((await cairn("snapshot", "verify", "made.snapshot")).out).toMatch(/certified by +node\d, node\d, node\d/);
});

test("inspect refuses flags that a subcommand does not use, and a failing command writes no file", async () => {
  expect((await json("stopped", "blocks", "--to", "5", "--limit", "2")).blocks).toMatchObject([
    { height: 4 },
    { height: 5 },
  ]);
  for (const asked of ["forks --limit 3", "verify --from 3", "blocks --format jsonl", "summary --token t", "block 1 2"])
    expect((await inspect("stopped", ...asked.split(" "))).status, asked).toBe(2);
  writeFileSync(join(root, "other.json"), JSON.stringify(chainGenesis("bft").value));
  for (const asked of [
    "blocks --to 99",
    "blocks --genesis other.json",
    "verify --genesis other.json",
    "proof block 99",
  ]) {
    expect((await inspect("pruned", ...asked.split(" "), "--out", "no")).status, asked).toBe(1);
    expect(existsSync(join(root, "no"))).toBe(false);
  }
  expect((await inspect("stopped", "forks", "--out", "other.json")).status).toBe(3);
  await inspect(
    urls.full,
    "forks",
    "--token",
    getOwnerHeaders(urls.full).authorization.split(" ")[1],
    "--out",
    "forks.txt",
  );
  expect(readFileSync(join(root, "forks.txt"), "utf8")).toBe((await inspect("stopped", "forks")).out);
});

test("The history of an entry has its changes, and not those of the same key in another collection", async () => {
  const dir = join(root, "shop");
  mkdirSync(dir);
  const node = await startSoleNode(dir, SHOP);
  try {
    for (const [to, value] of [
      ["debts", 1],
      ["gifts", 2],
      ["debts", 3],
    ])
      await node.client.submit(
        await node.client.preparePayload(utf8(JSON.stringify({ set: { to, entries: [["ann", value]] } }))),
      );
    const out = join(dir, "history.json");
    const source = { ...openChainSource(node.url), directory: { dir, application: SHOP } };
    expect(await inspectHistory(source, "ann", { collection: "debts", json: true, out })).toBe(0);
    expect(JSON.parse(readFileSync(out, "utf8"))).toMatchObject({
      complete: true,
      changes: [{ value: 3 }, { value: 1 }],
    });
    const withoutCode = await inspect(node.url, "history", "ann", "--collection", "debts");
    expect([withoutCode.status, withoutCode.out]).toEqual([1, expect.stringMatching(/INCOMPLETE.*--application/)]);
    const proof = await inspect(node.url, "proof", "key", "ann", "--collection", "debts");
    expect([proof.status, (await inspect(node.url, "proof", "key", "ann")).status]).toEqual([0, 2]);
  } finally {
    await node.stop();
  }
});
