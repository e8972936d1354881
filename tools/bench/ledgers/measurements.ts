/** The measurements (report rows) of `cairn bench ledgers`, which run one after another on a new network. */
import { type Load, measureLoad } from "../comparison/load.ts";
import type { Layout } from "../comparison/report.ts";
import type { Figures } from "../comparison/interleavedRuns.ts";
import { warmUpFor } from "../warmUp.ts";
import { BankWorkload, REPEATED_INPUTS } from "./bank.ts";
import type { KeyedCalls, LedgerMember } from "./ledger.ts";

export interface Workload {
  readonly accounts: number;
  readonly inflight: number;
  /** Duration of each measurement under load, s. */
  readonly seconds: number;
  /**
   * Time of the warm-up, s. One half is transfers, and the other half queries. Each row with keys adds a quarter of it.
   * Default: until each rate is steady.
   */
  readonly warmUp?: number | undefined;
}

/** Transfers in flight during the warm-up. A low number yields many blocks, so per-block code warms up too. */
const WARM_UP_IN_FLIGHT = 32;

const KEYED_ROWS: Readonly<Record<string, keyof KeyedCalls>> = { keyed: "transfer", approvals: "transferWithApproval" };

export function makeReportLayout({ inflight }: Workload): Layout {
  const rate = ["perSecond", "serversUs", "clientUs"];
  return {
    rows: [
      { row: "transfers", title: `transfers, ${inflight} in flight`, figures: [...rate, "conflictPercent"] },
      { row: "keyed", title: `transfers with an idempotency key, ${inflight} in flight`, figures: rate },
      { row: "approvals", title: `transfers with a request and an approval, ${inflight} in flight`, figures: rate },
      { row: "queries", title: `queries with new inputs, ${inflight} in flight`, figures: rate },
      { row: "repeated", title: `queries that repeat ${REPEATED_INPUTS} inputs, ${inflight} in flight`, figures: rate },
      { row: "lone", title: "one transfer at a time", figures: ["p50Ms", "writtenKiB", "serversUs", "clientUs"] },
      { row: "restart", title: "restart of a node", figures: ["seconds"] },
      { row: "first-commit", title: "from an empty folder to the first commit", figures: ["seconds"] },
    ],
    units: {
      perSecond: "per second",
      serversUs: "CPU of all servers, µs each",
      clientUs: "CPU of the client, µs each",
      conflictPercent: "conflicts, %",
      p50Ms: "p50, ms",
      writtenKiB: "written to each disk, KiB",
      seconds: "s",
    },
    showsRanges: true,
  };
}

/** Returns the results by row. Rejects if a call fails or a balance is wrong, which discards all results of the run. */
export async function measureLedger(
  start: () => Promise<LedgerMember[]>,
  { accounts, inflight, seconds, warmUp }: Workload,
  note: (text: string) => void,
): Promise<Record<string, Figures>> {
  const rows: Record<string, Figures> = {};
  const record = (row: string, figures: Figures): void => {
    rows[row] = figures;
    const rate = figures["perSecond"];
    note(`${row}, ${rate === undefined ? `${figures["seconds"]?.toFixed(1)} s` : `${Math.round(rate)} a second`}`);
  };

  const began = performance.now();
  const members = await start();
  const bank = new BankWorkload(members, accounts);
  await bank.commitFirstTransaction(0);
  record("first-commit", measureSecondsSince(began));
  await bank.openAccounts();
  note("opened the accounts");

  const load = { servers: members.flatMap(({ servers }) => servers), inFlight: inflight, end: { seconds } };
  const transfers: Load = {
    ...load,
    call: (caller) => bank.transfer(caller),
    awaitLaggingServers: () => bank.awaitAllNodesCaughtUp(),
  };
  const queries: Load = { ...load, call: (caller) => bank.queryUncachedBalance(caller) };
  const warmUpInFlight = Math.min(inflight, WARM_UP_IN_FLIGHT);
  if (warmUp !== 0) {
    for (const each of [{ ...transfers, inFlight: warmUpInFlight }, queries])
      await warmUpLoad(each, warmUp && warmUp / 2);
    note("warmed up");
  }
  // Measures the queries first, while the connections from the warm-up are still open.
  record("queries", await measureLoad(queries));
  record("repeated", await measureLoad({ ...load, call: (caller) => bank.queryCacheableBalance(caller) }));
  record("transfers", await measureLoad(transfers));
  const lone = await measureLoad({ ...transfers, inFlight: 1 });
  record("lone", { ...lone, writtenKiB: lone.writtenBytes / 1_024 / members.length });
  record("restart", await measureRestart(bank, members));
  // These rows come last, so that the others have the same history on every system.
  for (const [row, kind] of members[0]?.keyedCalls ? Object.entries(KEYED_ROWS) : []) {
    const keyed: Load = { ...transfers, call: (caller) => bank.transferWithKey(caller, kind) };
    // The balances show at the end whether this repetition has run again.
    await bank.transferWithKey(0, kind, 2);
    if (warmUp !== 0) await warmUpLoad({ ...keyed, inFlight: warmUpInFlight }, warmUp && warmUp / 4);
    record(row, await measureLoad(keyed));
  }
  await bank.checkAllBalances();
  note("every organisation has the right balances");
  return rows;
}

async function warmUpLoad(load: Load, seconds: number | undefined): Promise<void> {
  await warmUpFor(seconds, async (during) => (await measureLoad({ ...load, end: { seconds: during } })).perSecond);
}

/** Measures the time from the start of a node that has missed no transaction until it answers with the newest state. */
async function measureRestart(bank: BankWorkload, members: readonly LedgerMember[]): Promise<Figures> {
  const newest = await bank.awaitAllNodesCaughtUp();
  const last = members.at(-1) as LedgerMember;
  await last.stopNode();
  const began = performance.now();
  await last.startNode();
  await bank.awaitAccount(members.length - 1, newest);
  return measureSecondsSince(began);
}

function measureSecondsSince(began: number): Figures {
  return { seconds: (performance.now() - began) / 1_000 };
}
