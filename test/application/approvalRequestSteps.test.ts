import { expect, it } from "vitest";
import { z } from "zod";
import * as v1 from "../../src/accounts/v1/index.ts";
import * as v2 from "../../src/accounts/v2/index.ts";
import { application } from "../../src/application/index.ts";
import {
  requestStepsOf,
  formatRequestStepLine,
  readWaitingRequests,
} from "../../src/application/approvalRequestSteps.ts";
import { fetchRequestHistory } from "../../src/client/approvalRequestHistory.ts";
import { keyOf, testChain } from "../../tools/sim/testing.ts";

const admins = { ann: keyOf("ann"), bob: keyOf("bob"), cat: keyOf("cat") };
const initialState = { organisations: { north: { title: "North", admins } } };
const lot = z.object({ lot: z.string() });
const first = application("lots", {})
  .use(v1.accounts())
  .operation("sell", lot, v1.approvedBy(3, "admin"), () => undefined);
const second = application("lots", {})
  .use(v2.accounts())
  .operation("sell", lot, v2.approvedBy({ role: "admin", count: 3 }), () => undefined);

it.each([
  [1, first as unknown as typeof second, {}],
  [2, second, { input: { lot: "a" }, requester: "north/ann", approvedBy: ["north/ann", "north/bob", "north/cat"] }],
])("Under version %i of accounts, only the last approval has executed the operation", (_, lots, ran) => {
  const chain = testChain(lots, { initialState });
  const opened = chain.as("ann").sell({ lot: "a" });
  const step = { request: opened.result.request, operation: "sell" };
  const [middle, last] = ["bob", "cat"].map((name) => chain.as(name).approve({ request: step.request }));
  expect([opened, middle, last].map(readWaitingRequests)).toEqual([
    { waiting: [{ ...step, status: "waiting", missing: 2 }] },
    { waiting: [{ ...step, status: "waiting", missing: 1 }] },
    {},
  ]);
  expect(requestStepsOf(last)).toEqual([{ ...step, status: "executed", ...ran }]);
  expect(requestStepsOf(chain.as("ann").addAccount({ name: "eve", roles: [], key: keyOf("eve") }))).toEqual([]);
});

it("A declined request is told as an operation that will not run", () => {
  const chain = testChain(second, { initialState });
  const { request } = chain.as("ann").sell({ lot: "a" }).result;
  expect(requestStepsOf(chain.as("bob").decline({ request })).map(formatRequestStepLine)).toEqual([
    `sell will not run: its request was declined (request ${request})`,
  ]);
});

it("A transaction that ends its own request has still only asked for the operation, and is found as its opening", async () => {
  const open = { sell: { lot: "a" } };
  const { request } = testChain(second, { initialState }).as("ann").sell(open.sell).result;
  const operations = [open, { withdrawApproval: { request } }];
  const receipt = testChain(second, { initialState }).submit(operations, "ann");
  expect(requestStepsOf(receipt).map(({ status }) => status)).toEqual(["waiting", "withdrawn"]);
  expect(readWaitingRequests(receipt)).toMatchObject({ waiting: [{ request, operation: "sell" }] });

  const page = { transactions: [{ id: "t", receipt, transaction: { operations } }], next: null };
  const history = await fetchRequestHistory(request, () => Promise.resolve(page), Boolean);
  expect(history).toEqual({ request, status: "withdrawn", requestedIn: "t", endedIn: "t", operation: open });
});

it("An application's own event of the same name is no step of a request", () => {
  const events = [{ approvalGiven: { request: "7", operation: "a", missing: 1 } }, { requestEnded: null }, null];
  for (const receipt of [{ ok: true, events }, "AAAA", undefined]) expect(requestStepsOf(receipt)).toEqual([]);
});
