/** The columns of the table: everything that reads a chain from a node. */
import { readFileSync } from "node:fs";
import Database from "better-sqlite3";
import { readBlocks } from "../../src/backup/readBlockFiles.ts";
import { openBackup } from "../../src/backup/backupFolder.ts";
import { CairnClient, ClientError } from "../../src/client/index.ts";
import { checkSaved } from "../../src/client/light/savedProof.ts";
import { readExport } from "../../src/inspect/exportChain.ts";
import { type Answer, answerOf } from "../fixtures/commandLine.ts";
import { type Access, type Column, type Facts, type Lack, Refusal } from "./cells.ts";
import { at } from "./nodes.ts";
import { locateLocalToken } from "../../src/client/request/localTokenFile.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

/** Answers are JSON of many shapes. */
// oxlint-disable-next-line no-explicit-any
type Json = any;
type Reading = (answer: Json, facts: Facts, where: string) => unknown;

let files = 0;
const newFile = (): string => at(`out${++files}`);

const filled = (text: string, facts: Facts): string => text.replace(/\{(\w+)\}/g, (_, name) => String(facts[name]));

/** Runs a command line with facts in braces. Throws a Refusal unless the exit status is 0 */
async function run(line: string, facts: Facts): Promise<Answer> {
  const words = line.split(" ").map((word) => filled(word, facts));
  const answer = await answerOf(words, at());
  // A node without its peers still gives all that it has, and that is compared.
  const isAlone = facts["needsNewest"] === undefined && / is not current: /.test(answer.err);
  if (answer.status !== 0 && !isAlone) throw new Refusal(`${answer.out}${answer.err}`);
  return answer;
}

/** A command. WHERE stands for a directory or a URL, URL and DIR for only one of them, and `{out}` for a new file. */
function command(question: string, needs: readonly Lack[], read: Reading): Column {
  const accesses = ({ URL: ["URL"], DIR: ["directory"] } as const)[/\b(URL|DIR)\b/.exec(question)?.[1] ?? ""];
  return {
    question,
    accesses: accesses ?? (["directory", "URL"] satisfies Access[]),
    needs,
    async ask(where, given) {
      const tokenFile = question.includes("{token") ? locateLocalToken(new URL(where)) : undefined;
      const token = tokenFile && readFileSync(tokenFile, "utf8").trim();
      const facts = { ...given, where, out: newFile(), token, tokenFile };
      const { out, err } = await run(question.replace(/\b(WHERE|URL|DIR)\b/, "{where}"), facts);
      return read(question.includes("--json") ? JSON.parse(out) : out, { ...facts, err }, where);
    },
  };
}

const inspect = (what: string, needs: readonly Lack[], read: Reading = comparable): Column =>
  command(`inspect WHERE ${what} --json`, needs, read);

/** A request of the page or of a program. */
function request(path: string, needs: readonly Lack[], read: Reading = withReceipts): Column {
  return {
    question: `GET ${path}`,
    accesses: ["URL"],
    needs,
    async ask(url, facts) {
      const response = await fetchAsOwner(url + filled(path, facts));
      const text = await response.text();
      if (!response.ok) throw new Refusal(text);
      return read(path === "/" ? text : JSON.parse(text), facts, url);
    },
  };
}

/** Leaves out what differs between right nodes: any certificate at or above a block proves it, and nodes keep different ones. */
function comparable(answer: Json): unknown {
  const ofCertificate = new Set(["certificate", "certifiedHeight", "signers"]);
  return JSON.parse(JSON.stringify(answer, (name, value) => (ofCertificate.has(name) ? undefined : value)));
}

/** The HTTP interface gives blocks and transactions also without their receipts. The node's status then has to explain that. */
async function withReceipts(answer: Json, facts: Facts, url: string): Promise<unknown> {
  const lacks = (each: Json): boolean => each.receipts === null || (each.transaction && each.receipt === undefined);
  if (![answer, answer.blocks ?? [], answer.transactions ?? []].flat().some(lacks)) return comparable(answer);
  throw new Refusal(/^kept .*/m.exec((await run(`status --url ${url}`, facts)).out)?.[0]);
}

const pick =
  (...names: string[]) =>
  (answer: Json): unknown =>
    Object.fromEntries(names.map((name) => [name, answer[name]]));

/** Checks a saved proof with the genesis alone. @returns what it proves */
async function proven(proof: unknown, facts: Facts): Promise<unknown> {
  const genesis: unknown = JSON.parse(readFileSync(String(facts["genesis"]), "utf8"));
  const verdict = await checkSaved(typeof proof === "string" ? JSON.parse(proof) : proof, genesis, [], {});
  if (!("proven" in verdict)) throw new Error(`The proof does not hold: ${JSON.stringify(verdict)}`);
  return pick("id", "height", "header", "engine", "transaction", "receipt", "entries", "fromId")(verdict.proven);
}

