/** Operators of three real nodes change their chain without passing files, and with files where they want to. */
// @module-tag release
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { EXIT } from "../../../src/cli/error.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { createNetwork } from "../../../src/directory/testnetDirectories.ts";
import { readProposal } from "../../../src/governance/proposalFile.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { computeProposalId, createSignedProposal } from "../../../consensus/gossip/signedProposal.ts";
import { writeAtomically } from "../../../src/system/atomicFile.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { backdateRules } from "../../fixtures/nodeDirectories.ts";

const root = scratchDirectory();
const PATIENCE = { timeout: 60_000, interval: 20 };
const nodes: Awaited<ReturnType<typeof start>>[] = [];

async function start(index: number) {
  const dir = join(root, `net/node${index}`);
  const read = readNodeDirectory(dir, {});
  if (!read.ok) throw new Error(read.error.messages.join());
  const { config } = read.value;
  const onFatal = (error: Error): never => {
    throw error;
  };
  const node = await startNode({ ...read.value, dir, log: SILENT, onFatal });
  const http = await startHttp(node.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  return { api: node.api, url: http.url, stop: () => http.close().then(() => node.stop()) };
}

const everywhere = (holds: (api: (typeof nodes)[number]["api"]) => boolean) =>
  vi.waitUntil(() => nodes.every(({ api }) => holds(api)), PATIENCE);
const cairn = (line: string) => answerOf(line.split(" "), root);
const json = async (line: string) => JSON.parse((await cairn(`${line} --json`)).out);
const asked = (index: number): string => `--url ${nodes[index]?.url}`;

beforeAll(async () => {
  const plan = { name: "open", engine: "raft", producers: 3, followers: 0, hosts: ["127.0.0.1"] } as const;
  const limits = { signaturesRequired: true };
  const made = createNetwork(join(root, "net"), { ...plan, basePort: await reservePorts(), time: Date.now(), limits });
  backdateRules(
    made.value.map(({ dir }) => dir),
    1,
  );
  nodes.push(...(await Promise.all([0, 1, 2].map(start))));
  await everywhere((api) => api.status().consensus.quorum?.voting === 3 && api.status().sync.state === "synced");
});
afterAll(() => Promise.all(nodes.map((node) => node.stop())));

/** An upgrade from the first rules survives a restart of all nodes, and its last approval names the version. */
async function upgradeAcrossRestart(): Promise<void> {
  const { proposal: id } = await json("producers propose net/node0 --upgrade");
  await everywhere((api) => api.proposals().length === 1);
  await Promise.all(nodes.splice(0).map((node) => node.stop()));
  nodes.push(...(await Promise.all([0, 1, 2].map(start))));
  expect((await cairn(`status ${asked(2)}`)).out).toMatch(
    /rules version \d+; approved by node0; needs 1 more approval/,
  );
  await everywhere((api) => api.status().consensus.quorum?.voting === 3 && api.status().sync.state === "synced");
  const { status, out } = await cairn(`producers approve ${id.slice(0, 8)} net/node1 --yes`);
  expect(out).toMatch(new RegExp(`version 1 -> ${RULES_VERSION}[^]*version ${RULES_VERSION} of the rules is in force`));
  expect(status).toBe(EXIT.ok);
  await everywhere((api) => api.proposals()[0]?.state === "accepted" && api.producerSet().change === null);
  expect(nodes[2]?.api.blocks(1, 100).reduce((sum, { block }) => sum + block.transactions.count, 0)).toBe(1);
}

/** propose --approve FILE succeeds if the nodes have already made the change in the file. */
async function submitFinishedChange(): Promise<void> {
  expect((await cairn("producers approve proposal.json net/node2 --yes")).status).toBe(EXIT.ok);
  expect(await json(`producers propose --approve proposal.json ${asked(2)}`)).toMatchObject({
    status: "active",
    id: expect.stringMatching(/^[0-9a-f]{64}$/),
    height: expect.any(Number),
    activeFrom: expect.any(Number),
  });
}

/** approve runs the safety checks, and points out that a new key takes an existing producer's name. */
async function refuseUnsafeApproval(): Promise<void> {
  const { publicKey: key } = generateNodeKey();
  writeAtomically(join(root, "new.member.json"), JSON.stringify({ name: "node2", key, address: "127.0.0.1:1" }));
  const { proposal: id } = await json("producers propose net/node0 --replace node2=new.member.json --force");
  const { status, out, err } = await cairn(`producers approve ${id} net/node1 --yes`);
  expect(out).toMatch(new RegExp(`new key +node2 .* another key takes its name: ${key}[^]*forced`));
  expect([status, err]).toEqual([EXIT.no, expect.stringContaining("does not answer at 127.0.0.1:1")]);
  expect(nodes[1]?.api.proposals().at(-1)?.missing).toBe(1);
}

/** A withdrawn proposal can be neither approved by its id nor submitted from its file. */
async function withdrawProposal(): Promise<void> {
  const { proposal: id, dependents } = await json("producers propose net/node0 --remove node1");
  expect(dependents.proposals).toEqual([{ id: nodes[0]?.api.proposals().at(-2)?.id, summary: expect.any(String) }]);
  expect((await cairn(`producers withdraw ${id} net/node0`)).out).toContain("was withdrawn by its proposer");
  await everywhere((api) => api.proposals().at(-1)?.state === "withdrawn");
  const refused = { status: EXIT.no, err: expect.stringContaining("was withdrawn") };
  expect(await cairn(`producers approve ${id} net/node2`)).toMatchObject(refused);
  expect(await cairn("producers propose net/node2 --approve proposal.json")).toMatchObject(refused);
}

/** An approver is told when the signature stays valid for longer than the proposal is open. */
async function warnOfLastingApproval(): Promise<void> {
  const read = readNodeDirectory(join(root, "net/node0"), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  const { chainId, proposal } = readProposal(join(root, "proposal.json"));
  const producers = [{ key: generateNodeKey().publicKey, name: "absent", address: "" }];
  const times = { openedAt: Date.now(), expiresAt: Date.now() + 3_600_000 };
  const signed = createSignedProposal(chainId, { ...proposal, producers, expiresAt: undefined }, times, read.value.key);
  expect(nodes[1]?.api.publishProposal(signed).ok).toBe(true);
  const { out } = await cairn(`producers approve ${computeProposalId(chainId, signed)} net/node1 --yes`);
  expect(out).toMatch(/expires +\S+, but an approval stays valid until the producers change/);
}

/** On a terminal, a proposal is signed only if the user answers yes. */
async function declineOnTerminal(): Promise<void> {
  const { proposal: id } = await json("producers propose net/node0 --remove node2 --expires 1h");
  const before = readFileSync(join(root, "proposal.json"), "utf8");
  const answering = () => Object.assign(new PassThrough().end("n\n"), { isTTY: true });
  const terminal = vi.spyOn(process, "stdin", "get");
  const { isTTY } = process.stderr;
  process.stderr.isTTY = true;
  try {
    for (const proposal of [id, "proposal.json"]) {
      terminal.mockReturnValue(answering());
      expect(await cairn(`producers approve ${proposal} net/node1`)).toMatchObject({
        status: EXIT.no,
        err: expect.stringMatching(/leaves +node2[^]*nothing was signed/),
      });
    }
  } finally {
    terminal.mockRestore();
    process.stderr.isTTY = isTTY;
  }
  expect([readFileSync(join(root, "proposal.json"), "utf8"), nodes[1]?.api.proposals().at(-1)?.missing]).toEqual([
    before,
    1,
  ]);
}

/** An offline key signs a file, whose approval adds to those of the nodes; the history shows the difference. */
async function approveOffline(): Promise<void> {
  mkdirSync(join(root, "safe"));
  for (const file of ["genesis.json", "node.key"])
    copyFileSync(join(root, "net/node1", file), join(root, "safe", file));
  const file = JSON.parse(readFileSync(join(root, "proposal.json"), "utf8"));
  writeAtomically(join(root, "offline.json"), JSON.stringify({ ...file, approvals: [] }));
  const signed = await cairn("producers approve offline.json safe --yes");
  expect([signed.status, signed.err]).toEqual([EXIT.ok, expect.stringContaining("the difference is unknown")]);
  const handedIn = await cairn(`producers propose --approve offline.json ${asked(1)}`);
  expect([handedIn.status, handedIn.out]).toEqual([EXIT.ok, expect.stringContaining("new set active from block")]);
  await everywhere((api) => api.producers().length === 2 && api.status().proposals === undefined);
  expect((await cairn(`producers ${asked(0)}`)).out).toContain("(another key for node2) is void: another change");
  expect((await cairn(`inspect ${nodes[1]?.url}`)).out).toMatch(
    /rules +version 1 -> [^]*leaves +node2 [^]*no failure among 2/,
  );
}

test("Operators open, check, withdraw and approve proposals through their nodes and through files", async () => {
  await upgradeAcrossRestart();
  await submitFinishedChange();
  await refuseUnsafeApproval();
  await withdrawProposal();
  await warnOfLastingApproval();
  await declineOnTerminal();
  await approveOffline();
}, 600_000);
