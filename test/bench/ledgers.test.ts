/** The judgement of the benchmark, on ledgers in memory. test/installed/benchmarks.test.ts runs it on real nodes. */
import { expect, test, vi } from "vitest";
import { measureLoad } from "../../tools/bench/comparison/load.ts";
import { type ComparedSystem, measureInterleaved } from "../../tools/bench/comparison/interleavedRuns.ts";
import { BankWorkload } from "../../tools/bench/ledgers/bank.ts";
import type { LedgerMember } from "../../tools/bench/ledgers/ledger.ts";
import { measureLedger } from "../../tools/bench/ledgers/measurements.ts";

type Balances = Map<string, number>;

/** Makes two members. `onRestart` may change the balances of a member. */
function makeMembers(onRestart?: (balances: Balances) => unknown): LedgerMember[] {
  const states: Balances[] = [new Map(), new Map()];
  return states.map((own) => ({
    servers: [],
    async submit(_name, { ids, from, to, amount }: { ids?: string[]; from: string; to: string; amount: number }) {
      for (const state of states) {
        if (ids === undefined) state.set(from, state.get(from)! - amount).set(to, state.get(to)! + amount);
        else for (const id of ids) state.set(id, amount);
      }
    },
    async query(name, { id, after }: { id: string; after: string }) {
      if (name === "balance") return own.get(id);
      const page = [...own.keys()]
        .filter((key) => key > after)
        .sort()
        .slice(0, 2);
      return page.map((key) => [key, own.get(key)]);
    },
    stopNode: async () => undefined,
    startNode: async () => void onRestart?.(own),
  }));
}

test.each<[string, (balances: Balances) => unknown, string]>([
  ["wrong", (balances) => balances.set("account-4", 0.5), "organisation 1 has 0.5 in account-4"],
  ["missing", (balances) => balances.delete("account-4"), "organisation 1 has nothing in account-4"],
  ["extra", (balances) => balances.set("stray", 7), "organisation 1 has 7 in stray instead of nothing"],
])("A turn fails if one balance of one organisation is %s", async (_, damage, message) => {
  const workload = { accounts: 5, inflight: 2, seconds: 0.02, warmUp: 0 };
  await expect(
    measureLedger(
      async () => makeMembers(damage),
      workload,
      () => undefined,
    ),
  ).rejects.toThrow(message);
});

test("New queries never repeat an input, repeated ones do, and a wrong answer fails both", async () => {
  const members = makeMembers();
  const bank = new BankWorkload(members, 2);
  await bank.openAccounts();
  const countInputs = async (kind: "queryUncachedBalance" | "queryCacheableBalance"): Promise<number> => {
    const query = vi.spyOn(members[0]!, "query").mockClear();
    for (let count = 0; count < 9; count++) await bank[kind](0);
    query.mockResolvedValueOnce(7);
    await expect(bank[kind](0)).rejects.toThrow("has 7 in account-");
    return new Set(query.mock.calls.map((call) => JSON.stringify(call))).size;
  };
  expect(await countInputs("queryUncachedBalance")).toBe(10);
  expect(await countInputs("queryCacheableBalance")).toBeLessThanOrEqual(2);
});

test("A conflict is no success, and changes no balance in the books", async () => {
  const members = makeMembers();
  const bank = new BankWorkload(members, 2);
  await bank.openAccounts();
  vi.spyOn(members[0]!, "submit").mockResolvedValueOnce("conflict");
  const figures = await measureLoad({ servers: [], call: () => bank.transfer(0), inFlight: 1, end: { calls: 4 } });
  expect(figures.conflictPercent).toBe(25);
  await bank.checkAllBalances();
});

test("An abort keeps only the turns that every system has finished", async () => {
  const stop = new AbortController();
  let count = 0;
  const measure: ComparedSystem["measure"] = async (report) => {
    if (++count === 4) stop.abort();
    stop.signal.throwIfAborted();
    report("row", { count });
  };
  const columns = ["a", "b"].map((name) => ({ name, version: "1", measure }));
  const samples = [{ figures: { count: 1 } }, { figures: { count: 2 } }];
  expect(await measureInterleaved(columns, 3, stop.signal)).toMatchObject({ turns: 1, samples, failures: [] });
});