const provenInFile: Reading = (_, facts) => proven(readFileSync(String(facts["out"]), "utf8"), facts);
const lines: Reading = (text: string) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => comparable(JSON.parse(line)));
const idsOf = async (blocks: AsyncIterable<{ block: { id: string } }>) =>
  (await Array.fromAsync(blocks)).map(({ block }) => block.id);

async function exportedIds(_: unknown, { out }: Facts): Promise<unknown> {
  return idsOf(readExport(ReadableStream.from([readFileSync(String(out))])));
}

function tableOf(file: unknown, table: string): unknown[] {
  const database = new Database(String(file), { readonly: true });
  const rows = database.prepare(`SELECT * FROM ${table} ORDER BY 1, 2`).all();
  database.close();
  return rows;
}

const follow = (table: string, needs: readonly Lack[]): Column => ({
  ...command("follow --url URL --once --to {out}", needs, (said: string, { out }) => {
    if (needs.length > 0 && said.includes("the tables lack")) throw new Refusal(said);
    return tableOf(out, table);
  }),
  question: `follow --once, the table ${table}`,
});

function stream(from: "old" | "top", needs: readonly Lack[]): Column {
  return {
    question: `stream from {${from}}`,
    accesses: ["URL"],
    needs,
    async ask(url, facts) {
      const blocks = [];
      const client = new CairnClient(url, { onStale: () => undefined });
      try {
        for await (const block of client.stream({ from: Number(facts[from]), giveUpMs: 10_000 })) {
          blocks.push(block);
          if (block.height === facts["top"]) break;
        }
      } catch (error) {
        throw error instanceof ClientError ? new Refusal(error.message) : error;
      }
      return withReceipts({ blocks }, facts, url);
    },
  };
}

const OLD: readonly Lack[] = ["old blocks", "old receipts"];
const NEW: readonly Lack[] = ["newest receipts"];
const ALL_HISTORY: readonly Lack[] = [...OLD, "earlier chain"];

const summary: Reading = (answer) => ({
  ...(pick("chainId", "engine", "engines", "application", "head", "irreversible")(answer) as object),
  producers: answer.producers.map(pick("key", "name")),
  changes: answer.changes.map(pick("height", "activeFrom")),
});
const verified: Reading = ({ ok, firstHeight = 1, blocks }) => ({ ok, height: firstHeight + blocks - 1 });
const status: Reading = ({ chainId, head, irreversible, consensus }) => ({
  chainId,
  head,
  irreversible,
  consensus: pick("engine", "engines", "producers")(consensus),
});

