/** `cairn recover` on the directories of five producers and a follower. The nodes that answer run in this process. */
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { encodeTransaction, computeTransactionId } from "../../chain/block/transaction.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { buildRecoveryGenesis } from "../../src/recovery/successorChain.ts";
import { toHex, utf8 } from "../../base/bytes.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { createNodeDirectory, readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { getInitialVersions, type GenesisFile } from "../../src/directory/genesisFile.ts";
import type { NodeKey } from "../../src/directory/keys.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { SILENT } from "../../src/system/logging.ts";
import { startNode } from "../../src/node/startNode.ts";
import type { RunningNode } from "../../src/node/apiTypes.ts";
import { makeSnapshot } from "../../src/snapshot/makeSnapshot.ts";
import { writeStoredSnapshot } from "../../src/storage/storedSnapshot.ts";
import { chainGenesis, makeChain, PRODUCER_KEYS } from "../fixtures/makeChain.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { poll } from "../../tools/network/processes.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { withSettings } from "../../src/directory/config.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";

const BASE_PORT = await reservePorts();
const TIME = 1_700_000_000_000;
const root = scratchDirectory();

function directoryOf(dir: string) {
  const read = readNodeDirectory(join(root, dir), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  return read.value;
}

/** A transaction for a block of this time. */
const transactionOf = (key: string, time: number) =>
  encodeTransaction({
    payload: encodeKvPayload([{ kind: "put", key: utf8(key), value: utf8("old") }]),
    nonce: utf8(key.padEnd(16)),
    expiresAt: time + 1_000,
  });

function fillerOf(name: string, producers: readonly string[]): Promise<OfflineChainBuilder> {
  const { genesis } = directoryOf(name);
  const keys = producers.map((each) => directoryOf(each).key);
  return OfflineChainBuilder.open({ dir: join(root, name), genesis, keys, view: 1, makeTransaction: transactionOf });
}

async function fill(name: string, blocks: number, uncommitted: number): Promise<void> {
  const filler = await fillerOf(
    `net/${name}`,
    [0, 1, 2, 3, 4].map((index) => `net/node${index}`),
  );
  const run = Array.from({ length: blocks }, () => filler.makeBlock(2));
  await filler.commitBlocks(run, true);
  if (uncommitted > 0) filler.persistUncommittedBlocks(Array.from({ length: uncommitted }, () => filler.makeBlock(2)));
  await filler.close();
}

beforeAll(async () => {
  const plan = {
    name: "old",
    rules: RULES_VERSION,
    engine: "raft",
    producers: 5,
    followers: 1,
    basePort: BASE_PORT,
    hosts: ["127.0.0.1"],
  };
  expect(createNetwork(join(root, "net"), { ...plan, engine: "raft", time: TIME, isOpen: true })).toMatchObject({
    ok: true,
  });
  await fill("node3", 20, 0);
  await fill("node4", 20, 1);
  await fill("node5", 22, 0);
  cpSync(join(root, "net"), join(root, "filled"), { recursive: true });
});
beforeEach(() => {
  rmSync(join(root, "net"), { recursive: true });
  cpSync(join(root, "filled"), join(root, "net"), { recursive: true });
});

let running: RunningNode[] = [];
afterEach(async () => {
  for (const node of running) await node.stop();
  running = [];
});

async function run(dir: string): Promise<RunningNode> {
  const onFatal = (error: Error): void => expect.fail(error.message);
  const node = await startNode({ ...directoryOf(dir), dir: join(root, dir), log: SILENT, onFatal });
  running.push(node);
  return node;
}

function configure(dir: string, settings: Parameters<typeof withSettings>[1]): void {
  const file = join(root, dir, "config.toml");
  writeFileSync(file, withSettings(readFileSync(file, "utf8"), settings));
}

const LOST = ["--lost", "node0", "--lost", "node1", "--lost", "node2"];
const recover = (dir: string, ...flags: readonly string[]) => answerOf(["recover", `net/${dir}`, ...flags], root);

describe("cairn recover refuses before it asks any node", () => {
  test.each([
    ["No --lost", ["--producer", "node3"], 2, /--lost\. The set: node0 \([0-9a-f]{8}\), node1/],
    ["A --lost that is not a producer", ["--lost", "node9"], 2, /--lost node9: is not a producer/],
    [
      "A number of lost producers that leaves a quorum",
      ["--lost", "node0", "--lost", "node1"],
      1,
      /3 of 5 producers are left, which is a quorum: start them/,
    ],
    ["A reset of a time that is not ahead", [...LOST, "--reset-time"], 1, /If the clock is wrong, set it first/],
    ["The node itself as lost", [...LOST, "--lost", "node3"], 2, /own producer is not lost/],
    ["No --producer", LOST, 2, /name each producer of the new chain/],
    ["A producer without an address", [...LOST, "--producer", "ab".repeat(32)], 2, /is not a producer|64 hex digits/],
    [
      "A producer that is named twice",
      [...LOST, "--producer", "node3", "--producer", "node3"],
      2,
      /producers\[1\].name/,
    ],
    ["A directory with other files", [...LOST, "--producer", "node3", "--out", "net"], 2, /net is not empty/],
  ])("recover refuses, before it asks any node: %s", async (_, flags, status, words) => {
    const answer = await recover("node3", ...flags);
    expect([answer.status, answer.err]).toEqual([status, expect.stringMatching(words)]);
  });

  test("recover refuses the directory of a running node", async () => {
    await run("net/node3");
    const answer = await recover("node3", ...LOST, "--producer", "node3");
    expect([answer.status, answer.err]).toEqual([3, expect.stringContaining("is in use by")]);
  });
});

describe("cairn recover refuses after it has asked the other nodes", () => {
  const confirmed = ["--producer", "node3", "--confirm", "--out", "never"];
  afterEach(() => expect(existsSync(join(root, "never"))).toBe(false));

  test("A silent producer that is not in --lost stops the recovery", { tags: ["release"] }, async () => {
    const answer = await recover("node3", ...LOST, ...confirmed);
    expect([answer.status, answer.err]).toEqual([1, expect.stringContaining("node4 does not answer: start it")]);
  });

  test("recover refuses if another node has a better last block", async () => {
    await run("net/node4");
    const answer = await recover("node3", ...LOST, ...confirmed);
    expect([answer.status, answer.err]).toEqual([
      1,
      expect.stringContaining("node4 has block 21 of view 1, net/node3 only block 20"),
    ]);
  });

  test("A producer of --lost that answers stops the recovery", async () => {
    await run("net/node4");
    const answer = await recover("node3", ...LOST, "--lost", "node4", ...confirmed);
    expect([answer.status, answer.err]).toEqual([1, expect.stringContaining("node4 answers, so it is not lost")]);
  });
});

describe("cairn recover and a follower that has a better last block", () => {
  const flags = [...LOST, "--lost", "node4", "--producer", "node3", "--out", "never"];
  const refusal = { status: 1, err: expect.stringContaining("has block 22 of view 1, net/node3 only block 20") };

  /** Gives node3 a peer address. `route` returns the port to which a connection goes, or nothing to leave it hanging. */
  function addPeerAddress(route: () => Promise<number | undefined>, at = BASE_PORT + 55): void {
    const server = createServer((socket) => {
      socket.on("error", () => undefined);
      void route().then((port) => {
        if (port === undefined) socket.resume();
        else pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined);
      });
    }).listen(at, "127.0.0.1");
    onTestFinished(() => void server.close());
    configure("net/node3", { "p2p.peers": [`127.0.0.1:${at}`] });
  }

  /** Starts the follower at the first dial of recover, and lets dials through once the follower has its own link. */
  function letFollowerDialFirst(port: number, at?: number): void {
    let linked: Promise<number> | undefined;
    const link = async (): Promise<number> => {
      const { api } = await run("net/node5");
      return poll("the follower's link", 60_000, async () => (api.peers().length > 0 ? port : undefined));
    };
    addPeerAddress(() => (linked ??= link()), at);
  }

  test("recover hears a follower that dials in before it is dialed", async () => {
    letFollowerDialFirst(BASE_PORT + 50);
    expect(await recover("node3", ...flags)).toMatchObject(refusal);
  });

  test("recover hears a follower that is too slow for the first dial", async () => {
    let dials = 0;
    addPeerAddress(async () => (dials++ === 0 ? undefined : BASE_PORT + 50));
    configure("net/node3", { "p2p.listen": `127.0.0.1:${BASE_PORT + 35}` }); // The follower cannot dial in.
    await run("net/node5");
    expect(await recover("node3", ...flags)).toMatchObject(refusal);
  });

  test(
    "recover warns of a known follower that is silent, and hears it if it can only dial in",
    { tags: ["release"] },
    async () => {
      const { publicKey: key } = directoryOf("net/node5").key;
      cpSync(join(root, "net/node3"), join(root, "net/copy"), { recursive: true });
      await Promise.all([run("net/copy"), run("net/node5")]);
      const addressBook = join(root, "net/copy/known-peers.json");
      await expect.poll(() => readFileSync(addressBook, "utf8")).toContain(key);
      for (const node of running.splice(0)) await node.stop();
      cpSync(addressBook, join(root, "net/node3/known-peers.json"));

      const silent = await recover("node3", ...flags, "--json");
      expect(JSON.parse(silent.out).nodes.at(-1)).toMatchObject({ key, role: "follower", state: "no answer" });
      expect([silent.status, silent.err]).toEqual([2, expect.stringContaining("not every follower answers")]);

      configure("net/node5", { "p2p.listen": `127.0.0.1:${BASE_PORT + 57}` });
      letFollowerDialFirst(BASE_PORT + 56, BASE_PORT + 50); // Its known address leads nowhere.
      expect(await recover("node3", ...flags)).toMatchObject(refusal);
    },
  );

  test("recover asks more nodes than p2p.maxPeers allows a running node", { tags: ["release"] }, async () => {
    // The other two nodes cannot find each other, so only the follower has block 22.
    configure("net/node4", { "p2p.listen": `127.0.0.1:${BASE_PORT + 45}` });
    configure("net/node3", { "p2p.maxPeers": 1, "p2p.peers": [45, 50].map((at) => `127.0.0.1:${BASE_PORT + at}`) });
    await Promise.all([run("net/node4"), run("net/node5")]);
    const { out } = await recover("node3", ...flags);
    expect(out).toMatch(/node4 +producer +answers +21\nnode5 +follower +answers +22/);
  });

  test("A stranger that dials in cannot stop a recovery", async () => {
    letFollowerDialFirst(BASE_PORT + 56); // Nobody listens there.
    expect(await recover("node3", ...flags)).toMatchObject({ status: 2, out: expect.not.stringContaining("node5") });
  });
});

