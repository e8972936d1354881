/** A refused link is told wherever people look: in the status, in the list of peers, and by `cairn doctor`. */
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { listRefusedLinkProblems } from "../../../src/node/health/health.ts";
import { REFUSAL_TTL_MS, ConnectFailureLog, REFUSALS_MAX } from "../../../net/link/connectFailureLog.ts";
import type { Refusal } from "../../../net/link/types.ts";
import { collectConfigSources } from "../../../src/cli/setup/config.ts";
import { diagnoseNode } from "../../../src/diagnosis/diagnose.ts";
import type { Finding } from "../../../src/diagnosis/finding.ts";
import { writeNodeDirectory, readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { parseGenesis } from "../../../src/directory/genesisFile.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { describeRefusedLink, toRefusedLink } from "../../../src/node/health/refusedLinkAdvice.ts";
import { PROTOCOL_VERSION } from "../../../src/node/version.ts";
import { startNode as startLinks, stopAll } from "../../net/link/nodes.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const stops: (() => Promise<void>)[] = [];
afterAll(async () => {
  for (const stop of stops.reverse()) await stop();
});

const founder = generateNodeKey();
const address = await reserveAddress();

/** Makes a node of the chain that began at `time`, whose genesis expects the key `expected` at the founder's address. */
async function make(name: string, { time = 1_767_225_600_000, expected = founder.publicKey } = {}): Promise<string> {
  const producers = [{ name: "founder", key: expected, address }];
  const genesis = parseGenesis({
    name: "test",
    time,
    engine: "raft",
    // A peer of release 0.5.0 is refused although it has these rules.
    rules: 4,
    producers,
    application: { name: "kv" },
  });
  if (!genesis.ok) throw new Error(genesis.error.message);
  const isFounder = name === "founder";
  const settings = {
    "p2p.listen": isFounder ? address : await reserveAddress(),
    "http.listen": await reserveAddress(),
    "http.token": "a-secret-of-this-test",
    "http.readWithoutToken": false,
  };
  const key = isFounder ? founder : generateNodeKey();
  expect(writeNodeDirectory(join(root, name), { genesis: genesis.value, key, settings }).ok).toBe(true);
  return join(root, name);
}

async function run(dir: string) {
  const read = readNodeDirectory(dir, {});
  if (!read.ok) throw new Error(read.error.messages.join());
  const node = await startNode({ ...read.value, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const http = await startHttp(node.api, { ...read.value.config.http, log: SILENT });
  stops.push(
    () => node.stop(),
    () => http.close(),
  );
  return node.api;
}

async function examined(dir: string, ...checks: readonly string[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  for await (const finding of diagnoseNode(dir, {})) if (checks.includes(finding.check)) findings.push(finding);
  return findings;
}

const producer = await run(await make("founder"));

test("The doctor of a stopped node makes the handshake, and finds another chain or another key", async () => {
  expect(await examined(await make("right"), "links", "other nodes")).toMatchObject([{ severity: "ok" }]);
  expect(await examined(await make("late", { time: 1 }), "links", "other nodes")).toMatchObject([
    { severity: "critical", message: expect.stringContaining("chains differ") },
    { severity: "warning", message: expect.stringContaining("(wrongChain)") },
  ]);
  expect(await examined(await make("misled", { expected: generateNodeKey().publicKey }), "links")).toMatchObject([
    { severity: "critical", message: expect.stringContaining("(otherKey)") },
    { severity: "critical", message: expect.stringContaining("(wrongChain)") },
  ]);
});

test("A node of another chain says so first, its doctor says all that it says, and the refusing node stays healthy", async () => {
  const dir = await make("stranger", { time: 2 });
  const stranger = await run(dir);
  await vi.waitUntil(() => stranger.status().health?.code === "LOCKED_OUT", 60_000);
  const { health, problems } = stranger.status();
  expect(health).toMatchObject({ state: "failing", action: expect.stringContaining("genesis.json") });
  expect(JSON.stringify(problems)).not.toContain("repair the network");
  expect(stranger.refusedLinks()).toMatchObject([{ name: "founder", reason: "wrongChain", wanted: true }]);
  const withoutMachine = <T extends { readonly message: string }>(all: readonly T[]) =>
    all.filter(({ message }) => !/^the (?:disk|machine)/.test(message));
  expect(withoutMachine(await examined(dir, "status"))).toMatchObject(
    withoutMachine(problems).map(({ severity, action }) => ({ severity, action })),
  );
  await vi.waitUntil(() => producer.status().problems?.some(({ code }) => code === "STRANGER_REFUSED"), 60_000);
  // The token on an open chain is a problem of its own.
  const others = withoutMachine(producer.status().problems ?? []).filter(({ code }) => code !== "PEER_PORT_OPEN");
  expect(others).toMatchObject([{ severity: "notice" }]);
});

test("A peer of 0.5.0 is refused and told how to upgrade, although it has the rules in force, and one of 0.8.0 is not", async () => {
  stops.push(stopAll);
  const peerWith = (seed: number, name: string, features: readonly string[]) => {
    const init = { versionMajor: PROTOCOL_VERSION.major, chainId: producer.status().chainId, name, features };
    return startLinks({ seed, init });
  };
  const old = await peerWith(1, "old", ["rules/7", "application/9", "reports/1"]);
  const previous = await peerWith(2, "previous", ["rules/8", "application/9"]);
  for (const { links } of [old, previous]) links.setDialTarget(address);
  const detail = expect.stringMatching(/^"old" runs a release before 0\.8\.0.*upgrade "old".*upgrade\.md\)$/);
  const refusal = { reason: "wrongVersion", detail };
  await expect.poll(() => old.links.listConnectFailures()).toMatchObject([{ ...refusal, by: "peer" }]);
  expect(producer.refusedLinks().find(({ name }) => name === "old")).toMatchObject({ ...refusal, by: "us" });
  await vi.waitUntil(() => previous.links.listPeers().length === 1, 60_000);

  const dir = await make("examined");
  const findings: Finding[] = [];
  for await (const finding of diagnoseNode(dir, collectConfigSources({ set: [`p2p.peers=${old.address}`] })))
    findings.push(finding);
  expect(findings.map(({ message }) => message).join()).toContain('"old" runs a release before 0.8.0');
});

const REFUSAL: Omit<Refusal, "at"> = {
  key: "a",
  name: undefined,
  address: "/ip4/10.0.0.1/tcp/1",
  direction: "outbound",
  isConfigured: true,
  reason: "wrongChain",
  detail: "",
  by: "peer",
};

test("Strangers displace no refusal of a configured address, and a link or time ends a refusal", () => {
  let now = 0;
  const refusals = new ConnectFailureLog(() => now);
  refusals.add(REFUSAL);
  for (let i = 0; i < 1_000; i++) refusals.add({ ...REFUSAL, key: String(i), isConfigured: false });
  expect(refusals.list()).toHaveLength(1 + REFUSALS_MAX);
  expect(refusals.list()[0]).toMatchObject(REFUSAL);
  refusals.onLinkUp("a", undefined);
  expect(refusals.list()).toHaveLength(REFUSALS_MAX);
  now = REFUSAL_TTL_MS;
  expect(refusals.list()).toEqual([]);
});

test("A redial with the expected key does not hide why the node with the other key refuses", () => {
  const refusals = new ConnectFailureLog(() => 0);
  const add = (key: string, reason: Refusal["reason"]): string[] => {
    refusals.add({ ...REFUSAL, key, reason });
    return refusals.list().map((each) => each.reason);
  };
  add("expected", "unreachable");
  expect(add("expected", "otherKey")).toEqual(["otherKey"]);
  expect(add("other", "wrongChain")).toEqual(["wrongChain", "otherKey"]);
  expect(add("expected", "otherKey")).toEqual(["wrongChain", "otherKey"]);
  expect(add("expected", "unreachable")).toEqual(["unreachable"]);
  add("expected", "otherKey");
  add("other", "notAdmitted");
  refusals.onLinkUp("other", REFUSAL.address);
  expect(refusals.list()).toEqual([]);
});

test("The words of a peer are cut short, and cannot command a terminal", () => {
  const refusal = { ...REFUSAL, at: 0, name: "a\x1b[8m", detail: "\u202e\n".repeat(5_000) };
  expect(describeRefusedLink(toRefusedLink(refusal, () => undefined, { key: "", name: "" }))).toMatch(
    /^\P{C}{400,500}$/u,
  );
});

test("A host that the proxy forbids is a problem only if nothing else explains the lack of links", () => {
  const listCauses = (hasNoLink: boolean, ...reasons: string[]) => {
    const refused = reasons.map((reason) => ({ reason, wanted: true, lasts: reason === "proxyDown", by: "network" }));
    return [...listRefusedLinkProblems(refused, hasNoLink)].map(({ facts }) => facts["reason"]);
  };
  expect(listCauses(true, "proxyDenied")).toEqual(["proxyDenied"]);
  expect(listCauses(false, "proxyDenied")).toEqual([]);
  expect(listCauses(true, "proxyDenied", "proxyDown")).toEqual(["proxyDown"]);
});
