/** In the runtime, accounts skip repeated reads and some checks (`guest/libraryEntries.ts`). Node.js makes them all. */
import { expect, test } from "vitest";
import { RULES_VERSION } from "../../../chain/versions.ts";
import * as accounts from "../../../src/accounts/v2/index.ts";
import * as library from "../../../src/application/index.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { repeatInNode } from "../../../src/runtime/loading/repeatInNode.ts";
import { TEST_SEED } from "../../fixtures/seed.ts";
import { packSource } from "../../runtime/isolation/guests.ts";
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
