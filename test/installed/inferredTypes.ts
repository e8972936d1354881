/** The types that the package infers for an application. The type checker of an installed project evaluates this file. */
export const INFERRED_TYPES = `
import { application, collection, event, type Version } from "cairn-ledger/application";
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
`;
