/** With `upgradeFrom`, each version declares all collections again, so that no index function is the same object. */
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { application, collection } from "../../../src/application/index.ts";
import { readMigrationProgress, readStateVersion } from "../../../src/application/upgrading/migrationRecord.ts";
import { Chain } from "./twinChains.ts";

const ENTRIES = 600;
const byDigit = (amount: number): number | null => amount % 10;

function define(findGroup = byDigit) {
  const bills = collection<number, number>()
    .index("group", (amount) => findGroup(amount))
    .counted();
  return application("bills", { bills, sums: collection<number>() })
    .genesis(z.null(), (_, state) => {
      for (let id = 0; id < ENTRIES; id++) state.bills.set(id, id);
    })
    .job("adding", z.null(), {
      over: (_, state) => state.bills.by("group"),
      total: 0,
      each: ([, amount], _, { total }) => total + amount,
      done: (total, { sums }) => sums.set("all", total),
    })
    .operation("add", z.null(), (_, { adding }) => adding.start("all", null));
}

const runPiece = (chain: Chain) => chain.addBlock((block) => block.findNextCall()?.bytes);
const listBillRows = (chain: Chain) => chain.dump().filter((row) => row.startsWith("bills"));

function upgrade(chain: Chain, next: ReturnType<typeof define>): void {
  chain.name(next, 2);
  chain.addBlock();
  while (runPiece(chain) !== undefined);
  expect([chain.errors, readMigrationProgress(chain.state), readStateVersion(chain.state)]).toEqual([[], undefined, 2]);
}

for (const [how, options] of Object.entries({ "in the background": {}, "in one step": { migrate: function* () {} } })) {
  test(`A migration ${how} writes no row of an unchanged index, and a job in that index sees each entry once`, () => {
    const chain = new Chain(define());
    chain.submit({ add: null });
    expect(runPiece(chain)).toContain('"isDone":false');
    const spies = [vi.spyOn(chain.state, "put"), vi.spyOn(chain.state, "delete")];
    upgrade(chain, define().upgradeFrom(define(), {}, options));
    expect(spies.flatMap(({ mock }) => mock.calls).filter(([key]) => key.startsWith("bills")).length).toBe(0);
    expect(define().view(chain.state).sums.get("all")).toBe((ENTRIES * (ENTRIES - 1)) / 2);
  });

  test.for([null, 77])(`A migration ${how} builds an index again that gives %s for its last entry`, (group) => {
    const findGroup = (amount: number) => (amount === ENTRIES - 1 ? group : byDigit(amount));
    const chain = new Chain(define());
    upgrade(chain, define(findGroup).upgradeFrom(define(), {}, options));
    expect(listBillRows(chain)).toEqual(listBillRows(new Chain(define(findGroup))));
  });
}

test("A generator can read an unchanged index, and its writes update it", () => {
  const chain = new Chain(define());
  const next = define().upgradeFrom(
    define(),
    {},
    {
      *migrate({ bills }) {
        for (const id of bills.by("group", 3).keys()) yield bills.set(id, 4);
      },
    },
  );
  upgrade(chain, next);
  expect([3, 4].map((group) => next.view(chain.state).bills.by("group", group).count())).toEqual([0, ENTRIES / 5]);
});

test("The description lists only the collections that each upgrade converts", () => {
  const second = define().upgradeFrom(define(), { sums: (sum) => sum });
  const third = define().upgradeFrom(second, { bills: "migrated" }, { *migrate() {} });
  expect(third.nextVersion({}, function* () {}).describe().conversions).toEqual([
    { version: 2, collections: ["sums"] },
    { version: 3, collections: ["bills"] },
    { version: 4, collections: ["bills", "sums"] },
  ]);
});
