/** Three real nodes of a private chain have governance keys. Their terms change, and a thief gets one node's key. */
// @module-tag release
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { encodeProducerChange } from "../../../chain/producers/producerChange.ts";
import {
  createSignedProposal,
  decodeProposedChange,
  withWithdrawal,
} from "../../../consensus/gossip/signedProposal.ts";
import { EXIT } from "../../../src/cli/error.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { LightClient } from "../../../src/client/light/index.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { addApproval } from "../../../src/governance/proposalFile.ts";
import { readNodeKeyFromDirectory } from "../../../src/governance/signer.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const root = scratchDirectory();
const NAMES = ["north", "south", "west"];
const PATIENCE = { timeout: 60_000, interval: 20 };
const nodes = {};
let basePort;

const cairn = (line) => answerOf(line.split(" "), root);
async function json(line) {
  const { status, out, err } = await cairn(`${line} --json`);
  expect(status, err).toBe(EXIT.ok);
  return JSON.parse(out);
}
const as = (name) => `${name} --key ${name}.key --yes`;
const genesis = () => JSON.parse(readFileSync(join(root, "genesis.json"), "utf8"));

async function start(name) {
  const dir = join(root, name);
  const { value: read } = readNodeDirectory(dir, {});
  const onFatal = (error) => {
    throw error;
  };
  const node = await startNode({ ...read, dir, log: SILENT, onFatal });
  const http = await startHttp(node.api, { ...read.config.http, log: SILENT });
  nodes[name] = { api: node.api, url: http.url, stop: () => http.close().then(() => node.stop()) };
}

async function stop(name) {
  await nodes[name].stop();
  delete nodes[name];
}

const allVote = () =>
  vi.waitUntil(() => Object.values(nodes).every(({ api }) => api.status().consensus.quorum?.voting === 3), PATIENCE);

/** Lets north propose a change and south approve it. */
async function decide(change) {
  const { proposal } = await json(`producers propose ${as("north")} ${change}`);
  return json(`producers approve ${proposal} ${as("south")}`);
}

beforeAll(async () => {
  basePort = await reservePorts();
  for (const [index, name] of NAMES.entries()) {
    await json(`keys generate ${name}.key`);
    await json(
      `member ${name} --address 127.0.0.1:${basePort + 10 * index} --listen 127.0.0.1:${basePort + 10 * index} --governance-key ${name}.key`,
    );
  }
  await json(
    `found ${NAMES.map((name) => `${name}/${name}.member.json`).join(" ")} --name trade --engine raft --limit transactionBytes=100000`,
  );
});
afterAll(() => Promise.all(Object.keys(nodes).map(stop)));

/** A member refuses a genesis from which the founder has left out its governance key. */
async function joinTrueGenesis(): Promise<void> {
  const altered = genesis();
  delete altered.producers[0].governanceKey;
  writeFileSync(join(root, "altered.json"), JSON.stringify(altered));
  const refused = { status: EXIT.no, err: expect.stringContaining("governanceKey none") };
  expect(await cairn("join north altered.json --yes")).toMatchObject(refused);
  for (const name of NAMES) await json(`join ${name} genesis.json --yes`);
  await Promise.all(NAMES.map(start));
  await allVote();
}

/** A proposal changes a limit and a name, and a light client follows it. */
async function changeLimitAndName(): Promise<void> {
  const { difference } = await decide("--limit blockTransactions=50 --rename west=sunset");
  expect(difference.limits).toEqual([{ name: "blockTransactions", from: "20000", to: "50" }]);
  expect((await decide("--rename sunset=west")).difference.edited).toMatchObject([{ to: { name: "west" } }]);
  const { url } = nodes.north;
  expect((await cairn(`producers --url ${url}`)).out).toMatch(
    /governance key +west: [0-9a-f]{64}\nlimit +blockTransactions=50/,
  );
  await json(`kv put greeting hello --url ${url}`);
  const light = await LightClient.open(genesis(), [url]);
  expect(Buffer.from((await light.get("greeting")).value).toString()).toBe("hello");
}

/** A governance key signs only after a yes, and needs no more than the genesis beside it. */
async function signAsOfficer(): Promise<void> {
  mkdirSync(join(root, "officer"));
  cpSync(join(root, "genesis.json"), join(root, "officer/genesis.json"));
  const line = `producers propose officer --key west.key --limit blockTransactions=60 --url ${nodes.north.url}`;
  expect(await cairn(line)).toMatchObject({ status: EXIT.no, err: expect.stringContaining("--yes") });
  const { proposal } = await json(`${line} --yes`);
  expect(await json(`producers withdraw ${proposal} west --key west.key`)).toMatchObject({ status: "withdrawn" });
}

/** A server that misreports the set in force gets no signature from a governance key. */
async function refuseFalseServer(): Promise<void> {
  const thief = (await json("keys generate thief.key")).key;
  const forward = async (request, response) => {
    const answer = await fetchAsOwner(nodes.west.url + request.url);
    const text = await answer.text();
    response.writeHead(answer.status, { "content-type": "application/json" });
    response.end(request.url === "/v1/producers" ? text.replace(genesis().producers[2].governanceKey, thief) : text);
  };
  const proxy = createServer((request, response) => void forward(request, response));
  await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => proxy.close().closeAllConnections());
  const { proposal } = await json(`producers propose ${as("north")} --governance-key west=thief.key --out theft.json`);
  const officer = `officer --key west.key --yes --url http://127.0.0.1:${proxy.address().port}`;
  for (const line of [
    `propose ${officer} --limit blockTransactions=61`,
    `approve ${proposal} ${officer}`,
    `approve theft.json ${officer}`,
  ])
    expect(await cairn(`producers ${line}`)).toMatchObject({
      status: EXIT.no,
      err: expect.stringContaining("broken into"),
    });
  expect((await cairn("producers approve theft.json west")).err).toContain("decides by its governance key");
  await json(`producers withdraw ${proposal} north --key north.key`);
}