test(
  "recover finds a producer that has moved, gives it the address at which it answers, and reminds holders of their documents",
  { tags: ["release"] },
  async () => {
    for (const name of ["node3", "node4"])
      cpSync(join(root, "net", name), join(root, "moved", name), { recursive: true });
    const [old, moved] = [`127.0.0.1:${BASE_PORT + 30}`, `127.0.0.1:${BASE_PORT + 35}`];
    configure("moved/node3", { "p2p.listen": moved });
    const flags = [
      "recover",
      "moved/node4",
      ...LOST,
      "--producer",
      "node3",
      "--producer",
      "node4",
      "--out",
      "moved/out",
    ];

    // Nothing tells node4 the new address, so node3 is known only by dialing in.
    await run("moved/node3");
    const dialedIn = await answerOf(flags, root);
    expect(dialedIn.err).toContain(
      `node3 does not answer at ${old}, its address in the old chain; the new genesis keeps`,
    );

    await running.pop()?.stop();
    configure("moved/node4", { "p2p.peers": [moved], "p2p.listen": `127.0.0.1:${BASE_PORT + 45}` });
    await run("moved/node3");
    mkdirSync(join(root, "moved/node4/documents"));
    const made = await answerOf([...flags, "--confirm"], root);
    expect(made.out).toContain("each holder moves its folder documents");
    expect(made.err).toContain(`node4 is not set up for 127.0.0.1:${BASE_PORT + 40}`);
    const { producers } = JSON.parse(readFileSync(join(root, "moved/out/genesis.json"), "utf8"));
    expect(producers[0]).toMatchObject({ name: "node3", address: moved });
  },
);

