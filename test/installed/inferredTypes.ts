/** The types that the package infers for an application. The type checker of an installed project evaluates this file. */
export const INFERRED_TYPES = `
import { application, collection, event, repeating, type Version } from "cairn-ledger/application";
import { CairnClient } from "cairn-ledger/client";
import { testChain } from "cairn-ledger/testing";
import { z } from "zod";

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;

const shop = application("shop", {
  parcels: collection<{ weight: number }, number>().index("weight", ({ weight }) => (weight > 0 ? weight : null)),
  paid: event<{ amount: number; to: string; notes?: string[] }>(),
  closed: event(),
})
  .failures("NO", "NEVER")
  .operation("open", z.string(), (text) => text);
true satisfies Equal<typeof shop.name, "shop">;
true satisfies Equal<NonNullable<typeof shop.types>["codes"], "NO" | "NEVER">;

const keys = testChain(shop).state.parcels.by("weight").keys();
true satisfies Equal<typeof keys, IterableIterator<readonly [number, number]>>;

const next = shop
  .nextVersion({ parcels: collection<string, number>() }, function* ({ parcels }) {
    for (const [, stored] of parcels.entries()) true satisfies Equal<typeof stored, { weight: number }>;
  })
  .operation("open", z.number(), (number) => number);
const { result } = testChain(next).as().open(5);
true satisfies Equal<typeof result, number>;

const assets = application("assets", { assets: collection<number>().versioned() })
  .query("history", z.string(), (key, { assets }) => [...assets.history(key)]);
const versions = testChain(assets).query.history("a");
true satisfies Equal<typeof versions, Version<number>[]>;

const weighing = shop
  .job("weigh", z.object({ least: z.number() }), {
    over: (_, { parcels }) => parcels.by("weight"),
    range: ({ least }) => ({ from: [least] }),
    total: 0,
    each: ([key, { weight }], _, { total }) => {
      true satisfies Equal<typeof key, readonly [number, number]>;
      return total + weight;
    },
  })
  .job("clear", z.null(), { over: (_, { parcels }) => parcels, each: ([key], { parcels }) => parcels.delete(key) })
  .operation("daily", z.number(), repeating((after, ms) => after + ms), (least, { weigh }, { scheduledFor }) => {
    weigh.start(scheduledFor.toFixed(), { least });
    // @ts-expect-error: the input is that of the job
    weigh.start("a", {});
  })
  .query("weight", z.string(), (id, { weigh }) => weigh.get(id)?.total);
const weight = testChain(weighing).query.weight("a");
true satisfies Equal<typeof weight, number | undefined>;
// @ts-expect-error: a total of another type needs migrate
weighing.nextVersion().job("weigh", z.null(), { over: (_, { parcels }) => parcels, total: "", each: () => "a" });
// @ts-expect-error: each returns the total
shop.job("weigh", z.null(), { over: (_, { parcels }) => parcels, total: 0, each: () => "a" });

const app = new CairnClient("http://127.0.0.1").for<typeof shop>("shop");
for await (const paid of app.events({ name: "paid", where: { to: "a" } })) {
  true satisfies Equal<typeof paid.name, "paid">;
  true satisfies Equal<typeof paid.data.amount, number>;
}
// @ts-expect-error: there is no such event
app.events({ name: "payed" });
// @ts-expect-error: the amount is a number
app.events({ name: "paid", where: { amount: "5" } });
// @ts-expect-error: lists are not compared
app.events({ name: "paid", where: { notes: [] } });

const order = z.object({ id: z.string(), status: z.enum(["open", "paid", "lost"]), note: z.string().optional() });
const orders = application("orders", { orders: collection(order).index("id", ({ id }) => id) });
const narrower = order.extend({ id: z.string().brand("Id"), status: z.enum(["open", "paid"]) }).brand("Order");
application("orders", { orders: collection(narrower).index("id", ({ id }) => id).counted() }).upgradeFrom(orders, {});
// @ts-expect-error: without a schema, no trial checks the entries
application("orders", { orders: collection<z.output<typeof narrower>>() }).upgradeFrom(orders, {});
// @ts-expect-error: a field is lost
application("orders", { orders: collection(order.omit({ note: true })) }).upgradeFrom(orders, {});
// @ts-expect-error: a field has another type
application("orders", { orders: collection(order.extend({ id: z.int() })) }).upgradeFrom(orders, {});
`;
