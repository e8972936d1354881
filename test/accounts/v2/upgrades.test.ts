import { expect, test } from "vitest";
import { z } from "zod";
import { countRequestsByUpgradeOutcome } from "../../../src/accounts/v2/upgradeForecast.ts";
import { accounts, allow, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import { anybody, application, collection } from "../../../src/application/index.ts";
import { requestStepsOf } from "../../../src/application/approvalRequestSteps.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";

const ASKERS = Array.from({ length: 10 }, (_, index) => `a${index}`);
const found = (admins: string[]) => ({
  title: "Ltd",
  admins: Object.fromEntries(admins.map((each) => [each, keyOf(each)])),
});
const organisations = { north: found(["ann", "bob", "cat", ...ASKERS]), south: found(["sam", "sue"]) };
const order = z.object({ amount: z.int() });
const first = application("orders", { prices: collection<number, number>() })
  .use(accounts({ organisations }))
  .operation("buy", order, approvedBy([{}, { organisation: "south", count: 2 }]), () => "bought")
  .operation("pay", order, approvedBy({ count: 2 }), () => "paid")
  .operation("fill", z.int(), anybody, (count, { prices }) => {
    for (let key = 0; key < count; key++) prices.set(key, 1);
  });
const keeping = (operations?: string[]) => first.nextVersion().use(keepRequests(operations));
const ENDED = expect.objectContaining({ code: "REQUEST_ENDED" }) as Error;

function begin() {
  const before = testChain(first, { trusted: true });
  const buy = { request: before.as("ann").buy({ amount: 5 }).result.request };
  const pay = { request: before.as("ann").pay({ amount: 5 }).result.request };
  return { before, buy, pay };
}

const listEnds = ({ ran, requestCalls }: Record<"ran" | "requestCalls", readonly unknown[]>) =>
  [...ran, ...requestCalls].flatMap(requestStepsOf).map(({ operation, status }) => `${operation} ${status}`);
const forecast = ({ query }: { query: object }) =>
  countRequestsByUpgradeOutcome(
    (name, input) => ({ ok: true, value: (Reflect.get(query, name) as (input: unknown) => unknown)(input) }),
    1,
  );

test(
  "An upgrade records the end of every request once, in several pieces, also if another upgrade interrupts that",
  { tags: ["slow"] },
  () => {
    const { before } = begin();
    for (const asker of ASKERS)
      before.submit(
        Array.from({ length: 15 }, (_, amount) => ({ pay: { amount } })),
        asker,
      );
    const second = before.upgrade(first.nextVersion(), { finish: false });
    expect(forecast(second)).toEqual({ ending: { buy: 1, pay: 151 }, outlasting: {}, arePartiesChecked: true });
    expect(second.runPieces(1)).toBe(true);
    const third = second.upgrade(first.nextVersion().nextVersion().use(keepRequests()), { finish: false });
    const { request } = third.as("cat").pay({ amount: 1 }).result;
    third.runPieces();
    expect([...listEnds(second), ...listEnds(third)].sort()).toEqual([
      "buy expired",
      ...Array<string>(151).fill("pay expired"),
    ]);
    expect([...third.state.operationRequests.by("requester").keys()]).toEqual([["north/cat", request]]);
  },
);

test.each([true, false])("A kept request has its approvals, and others expire (the job has run: %s)", (finish) => {
  const { before, buy, pay } = begin();
  before.as("sam").approve(buy);
  const shown = before.query.requestStatus(buy);
  const chain = before.upgrade(keeping(["buy"]), { finish });
  expect(chain.query.pendingApprovals().requests).toEqual([shown]);
  expect(() => chain.as("bob").approve(pay)).toThrow(ENDED);
  expect(chain.as("sue").approve(buy).result).toMatchObject({ status: "executed", result: "bought" });
  chain.runPieces();
  expect(listEnds(chain)).toEqual(["pay expired"]);
});

const run = () => expect.unreachable("the operation has run");
test.each([
  ["refuses its input", keeping().operation("pay", z.object({ amount: z.string() }), approvedBy({ count: 2 }), run)],
  [
    "ignores a field",
    keeping().operation("pay", z.object({ cents: z.int().default(0) }), approvedBy({ count: 2 }), run),
  ],
  ["names other parties", keeping().operation("pay", order, approvedBy({ count: 3 }), run)],
  [
    "throws in the policy",
    keeping().operation(
      "pay",
      order,
      approvedBy(() => JSON.parse("") as never),
      run,
    ),
  ],
  ["takes no approvals", keeping().operation("pay", order, allow(), run)],
])("A kept request is void if the new version %s", (_, defined) => {
  const next = defined as unknown as typeof first;
  expect(listEnds(begin().before.upgrade(next))).toEqual(["pay void"]);
  const { before, pay } = begin();
  const chain = before.upgrade(next, { finish: false });
  expect(forecast(chain)).toMatchObject({ ending: { pay: 1 }, outlasting: { buy: 1 } });
  expect(() => chain.as("bob").approve(pay)).toThrow("the request cannot run");
  chain.runPieces();
  expect(listEnds(chain)).toEqual(["pay void"]);
});

test("A request outlasts several upgrades only if each keeps it", () => {
  const third = keeping()
    .nextVersion({}, {}, { version: 5 })
    .use(keepRequests(["pay"]));
  const chain = begin().before.upgrade(third);
  expect(listEnds(chain)).toEqual(["buy expired"]);
  expect(listEnds(chain.upgrade(third.nextVersion()))).toEqual(["pay expired"]);
});

test("A kept request is void if the upgrade removes one of its parties", () => {
  const next = keeping().use(accounts({ removedOrganisations: ["south"] }));
  expect(listEnds(begin().before.upgrade(next))).toEqual(["buy void"]);
});

test("Requests wait while a migration builds, and end when the new version begins", () => {
  const { before, buy, pay } = begin();
  before.as().fill(1_000);
  const next = first.nextVersion({}, { prices: (price) => 2 * price }).use(keepRequests(["buy"]));
  const chain = before.upgrade(next, { finish: false });
  expect(forecast(chain)).toEqual({ ending: { pay: 1 }, outlasting: { buy: 1 }, arePartiesChecked: false });
  expect(chain.query.requestStatus(pay)?.status).toBe("waiting");
  expect(chain.as("bob").approve(pay).result.status).toBe("executed");
  chain.as("ann").pay({ amount: 6 });
  chain.runPieces();
  expect(listEnds(chain)).toEqual(["pay expired"]);
  expect(chain.query.requestStatus(buy)?.status).toBe("waiting");
});

test("keepRequests refuses a misspelt operation, and a first version", () => {
  expect(() => begin().before.upgrade(keeping(["by"]))).toThrow("by is no operation");
  expect(() => first.use(keepRequests())).toThrow("nextVersion");
});
