/**
 * Four producers net a month of examples/invoices. That month's invoices come from the initial state. Meanwhile the
 * companies issue and accept further ones, which belong to the next statement.
 */
import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import moment from "moment-timezone";
import { CairnClient } from "../../src/client/index.ts";
import { sumCpuSeconds } from "../../tools/bench/cluster.ts";
import { type Consortium, readKey } from "../../tools/consortium/consortium.ts";
import { hashState } from "../../tools/network/compareStoppedNodes.ts";
import { testDocument } from "../../tools/sim/testDocument.ts";
import { copyInvoicesProject, foundCompanies } from "../e2e/applications/invoicesProject.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";

/** A job that makes no progress for this long is stuck, also on a busy machine. */
const STUCK_MS = 180_000;
/** Three writes in a row may be overtaken by so many netted invoices. A count does not depend on the machine's speed. */
const OVERTAKING_MAX = 4_000;
const REST_MS = 500;

type Company = Awaited<ReturnType<typeof setUpCompany>>;
type Invoice = ReturnType<typeof drawInvoice>;

export async function netInvoices({ entries, port, note }: SoakOptions): Promise<SoakReport> {
  const lastMonth = moment.tz("Europe/Berlin").subtract(1, "month").startOf("month");
  const month = lastMonth.format("YYYY-MM");
  const books = Array.from({ length: entries }, (_, number) => drawInvoice(number, lastMonth.valueOf()));
  const project = copyInvoicesProject();
  writeFileSync(join(project, "state.json"), JSON.stringify({ invoices: books }));
  note("  founding the chain");
  const consortium = await foundCompanies(project, port, join(project, "state.json"));
  try {
    await consortium.startAll();
    const companies = await Promise.all(consortium.nodes.map(({ node }) => setUpCompany(project, node)));
    const [began, cpuBefore] = [performance.now(), sumCpuSeconds(consortium)];
    await companies[0].clerk.submit.startNetting({});
    const { later, waits, overtaking } = await writeUntilNetted(companies, month, note);
    const figures = {
      invoices: entries,
      "netting s": Math.round((performance.now() - began) / 1_000),
      "CPU s of four nodes": Math.round(sumCpuSeconds(consortium) - cpuBefore),
      "writes meanwhile": waits.length,
      "median write ms": waits[waits.length >> 1],
      "longest write ms": waits.at(-1),
      "most invoices netted during three writes": overtaking,
    };
    note("  checking the state");
    const faults = await compareBooks(companies[0], month, books, later);
    if (overtaking > OVERTAKING_MAX) faults.push(`three writes have waited while ${overtaking} invoices were netted`);
    if (!(await endWithEqualStates(consortium))) faults.push("the nodes end with different states");
    return { figures, faults };
  } finally {
    await consortium.stopAll("SIGKILL");
  }
}

/** Scatters the times over 25 days, so that the job's order is not that of the keys. */
function drawInvoice(number: number, monthStart: number) {
  const dice = hash("sha256", `invoice ${number}`, "buffer");
  const [issuer, debtor] = [dice[0], dice[0] + 1 + (dice[1] % 3)].map((each) => `node${each % 4}`);
  const acceptedAt = monthStart + (dice.readUInt32BE(2) >>> 1);
  return { number: `${number}`, issuer, debtor, cents: 1 + dice.readUIntBE(6, 3), acceptedAt, dueAt: acceptedAt };
}

async function setUpCompany(project: string, { name, url }: { name: string; url: string }) {
  const client = new CairnClient(url);
  const [clerk, approver] = ["ann", "bob"].map((person) =>
    client.for("invoices", { signer: readKey(join(project, `${name}-${person}.key`)) }),
  );
  await clerk.submit.setRoles({ account: `${name}/ann`, roles: ["admin", "clerk"] });
  await approver.submit.setRoles({ account: `${name}/bob`, roles: ["admin", "approver"] });
  return { name, client, clerk, approver };
}

/** Throws if a write or the job fails. */
async function writeUntilNetted(companies: readonly Company[], month: string, note: SoakOptions["note"]) {
  const { query } = companies[0].clerk;
  const [later, waits] = [[] as string[], [] as number[]];
  const measure = async <T>(write: Promise<T>): Promise<T> => {
    const began = performance.now();
    return write.finally(() => waits.push(Math.round(performance.now() - began)));
  };
  for (let round = 0, netted = 0, overtaking = 0, movedAt = performance.now(); ; round++) {
    const [issuer, debtor] = [companies[round % 4], companies[(round + 1) % 4]];
    const [number, id] = [`later-${round}`, `${issuer.name}/later-${round}`];
    const pdf = testDocument({ by: issuer.name, about: id, to: [debtor.name] });
    await measure(issuer.clerk.submit.issue({ number, debtor: debtor.name, cents: 100, pdf }));
    await debtor.clerk.query.invoice({ id }, { linearizable: true });
    const { result } = await measure(debtor.clerk.submit.accept({ id }));
    await measure(debtor.approver.submit.approve({ request: result.request }));
    later.push(id);

    const progress = await query.progress({ month }, { linearizable: true });
    if (progress?.status === "failed") throw new Error(`the job has failed: ${progress.failure.message}`);
    const statement = Object.fromEntries(await query.statements({}))[month];
    const count = statement?.count ?? progress?.entries ?? netted;
    overtaking = Math.max(overtaking, count - netted);
    if (statement !== undefined) return { later, waits: waits.toSorted((a, b) => a - b), overtaking };
    if (count > netted) [netted, movedAt] = [count, performance.now()];
    if (performance.now() - movedAt > STUCK_MS) throw new Error(`the job is stuck after ${netted} invoices`);
    if (round % 10 === 0) note(`  ${netted} invoices are netted`);
    await sleep(REST_MS);
  }
}

async function compareBooks(
  { client, clerk }: Company,
  month: string,
  books: readonly Invoice[],
  later: readonly string[],
): Promise<string[]> {
  const sums: Record<string, number> = {};
  const expected = new Map(later.map((id) => [id, "accepted"]));
  for (const { number, issuer, debtor, cents } of books) {
    sums[issuer] = (sums[issuer] ?? 0) + cents;
    sums[debtor] = (sums[debtor] ?? 0) - cents;
    expected.set(`${issuer}/${number}`, month);
  }
  const faults: string[] = [];
  const positions = Object.fromEntries(Object.entries(sums).map(([name, sum]) => [name, String(sum)]));
  const statement = Object.fromEntries(await clerk.query.statements({}))[month];
  if (!isDeepStrictEqual(statement, { count: books.length, positions }))
    faults.push(`the statement is ${JSON.stringify(statement)}, but the books have ${JSON.stringify(positions)}`);
  const { height } = (await client.status()).irreversible;
  for await (const [key, value] of clerk.entriesAsOf("invoices", { height })) {
    if ((value.status === "netted" ? value.nettedIn : value.status) !== expected.get(key))
      faults.push(`${JSON.stringify(key)} differs from the books: ${JSON.stringify(value)}`);
    expected.delete(key);
  }
  if (expected.size > 0) faults.unshift(`the chain lacks ${expected.size} invoices`);
  return faults.slice(0, 10);
}

async function endWithEqualStates(consortium: Consortium): Promise<boolean> {
  await consortium.awaitConvergence(STUCK_MS);
  await consortium.stopAll();
  return new Set(consortium.nodes.map(({ node }) => hashState(node.dir).digest)).size === 1;
}