/** A limit returns to the value of the genesis, and a barred key cannot be admitted. */
async function restoreLimitAndBarKey(): Promise<void> {
  const { key } = await json("keys show thief.key");
  await json(`followers admit north ${key}`);
  await decide(`--limit transactionBytes=200000 --bar ${key}`);
  await decide("--limit transactionBytes=100000");
  await vi.waitUntil(async () => (await json("followers north")).followers[0].barred, PATIENCE);
  expect((await cairn(`followers admit north ${key}`)).err).toContain("--unbar");
}

/** A producer of another name does not inherit a governance key unasked. */
async function refuseInheritedKey(): Promise<void> {
  const { key } = await json("keys generate east.key");
  const { err } = await cairn(`producers propose ${as("north")} --replace west=${key},east,127.0.0.1:${basePort + 20}`);
  expect(err).toContain("--governance-key east=KEY");
}

/** A rotation needs no governance key on the server. */
async function proposeRotation(): Promise<void> {
  const { key, replace } = await json("keys rotate west");
  expect((await json("keys show west/next.key")).key).toBe(key);
  const { proposal } = await json(
    `producers propose officer --key west.key --yes --replace ${replace} --url ${nodes.north.url}`,
  );
  await json(`producers withdraw ${proposal} west --key west.key`);
}

/** A thief of a node key can neither propose, approve nor withdraw, and the member replaces the key. */
async function replaceStolenKey(): Promise<void> {
  const stolen = readNodeKeyFromDirectory(join(root, "west"));
  const { api, url } = nodes.north;
  const { chainId } = api.genesis;
  const refused = { status: EXIT.no, err: expect.stringContaining("decides by its governance key") };
  expect(await cairn("producers propose west --remove north")).toMatchObject(refused);

  await stop("west");
  const { key, replace } = await json("keys rotate west");
  await json(`followers admit north ${key}`);
  await start("west");
  await vi.waitUntil(() => nodes.west.api.status().sync.state === "synced", PATIENCE);
  const { proposal: id } = await json(`producers propose ${as("west")} --replace ${replace}`);
  const { signed } = await vi.waitUntil(() => api.proposals().find((each) => each.id === id), PATIENCE);

  const proposal = decodeProposedChange(signed);
  const times = { openedAt: signed.openedAt, expiresAt: signed.expiresAt };
  for (const forged of [
    withWithdrawal(chainId, signed, stolen),
    createSignedProposal(chainId, proposal, times, stolen),
  ])
    expect(api.publishProposal(forged)).toMatchObject({ error: expect.stringContaining("governance key decides") });
  const { approvals } = [stolen, readNodeKeyFromDirectory(join(root, "north"))].reduce(addApproval, {
    chainId,
    proposal,
    approvals: [],
  });
  const client = new CairnClient([url]);
  const outcome = await client.submit(await client.preparePayload(encodeProducerChange({ proposal, approvals })));
  expect(outcome).toMatchObject({ code: "TOO_FEW_APPROVALS" });

  const { difference } = await json(`producers approve ${id} ${as("north")}`);
  expect(difference).toMatchObject({ newKeys: [{ to: { key } }] });
  expect(difference.governanceKeys).toBeUndefined();
  await allVote();
  expect(api.producerSet().terms.clauses).toContain(`governanceKey/${key}=${genesis().producers[2].governanceKey}`);
}

/** The other producers replace a lost governance key, and require signatures. */
async function replaceLostKey(): Promise<void> {
  await json("keys generate second.key");
  await decide("--governance-key west=second.key --limit signaturesRequired=true");
  expect((await cairn(`kv put a b --url ${nodes.south.url}`)).out).toContain("requires signatures");
  const { proposal } = await json(`producers propose ${as("north")} --limit signaturesRequired=false`);
  expect((await cairn(`producers approve ${proposal} ${as("west")}`)).err).toContain("decides for no current producer");
  expect(await json(`producers approve ${proposal} west --key second.key --yes`)).toMatchObject({ status: "active" });
}

/** A recovered chain keeps the governance key of a member with a new node key, and replaces a lost one. */
async function recoverChain(): Promise<void> {
  await Promise.all(NAMES.map(stop));
  const { key } = await json("keys generate fresh.key");
  const producers = `--producer north --producer ${key},south,127.0.0.1:${basePort + 10} --governance-key north=east.key`;
  await json(`recover north --lost south --lost west ${producers} --confirm`);
  const recovered = JSON.parse(readFileSync(join(root, "recovered/genesis.json"), "utf8"));
  expect(recovered.producers.map(({ governanceKey }) => governanceKey)).toEqual([
    (await json("keys show east.key")).key,
    genesis().producers[1].governanceKey,
  ]);
}

test("Governance keys decide a chain's changes from its founding to its recovery, and a stolen node key decides none", async () => {
  await joinTrueGenesis();
  await changeLimitAndName();
  await signAsOfficer();
  await refuseFalseServer();
  await restoreLimitAndBarKey();
  await refuseInheritedKey();
  await proposeRotation();
  await replaceStolenKey();
  await replaceLostKey();
  await recoverChain();
}, 600_000);