/** Readers of a chain with the built-in application. */
export const COLUMNS: readonly Column[] = [
  // Proofs
  command("tx show {oldTx} --proof --url URL", ALL_HISTORY, proven),
  command("tx show {newTx} --proof --url URL", NEW, proven),
  command("kv get {oldKey} --verify --genesis {genesis} --url URL --json", [], proven),
  command("kv get {newKey} --verify --trust-source --url URL", [], (value, { err }) => [
    value,
    /certified at .*/.exec(String(err))![0],
  ]),
  command("producers prove --url URL", [], (text) =>
    JSON.parse(text).flatMap(({ changes }: Json) => changes.map(pick("header"))),
  ),
  request("/v1/blocks/{old}/proof?producers=true", ["old blocks"], proven),
  request("/v1/proofs/head?producers=true", [], proven),
  request("/v1/proofs/head?from={old}&producers=true", ["old blocks"], proven),
  request("/v1/proofs/state?limit=5&producers=true", [], proven),
  command("inspect WHERE proof tx {oldTxShort} --out {out}", [...ALL_HISTORY, "certificate"], provenInFile),
  inspect("proof tx {newTx}", [...NEW, "certificate"], proven),
  inspect("proof block {oldBlockShort}", ["old blocks", "certificate"], proven),
  inspect("proof block irreversible", ["certificate"], proven),
  inspect("proof key {oldKeyBase64} --encoding base64url", ["certificate"], proven),
  inspect("proof key absent", ["certificate"], proven),

  // The other subcommands of `inspect`
  inspect("summary --genesis {genesis}", [], summary),
  command("inspect URL --token {token} --json", [], summary),
  command("inspect URL --token-file {tokenFile} --json", [], summary),
  inspect("blocks --limit 1", []),
  inspect("blocks --from {old} --to {top} --limit 10", ["old blocks"]),
  inspect("block {old}", OLD),
  inspect("block {oldBlockShort}", OLD),
  inspect("block head", NEW),
  inspect("certificates --from {top} --to irreversible --limit 1", ["certificate"], (answer) => answer),
  inspect(
    "certificates --from {old} --limit 1",
    ["old blocks", "certificate"],
    ({ certificates }) => certificates.length,
  ),
  inspect("tx {oldTx}", OLD),
  inspect("tx {newTxShort}", NEW),
  inspect("transactions --author {author} --limit 100", ALL_HISTORY),
  inspect("transactions --text {newKey} --from {top} --to {top}", NEW),
  inspect("history {oldKey}", ALL_HISTORY),
  inspect("history {newKeyBase64} --encoding base64url --from {top} --to head --limit 5", NEW),
  inspect("forks", []),
  inspect("lost", []),
  inspect("evidence", [], pick("invalid")),
  command("inspect DIR votes --json", [], pick("verdict")),
  command("inspect DIR verify --json", [], verified),
  command("inspect URL verify --genesis {genesis} --audit {out} --json", ["old blocks"], verified),
  command("inspect WHERE verify --to {old} --genesis {genesis} --json", ["old blocks"], verified),
  command("inspect DIR verify --against {fullDir} --json", ["old blocks"], verified),

  // Exports and backups
  command("inspect WHERE export", OLD, lines),
  command("inspect WHERE export --from {top} --to head --limit 1", NEW, lines),
  command("inspect WHERE export --format protobuf --to irreversible --out {out}", ["old blocks"], exportedIds),
  command(
    "backup create WHERE {out} --genesis {genesis}",
    ["first blocks and a signed snapshot", "blocks after its archive"],
    async (_, { out }) => {
      const backup = openBackup(String(out));
      return (await idsOf(readBlocks(backup, { from: 1, to: Infinity }))).at(-1);
    },
  ),

  // Readers of running nodes
  follow("keys", []),
  follow("transactions", OLD),
  stream("old", OLD),
  stream("top", NEW),
  request("/v1/transactions?text={newKey}&limit=1", NEW, ({ transactions }, ...rest) =>
    withReceipts({ transactions }, ...rest),
  ),
  command("tx show {oldTx} --url URL --json", OLD, comparable),
  command("audit URL --once --genesis {genesis} --dir {out} --json", [], ({ report }) => report.head),
  command("status --url URL --json", [], status),

  // The page, and the requests from which it is drawn
  request("/", [], (text) => text),
  request("/v1/blocks/{old}", OLD),
  request("/v1/blocks/{oldBlockShort}", OLD),
  request("/v1/blocks/{top}/signers", [], (answer) => answer),
  request("/v1/blocks?from={top}&transactions=false", [], (answer) => answer),
  request("/v1/transactions/{oldTx}", OLD),
  request("/v1/kv?limit=100", []),
  request("/v1/pages?from={old}&to={old}", ["old blocks"], ({ entries }) => entries.map(pick("block"))),
  request("/v1/forks", []),
  request("/v1/forks/lost", []),
  request("/v1/producers", [], ({ producers }) => producers.map(pick("key", "name"))),
  request("/v1/producers/history", [], ({ sets }) => sets.map(pick("from", "engine", "members", "changing"))),
];

/** A reader of the client, with an `onStale` that makes it fail. */
function reader(question: string, read: (client: CairnClient, facts: Facts) => Promise<unknown>): Column {
  const onStale = (error: ClientError): never => {
    throw new Refusal(error.message);
  };
  return {
    question,
    accesses: ["URL"],
    needs: NEWEST,
    ask: (url, facts) => read(new CairnClient(url, { onStale }), facts),
  };
}

const NEWEST: readonly Lack[] = ["newest blocks"];
const CURRENT_QUESTIONS = /^(?:inspect WHERE export$|backup create|follow --once, the table keys|audit)/;

/** Readers that promise the newest blocks. */
export const CURRENT_COLUMNS: readonly Column[] = [
  ...COLUMNS.filter(({ question }) => CURRENT_QUESTIONS.test(question)).map((each): Column => ({
    ...each,
    needs: NEWEST,
    ask: (url, facts) => each.ask(url, { ...facts, needsNewest: 1 }),
  })),
  command("kv get {oldKey} --url URL", NEWEST, (value, { err }) => {
    if (String(err).includes("warning")) throw new Refusal(String(err));
    return value;
  }),
  reader("kvGet", (client, { oldKey }) => client.kvGet(String(oldKey))),
  reader("kvGet of a new key", (client) => client.kvGet("absent")),
  reader("stream after the newest block", (client, { top }) => client.stream({ from: Number(top) + 1 }).next()),
  reader("watch from now", (client) => client.watch("a").next()),
];

/** Readers of a chain with an application of its own. */
export const APPLICATION_COLUMNS: readonly Column[] = [
  inspect("history ann --collection debts --application {application}", []),
  inspect("proof key ann --collection debts", [], proven),
  inspect("explain {failedTx} --application {application}", [], pick("height", "index", "receipt", "error")),
  command("inspect DIR verify --json", [], verified),
  command("inspect WHERE export", [], lines),
  follow("debts", []),
];
