/**
 * Every reader works on every kind of node. A cell of the table has the answer of a node with all blocks. If the row lacks
 * something that the column needs, the cell has a refusal that names the reason and a remedy instead.
 */
import { cpSync } from "node:fs";
import { afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { makeProgram } from "../../src/cli/program.ts";
import { CairnClient } from "../../src/client/index.ts";
import { type ChainShape, makeChain } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts } from "../fixtures/resources.ts";
import { type Access, type Column, type Facts, judge, type Lack, outcomeOf } from "./cells.ts";
import { APPLICATION_COLUMNS, COLUMNS, CURRENT_COLUMNS } from "./columns.ts";
import {
  at,
  cairn,
  followerOn,
  reached,
  ROWS,
  running,
  signSnapshot,
  start,
  startJoining,
  stop,
  writeApplication,
  withholdHistory,
} from "./nodes.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";

/** The shared history. A snapshot has the blocks of the last minute, which are none of the old ones. */
const SHAPE: Omit<ChainShape, "blocks"> = {
  transactionsPerBlock: 2,
  valueBytes: 4,
  blocksPerCertificate: 2,
  blockIntervalMs: 15_000,
  reversible: 0,
  signed: true,
  failing: "8.1",
  firstPort: await reservePorts(),
  rules: 1,
  changes: [
    { height: 3, producers: [0, 3], rulesVersion: RULES_VERSION },
    { height: 9, producers: [0, 1, 2] },
    { height: 15, producers: [0, 1, 2, 4], engine: "bft" },
  ],
};
const LAST_PRODUCERS = [0, 1, 2, 4];
const HEIGHTS = { earlier: 6, old: 8, middle: 22, idle: 27, later: 31 };

