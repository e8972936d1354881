/** One relay between a pair's chain and a common chain, through everything that happens to them in a year. */
// @module-tag release
import { copyFileSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, expect } from "vitest";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { LightClient, Relay } from "../../../src/client/light/index.ts";
import { computeNodePorts } from "../../../src/directory/testnetDirectories.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { NodeProcess } from "../../../tools/network/processes.ts";
import { answerOfBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { runQueued } from "../queuedCommands.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const HEAD = `import { application, collection, event } from "cairn-ledger/application";
import { z } from "zod";`;
const PAIR = `${HEAD}
export default application("pair", { nets: collection<number>(), paid: event<number>() })
  .operation("close", z.object({ month: z.int(), cents: z.int() }), (input, { nets }) => void nets.set(input.month, input.cents))
  .operation("pay", z.object({}), (_, { paid }) => void paid(7))
  .operation("idle", z.object({}), () => undefined)
  .query("nets", z.object({}), (_, { nets }) => Object.fromEntries(nets.entries()))`;
const COMMON = `${HEAD}
import { accounts, allow } from "cairn-ledger/accounts/v2";
import { acceptEntry, acceptEvents, chainProof, chains } from "cairn-ledger/chains/v1";
export default application("common", { sums: collection<number>() })
  .use(accounts({ inbox: true, adminApprovals: 1 }))
  .use(chains())
  .operation("settle", chainProof, allow(), (input, state) => {
    const { key, value } = acceptEntry<number, number>(state, input, "nets");
    state.sums.set(key, (state.sums.get(key) ?? 0) + value);
  })
  .operation("credit", chainProof, allow(), (input, state) => void acceptEvents(state, input, "paid"))
  .query("sums", z.object({}), (_, { sums }) => Object.fromEntries(sums.entries()))`;
const PATIENTLY = { timeout: 200_000, interval: 250 };
/** A node keeps the blocks whose transactions may not have expired, so those of the pair have a short life. */
const EXPIRY_MS = 5_000;
const SHORT_LIVED = { expiresInMs: EXPIRY_MS - 500, timeoutMs: PATIENTLY.timeout };
const PRUNING = ["storage.keepBlocks=2", "storage.snapshotSeconds=2", "production.blockTransactions=1"].flatMap(
  (setting) => ["--set", setting],
);

const [root, basePort] = [scratchDirectory(), await reservePorts()];
const cairn = (line: string, ...more: string[]) => runQueued(root, ...line.split(" "), ...more);
const readGenesis = (dir: string) => JSON.parse(readFileSync(join(root, dir, "genesis.json"), "utf8"));
const nodes = ["hub", "north", "south"].map((name, index) => {
  const { peers, http } = computeNodePorts(basePort, index);
  const [address, url] = [`127.0.0.1:${peers}`, `http://127.0.0.1:${http}`];
  return new NodeProcess({ name, dir: join(root, name), role: "producer", key: "", address, url });
});
const [hub, north, south] = nodes;
afterAll(() => Promise.all(nodes.map((node) => node.stop("SIGKILL"))));

const quiet = { onStale: () => undefined };
const signers = { north: await newSigner(), south: await newSigner() };
const requests: string[] = [];
const countingFetch: typeof fetch = (url, init) => (requests.push(new URL(url).pathname), fetch(url, init));
const common = new CairnClient(hub.url, { platform: { fetch: countingFetch } }).for("common", {
  signer: signers.north,
});
const partner = new CairnClient(hub.url).for("common", { signer: signers.south });
const pair = new CairnClient(north.url, quiet).for("pair");
const openLight = () => LightClient.open(readGenesis("north"), [north.url], { ...quiet, timeoutMs: PATIENTLY.timeout });
const createRelay = (from: LightClient, operation = "settle") =>
  new Relay({ from, to: common, chain: "pair", operation });
let light: LightClient;
let relay: Relay<never>;
let month = 0;

/** Repeats a call that expires, and waits until the relay's node can prove it. */
async function write(operation: object): Promise<string> {
  for (;;) {
    const { id, status, height } = await pair.outcome(operation, SHORT_LIVED);
    if (status === "expired") continue;
    expect(status).toBe("irreversible");
    await expect
      .poll(async () => (await fetchAsOwner(`${north.url}/v1/blocks/${height}/proof`)).status, PATIENTLY)
      .toBe(200);
    return id;
  }
}

