/** Draws all endings of requests among upgrades and restarts, and audits the resulting chain block by block. */
import { join } from "node:path";
import { expect, test } from "vitest";
import type { Block } from "../../../../chain/block/block.ts";
import { type ByteList, getElement } from "../../../../chain/block/byteList.ts";
import { decodeTransaction } from "../../../../chain/block/transaction.ts";
import type { Application, StateView } from "../../../../chain/execution/application.ts";
import { decodeFailure } from "../../../../chain/execution/failureReceipt.ts";
import { withApplicationCode } from "../../../../src/application/failureCode.ts";
import { decodeJson } from "../../../../src/application/json.ts";
import { readMigrationProgress, readStateVersion } from "../../../../src/application/upgrading/migrationRecord.ts";
import { RuntimeCallCache } from "../../../../src/runtime/isolation/runtimeCallCache.ts";
import { loadIsolatedSource } from "../../../../src/runtime/loading/isolatedSource.ts";
import { reexecuteChain } from "../../../../tools/sim/oracles/state.ts";
import type { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { TEST_SEED } from "../../../fixtures/seed.ts";
import { ask, drawRun } from "./drawnRun.ts";
import { type Books, type Payment, PETTY_EUROS, TOTAL_EUROS } from "./books.ts";

/** Seeds are drawn until all of these have happened. */
const KINDS = [
  ["executed", "DECLINED", "WITHDRAWN", "DEADLINE_PASSED", "REQUESTER_CHANGED", "ORGANISATIONS_CHANGED"],
  ["CLOSED", "PARTIES_CHANGED", "INVALID_INPUT", "ended by version 4", "ended by version 5"],
  ["setRoles: ok", "removeAccount: ok", "replaceKeys executed", "suspendAccount: ok", "liftSuspension executed"],
  ["unreleased by the chain", "unreleased by a user", "retryRelease: STUCK", "retryRelease: ok"],
  ["paid while building", "paid while converting", "released while building", "released while converting"],
  ["ended by a list", "an approval before a sweep"],
].flat();
const INBOX_KINDS = ["ended by approveEach", "pay: REQUEST_EXISTS"];
const SEEDS_MAX = 12;
/** Time after its deadline by which the end of a request is recorded, ms. It covers a restart of all nodes. */
const LATE_MS = 5_000;

interface Ending {
  readonly request: string;
  readonly operation: string;
  readonly status: string;
  readonly reason?: string;
  readonly input: Payment;
  readonly isUnreleased?: true;
}

type Operation = { readonly pay?: Payment; readonly approve?: { readonly request: string } };

const sumReserved = (list: readonly { reserved: number }[]) => list.reduce((sum, { reserved }) => sum + reserved, 0);

/** Checks the books after each block of a run. Returns the kinds of things that have happened. */
function audit(code: Application, { simulation }: Cluster): Set<string> {
  const [seen, endings] = [new Set<string>(), new Map<string, Ending>()];
  let [version, paid, hasUpgradeEndedOne] = [1, 0, false];
  let phase: string | undefined;
  let books: Books | undefined;
  const blocks = simulation.oracles.listCommittedBlocks(simulation.node(0).replica.ledger.irreversible.height);

  const onEnding = (ending: Ending, by: string, time: number): void => {
    const { request, operation, status, reason = status, input, isUnreleased } = ending;
    expect(endings.get(request), "an earlier event of the request").toBeUndefined();
    endings.set(request, ending);
    if (operation !== "pay") return void seen.add(`${operation} ${status}`);
    expect(time - input.until, `the delay of ${reason}`).toBeLessThan(status === "executed" ? 0 : LATE_MS);
    if (reason === "DEADLINE_PASSED") expect(time).toBeGreaterThanOrEqual(input.until);
    if (status === "executed" && input.euros > PETTY_EUROS) paid += input.euros;
    seen.add(reason).add(`ended by ${by}`);
    hasUpgradeEndedOne ||= reason === "UPGRADED";
    if (phase) seen.add(`${status === "executed" ? "paid" : "released"} while ${phase}`);
    if (isUnreleased) seen.add(`unreleased by ${by === "the chain" ? by : "a user"}`);
  };

  const onSubmission = (operations: readonly Operation[], receipt: Uint8Array): string => {
    const by = operations.length > 1 ? "a list" : Object.keys(operations[0]!)[0]!;
    const failure = readFailureCode(receipt);
    seen.add(`${by}: ${failure ?? "ok"}`);
    const approved = operations[0]!.approve?.request;
    if (failure === "REQUEST_ENDED" && approved && !endings.has(approved)) seen.add("an approval before a sweep");
    for (const { pay } of failure ? [] : operations) if (pay && pay.euros <= PETTY_EUROS) paid += pay.euros;
    return by;
  };

  const onBlockExecuted = ({ header, transactions }: Block, receipts: ByteList): void => {
    for (let at = 0; at < transactions.count; at++) {
      const [transaction, receipt] = [decodeTransaction(getElement(transactions, at)), getElement(receipts, at)];
      const operations = transaction.ok && transaction.value.author && decodeJson(transaction.value.payload);
      const by = operations ? onSubmission([operations].flat() as Operation[], receipt) : "the chain";
      const { events = [] } = Object(decodeJson(receipt)) as { events?: { requestEnded?: Ending }[] };
      for (const { requestEnded } of events) if (requestEnded) onEnding(requestEnded, by, header.time);
    }
  };

  const invariant = (state: StateView, block: Block): void => {
    const { time } = block.header;
    [version, phase] = [readStateVersion(state), readMigrationProgress(state)?.phase];
    if (hasUpgradeEndedOne) seen.add(`ended by version ${version}`);
    hasUpgradeEndedOne = false;
    books = ask<Books>(code, "books", state, time);
    expect(books.free + books.held + books.paid).toBe(TOTAL_EUROS);
    expect([books.held, books.paid]).toEqual([sumReserved([...books.waiting, ...books.unreleased]), paid]);
    for (const { operation, input, reserved, expiresAt } of books.waiting)
      if (operation === "pay") expect([reserved, expiresAt]).toEqual([input.euros, input.until]);
    if (block !== blocks.at(-1)) return;
    const records = ask<Ending[]>(code, "records", state, time).filter(({ status }) => status !== "waiting");
    const describe = (all: Iterable<Ending>) =>
      Object.fromEntries(Array.from(all, ({ request, status, reason }) => [request, { status, reason }]));
    expect(describe(endings.values())).toEqual(describe(records));
  };

  reexecuteChain({ application: () => code, invariant, onBlockExecuted }, simulation.genesis, blocks);
  expect(version).toBe(code.version);
  expect(books!.waiting.filter(({ operation }) => operation === "pay")).toEqual([]);
  return seen;
}

function readFailureCode(receipt: Uint8Array): string | undefined {
  const failure = decodeFailure(receipt);
  return failure && (withApplicationCode(failure).applicationCode ?? failure.code);
}

function loadTreasury(name: string): Application {
  const request = { file: join(import.meta.dirname, "treasury.ts"), wanted: { name, version: 5 } };
  const loaded = loadIsolatedSource(request, undefined, { callCache: new RuntimeCallCache() });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  return { ...loaded.value, standsForIsolated: true };
}

test.each([true, false])(
  "Free, reserved and paid money keep their sum, and each request ends once, with inbox: %s",
  (hasInbox) => {
    const code = loadTreasury(hasInbox ? "withInbox" : "withoutInbox");
    let missing = new Set([...KINDS, ...(hasInbox ? INBOX_KINDS : [])]);
    for (let seed = TEST_SEED; missing.size > 0 && seed < TEST_SEED + SEEDS_MAX; seed++)
      missing = missing.difference(audit(code, drawRun(code, hasInbox, seed)));
    expect([...missing]).toEqual([]);
  },
  600_000,
);
