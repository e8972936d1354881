/** One consortium shows where the bytes of a private document are, before and after its erasure. */
// @module-tag release
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { zstdCompressSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { DocumentClient } from "../../../src/client/documents/index.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { computeNodePorts } from "../../../src/directory/testnetDirectories.ts";
import { type Consortium, readKey, withConsortium } from "../../../tools/consortium/consortium.ts";
import {
  getKeyPath,
  ORDERS_WITH_DOCUMENTS,
  startNodesWithDocumentStorage,
  submitWithAdminApproval,
} from "../../../tools/consortium/documents.ts";
import { CAIRN, NodeProcess } from "../../../tools/network/processes.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { makeFolder } from "../../node/documents/fixture.ts";
import { findTraces } from "./traces.ts";

const FLAGS = ["--log-level", "debug", "--set", "storage.snapshotSeconds=5"];
const TOKEN = "a-token-for-the-backup";
const timeoutMs = 120_000;

function connect(member: NodeProcess, url = member.url): DocumentClient {
  const identities = readFileSync(getKeyPath(member, "secret.agekey"), "utf8").trim();
  return new DocumentClient(new CairnClient(url), { signer: readKey(getKeyPath(member, "ann.key")), identities });
}

function awaitHeld(node: NodeProcess, held: number): Promise<void> {
  const read = async () => (await node.fetchStatus()).documents;
  return expect.poll(read, { timeout: timeoutMs, interval: 250 }).toMatchObject({ current: true, held, fetching: 0 });
}

test("The search finds a secret in every encoding, also inside a zstd frame among other bytes", () => {
  const [dir, secret] = [makeFolder(), randomBytes(1_000)];
  const shifted = Buffer.concat([Buffer.alloc(1), secret]);
  const frame = zstdCompressSync(secret.toString("hex"));
  const files = {
    base64: shifted.toString("base64"),
    raw: shifted,
    zstd: Buffer.concat([randomBytes(9), frame, randomBytes(99)]),
  };
  for (const [name, content] of Object.entries({ ...files, other: randomBytes(1_000) }))
    writeFileSync(join(dir, name), content);
  expect(findTraces(dir, { secret })).toEqual({ secret: Object.keys(files) });
});

test(
  "Only the recipients' nodes and backups have a document, and after its erasure no file has it",
  { timeout: 900_000 },
  async () => {
    const basePort = await reservePorts();
    onTestFinished(() => void vi.unstubAllEnvs());
    await withConsortium({ producers: 3, followers: 0, basePort, source: ORDERS_WITH_DOCUMENTS }, (consortium) =>
      followDocument(consortium, basePort),
    );
  },
);

async function followDocument(consortium: Consortium, basePort: number): Promise<void> {
  const [sender, recipient, stranger] = consortium.nodes;
  const dir = join(sender.node.dir, "..", "..");
  const cairn = (line: string) => promisify(execFile)(process.execPath, [CAIRN, ...line.split(" ")], { cwd: dir });
  mkdirSync(join(dir, "tmp"));
  vi.stubEnv("TMPDIR", join(dir, "tmp"));
  await startNodesWithDocumentStorage(consortium, () => FLAGS);

  // One document is erased later. The other is for the recipient alone, so only a backup can restore it.
  const [content, about] = [randomBytes(600_000), randomBytes(16).toString("hex")];
  const document = await connect(sender).attach(content, { about, to: ["node1"] });
  await submitWithAdminApproval(sender, { attach: { document } });
  await connect(sender).waitForCopy(document, { at: ["node1"], timeoutMs });
  const own = await connect(recipient).attachJson("kept", { about: "own" });
  await submitWithAdminApproval(recipient, { attach: { document: own } });
  const { stream } = await connect(recipient).open(document, { timeoutMs });
  expect(content.equals(await new Response(stream).bytes())).toBe(true);
  await expect(connect(stranger).open(document)).rejects.toMatchObject({ code: "NOT_A_RECIPIENT" });
  await expect(connect(stranger, sender.url).open(document)).rejects.toMatchObject({ code: "NOT_A_HOLDER" });

  const locate = (home: string, root = "") => join(home, "documents", "held", document.id.slice(-2), document.id, root);
  const [body, key] = [document.body, document.key].map(({ root }) => readFileSync(locate(sender.node.dir, root)));
  const { salt } = await connect(recipient).prove(document);
  const secrets = { content, body, key, saltText: Buffer.from(salt), salt: Buffer.from(salt, "hex") };
  expect(secrets.salt).toHaveLength(16);
  const expectOnlyAt = (...homes: string[]) =>
    expect(findTraces(dir, secrets)).toEqual({
      content: [],
      salt: [],
      saltText: [],
      body: homes.map((home) => locate(home, document.body.root)),
      key: homes.map((home) => locate(home, document.key.root)),
    });

  // A node that has lost its documents fetches them by itself.
  await sender.stop("SIGKILL");
  rmSync(join(sender.node.dir, "documents"), { recursive: true });
  await sender.start([...FLAGS, "--set", `http.token=${TOKEN}`]);
  await awaitHeld(sender, 2);

  const backUp = () =>
    Promise.all([
      cairn(`backup create ${sender.url} backup0 --genesis genesis.json --token ${TOKEN}`),
      cairn("backup create node1/node backup1"),
    ]);
  await expect(cairn(`backup create ${sender.url} backup0 --genesis genesis.json`)).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/the blocks are saved.*--token/),
  });
  await backUp();
  await cairn("backup create node2/node backup2");
  await cairn("snapshot create node1/node --out state.snapshot");
  writeFileSync(join(dir, "export"), (await cairn("inspect node1/node export")).stdout);
  expectOnlyAt("backup0", "backup1", "node0/node", "node1/node");
  // The search does see what is public.
  const seen = findTraces(dir, { about: Buffer.from(about) }).about.join("\n");
  for (const place of [/^backup2\/.*pages$/m, /^node2\/node\/chain/m, /^state.snapshot$/m, /^export$/m])
    expect(seen).toMatch(place);

  cpSync(join(dir, "backup1"), join(dir, "older"), { recursive: true });
  await submitWithAdminApproval(recipient, { erase: { id: document.id } });
  await connect(sender).waitForErasure(document, { timeoutMs });
  expectOnlyAt("backup0", "backup1", "older");
  await Promise.all([awaitHeld(sender, 0), awaitHeld(recipient, 2)]);
  for (const { stdout } of await backUp()) expect(stdout).toContain("dropped 1 erased");
  expectOnlyAt("older");

  // An operator copies the documents of the older backup into the node.
  await recipient.stop("SIGTERM");
  cpSync(join(dir, "older", "documents"), join(recipient.node.dir, "documents"), { recursive: true });
  await recipient.start(FLAGS);
  await expect.poll(() => existsSync(locate(recipient.node.dir))).toBe(false);
  await consortium.awaitLeader(timeoutMs);

  // A node from the older backup replaces the recipient's, by the steps that the restore prints.
  const { peers, http } = computeNodePorts(basePort, 3);
  const addresses = `--listen 127.0.0.1:${peers} --http 127.0.0.1:${http} --peer ${stranger.node.address}`;
  const { stderr: steps } = await cairn(`backup restore older restored --genesis genesis.json ${addresses}`);
  rmSync(join(dir, "older"), { recursive: true });
  expect(existsSync(join(dir, locate("restored", document.body.root)))).toBe(true);
  await cairn(/cairn (followers admit .*)/.exec(steps)![1].replace("PRODUCER_DIR", "node2/node"));
  await submitWithAdminApproval(recipient, { setDocumentNodes: JSON.parse(/setDocumentNodes '(.*)'/.exec(steps)![1]) });
  const restored = new NodeProcess({ ...recipient.node, dir: join(dir, "restored"), url: `http://127.0.0.1:${http}` });
  try {
    await restored.start(FLAGS);
    await awaitHeld(restored, 2);
    expect((await cairn(`status --url ${restored.url}`)).stdout).toMatch(/documents +2 files.*for node1; holds all/);
    expect(await connect(recipient, restored.url).openJson(own)).toBe("kept");
    await expect(connect(recipient, restored.url).open(document)).rejects.toMatchObject({ code: "DOCUMENT_ERASED" });
    await expect
      .poll(async () => (await recipient.fetchStatus()).problems.map(({ code }) => code))
      .toContain("DOCUMENTS_NOT_HELD");

    // A member announces a body that it never delivers. Both holders lack it, so it does not hold up a move.
    await submitWithAdminApproval(recipient, {
      setDocumentNodes: { nodes: [recipient.node.key, (await restored.fetchStatus()).node.key] },
    });
    const sent = await connect(stranger).attachJson("never", { about: "never", to: ["node1"] });
    await submitWithAdminApproval(stranger, {
      attach: { document: { ...sent, body: { ...sent.body, root: "0".repeat(64) } } },
    });
    await expect
      .poll(async () => (await cairn(`status --url ${restored.url}`)).stdout, { timeout: timeoutMs, interval: 1_000 })
      .toMatch(/documents +3 files.*; no holder of node1 has 1 of these; holds all others/);
  } finally {
    await restored.stop("SIGKILL");
  }
  await consortium.stopAll();
  expectOnlyAt();
}
