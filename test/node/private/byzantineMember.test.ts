/** A member of a founded chain sends real nodes extreme data that no committed block holds. They go on, and stay readable. */
// @module-tag release
import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { concatBytes, EMPTY_BYTES, utf8 } from "../../../base/bytes.ts";
import { type Block, encodeBlockParts } from "../../../chain/block/block.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { PRODUCERS_MAX, VIEW_MAX } from "../../../chain/constants.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { encodeProducerChange } from "../../../chain/producers/producerChange.ts";
import { VERSION_MAX } from "../../../chain/versions.ts";
import { encodeHandoffJustification } from "../../../consensus/bft/certificates.ts";
import { encodeBlockEvidence } from "../../../consensus/bft/evidence.ts";
import { PEER_MESSAGES } from "../../../consensus/peers/messages.ts";
import { FEATURE_NAMES } from "../../../consensus/replica/protocols.ts";
import { BLOCK_PREFIX, STREAM_MESSAGES } from "../../../consensus/sync/streamMessages.ts";
import { encodeGossip } from "../../../consensus/gossip/messages.ts";
import { createSignedProposal } from "../../../consensus/gossip/signedProposal.ts";
import { hashFollowerDecision } from "../../../consensus/membership/followerList.ts";
import { gateFrameMessage } from "../../../consensus/membership/memberAdmission.ts";
import type { AdmissionLink } from "../../../net/peerAdmission.ts";
import { LinkLayer } from "../../../net/link/index.ts";
import { encodeEnvelope } from "../../../net/transport/envelope.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { readFollowerDecisions } from "../../../src/directory/followersFile.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import type { BlockView } from "../../../src/node/reads/types.ts";
import type { NodeApi } from "../../../src/node/apiTypes.ts";
import { toVersionFeatures, PROTOCOL_VERSION } from "../../../src/node/version.ts";
import { computeGenesisFrontier } from "../../../src/storage/chain/storedBlocks.ts";
import { forgeBlock } from "../../../tools/sim/byzantine/forgery.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { initOf, Recorder } from "../../net/link/nodes.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

/** The second member is the Byzantine one, because it leads the first view. */
const MEMBERS = ["a", "b", "c", "d"] as const;
const NAMES = [...MEMBERS, "copy"] as const;
type Name = (typeof NAMES)[number];
const WAIT = { timeout: 60_000, interval: 50 };
const MAX = Number.MAX_SAFE_INTEGER;
const UNPRINTABLE = "\0\u001b[2J\u202e";
const FOLLOWER = "f".repeat(64);

const root = scratchDirectory();
const port = await reservePorts();
const running = new Map<Name, { readonly api: NodeApi; stop(): Promise<void> }>();
const failures = new Map<Name, string>();
let links: LinkLayer | undefined;
let invalid: Block;

const address = (name: Name, offset = 0): string => `127.0.0.1:${port + 10 * NAMES.indexOf(name) + offset}`;
const url = `http://${address("a", 1)}`;
const api = (name: Name = "a"): NodeApi => running.get(name)?.api as NodeApi;

async function cairn(words: string, statuses = [0]): Promise<string> {
  const { status, out, err } = await answerOf(words.split(" "), root);
  expect(statuses, `${words}: ${err}${out.slice(0, 500)}`).toContain(status);
  return out;
}