describe("The new chain", () => {
  const flags = [...LOST, "--producer", "node4"];

  /** recover makes one new chain, only with --confirm, and gives it the state. */
  async function recoverOnce(): Promise<void> {
    await run("net/node3");
    const first = await recover("node4", ...flags);
    const found = JSON.parse((await recover("node4", ...flags, "--json")).out);
    expect(found).toMatchObject({
      height: 21,
      undecided: 1,
      unproven: 0,
      nodes: [{}, {}, {}, { state: "answers", height: 20 }, {}],
    });
    expect([first.status, first.err]).toEqual([2, expect.stringContaining("nothing was done")]);
    rmSync(join(root, "net/node4/state.db")); // it is rebuilt from the blocks
    expect(first.out).toMatch(/node2 +producer +lost +-\nnode3 +producer +answers +20\nnode4 +producer +this dir.* 21/);
    expect(existsSync(join(root, "recovered"))).toBe(false);

    const made = await recover("node4", ...flags, "--confirm", "--json");
    expect([made.status, made.err]).toEqual([0, ""]);
    const old = directoryOf("net/node4");
    const genesis = JSON.parse(readFileSync(join(root, "recovered/genesis.json"), "utf8"));
    const { chainId, continues } = JSON.parse(made.out);
    expect(genesis.continues).toEqual(continues);
    expect(continues).toMatchObject({ chainId: old.genesis.chainId, height: 21, applicationHeight: 21 });
    const line = JSON.parse(readFileSync(join(root, "net/node4/recoveries.jsonl"), "utf8"));
    const lost = ["node0", "node1", "node2"].map((name) => directoryOf(`net/${name}`).key.publicKey);
    expect(line).toMatchObject({ newChainId: chainId, height: 21, lost, producers: [old.key.publicKey] });

    const again = await recover("node4", ...flags, "--confirm", "--out", "second");
    expect([again.status, again.err]).toEqual([1, expect.stringContaining(`"newChainId":"${chainId}"`)]);
    await running.pop()?.stop();
  }

  /** Checks that a node knows the transactions in the last block of the old chain, which was not proven irreversible. */
  async function knowsEarlier(node: RunningNode): Promise<void> {
    const { chainId } = directoryOf("net/node4").genesis;
    const executed = transactionOf("21.1", TIME + 21);
    const id = toHex(computeTransactionId(executed));
    const found = { chainId, place: { height: 21, index: 1 }, receipt: expect.any(Uint8Array) };
    expect(await node.api.transaction(id)).toEqual({ status: "earlier", ...found });
    const submit = async (bytes: Uint8Array) => (await node.api.submit([bytes], "irreversible", 60_000))[0];
    expect(await submit(executed)).toEqual({ status: "inChain", id, ...found });
    expect(await submit(transactionOf("never", TIME + 21))).toMatchObject({ code: "TRANSACTION_EXPIRED" });
  }

  const joinChain = (name: string, ...more: readonly string[]) =>
    answerOf(
      ["join", name, "recovered/genesis.json", "--yes", "--listen", `127.0.0.1:${BASE_PORT + 60}`, ...more],
      root,
    );

  /** Nodes of a recovered chain begin with the old chain's state, also after state.db was deleted. */
  async function startWithOldState(): Promise<void> {
    copyKeyInto(root, "net/node4/node.key", "new");
    expect(await joinChain("new", "--vote-record", "first")).toMatchObject({
      status: 0,
      out: expect.stringContaining("a producer of chain"),
    });
    const dir = join(root, "new");
    /** @returns how far it is, and its block 0 */
    const isWhole = async (hasFirstState = true) => {
      const node = await run("new");
      if (hasFirstState) await knowsEarlier(node);
      expect(node.api.read(utf8("21.1"), "irreversible")).toBeDefined();
      expect(node.api.read(utf8("22.0"), "irreversible")).toBeUndefined();
      const irreversible = (): number => node.api.status().irreversible.height;
      await expect.poll(irreversible, { timeout: 60_000 }).toBeGreaterThan(0);
      const height = irreversible();
      const first = node.api.block("0") as { readonly block: { readonly id: string } };
      await node.stop();
      return { height, genesisId: first.block.id };
    };
    await isWhole();
    rmSync(join(dir, "state.db"));
    const { height, genesisId } = await isWhole();

    const file = join(dir, "snapshots", `${height}.snapshot`);
    const { chainId, limits } = directoryOf("new").genesis;
    const making = { dir, chainId, genesisId, expiryAheadMs: limits.expiryAheadMs, height, file, before: undefined };
    mkdirSync(join(dir, "snapshots"), { recursive: true });
    const done = (): true => true;
    expect(makeSnapshot(making, done, done)).toMatchObject({ height });
    for (const name of ["state.db", "genesis.state"]) rmSync(join(dir, name));
    await isWhole(false); // by the snapshot
    for (const name of ["state.db", "snapshots"]) rmSync(join(dir, name), { recursive: true });
    await expect(run("new")).rejects.toThrow(/genesis.state is missing: this chain began with/);
  }

  /** A node of a recovered chain is refused if its first state does not match the genesis. */
  async function refuseOtherState(): Promise<void> {
    const file = join(root, "recovered/genesis.state");
    const bytes = readFileSync(file);
    writeFileSync(file, Buffer.from(bytes).fill(1, 400, 401));
    expect(await joinChain("other")).toMatchObject({ status: 3, err: expect.stringContaining("part 0 is damaged") });
    const place = { height: 21, id: "ab".repeat(32), firstHeight: 22, time: TIME };
    writeStoredSnapshot(file, place, [utf8("another state, whole by itself")], () => true);
    expect(await joinChain("other")).toMatchObject({
      status: 3,
      err: expect.stringContaining("not the state that genesis"),
    });
    expect(existsSync(join(root, "other"))).toBe(false);
    rmSync(file);
    expect(await joinChain("other")).toMatchObject({ status: 3, err: expect.stringContaining("belongs beside it") });
  }

  test("recover makes a new chain whose nodes begin with the old chain's state, and with no other", async () => {
    await recoverOnce();
    await startWithOldState();
    await refuseOtherState();
  });

  /** Makes the genesis of a chain that continues block 5 of another one. */
  function continuing(genesis: GenesisFile, versions = { rules: 1, application: 2 }): GenesisFile {
    const { producers } = genesis;
    const node = { ...directoryOf("net/node3"), genesis };
    const sets = { current: {} };
    const last = { height: 5, id: "ab".repeat(32), time: TIME, unproven: 0, versions, producers, sets } as never;
    return buildRecoveryGenesis(
      { node, last, producers, nowMs: TIME },
      { state: { parts: 1, root: "cd".repeat(32) }, unsignedExpiry: 0 },
    );
  }

  test("After repeated recoveries, applications see heights that continue those of all earlier chains", () => {
    const first = continuing(directoryOf("net/node3").genesis);
    const second = continuing(first);
    expect([first.continues, second.continues]).toMatchObject([{ applicationHeight: 5 }, { applicationHeight: 10 }]);
    expect(second.continues?.chainId).toBe(first.chainId);
  });

  test("A recovered chain keeps the versions under which the old chain's last block was executed", () => {
    const { genesis } = directoryOf("net/node3");
    const versions = { rules: 2, application: 7 };
    expect(getInitialVersions(continuing(genesis, versions))).toEqual(versions);
    expect(getInitialVersions(continuing(genesis))).toEqual({ rules: 1, application: 2 });
    expect(continuing(genesis).continues).not.toHaveProperty("rules");
  });
});

