/** In the runtime, accounts skip repeated reads and some checks (`guest/libraryEntries.ts`). Node.js makes them all. */
import { expect, test } from "vitest";
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import { findCallByKey } from "../../../chain/execution/schedule.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import * as accounts from "../../../src/accounts/v2/index.ts";
import * as library from "../../../src/application/index.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { repeatInNode } from "../../../src/runtime/loading/repeatInNode.ts";
import { TEST_SEED } from "../../fixtures/seed.ts";
import { BLOCK, newState, openScheduler, packSource } from "../../runtime/isolation/guests.ts";
import { defineDesk, runMixedRequests } from "./mixedRequests.ts";

test.each([true, false])("With inbox: %s, requests give the same receipts and writes in Node.js", async (inbox) => {
  const source = `import * as accounts from "cairn-ledger/accounts/v2";
export default (${String(defineDesk)})({ application, collection, fail, ...accounts }, ${inbox});`;
  const isolated = loadIsolatedApplication(await packSource(source, 2));
  const warnings: string[] = [];
  const both = repeatInNode(isolated, defineDesk({ ...library, ...accounts }, inbox), (text) => warnings.push(text));
  const outcomes = [0, 1].flatMap((run) => runMixedRequests(both, TEST_SEED + run, RULES_VERSION).outcomes).join();
  expect(warnings).toEqual([]);
  for (const text of ['"executed"', '"expired"', '"missing":2', "REFUSED", "NOT_JSON", "INPUT_TOO_LARGE"])
    expect(outcomes).toContain(text);
});

test("A packed file of version 1 schedules a sweep for the waiting requests when it follows another file", async () => {
  const source = `import { accounts, approvedBy } from "cairn-ledger/accounts/v2";
export default application("odd", {}).use(accounts()).operation("go", any, approvedBy({ count: 2 }), () => {});`;
  const [code, state] = [loadIsolatedApplication(await packSource(source)), newState()];
  const admins = { ann: BLOCK.author, bob: "cd".repeat(32) };
  code.initialize({ organisations: { north: { title: "North", admins } } }, state, 1);
  code.execute(encodePayload({ go: {} }), state, { ...BLOCK, version: 1 });
  const place = { height: 8, time: BLOCK.time, scheduler: openScheduler(state) };
  expect(code.prepare(state, 1, RULES_VERSION, place).next().done).toBe(true);
  const sweep = findCallByKey(state, "cairn/requests/expiry/");
  expect(readDueTimeFromNonce(sweep.nonce)).toBe(BLOCK.time + 7 * 86_400_000);
});
