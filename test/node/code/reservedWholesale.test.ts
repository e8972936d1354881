/** The trial judges variants of an upgrade from euros to cents, in an application with three reserving operations. */
import { expect, test } from "vitest";
import { z } from "zod";
import {
  type AccountParts,
  accounts,
  approvedBy,
  convertReservations,
  keepRequests,
} from "../../../src/accounts/v2/index.ts";
import { application, type Collection, collection } from "../../../src/application/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { listFindings, tryCode } from "./trialFixture.ts";

type Balance = Record<string, number>;
type Books = Record<"cash" | "stock" | "payouts" | "limits" | "refunds", Collection<Balance>>;
interface Reserved {
  readonly amount: number;
  /** The part of the amount that counts in `limits` or `stock`. Version 1 has no such field. */
  readonly extra?: number;
}
type Step = (reserved: Reserved, books: Books) => void;
type Name = "order" | "payOut" | "book";

interface Variant {
  /** Each runs after the usual code. */
  readonly steps?: Partial<Record<`${Name}.${"reserve" | "release" | "run"}`, Step>>;
  readonly unconverted?: Name;
  readonly fee?: number;
  /** Multiplies the amount in the `release` of `payOut`. */
  readonly factor?: number;
  readonly recordsOpening?: true;
  readonly declares?: readonly string[];
}

function add(balances: Collection<Balance>, key: string, amounts: Balance): void {
  const balance = { ...balances.get(key) };
  for (const [field, amount] of Object.entries(amounts)) balance[field] = (balance[field] ?? 0) + amount;
  balances.set(key, balance);
}

function defineWholesale(unit: number, { steps = {}, fee = 5 * unit, factor = 1 }: Variant = {}) {
  const balances = () => collection<Balance>();
  const parts = { cash: balances(), stock: balances(), payouts: balances(), limits: balances(), refunds: balances() };
  const input = z.object({ euros: z.int() });
  const guard = (name: Name, held: number) =>
    approvedBy<typeof parts & AccountParts, { euros: number }, Reserved>(
      [{}, { organisation: "mill", role: "admin" }],
      {
        reserve({ euros }, books) {
          const reserved = { amount: unit * euros, ...(unit > 1 && { extra: 5 }) };
          add(books.cash, "bakery", { free: -reserved.amount, held: held * reserved.amount });
          steps[`${name}.reserve`]?.(reserved, books);
          return reserved;
        },
        release(reserved, books, { status }) {
          const amount = (name === "payOut" ? factor : 1) * reserved.amount;
          const charged = name === "book" && status === "withdrawn" ? fee : 0;
          add(books.cash, "bakery", { free: amount - charged, held: -held * amount });
          add(books.cash, "mill", { free: charged });
          steps[`${name}.release`]?.(reserved, books);
        },
      },
    );
  const sell = (name: Name, reserved: Reserved, books: Books) => {
    add(books.cash, "bakery", { held: -reserved.amount });
    add(books.cash, "mill", { free: reserved.amount });
    steps[`${name}.run`]?.(reserved, books);
  };
  return application("wholesale", parts)
    .use(accounts({ inbox: true }))
    .genesis(z.object({}), (_, { cash, stock }) => {
      for (const name of ["bakery", "mill"]) cash.set(name, { free: 10_000, held: 0 });
      stock.set("flour", { free: 100, held: 0 });
    })
    .operation("order", input, guard("order", 1), (_, books, { reserved }) => sell("order", reserved, books))
    .operation("book", input, guard("book", 1), (_, books, { reserved }) => sell("book", reserved, books))
    .operation("payOut", input, guard("payOut", 0), ({ euros }, books, { reserved }) => {
      books.payouts.set(`${euros}`, { amount: reserved.amount });
      steps["payOut.run"]?.(reserved, books);
    });
}