test("Under BFT a new chain continues the greatest certified block, since it may be irreversible", async () => {
  const plan = {
    name: "bft",
    rules: RULES_VERSION,
    engine: "bft",
    producers: 4,
    followers: 0,
    basePort: BASE_PORT,
    hosts: ["127.0.0.1"],
  };
  expect(createNetwork(join(root, "bft"), { ...plan, engine: "bft", time: TIME })).toMatchObject({ ok: true });
  const producers = [0, 1, 2, 3].map((index) => `bft/node${index}`);
  const filler = await fillerOf("bft/node0", producers);
  await filler.commitBlocks(
    Array.from({ length: 10 }, () => filler.makeBlock(1)),
    true,
  );
  const [certified, above] = [filler.makeBlock(1), filler.makeBlock(1)];
  filler.persistUncommittedBlocks([above]);
  filler.persistUncommittedBlocks([certified]); // the vote record names it
  await filler.close();
  const lost = [1, 2, 3].flatMap((index) => ["--lost", `node${index}`]);
  const answer = await answerOf(
    ["recover", "--json", "bft/node0", ...lost, "--producer", "node0", "--out", "never"],
    root,
  );
  expect(answer.err).toContain("nothing was done");
  expect(JSON.parse(answer.out)).toMatchObject({ height: 11, id: certified.id, undecided: 1, unproven: 1 });
});