async function settleTwoMonths(): Promise<void> {
  for (const _ of [1, 2]) {
    await write({ close: { month: ++month, cents: 100 * month } });
    expect(await relay.listUncarriedEntries("nets")).toEqual([month]);
    expect(await relay.carryEntries("nets")).toEqual([month]);
  }
}

async function upgrade(name: string, source: string, producers: string): Promise<void> {
  writeFileSync(join(root, `${name}.ts`), `${source}\n  .query("added", z.object({}), () => 1)`);
  await cairn(`pack ${name}.ts --out ${name}-2.cairn`);
  await cairn(`producers propose ${producers} --application ${name}-2.cairn --yes`);
}

/** Replaces the directory of a stopped node by one with only its key and settings. */
async function rejoin({ node: { name, dir } }: NodeProcess, genesis: string, voteRecord: string): Promise<void> {
  const old = `${dir}-before-${voteRecord}`;
  renameSync(dir, old);
  mkdirSync(dir, { mode: 0o700 });
  for (const file of ["node.key", "config.toml"]) copyFileSync(join(old, file), join(dir, file));
  await cairn(`join ${name} ${genesis} --vote-record ${voteRecord} --yes`);
}

const step = story("One relay settles twelve months, and a recovery then loses no fact in silence");

step("Both chains are founded, and the pair's chain is registered", async () => {
  for (const { node } of nodes) await cairn(`member ${node.name} --address ${node.address}`);
  writeProject(root, "");
  const organisations = Object.fromEntries(
    Object.entries(signers).map(([title, { publicKey }]) => [title, { title, admins: { ann: publicKey } }]),
  );
  for (const [name, source, members, flags] of [
    ["common", COMMON, ["hub"], ["--initial-state", JSON.stringify({ organisations })]],
    ["pair", PAIR, ["north", "south"], ["--limit", `expiryAheadMs=${EXPIRY_MS}`]],
  ] as const) {
    writeFileSync(join(root, `${name}.ts`), source);
    await cairn(`pack ${name}.ts --out ${name}-1.cairn`);
    const files = members.map((each) => `${each}/${each}.member.json`);
    await cairn(`found --name ${name} --application ${name}-1.cairn`, ...files, ...flags);
    renameSync(join(root, "genesis.json"), join(root, `${name}.json`));
    for (const each of members) await cairn(`join ${each} ${name}.json --yes`);
    rmSync(join(root, "genesis.state"), { force: true });
  }
  await Promise.all([hub.start(), north.start(PRUNING), south.start(PRUNING)]);
  const registration = { chain: "pair", genesis: readGenesis("north"), members: ["north", "south"] };
  await partner.submit.approve({ request: (await common.submit.registerChain(registration)).result.request });
  light = await openLight();
  relay = createRelay(light);
  await settleTwoMonths();
});

step(
  "The pair changes a key, and prunes that change and the relay's last block before the relay runs again",
  async () => {
    const [, id] = /producers approve (\w+)/.exec(await cairn("keys rotate south --yes"));
    await expect.poll(() => cairn(`producers show --url ${north.url}`), PATIENTLY).toContain(id);
    await cairn(`producers approve ${id} north --yes`);
    await write({ idle: {} });
    const { height } = (await north.fetchStatus()).irreversible;
    const hasPruned = async ({ url }: NodeProcess) => (await fetchAsOwner(`${url}/v1/blocks/${height}`)).status === 410;
    while (!((await hasPruned(north)) && (await hasPruned(south)))) {
      // A node keeps the 512 blocks below its snapshot, and makes a snapshot only after a new block.
      const isShort = (await north.fetchStatus()).irreversible.height < height + 520;
      await Promise.all(Array.from({ length: isShort ? 30 : 1 }, () => pair.outcome({ idle: {} }, SHORT_LIVED)));
      if (!isShort) await sleep(500);
    }
    const audit = await LightClient.open(readGenesis("north"), [north.url], {
      state: light.state,
      requireDescent: true,
    });
    await expect(audit.sync()).rejects.toMatchObject({ details: { reports: [{ verdict: "gone" }] } });
    await settleTwoMonths();
    expect((await common.query.findChain({ chain: "pair" })).changedAt).toBeGreaterThan(0);
  },
);