/** @returns the undeclared losses */
function tryVariant(variant: Variant): string[] {
  const first = defineWholesale(1);
  const founding = (one: string, two: string) => ({ title: one, admins: { [one]: keyOf(one), [two]: keyOf(two) } });
  const organisations = { bakery: founding("ann", "bob"), mill: founding("mia", "max") };
  const chain = testChain(first, { initialState: { organisations } });
  const names = ["order", "payOut", "book"] as const;
  for (const name of names) for (const euros of [300, 40]) chain.as("ann")[name]({ euros });
  const toCents = (old: Balance) => Object.fromEntries(Object.entries(old).map(([name, euros]) => [name, 100 * euros]));
  const cash = (old: Balance) => ({ ...toCents(old), ...(variant.recordsOpening && { opening: 100 * old.free! }) });
  const convert = ({ amount }: Reserved) => ({ amount: 100 * amount, extra: 0 });
  const converted = names.filter((name) => name !== variant.unconverted);
  const second = defineWholesale(100, variant)
    .upgradeFrom(first, { cash, payouts: toCents }, { loses: { reservations: variant.declares ?? [] } })
    .use(keepRequests())
    .use(
      convertReservations(Object.fromEntries(converted.map((name) => [name, convert])) as Record<Name, typeof convert>),
    );
  const trial = tryCode(first, second, chain);
  expect([trial.because, listFindings("unchecked", trial).filter((line) => /release|reservation/.test(line))]).toEqual([
    undefined,
    [],
  ]);
  return (trial.losses ?? []).filter(({ isDeclared }) => !isDeclared).map(({ kind, name }) => `${kind} ${name}`);
}

const holdFlour = (giveBack: (reserved: Reserved) => number): Variant["steps"] & {} => ({
  "book.reserve": (_, { stock }) => add(stock, "flour", { free: -5, held: 5 }),
  "book.release": (each, { stock }) => add(stock, "flour", { free: giveBack(each), held: -giveBack(each) }),
  "book.run": (each, { stock }) => add(stock, "flour", { held: -giveBack(each) }),
});
const limitPayouts = (giveBack: (reserved: Reserved) => number): Variant["steps"] & {} => ({
  "payOut.reserve": (_, { limits }) => add(limits, "bakery", { used: 5 }),
  "payOut.release": (each, { limits }) => giveBack(each) > 0 && add(limits, "bakery", { used: -giveBack(each) }),
});

test.each<[string, Variant]>([
  ["converts all reservations", {}],
  ["counts refunds", { steps: { "payOut.release": ({ amount }, { refunds }) => add(refunds, "bakery", { amount }) } }],
  ["holds stock for new requests only", { steps: holdFlour(({ extra }) => extra!) }],
  ["has a limit for new requests only", { steps: limitPayouts(({ extra }) => extra!) }],
  ["records the opening balance, and declares it", { recordsOpening: true, declares: ["cash.opening"] }],
  ["raises the fee, and declares it", { fee: 600, declares: ["cash.free"] }],
])("An upgrade passes that %s", (_, variant) => {
  expect(tryVariant(variant)).toEqual([]);
});

const charge: Step = ({ amount }, { cash }) => add(cash, "bakery", { free: -amount });
const creditEuros: Step = ({ amount }, { cash }) => add(cash, "mill", { free: -0.99 * amount });

test.each<[string, Variant, string[]]>([
  ["forgets a converter", { unconverted: "payOut" }, ["cash.free", "payouts.amount"]],
  [
    "pays out euros",
    { steps: { "payOut.run": (_, { payouts }) => payouts.set("300", { amount: 300 }) } },
    ["payouts.amount"],
  ],
  ["records no payout", { steps: { "payOut.run": (_, { payouts }) => payouts.delete("300") } }, ["payouts.amount"]],
  ["credits the seller with euros", { steps: { "order.run": creditEuros } }, ["cash.free"]],
  ["charges the reserved money again", { steps: { "payOut.run": charge } }, ["cash.free"]],
  ["gives back stock that version 1 has not held", { steps: holdFlour(() => 5) }, ["stock.free", "stock.held"]],
  ["gives back a limit that version 1 has not used", { steps: limitPayouts(() => 5) }, ["limits.used"]],
  ["converts in release, too", { factor: 100 }, ["cash.free"]],
  ["leaves the fee in euros", { fee: 5 }, ["cash.free"]],
  ["records the opening balance without a declaration", { recordsOpening: true }, ["cash.opening"]],
  [
    "declares the opening balance, and forgets a converter",
    { recordsOpening: true, declares: ["cash.opening"], unconverted: "payOut" },
    ["cash.free", "payouts.amount"],
  ],
  [
    "declares the fee, and forgets a converter",
    { fee: 600, declares: ["cash.free"], unconverted: "book" },
    ["cash.held"],
  ],
])("An upgrade is refused that %s", (_, variant, fields) => {
  expect(tryVariant(variant)).toEqual(fields.map((name) => `reservations ${name}`));
});
