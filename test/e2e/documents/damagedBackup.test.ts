/**
 * If a check says ok, the restore works. The backup is that of a holder on a private BFT chain, with two versions of
 * isolated code, a snapshot, an erased and a kept document, and an upload that a waiting request names.
 */
import { randomBytes } from "node:crypto";
import { cpSync, globSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { beforeAll, expect, test } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { Consortium, readAdminKey } from "../../../tools/consortium/consortium.ts";
import { startNodesWithDocumentStorage, submitWithAdminApproval } from "../../../tools/consortium/documents.ts";
import { type NodeProcess, poll } from "../../../tools/network/processes.ts";
import { answerOfBuilt, runBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { createDocumentClient } from "../../soak/everything/documentClient.ts";
import { runQueued } from "../queuedCommands.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const SOURCE = `import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application } from "cairn-ledger/application";
import { attachDocument, documents, eraseDocument } from "cairn-ledger/documents/v1";
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
const attach = ({ document }, state) => attachDocument(state, document, document);
export default application("papers", {})
  .use(accounts())
  .use(documents())
  .operation("attach", any, allow(), attach)
  .operation("ask", any, approvedBy({ role: "admin", count: 2 }), attach)
  .operation("erase", any, allow(), ({ id }, state) => eraseDocument(state, id, { by: "node0" }))
  .operation("ping", any, allow(), () => undefined)`;
const HOLDER = "node0/node";
const timeoutMs = 120_000;

const root = scratchDirectory();
const at = (...names: string[]): string => join(root, ...names);
const cairn = (line: string) => answerOfBuilt(line.split(" "), root);
const run = (line: string) => runBuilt(line.split(" "), root);
const remove = (path: string): void => rmSync(path, { recursive: true, force: true });
const isFile = (path: string): boolean => statSync(path).isFile();

async function fillChain(holder: NodeProcess): Promise<void> {
  const upload = (bytes: number) => createDocumentClient(holder).attach(randomBytes(bytes), { about: "paper" });
  const erased = await upload(10);
  for (const document of [erased, await upload(1_100_000)])
    await submitWithAdminApproval(holder, { attach: { document } });
  const sign = (name: string): string => `${name}/node --key ${name}/governance.key --yes`;
  const id = /producers approve (\w+)/.exec(
    await run(`producers propose ${sign("node0")} --application second.cairn`),
  )?.[1];
  await run(`producers approve ${id} ${sign("node1")}`);
  await poll(
    "the upgrade",
    timeoutMs,
    async () =>
      (await (await fetchAsOwner(`${holder.url}/v1/producers`)).json()).versions.application === 2 || undefined,
    250,
  );

  const { submit } = new CairnClient(holder.url).for("papers", { signer: readAdminKey(holder.node.dir) });
  await submit.ask({ document: await upload(10) });
  const { result } = await submit.ask({ document: await upload(10) });
  await run(`backup create ${holder.url} backup --genesis genesis.json`);
  await submitWithAdminApproval(holder, { approve: { request: result.request } }, "bob.key");
  await submitWithAdminApproval(holder, { erase: { id: erased.id } });
  const { height } = (await holder.fetchStatus()).irreversible;
  // An idle chain makes no snapshot.
  await poll(
    "a signed snapshot",
    timeoutMs,
    async () => {
      await submitWithAdminApproval(holder, { ping: {} });
      const { snapshot, documents } = await holder.fetchStatus();
      return ((snapshot?.height ?? 0) > height && documents?.current) || undefined;
    },
    500,
  );
}

beforeAll(async () => {
  const shape = { producers: 2, followers: 0, basePort: await reservePorts() };
  const consortium = await Consortium.bootstrap({ ...shape, dir: root, source: SOURCE, run: runQueued });
  writeFileSync(at("application.ts"), `${SOURCE}.nextVersion({})`);
  await run("pack application.ts --out second.cairn");
  try {
    await startNodesWithDocumentStorage(consortium, () => ["--set", "storage.snapshotSeconds=2"]);
    await fillChain(consortium.nodes[0]!);
    await consortium.nodes[0]!.stop("SIGTERM");
  } finally {
    await consortium.stopAll("SIGKILL");
  }
  await run(`backup create ${HOLDER} backup --genesis genesis.json`);
  await run("backup verify backup --audit audit");
  cpSync(at("genesis.json"), at("safe", "genesis.json"));
}, 600_000);

/** Returns hashes of a node's blocks, state, receipts, code and documents. */
function describeNode(dir: string): Record<string, string> {
  const hashRows = (file: string, sql: string): string => {
    const database = new Database(at(dir, file), { readonly: true });
    const rows = database.prepare(`SELECT ${sql} ORDER BY 1`).all();
    database.close();
    return sha256Hex(Buffer.from(JSON.stringify(rows)));
  };
  const names = globSync(["code/*.cairn", "documents/{held,uploads,organisations}/**"], { cwd: at(dir) });
  return {
    blocks: hashRows("chain.db", "b.height, header, body FROM chain JOIN blocks b ON b.number = block"),
    state: hashRows("state.db", "key, ifnull(content, value) FROM state LEFT JOIN long_values ON id = value"),
    receipts: hashRows("state.db", "* FROM receipts WHERE length(receipts) > 0"),
    ...Object.fromEntries(
      names.filter((name) => isFile(at(dir, name))).map((name) => [name, sha256Hex(readFileSync(at(dir, name)))]),
    ),
  };
}

function copyBackup(): void {
  remove(at("copy"));
  cpSync(at("backup"), at("copy"), { recursive: true });
}

/** The checks find code beside their genesis. The restore does not, as after the loss of the machine. */
async function expectWholeRestore(label: string): Promise<void> {
  remove(at("restored"));
  const { status, err } = await cairn("backup restore copy restored --genesis safe/genesis.json");
  expect.soft(status === 0 ? describeNode("restored") : err, label).toEqual(describeNode(HOLDER));
}

test("The intact backup passes, and restores the holder with its waiting upload", async () => {
  copyBackup();
  expect(JSON.parse(readFileSync(at("genesis.json"), "utf8"))).toMatchObject({ engine: "bft", private: true });
  expect(globSync("copy/documents/waiting/held/*/*/*", { cwd: root })).toHaveLength(2);
  expect((await cairn("backup verify copy")).out).toMatch(/ok: everything checked is right\n$/);
  await expectWholeRestore("intact");
});

const DAMAGES: Record<string, (path: string, other: string) => void> = {
  deleted: remove,
  cut: (path) => truncateSync(path, statSync(path).size >> 1),
  changed: (path) =>
    writeFileSync(
      path,
      readFileSync(path).map((byte, index, { length }) => (index === length >> 1 ? byte ^ 1 : byte)),
    ),
  swapped(path, other) {
    const bytes = readFileSync(path);
    cpSync(other, path);
    writeFileSync(other, bytes);
  },
};

test.each(Object.keys(DAMAGES))(
  "If any file is %s, the check fails or the restored node equals the original",
  async (damage) => {
    const all = globSync("**/*", { cwd: at("backup") }).sort();
    const names = all.filter(
      (name) => isFile(at("backup", name)) || (damage === "deleted" && name.split("/").length <= 2),
    );
    for (const [index, name] of names.entries()) {
      // An empty file has nothing to cut or change.
      if ((damage === "cut" || damage === "changed") && statSync(at("backup", name)).size === 0) continue;
      copyBackup();
      DAMAGES[damage]!(at("copy", name), at("copy", names.at(index - 1)!));
      // The nightly form reads least, so it is tried except where it may leave something out: inside old parts.
      const audit = damage === "changed" && name.endsWith(".pages") ? "" : " --audit audit";
      const { status, err } = await cairn(`backup verify copy --genesis genesis.json${audit}`);
      if (status === 0) await expectWholeRestore(`${name} is ${damage}`);
      else expect.soft(status, err).toBeLessThanOrEqual(2);
    }
  },
);

test("The next run repairs lost documents and code without a check", async () => {
  copyBackup();
  for (const name of ["documents/held", "documents/waiting", "code"]) remove(at("copy", name));
  expect(await cairn(`backup create ${HOLDER} copy --genesis genesis.json`)).toMatchObject({ status: 0 });
  await expectWholeRestore("repaired");
});

test.each([
  ["documents/uploads", /lacks the uploads of documents that waiting requests, calls or jobs name \(1\).*\n$/],
  ["documents", /lacks the private documents.*\n$/],
])("The last line says what the backup of a node without %s lacks", async (name, words) => {
  cpSync(at(HOLDER), at("bare"), { recursive: true });
  for (const path of [at("bare", name), at("copy")]) remove(path);
  await cairn("backup create bare copy");
  expect((await cairn("backup verify copy")).out).toMatch(words);
});
