/** The judgement of the benchmark, on ledgers in memory. test/installed/benchmarks.test.ts runs it on real nodes. */
import { expect, test, vi } from "vitest";
import { measureLoad } from "../../tools/bench/comparison/load.ts";
import { type ComparedSystem, measureInterleaved } from "../../tools/bench/comparison/interleavedRuns.ts";
import { BankWorkload } from "../../tools/bench/ledgers/bank.ts";
import type { KeyedCalls, LedgerMember, Transfer } from "../../tools/bench/ledgers/ledger.ts";
import { measureLedger } from "../../tools/bench/ledgers/measurements.ts";

type Balances = Map<string, number>;

const WORKLOAD = { accounts: 5, inflight: 2, seconds: 0.02, warmUp: 0 };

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
  await expect(
    measureLedger(
      async () => makeMembers(damage),
      WORKLOAD,
      () => undefined,
    ),
  ).rejects.toThrow(message);
});

/** Measures members that have keyed calls. @param countRuns says how often a call runs, by whether its key is new */
function measureKeyedCalls(countRuns: (kind: keyof KeyedCalls, isNew: boolean) => number) {
  const used = new Set<string>();
  const members = makeMembers().map((member): LedgerMember => {
    const send = (kind: keyof KeyedCalls) => async (input: Transfer, key: string) => {
      const runs = countRuns(kind, !used.has(key));
      used.add(key);
      for (let run = 0; run < runs; run++) await member.submit("transfer", input);
    };
    return {
      ...member,
      keyedCalls: { transfer: send("transfer"), transferWithApproval: send("transferWithApproval") },
    };
  });
  return measureLedger(async () => members, WORKLOAD, vi.fn());
}

test("Only a system with keyed calls has the rows with keys and approvals", async () => {
  const common = ["first-commit", "queries", "repeated", "transfers", "lone", "restart"];
  expect(Object.keys(await measureLedger(async () => makeMembers(), WORKLOAD, vi.fn()))).toEqual(common);
  expect(Object.keys(await measureKeyedCalls((_, isNew) => Number(isNew)))).toEqual([...common, "keyed", "approvals"]);
});

test.each(["transfer", "transferWithApproval"])("A turn fails unless a keyed %s runs exactly once", async (faulty) => {
  for (const runs of [0, 1])
    await expect(measureKeyedCalls((kind, isNew) => (kind === faulty ? runs : Number(isNew)))).rejects.toThrow(
      /organisation 0 has \d+ in account-\d instead of \d+/,
    );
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