step("The pair upgrades its chain", async () => {
  const { code } = await common.query.findChain({ chain: "pair" });
  await upgrade("pair", PAIR, "north south");
  await settleTwoMonths();
  expect((await common.query.findChain({ chain: "pair" })).code).not.toBe(code);
});

step("The common chain is upgraded", async () => {
  await upgrade("common", COMMON, "hub");
  await settleTwoMonths();
  expect(await common.query.added()).toBe(1);
});

step("The relay's node loses its disk, and returns from a snapshot", async () => {
  await north.stop("SIGKILL");
  await expect(relay.carryEntries("nets")).rejects.toMatchObject({ code: "NOT_PROVEN" });
  await rejoin(north, "pair.json", "lost");
  await north.start(PRUNING);
  await north.awaitHeight((await south.fetchStatus()).irreversible.height, PATIENTLY.timeout);
  await north.stop("SIGTERM");
  await cairn("producers confirm-lost-record north --confirm");
  await north.start(PRUNING);
  await cairn(`wait --until votes --url ${north.url} --timeout 200s`);
  await settleTwoMonths();
});

step("Both chains agree on the year, and a run with nothing new takes two requests", async () => {
  await settleTwoMonths();
  const year = Object.fromEntries(Array.from({ length: 12 }, (_, index) => [index + 1, 100 * (index + 1)]));
  expect([await pair.query.nets(), await common.query.sums()]).toEqual([year, year]);
  requests.length = 0;
  expect(await relay.carryEntries("nets")).toEqual([]);
  expect(requests).toEqual(["/v1/query/findChain", "/v1/collections/acceptedFacts"]);
});

step("A mistyped collection or key gives a warning with its empty answer", async () => {
  const warnings: string[] = [];
  const from = await LightClient.open(readGenesis("north"), [north.url], { onWarning: (text) => warnings.push(text) });
  expect(await createRelay(from).listUncarriedEntries("nest")).toEqual([]);
  for (const key of [13, "12"]) expect((await from.entry("nets", key)).value).toBeUndefined();
  expect(warnings).toEqual([expect.stringContaining("no collection nest"), expect.stringContaining("write 12")]);
});

step("A recovered chain is registered only after the old chain's event has counted", async () => {
  const from = light.head.height;
  const id = await write({ pay: {} });
  await Promise.all([north.stop("SIGTERM"), south.stop("SIGKILL")]);
  const words = "recover north --lost south --producer north --producer south --confirm".split(" ");
  expect((await answerOfBuilt(words, root)).err).toContain("carry them all before you register");
  await north.start(PRUNING);
  const [credits, genesis] = [createRelay(light, "credit"), readGenesis("recovered")];
  const register = (given = genesis) => credits.registerRecovered(given, { events: ["paid"], from });
  await expect(register(readGenesis("north"))).rejects.toThrow("does not continue pair");
  await expect(credits.listUncarriedTransactions("paid")).rejects.toThrow("with the option from");
  await expect(credits.registerRecovered(genesis, { events: ["payed"], from })).rejects.toThrow("no event payed");
  await expect(register()).rejects.toThrow(`registration: 1\n${id}\n`);
  expect(await credits.listUncarriedTransactions("paid", { from })).toEqual([id]);
  expect(await credits.carryTransaction(id)).toBe(true);
  await partner.submit.approve({ request: await register() });
  await expect(relay.carryEntries("nets")).rejects.toThrow("open the light client with its genesis");
});

step("A new relay of the recovered chain carries no month again, and reports one that has changed", async () => {
  await north.stop("SIGTERM");
  for (const node of [north, south]) await rejoin(node, "recovered/genesis.json", "first");
  await Promise.all([north.start(), south.start()]);
  for (const { url } of [north, south]) await cairn(`wait --until votes --url ${url} --timeout 200s`);
  await write({ close: { month: 13, cents: 1 } });
  expect(await createRelay(await openLight()).carryEntries("nets")).toEqual([13]);
  await write({ close: { month: 1, cents: 900 } });
  await expect(createRelay(await openLight()).carryEntries("nets")).rejects.toThrow(
    "disagree: 1\nnets 1 of pair is 900, but it was accepted as 100\n",
  );
});