function readDirectory(name: Name) {
  const read = readNodeDirectory(join(root, name), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  return read.value;
}

async function start(name: Name): Promise<void> {
  const { dir, config, genesis, key } = readDirectory(name);
  const p2p = { ...config.p2p, listen: address(name) };
  const onFatal = (error: Error): void => void failures.set(name, error.message);
  const node = await startNode({ dir, config: { ...config, p2p }, genesis, key, log: SILENT, onFatal });
  const options = { ...config.http, transactionBytes: config.transactionBytes, log: SILENT };
  const http = name === "a" ? await startHttp(node.api, options) : undefined;
  running.set(name, { api: node.api, stop: () => Promise.resolve(http?.close()).then(() => node.stop()) });
}

async function stop(name: Name): Promise<void> {
  await running.get(name)?.stop();
  running.delete(name);
}

/** Dials the first member with the Byzantine member's key. */
async function dial(onConnection: (link: AdmissionLink) => void): Promise<Recorder> {
  const { genesis, key } = readDirectory("b");
  const init = initOf({
    versionMajor: PROTOCOL_VERSION.major,
    chainId: genesis.chainId,
    features: [...toVersionFeatures({ rules: VERSION_MAX, application: VERSION_MAX }), ...FEATURE_NAMES],
    name: "",
    firstHeight: MAX,
    irreversibleHeight: MAX,
    startedAt: MAX,
  });
  const connect = (link: AdmissionLink) => {
    onConnection(link);
    return { receive: () => link.admit(), onClosed: () => undefined };
  };
  const seen = new Recorder();
  const own = {
    privateKeySeed: key.seed,
    listen: "127.0.0.1:0",
    getInit: () => init,
    maxPeers: 1,
    log: () => undefined,
  };
  links = await LinkLayer.start({ ...own, gate: { isPrivate: false, connect } }, seen.events);
  links.setDialTarget(address("a"));
  return seen;
}

function claimLongestChain(): void {
  const head = { view: MAX, height: MAX, id: FOLLOWER };
  links?.send(api().status().node.key, "chain", [
    STREAM_MESSAGES.hello.encode({ seq: 1, echo: 1, head, certified: head, locator: [] }),
  ]);
}

/** Sends a list of followers, a hello, a report, a proposal, an invalid block and evidence. */
async function sendExtremeData(): Promise<void> {
  const { key } = readDirectory("b");
  const { chainId } = api();
  const [member, to] = [key.publicKey, api().status().node.key];
  const decision = { key: FOLLOWER, name: UNPRINTABLE, at: MAX, admitted: true };
  const list = {
    producer: member,
    decisions: [{ ...decision, signature: key.sign(hashFollowerDecision(chainId, decision)) }],
  };
  const seen = await dial((link) => link.send(gateFrameMessage.encode({ list, admits: true, asks: false })));
  await seen.first("up");

  const report = {
    at: Date.now(),
    name: "",
    version: "",
    understands: { rules: 0, application: MAX },
    notVotingBecause: "",
    height: MAX,
    snapshot: { height: MAX, time: MAX },
    disk: { freeBytes: MAX, totalBytes: 0 },
    clockAheadMs: -MAX,
    application: { version: 0, code: FOLLOWER, installed: [] },
    problems: ["", "__proto__", "constructor"],
  };
  const content = utf8(JSON.stringify(report));
  const signature = key.sign(computeSigningDigest("nodeReport", chainId, content));
  links?.send(to, "urgent", [encodeGossip({ kind: "report", signer: member, content, signature }).frame]);

  const keys = Array.from({ length: PRODUCERS_MAX }, (_, index) => index.toString(16).padStart(64, "0"));
  const proposal = {
    base: api().producerSet().config,
    changesBefore: 0,
    producers: keys.map((each) => ({ key: each, name: "\u202e__proto__", address: "\\".repeat(256) })),
    rulesVersion: VERSION_MAX,
    expiresAt: MAX,
  };
  const signed = createSignedProposal(chainId, proposal, { openedAt: MAX, expiresAt: MAX }, key);
  links?.send(to, "urgent", [encodeGossip({ kind: "proposal", signed }).frame]);

  const { block } = api().block("0") as BlockView;
  const genesis = { block, frontier: computeGenesisFrontier(block) };
  const signer = { chainId, key: member, sign: (digest: Uint8Array) => key.sign(digest) };
  const change = { ...proposal, rulesVersion: 0, applicationVersion: MAX, engine: MAX, clauses: UNPRINTABLE };
  const payloads = [encodeProducerChange({ proposal: change, approvals: [] }), utf8(UNPRINTABLE)];
  const nonce = new Uint8Array(16).fill(255);
  const transactions = [1, MAX].flatMap((expiresAt) =>
    payloads.map((payload) => encodeTransaction({ payload, nonce, expiresAt })),
  );
  const nextConfiguration = makeConfiguration(keys, { rules: VERSION_MAX }, "raft", { clauses: UNPRINTABLE });
  const body = {
    transactions: [EMPTY_BYTES, ...transactions],
    nextConfiguration,
    entry: encodeHandoffJustification(EMPTY_BYTES),
  };
  invalid = forgeBlock(signer, genesis, { view: 1 }, body).block;
  claimLongestChain();
  links?.send(to, "chain", [concatBytes(BLOCK_PREFIX, ...encodeBlockParts(invalid))]);

  const signAt = (time: number): Block => forgeBlock(signer, genesis, { view: VIEW_MAX, height: MAX, time }).block;
  const evidence = PEER_MESSAGES.evidence.encode(encodeBlockEvidence(signAt(0), signAt(MAX)));
  links?.send(to, "urgent", encodeEnvelope({ source: member, destinations: [to], ttl: 1, broadcast: false }, evidence));
  await vi.waitUntil(
    () =>
      api()
        .nodes()
        .nodes.some(({ snapshot }) => snapshot?.time === MAX),
    WAIT,
  );
}

function countHeld(): number[] {
  return [api().admissions(), api().proposals(), api().evidence(), api().forks().children].map(({ length }) => length);
}

async function readEverything(): Promise<void> {
  for (const path of ["metrics", "v1/network", "v1/followers", "v1/hour", "v1/forks/lost"])
    expect.soft((await fetchAsOwner(`${url}/${path}`)).status, path).toBe(200);
  for (const command of ["status", "peers", "routes", "producers"]) await cairn(`${command} --url ${url}`);
  expect.soft(await cairn(`status --all --url ${url}`, [0, 1])).toContain("DISK FREE");
  await cairn("followers a");
  const commands = ["summary", "blocks", `block ${invalid.id}`, "transactions", "forks", "evidence", "verify"];
  for (const where of ["a", url]) for (const command of commands) await cairn(`inspect ${where} ${command}`);
}

beforeAll(async () => {
  for (const name of MEMBERS)
    await cairn(`member ${name} --name ${name} --address ${address(name)} --listen ${address(name)}`);
  await cairn(`found ${MEMBERS.map((name) => `${name}/${name}.member.json`).join(" ")} --name members`);
  for (const name of MEMBERS) await cairn(`join ${name} genesis.json --yes`);
  cpSync(join(root, "d"), join(root, "copy"), { recursive: true });
  await start("a");
});
afterEach(() => links?.stop());
afterAll(() => Promise.all(NAMES.map(stop)));

/** Routes and commands show a member's extreme data, and the node starts again with it. */
async function showExtremeData(): Promise<void> {
  await sendExtremeData();
  await expect.poll(countHeld).toEqual([1, 1, 1, 1]);
  // The node holds the block in memory before chain.db has it.
  await vi.waitFor(() => cairn(`inspect a block ${invalid.id}`), WAIT);
  await readEverything();
  await links?.stop();
  await stop("a");
  await cairn(`inspect a tx ${Buffer.from(computeTransactionId(EMPTY_BYTES)).toString("hex")}`);
  await start("a");
  expect(countHeld()).toEqual([1, 1, 1, 1]);
}

/** The other members commit, and the member's invalid block can be read as a lost one. */
async function commitWithoutMember(): Promise<void> {
  const statuses = new Set<string | undefined>();
  api().onIrreversible(() => void statuses.add((api().block(invalid.id) as BlockView | undefined)?.status));
  for (const name of ["c", "d"] as const) await start(name);
  await cairn(`kv put key value --url ${url}`);
  await expect.poll(() => api().lostBlock(invalid.id)).toBeDefined();
  expect([...statuses]).toEqual([undefined]);
  await readEverything();
  await cairn(`inspect ${url} export`);
  expect([...failures]).toEqual([]);
}

/** A producer keeps the member's follower, although its name is not printable. */
async function keepUnprintableFollower(): Promise<void> {
  await cairn("followers keep a b --yes");
  expect(readFollowerDecisions(join(root, "a"))).toMatchObject({ value: [{ key: FOLLOWER, admitted: true }] });
}

/** A node goes on when one producer says that its key is used twice, and a copy stops when two say so. */
async function claimDuplicateKey(): Promise<void> {
  await dial((link) => link.close("duplicateIdentity", "was it copied?"));
  await vi.waitUntil(
    () =>
      api()
        .refusedLinks()
        .some(({ reason }) => reason === "duplicateIdentity"),
    WAIT,
  );
  await vi.waitUntil(() => api("d").peers().length === 2, WAIT);
  await start("copy");
  await expect.poll(() => failures.get("copy")).toContain("another node is running with the key");
  expect([...failures.keys()]).toEqual(["copy"]);
  await links?.stop();
}

/** A node with a link to only one honest producer stays ready when the member claims the longest chain. */
async function stayReadyDespiteClaim(): Promise<void> {
  api().setPeerOff(api("d").status().node.key, true);
  const seen = await dial((link) => link.send(gateFrameMessage.encode({ admits: true, asks: false })));
  await seen.first("up");
  claimLongestChain();
  await expect
    .poll(() =>
      api()
        .peers()
        .map(({ height }) => height === MAX),
    )
    .toEqual([false, true]);
  await expect
    .poll(() => [api().status().sync.state, api().notReadyBecause(), api().staleBecause()])
    .toEqual(["synced", undefined, undefined]);
}

test("Nodes go on and stay readable in spite of a member's extreme data and false claims", async () => {
  await showExtremeData();
  await commitWithoutMember();
  await keepUnprintableFollower();
  await claimDuplicateKey();
  await stayReadyDespiteClaim();
}, 600_000);
