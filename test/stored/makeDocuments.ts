/**
 * Lets a release from 0.5.0 on found a consortium, and kills its nodes during a migration. The chain has private
 * documents, caps and an unfinished job. Beside it are a backup and the state of its audit.
 */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { computeNodePorts } from "../../src/directory/testnetDirectories.ts";
import { Consortium, readKey } from "../../tools/consortium/consortium.ts";
import { startNodesWithDocumentStorage, submitWithAdminApproval } from "../../tools/consortium/documents.ts";
import { NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import { createDocumentClient } from "../soak/everything/documentClient.ts";

/** The first port of these chains. */
export const DOCUMENTS_PORT = 32_000;
/** A smaller collection would migrate in one step. */
export const ARTICLES = 600;
export const LETTER = "Only for node0 and node1.";

const timeoutMs = 120_000;

/** The job and the migration are slow, so that neither has ended when the nodes are killed. */
const FIRST_VERSION = `import { accounts, allow } from "cairn-ledger/accounts/v2";
import { application, collection } from "cairn-ledger/application";
import { attachDocument, documents, eraseDocument } from "cairn-ledger/documents/v1";
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
function increment(article, field) {
  for (let i = 0; i < 30_000; i++);
  return { ...article, [field]: (article[field] ?? 0) + 1 };
}
export default application("stock", { articles: collection() })
  .use(accounts())
  .use(documents())
  .operation("attach", any, allow(), ({ document }, state, { caller }) => {
    attachDocument(state, document, { by: caller.organisation, about: document.about, to: document.to });
  })
  .operation("erase", any, allow(), ({ id }, state, { caller }) => eraseDocument(state, id, { by: caller.organisation }))
  .operation("fill", any, allow(), (_, { articles }) => {
    for (let number = 0; number < ${ARTICLES}; number++) articles.set(number, { number });
  })
  .operation("ping", any, allow(), () => undefined)
  .job("count", any, {
    over: (_, { articles }) => articles,
    each: ([number, article], { articles }) => articles.set(number, increment(article, "counts")),
  })
  .operation("startCount", any, allow(), (_, { count }) => count.start("all", {}))
  .query("countProgress", any, (_, { count }) => count.get("all") ?? null)
  .query("list", any, (_, { articles }) => [...articles.values()])`;
/** The second version nests so many calls while it loads that it needs format 3 of packed files. */
const SECOND_VERSION = `const nest = (depth) => (depth > 0 ? nest(depth - 1) + 1 : 0);
if (nest(2000) !== 2000) throw new Error("unreachable");
${FIRST_VERSION}
  .nextVersion({ articles: collection() }, { articles: (article) => increment(article, "conversions") }, {
    checked: ["fill", "count", "list"],
  })`;

/** The ids of the stored chain's two documents. */
export interface DocumentIds {
  readonly kept: string;
  readonly erased: string;
}

/** Returns the processes of the four producers whose folders are in `dir`. */
export function openConsortium(dir: string): Consortium {
  const nodes = [0, 1, 2, 3].map((index) => {
    const [name, { peers, http }] = [`node${index}`, computeNodePorts(DOCUMENTS_PORT, index)];
    const home = join(dir, name, "node");
    const key = readKey(join(home, "node.key")).publicKey;
    const [address, url] = [`127.0.0.1:${peers}`, `http://127.0.0.1:${http}`];
    return new NodeProcess({ name, role: "producer", dir: home, key, address, url });
  });
  return new Consortium(nodes);
}

/** Writes the chain into `dir`. Its nodes run the build of this checkout, so that must be the release. */
export async function makeDocuments(checkout: string, dir: string): Promise<void> {
  const command = join(checkout, "bin", "cairn.js");
  assert.equal(command, join(import.meta.dirname, "..", "..", "bin", "cairn.js"), "run make.ts of that checkout");
  const cairn = (line: string) => runProgram(process.execPath, [command, ...line.split(" ")], { cwd: dir });
  const decide = async (change: string, beforeLastApproval?: () => Promise<void>): Promise<void> => {
    const sign = (name: string): string => `${name}/node --key ${name}/governance.key --yes`;
    const id = /producers approve (\w+)/.exec(await cairn(`producers propose ${sign("node0")} ${change}`))?.[1];
    await cairn(`producers approve ${id} ${sign("node1")}`);
    await beforeLastApproval?.();
    await cairn(`producers approve ${id} ${sign("node2")}`);
  };

  const shape = { producers: 4, followers: 0, basePort: DOCUMENTS_PORT };
  const consortium = await Consortium.bootstrap({ ...shape, dir, source: FIRST_VERSION });
  const [sender] = consortium.nodes as [NodeProcess];
  writeFileSync(join(dir, "application.ts"), SECOND_VERSION);
  await cairn("pack application.ts --out second.cairn");
  try {
    await startNodesWithDocumentStorage(consortium, () => ["--set", "storage.snapshotSeconds=2"]);
    const attach = async (about: string): Promise<string> => {
      const documents = createDocumentClient(sender);
      const document = await documents.attach(Buffer.from(LETTER), { about, to: ["node1"] });
      await submitWithAdminApproval(sender, { attach: { document } });
      await documents.waitForCopy(document, { timeoutMs });
      return document.id;
    };
    const ids: DocumentIds = { kept: await attach("kept"), erased: await attach("erased") };
    writeFileSync(join(dir, "documents.json"), JSON.stringify(ids));
    await submitWithAdminApproval(sender, { erase: { id: ids.erased } });
    await decide("--cap-rate node0=500M --cap-bytes node3=200M");
    await submitWithAdminApproval(sender, { fill: {} });
    const { height } = (await sender.fetchStatus()).irreversible;
    // An idle chain makes no snapshot.
    await poll("a signed snapshot", timeoutMs, async () => {
      await submitWithAdminApproval(sender, { ping: {} });
      await sleep(1_000);
      return ((await sender.fetchStatus()).snapshot?.height ?? 0) >= height || undefined;
    });
    await cairn("backup create node0/node backup");
    await cairn("backup verify backup --genesis genesis.json --audit audit");

    await decide("--application second.cairn", () => submitWithAdminApproval(sender, { startCount: {} }));
    await poll("the migration", timeoutMs, async () => (await sender.fetchStatus()).migration);
  } finally {
    await consortium.stopAll("SIGKILL");
  }
  for (const name of ["node_modules", ...consortium.nodes.map(({ node }) => `${node.name}/node.log`)])
    rmSync(join(dir, name), { recursive: true });
}