/** Further blocks do not change what old blocks contain, and a second verification of them would cost much. */
const AFTER_FURTHER_BLOCKS = COLUMNS.filter(
  ({ question }) => /proof/.test(question) || !/\{old|verify --(against|genesis|to)/.test(question),
);

/** A node that lacks the same things as before only has to prove its new blocks and state, and to pass a verification. */
const OF_NEWEST_BLOCK = COLUMNS.filter(({ question }) =>
  /proof tx|proofs\/head|--verify|DIR verify --json/.test(question),
);

const rows = ROWS.map((row, index) => ({ ...row, name: `row${index}` }));
const ANY_PORT = "--listen 127.0.0.1:0";

/** The facts of a part of the table, its running node with all blocks, and the answers that this node has given. */
interface Reference {
  readonly facts: Facts;
  readonly full: string;
  readonly answers: Map<Column, unknown>;
}

const whereOf = (name: string, access: Access): string => (access === "URL" ? running.get(name)!.url : at(name));

/** Checks the cells of a row. The test goes on after a wrong cell, and names all of them. */
async function checkCells(
  { facts, full, answers }: Reference,
  name: string,
  access: Access,
  lacks: readonly Lack[],
  columns = COLUMNS,
): Promise<void> {
  for (const column of columns.filter(({ accesses }) => accesses.includes(access))) {
    // The URL is the reference where there is a choice, so that the two ways of reading are compared, too.
    if (!answers.has(column))
      answers.set(column, await outcomeOf(column, whereOf(full, column.accesses.at(-1)!), facts));
    const outcome = await outcomeOf(column, whereOf(name, access), facts);
    judge(`${name} by its ${access}: ${column.question}`, outcome, answers.get(column), column, lacks);
  }
}

/** Reads a node by its URL, stops it, and reads its directory. Each command would wait for the lock of a running node. */
async function checkAndStop(reference: Reference, name: string, lacks: readonly Lack[], columns = COLUMNS) {
  await checkCells(reference, name, "URL", lacks, columns);
  await stop(name);
  await checkCells(reference, name, "directory", lacks, columns);
}

/** Takes a running node with all blocks as the reference. @param old the height of an old block */
async function refer(full: string, answers = new Map<Column, unknown>(), old = HEIGHTS.old): Promise<Reference> {
  const block = async (where: string, ref: string | number) =>
    JSON.parse(await cairn(`inspect ${where} block ${ref} --json`));
  const writeIn = (which: string, { transactions: [first] }: Awaited<ReturnType<typeof block>>) => {
    const key: string = first?.operations[0]?.put?.key ?? "";
    const id: string = first?.id ?? "";
    const encoded = Buffer.from(key).toString("base64url");
    return {
      [`${which}Tx`]: id,
      [`${which}TxShort`]: id.slice(0, 12),
      [`${which}Key`]: key,
      [`${which}KeyBase64`]: encoded,
    };
  };
  const { url } = running.get(full)!;
  const [written, top] = [await block("idle", HEIGHTS.old), await block(url, "irreversible")];
  const facts = {
    ...writeIn("old", written),
    ...writeIn("new", top),
    author: written.transactions[0].author.slice(0, 8),
    old,
    oldBlockShort: (await block(url, old)).id.slice(0, 12),
    top: top.height,
    genesis: at(full, "genesis.json"),
    fullDir: at(full),
  };
  return { facts, full, answers };
}

const SOURCE = await reserveAddress();

beforeAll(async () => {
  withholdHistory();
  for (const name of ["earlier", "middle", "idle", "later"] as const)
    await makeChain(at(name), { ...SHAPE, blocks: HEIGHTS[name] });
  // With the later change to BFT, this chain would get evidence, which is invalid under Raft.
  await makeChain(at("away"), { ...SHAPE, changes: SHAPE.changes!.slice(0, 1), blocks: HEIGHTS.earlier });
  for (const name of ["signed", "young"]) cpSync(at("idle"), at(name), { recursive: true });
  await signSnapshot("signed", HEIGHTS.idle, LAST_PRODUCERS);
  await signSnapshot("middle", HEIGHTS.middle, LAST_PRODUCERS);
  await signSnapshot("young", HEIGHTS.idle, LAST_PRODUCERS, 3_600_000);
});
afterEach(() => stop(...running.keys()));

/** The answers of nodes with all blocks are the same for all rows. */
const ANSWERS = { idle: new Map<Column, unknown>(), later: new Map<Column, unknown>() };

// Each row has its own peers. The links among the nodes of all rows would overload the one thread that they share.
for (const row of rows)
  test(
    `Every reader works on a node that ${row.kind}: before its start, on an idle chain, and after further blocks`,
    { tags: row === rows[0] || row.kind === "is pruned" ? [] : ["release"] },
    async () => {
      const { name, make, fetches, lacks = [], lacksWhileIdle = [], lacksAtFirst = [] } = row;
      const [source, full, flags] = [`${name}-source`, `${name}-full`, `${ANY_PORT} --peer ${SOURCE}`];
      await make(name, flags);
      await followerOn("signed", source, `--listen ${SOURCE}`);
      await start(source);
      const idle = await refer(source, ANSWERS.idle);
      const idleLacks = [...lacks, ...lacksWhileIdle];
      if (fetches === undefined) await checkCells(idle, name, "directory", [...idleLacks, ...lacksAtFirst]);

      await (fetches === "a snapshot" ? startJoining : start)(name);
      await reached(name, HEIGHTS.idle);
      const hasChangedDirectory = fetches !== undefined || lacksAtFirst.length > 0;
      if (hasChangedDirectory) await checkAndStop(idle, name, idleLacks);
      else await checkCells(idle, name, "URL", idleLacks);

      await followerOn("later", full, flags);
      await start(full);
      if (!running.has(name)) await start(name);
      await reached(name, HEIGHTS.later);
      const later = await refer(full, ANSWERS.later);
      if (row === rows[0]) {
        // One node is also read by its directory while it runs.
        await vi.waitFor(() => cairn(`inspect ${name} proof block ${HEIGHTS.later}`), 60_000);
        await checkCells(later, name, "directory", [], AFTER_FURTHER_BLOCKS);
      }
      const isReadInFull = row === rows[0] || lacksWhileIdle.length > 0;
      await checkAndStop(later, name, lacks, isReadInFull ? AFTER_FURTHER_BLOCKS : OF_NEWEST_BLOCK);
    },
  );

test("Readers that promise the newest blocks refuse a node that is cut off", async () => {
  await followerOn("idle", "alone", ANY_PORT);
  await start("alone");
  // Every cell is a refusal, so no answer of another node is needed.
  const reference = await refer("alone", new Map(CURRENT_COLUMNS.map((column) => [column, undefined])));
  await checkCells(reference, "alone", "URL", ["newest blocks"], CURRENT_COLUMNS);
});

describe("After cairn recover", () => {
  async function recover(): Promise<void> {
    const [key, address] = [(await cairn("keys generate new.key")).trim(), await reserveAddress()];
    const lost = LAST_PRODUCERS.map((index) => `--lost node${index}`).join(" ");
    await followerOn("idle", "survivor", ANY_PORT);
    await cairn(`recover survivor ${lost} --producer ${key},new,${address} --confirm`);
    const genesis = "recovered/genesis.json --yes";
    copyKeyInto(at("."), "new.key", "producer");
    await cairn(`join producer ${genesis} --vote-record first --listen ${address} --yes`);
    await cairn(`join follower ${genesis} ${ANY_PORT} --yes`);
    await start("producer");
    await cairn(`wait --until votes --url ${running.get("producer")!.url}`);
  }

  async function startFollower(): Promise<Reference> {
    const { api } = running.get("producer")!;
    await start("follower");
    await vi.waitUntil(() => api.status().irreversible.height >= Math.max(1, api.status().head.height), 60_000);
    for (const name of ["producer", "follower"]) await reached(name, api.status().head.height);
    return refer("producer", new Map(), 1);
  }

  /** The keys and the results of the earlier chain are those of its node with all blocks, also after a restore. */
  async function checkEarlierChain(facts: Facts): Promise<void> {
    const { url } = running.get("producer")!;
    await cairn("backup create follower second-backup");
    await cairn("backup restore second-backup again");
    const found = async (where: string) => {
      const { height, index, receipt } = JSON.parse(await cairn(`inspect ${where} tx ${facts["oldTx"]} --json`));
      return { height, index, receipt };
    };
    for (const where of [url, "follower", "again"]) expect(await found(where), where).toEqual(await found("idle"));
    const proof = async (where: string) =>
      JSON.parse(await cairn(`inspect ${where} proof key ${facts["oldKeyBase64"]} --encoding base64url`)).proof;
    for (const where of [url, "again"])
      expect((await proof(where)).entries, where).toEqual((await proof("idle")).entries);
  }

  test(
    "Every reader works on a follower of a recovered chain, while that is idle and after further blocks",
    { tags: ["release"] },
    async () => {
      await recover();
      const withoutNewWrites = COLUMNS.filter(({ question }) => !question.includes("{new"));
      await checkAndStop(await startFollower(), "follower", ["earlier chain"], withoutNewWrites);
      await cairn(`kv put after recovery --url ${running.get("producer")!.url}`);
      const later = await startFollower();
      await checkAndStop(later, "follower", ["earlier chain"], AFTER_FURTHER_BLOCKS);
      await checkEarlierChain(later.facts);
    },
  );
});

test(
  "Readers work on the original and a restored node of a private chain whose application is not packed",
  { tags: ["release"] },
  async () => {
    const application = writeApplication();
    await cairn(`init author --application ${application} --trusted --listen ${await reserveAddress()}`);
    const { url, api } = await start("author");
    for (const [to, value] of [
      ["debts", 1],
      ["gifts", 2],
      ["debts", 3],
    ] as const)
      await cairn(`call set ${JSON.stringify({ to, entries: [["ann", value]] })} --url ${url}`);
    const withBadKey = { set: { to: "debts", entries: [[{}, 4]] } };
    const { id: failedTx } = await new CairnClient(url).for("shop").outcome(withBadKey);
    await reached("author", api.status().head.height);
    await stop("author");
    await cairn("backup create author shop-backup");
    const genesis = at("author", "genesis.json");
    await cairn(`backup restore shop-backup restored --genesis ${genesis} --application ${application} ${ANY_PORT}`);
    await cairn("inspect author export --out shop.jsonl");
    await cairn(`import shop.jsonl imported --genesis ${genesis} --application ${application} ${ANY_PORT}`);
    // The producer stays stopped, because it would make a block after its start.
    for (const name of ["restored", "imported"]) await start(name);
    const reference = { facts: { application, genesis, failedTx }, full: "imported", answers: new Map() };
    await checkCells(reference, "author", "directory", [], APPLICATION_COLUMNS);
    await checkAndStop(reference, "restored", [], APPLICATION_COLUMNS);
  },
);

test("Every subcommand of inspect has a column, and so has every flag of each subcommand", async () => {
  const { commands } = makeProgram(() => undefined).commands.find((each) => each.name() === "inspect");
  const questions = [...COLUMNS, ...APPLICATION_COLUMNS].map(({ question }) => `${question} `);
  const hasColumn = (what: string, flag = ""): boolean =>
    questions.some((each) => new RegExp(`^inspect \\w+ ${what}`).test(each) && each.includes(`${flag} `));
  expect(commands.length).toBeGreaterThan(10);
  // One column is enough for a flag that all subcommands take.
  const isShared = (flag: string): boolean =>
    commands.every(({ options }) => options.some(({ long }) => long === flag));
  const wanted = commands.flatMap((each) => [
    [`${each.name()} `, ""],
    ...each.options.map(({ long }) => [isShared(long) ? "" : `${each.name()} `, long]),
  ]);
  expect(wanted.filter(([what = "", flag]) => !hasColumn(what, flag))).toEqual([]);
});
