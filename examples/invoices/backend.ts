/**
 * Connects a company's database to the chain. It issues each row of `outbox` once, and books each accepted invoice
 * once in `journal`. It may be killed at any moment.
 */
import { readFileSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "cairn-ledger/client";
import { DocumentClient } from "cairn-ledger/client/documents";
import { readNodeKey } from "cairn-ledger/keys";
import type invoices from "./src/application.ts";

type Row = { number: string; debtor: string; cents: number; file: string; pdf: string; prepared: string | null };

const company = process.argv[2];
if (!company) throw new Error("name your company: node backend.ts north");
const key = readNodeKey(`${company}-erp.key`);
if (!key.ok) throw new Error(key.error.message);
const { CAIRN_URL = "http://127.0.0.1:26601", CAIRN_TOKEN } = process.env;
const urls = CAIRN_URL.split(",");
const client = new CairnClient(urls, { token: CAIRN_TOKEN });
const app = client.for<typeof invoices>("invoices", { signer: key.value });
const documents = new DocumentClient(client, { signer: key.value, ownNodes: urls.slice(0, 1) });

const db = new DatabaseSync(`${company}.db`, { timeout: 30_000 });
db.exec(`
  CREATE TABLE IF NOT EXISTS outbox (number TEXT PRIMARY KEY NOT NULL, debtor TEXT, cents INTEGER, file TEXT,
    status TEXT DEFAULT 'new', problem TEXT, pdf TEXT, prepared TEXT);
  CREATE TABLE IF NOT EXISTS journal (invoice TEXT, cents INTEGER);
  CREATE TABLE IF NOT EXISTS position (one PRIMARY KEY, cursor TEXT)`);

function setStatus({ number }: Row, status: string, problem: string | null = null): void {
  db.prepare("UPDATE outbox SET status = ?, problem = ? WHERE number = ?").run(status, problem, number);
}

/** Stores the transaction before it is sent. After a crash the same one is sent again, and the chain runs it only once. */
async function prepareInvoice({ number, debtor, cents, file }: Row) {
  const pdf = await documents.attach(readFileSync(file), { about: `${company}/${number}`, to: [debtor] });
  const prepared = await app.prepare({ issue: { number, debtor, cents, pdf } });
  db.prepare("UPDATE outbox SET pdf = ?, prepared = ? WHERE number = ?").run(pdf.id, JSON.stringify(prepared), number);
  return prepared;
}

async function issueInvoice(row: Row): Promise<void> {
  const outcome = await client.submit(row.prepared === null ? await prepareInvoice(row) : JSON.parse(row.prepared));
  if (outcome.status === "irreversible") setStatus(row, "issued");
  // An expired transaction can never run, so the next round prepares another.
  else if (outcome.status === "expired")
    db.prepare("UPDATE outbox SET prepared = NULL WHERE number = ?").run(row.number);
  else setStatus(row, "refused", JSON.stringify(outcome));
}

async function confirmDelivery(row: Row): Promise<void> {
  await documents.waitForCopy(row.pdf, { timeoutMs: 0 });
  setStatus(row, "delivered");
}

/** Works on the rows that have a status. A row whose work throws keeps its status, and is tried in the next round. */
async function watchOutbox(status: string, work: (row: Row) => Promise<void>): Promise<never> {
  for (;;) {
    for (const row of db.prepare("SELECT * FROM outbox WHERE status = ?").all(status) as Row[])
      await work(row).catch((error: Error) => setStatus(row, status, error.message));
    await sleep(1_000);
  }
}

/** Stores each booking together with its cursor, so a crash neither loses nor repeats it. */
async function bookInvoices(): Promise<void> {
  const saveCursor = (cursor: string) => void db.prepare("REPLACE INTO position VALUES (1, ?)").run(cursor);
  const after = db.prepare("SELECT cursor FROM position").get()?.cursor as string | undefined;
  const book = db.prepare("INSERT INTO journal VALUES (?, ?)");
  for await (const { data, cursor } of app.events({ name: "accepted", from: 1, after, onCursor: saveCursor })) {
    db.exec("BEGIN IMMEDIATE");
    if (data.issuer === company) book.run(data.id, data.cents);
    if (data.debtor === company) book.run(data.id, -data.cents);
    saveCursor(cursor);
    db.exec("COMMIT");
  }
}

console.log(`watching the table outbox of ${company}.db`);
await Promise.all([watchOutbox("new", issueInvoice), watchOutbox("issued", confirmDelivery), bookInvoices()]);
