/** `cairn producers approve` and `propose`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { decodeTransaction } from "../../chain/block/transaction.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { Failure } from "../../src/system/failure.ts";
import { EXIT, toFailure } from "../../src/cli/error.ts";
import { producersApproveCommand } from "../../src/cli/producers/approve.ts";
import { writeNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { readGenesisFile } from "../../src/directory/genesisFile.ts";
import { nodeKeyFromSeed } from "../../src/directory/keys.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { parseProposal, formatProposalFile } from "../../src/governance/proposalFile.ts";
import { describeMissingVoteRecords } from "../../src/governance/producerReadiness.ts";
import { startHttp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { FakeNode, NOW, PRODUCER, testGenesis } from "../http/fakeNode.ts";

const root = scratchDirectory();
const file = join(root, "proposal.json");
let keys: readonly string[];
let unsigned: string;

function network(name: string): readonly { readonly dir: string; readonly key: string }[] {
  const plan = {
    name,
    rules: RULES_VERSION,
    engine: "raft",
    producers: 2,
    followers: 0,
    basePort: 20_000,
    hosts: ["127.0.0.1"],
    time: 1,
  } as const;
  const made = createNetwork(join(root, name), plan);
  if (!made.ok) throw new Error(made.error.messages.join());
  return made.value;
}

beforeAll(() => {
  keys = network("one").map(({ key }) => key);
  network("other");
  const genesis = readGenesisFile(join(root, "one/node0/genesis.json"));
  if (!genesis.ok) throw new Error(genesis.error.message);
  const producers = [{ key: keys[0] ?? "", name: "node0", address: "127.0.0.1:20000" }];
  const proposal = { base: "ab".repeat(32), changesBefore: 0, producers };
  unsigned = formatProposalFile({ chainId: genesis.value.chainId, proposal, approvals: [] });
});
beforeEach(() => {
  writeFileSync(file, unsigned);
  vi.spyOn(process.stdout, "write").mockReturnValue(true);
});
afterAll(() => {
  vi.restoreAllMocks();
});

const approversIn = (path: string): string[] => {
  const parsed = parseProposal(readFileSync(path, "utf8"));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value.approvals.map(({ producer }) => producer);
};

async function failure(run: () => Promise<unknown>): Promise<Failure> {
  try {
    await run();
  } catch (error) {
    const told = toFailure(error);
    if (told instanceof Failure) return told;
    throw error;
  }
  throw new Error("it did not fail");
}

test("approve adds a signature to the file or to a copy, and signing twice counts once", async () => {
  for (const node of ["node0", "node1", "node0"])
    expect(await producersApproveCommand(file, join(root, "one", node), { yes: true })).toBe(EXIT.ok);
  expect(approversIn(file).toSorted()).toEqual(keys.toSorted());
  writeFileSync(file, unsigned);
  const out = join(root, "signed.json");
  expect(await producersApproveCommand(file, join(root, "one/node1"), { out, yes: true })).toBe(EXIT.ok);
  expect([readFileSync(file, "utf8"), approversIn(out)]).toEqual([unsigned, [keys[1]]]);
});

test("approve refuses keys of another chain, damaged proposals and missing files, and writes nothing", async () => {
  const other = await failure(() => producersApproveCommand(file, join(root, "other/node0"), {}));
  expect([other.kind, other.message]).toEqual(["invalid", expect.stringContaining("the proposal is for chain")]);
  writeFileSync(file, unsigned.replace('"changesBefore"', '"changes"'));
  expect((await failure(() => producersApproveCommand(file, join(root, "one/node0"), {}))).message).toContain(
    "changesBefore",
  );
  const missing = await failure(() => producersApproveCommand(join(root, "none.json"), join(root, "one/node0"), {}));
  expect([missing.kind, missing.message]).toEqual(["unavailable", expect.stringContaining("does not exist")]);
  expect((await failure(() => producersApproveCommand(file, root, {}))).kind).toBe("unavailable");
});

test.each([false, true])(
  "propose sets the expiry by the clock of the nodes (signed transaction: %s)",
  async (signed) => {
    const genesis = testGenesis({ limits: { signaturesRequired: signed } });
    const node = new FakeNode(genesis); // its clock shows NOW, a long time ago
    node.answer = (id) => ({ status: "invalid", id, code: "REFUSED", detail: "by the test" });
    const server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT });
    const dir = join(root, `producer-${signed}`);
    const key = nodeKeyFromSeed(new Uint8Array(32).fill(7));
    expect(writeNodeDirectory(dir, { genesis, key, settings: {} }).ok).toBe(true);
    const replace = `node0=${nodeKeyFromSeed(new Uint8Array(32).fill(8)).publicKey}`;
    const flags = ["--replace", replace, "--force", "--url", server.url];
    const { status, err } = await answerOf(["producers", "propose", dir, ...flags], root);
    await server.close();
    expect([status, err]).toEqual([EXIT.no, expect.stringContaining("the change was not made")]);
    const decoded = decodeTransaction(node.submissions[0]?.transactions[0] as Uint8Array);
    const { expiresAt, author } = (decoded as Extract<typeof decoded, { ok: true }>).value;
    expect([expiresAt - NOW, author]).toEqual([expect.closeTo(30_000, -4), signed ? PRODUCER : undefined]);
  },
);

test("propose names the nodes that stop while it waits, and continues when they are back", async () => {
  const node = new FakeNode();
  for (let height = 1; height < 9; height++) node.add();
  const port = await reservePorts(1);
  let server = await startHttp(node, { host: "127.0.0.1", port, log: SILENT });
  const { url } = server;
  const restart = async (): Promise<void> => {
    await server.close();
    await expect.poll(() => vi.mocked(process.stderr).write.mock.calls.join()).toContain("does not answer");
    node.finalize();
    const set = node.producerSet();
    node.producerSet = () => ({ ...set, activeFrom: 7 });
    server = await startHttp(node, { host: "127.0.0.1", port, log: SILENT });
  };
  const committed = node.answer;
  let restarted: Promise<void> | undefined;
  node.answer = (id, index) => {
    // The node stops once the command has its outcome and asks whether the change is in force.
    const set = node.producerSet();
    node.producerSet = () => {
      restarted ??= nextTurn().then(restart);
      return set;
    };
    return committed(id, index);
  };
  const dir = join(root, "restarted");
  const key = nodeKeyFromSeed(new Uint8Array(32).fill(7));
  expect(writeNodeDirectory(dir, { genesis: node.genesis, key, settings: {} }).ok).toBe(true);
  const replace = `node0=${nodeKeyFromSeed(new Uint8Array(32).fill(8)).publicKey}`;
  const { status, out, err } = await answerOf(
    ["producers", "propose", dir, "--replace", replace, "--force", "--url", url],
    root,
  );
  await restarted;
  await server.close();
  expect([status, out]).toEqual([EXIT.ok, expect.stringContaining("new set active from block 7")]);
  expect(err).toContain(`waiting: ${url} does not answer: nothing listens there; the command continues as soon as`);
  expect(err).toContain(`${url} answers\n`);
});

test("show names the newcomers for which a change waits, and propose --cancel-waiting needs such a change", async () => {
  const genesis = testGenesis();
  const node = new FakeNode(genesis);
  const server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT });
  const dir = join(root, "withdrawing");
  const key = nodeKeyFromSeed(new Uint8Array(32).fill(7));
  expect(writeNodeDirectory(dir, { genesis, key, settings: {} }).ok).toBe(true);
  const refused = await answerOf(["producers", "propose", dir, "--cancel-waiting", "--url", server.url], root);
  const newcomer = { key: "d".repeat(64), name: "node7", address: "" };
  const coming = { versions: { rules: 5, application: 1 }, engine: "raft", force: false };
  const set = { ...node.producerSet(), waiting: { ...coming, producers: [newcomer], awaited: [newcomer.key] } };
  Object.assign(node, { producerSet: () => set });
  const shown = await answerOf(["producers", "show", "--url", server.url], root);
  await server.close();
  expect([refused.status, refused.err]).toEqual([EXIT.no, expect.stringContaining("no change waits")]);
  expect(shown.out).toMatch(/awaited +joins[^]*change +waits until node7 has caught up and can vote/);
});

test("The checks of a proposal report a new producer that has no vote record", () => {
  const set = ["a", "b", "c"].map((name) => ({ key: name.repeat(64), name, address: "" }));
  const problems = new Map([
    ["a".repeat(64), ["DISK_SLOW"]],
    ["b".repeat(64), ["NO_VOTE_RECORD"]],
  ]);
  expect(describeMissingVoteRecords(set, problems)).toEqual([
    "b (bbbbbbbbbbbb) has no vote record, and could not vote",
  ]);
});