test(
  "After a change from BFT to Raft, recover keeps an uncommitted block, and the new chain uses Raft",
  { tags: ["release"] },
  async () => {
    const names = ["changed/node0", "changed/node1"];
    const firstPort = BASE_PORT + 70;
    const shape = { transactionsPerBlock: 1, valueBytes: 9, blocksPerCertificate: 2, signed: false, blocks: 14 };
    const changes = [{ height: 9, producers: [0, 1, 2, 3], engine: "raft" }] as const;
    for (const [index, name] of names.entries()) {
      const dir = join(root, name);
      await makeChain(dir, { ...shape, engine: "bft", changes, reversible: index, firstPort });
      const settings = {
        "p2p.listen": `127.0.0.1:${BASE_PORT + 80 + index}`,
        "p2p.peers": [`127.0.0.1:${BASE_PORT + 81}`],
      };
      const node = { genesis: chainGenesis("bft", 4, firstPort), key: PRODUCER_KEYS.bft[index] as NodeKey, settings };
      expect(createNodeDirectory(`${dir}-files`, { ...node, isOpen: true }).ok).toBe(true);
      for (const file of ["config.toml", "node.key"]) cpSync(join(`${dir}-files`, file), join(dir, file));
    }
    const recoverFrom = (name: string, ...lost: readonly string[]) => {
      const flags = lost.flatMap((each) => ["--lost", each]);
      const rest = ["--producer", "node1", "--out", "changed/new", "--confirm"];
      return answerOf(["recover", name, ...flags, ...rest], root);
    };
    const node = await run("changed/node1");
    const refused = await recoverFrom("changed/node0", "node2", "node3");
    expect([refused.status, refused.err]).toEqual([1, expect.stringContaining("node1 has block 15 of view")]);
    await node.stop();
    expect(await recoverFrom("changed/node1", "node0", "node2", "node3")).toMatchObject({ status: 0 });
    const made = JSON.parse(readFileSync(join(root, "changed/new/genesis.json"), "utf8"));
    expect(made).toMatchObject({ engine: "raft", continues: { height: 15, rules: RULES_VERSION } });
  },
);
