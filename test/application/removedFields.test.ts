/** Which inherited operations and queries `cairn pack` finds after a version has removed a field or an index. */
import { expect, test } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../src/accounts/v2/index.ts";
import type { Lineage } from "../../src/application/definition/description.ts";
import { application, collection, fail } from "../../src/application/index.ts";
import { findRemovedFieldUses } from "../../src/application/inheritance/removedFields.ts";

interface Lot {
  tonnes: number;
  owner: string;
}
const id = z.object({ id: z.string() });
const weightOf = (lot: Lot): number => lot.tonnes;
const first = application("lots", {
  lots: collection<Lot>().index("weight", weightOf),
  ships: collection<{ tonnes: number }>(),
})
  .operation("add", z.object({ tonnes: z.number(), owner: z.string() }), (input, { lots }) => {
    if (lots.has(input.owner)) fail("EXISTS", "");
    lots.set(input.owner, input);
  })
  .operation("weigh", id, (input, { lots }, { author }) => {
    const lot = lots.get(input.id) ?? fail("NO_LOT", "");
    return lot.owner === author ? weightOf(lot) : fail("NOT_YOURS", "");
  })
  .operation("rare", id, (input, { lots }) => (input.id === "a" ? lots.get("a")?.tonnes : 0))
  .operation("give", id, (input, { lots }) => lots.set(input.id, { ...lots.get(input.id)!, owner: "" }))
  .query("lightest", z.object({}), (_, { lots }) => [...lots.by("weight").keys()])
  .query("capacity", id, (input, { ships }) => ships.get(input.id)?.tonnes);

const renamed = { lots: collection<{ kilograms: number; owner: string }>() };
const found = ({ lineage }: { readonly lineage: Lineage }): string[] =>
  findRemovedFieldUses(lineage, (run) => run()).map(({ call, name }) => `${call} ${name}`);
const ALL = ["operation add tonnes", "operation weigh tonnes", "query lightest weight"];

test("A renamed field is found where it is written whole, or read by a helper", () => {
  const second = first.nextVersion(renamed, { lots: ({ tonnes, ...rest }) => ({ ...rest, kilograms: tonnes * 1000 }) });
  expect(found(second)).toEqual(ALL);
  expect(found(second.nextVersion())).toEqual(ALL);
  expect(found(second.operation("add", id, () => 0).query("lightest", id, () => 0))).toEqual(ALL.slice(1, 2));
});

test("A migration that is a generator shows its renamed field, too", () => {
  const second = first.nextVersion(renamed, function* ({ lots }) {
    for (const [key, lot] of lots.entries()) yield lots.set(key, { owner: lot.owner, kilograms: weightOf(lot) * 1000 });
  });
  expect(found(second)).toEqual(ALL);
});

test("A version that only adds a field, computed from one that stays, is not refused", () => {
  const lots = collection<Lot & { kilograms: number }>().index("weight", weightOf);
  expect(found(first.nextVersion({ lots }, { lots: (lot) => ({ ...lot, kilograms: lot.tonnes * 1000 }) }))).toEqual([]);
});

test("A renamed field is found in the policy of a guard, and in the versions of an entry", () => {
  const lots = collection<Lot>().versioned();
  const ownerOf = (lot: Lot | undefined): string => lot?.owner ?? "";
  const policy = approvedBy<{ lots: typeof lots }, { id: string }>((input, state) => ({
    organisation: ownerOf(state.lots.get(input.id)),
  }));
  const second = application("lots", { lots })
    .use(accounts())
    .operation("sell", id, policy, () => 0)
    .operation("burn", id, allow(undefined, { organisation: (_, state) => ownerOf(state.lots.get("a")) }), () => 0)
    .operation("look", id, allow(), () => 0)
    .query("was", id, (input, state) => ownerOf(state.lots.asOf(input.id, { height: 1 })))
    .query("all", id, (input, state) => [...state.lots.history(input.id)].map(({ value }) => ownerOf(value)))
    .nextVersion(
      { lots: collection<{ tonnes: number; holder: string }>().versioned() },
      { lots: ({ owner, tonnes }) => ({ tonnes, holder: owner }) },
    );
  expect(found(second)).toEqual(["operation sell owner", "operation burn owner", "query was owner", "query all owner"]);
});

test("An operation is not reported if no trial gets past its checks", () => {
  const annsLot = (lot: Lot | undefined): Lot => (lot?.owner === "ann" ? lot : fail("NOT_ANNS", ""));
  const read = (state: { lots: { get(id: string): Lot | undefined } }): Lot => annsLot(state.lots.get("a"));
  const second = application("lots", { lots: collection<Lot>() })
    .operation("checked", id, (_, state) => weightOf(read(state)))
    .operation("unrelated", id, () => fail("NEVER", ""))
    .nextVersion(renamed, { lots: ({ tonnes, owner }) => ({ owner, kilograms: tonnes * 1000 }) });
  expect(found(second)).toEqual([]);
});
