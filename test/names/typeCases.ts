/** A program that `tsc` checks. A line that ends with `// error: TEXT` has an error with that text, and no other has any. */
export const TYPE_CASES = `
import * as v1 from "cairn-ledger/accounts/v1";
import { accounts, allow, type Approval, type Approved, approvedBy, keepRequests, type PendingPage, type RequestView, type WaitingRequest } from "cairn-ledger/accounts/v2";
import { application, type CallContext, type Calls, collection, type DefinedApplication, type Guard, type OperationContext, type Parts, type Schema } from "cairn-ledger/application";
import { type ApplicationClient, CairnClient } from "cairn-ledger/client";
import { documents } from "cairn-ledger/documents/v1";
import { testChain } from "cairn-ledger/testing";
import { z } from "zod";

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare const text: string;
declare const texts: readonly string[];
declare function help(context: CallContext, base?: OperationContext, schedule?: CallContext["schedule"]): void;
const id = z.object({ id: z.string() });

const priced = z.object({ cents: z.int().default(0) });
const typed = testChain(application("typed", { plain: collection(priced, { key: "id" }), paired: collection(priced, { key: ["a", "b"], keySchema: z.tuple([z.string(), z.int()]) }) })).state;
const [firstPlain, firstPaired] = [[...typed.plain.entries()][0]!, [...typed.paired.keys()][0]!];
true satisfies Equal<[typeof firstPlain, typeof firstPaired], [[string, { cents: number }], [string, number]]>;
typed.plain.set("a", {}); // error: 'cents' is missing
export type Untouched = ReturnType<typeof collection<{ cents: number }, number>>;

const shop = application("shop", { items: collection<{ cents: number; note?: string }>() })
  .use(accounts({ inbox: true }))
  .use(documents())
  .operation("close", id.extend({ why: z.enum(["late", "sold"]).optional(), to: z.array(z.string()).default([]) }), () => {})
  .operation("order", id, approvedBy({ role: "admin" }), (input, _, context) => {
    const { schedule, call } = context;
    help(context, context, schedule);
    schedule("k", 0, "close", input, { deadline: false });
    schedule("k", 0, "close", { id: "a", why: text, to: texts });
    schedule("k", 0, "close", input as unknown);
    schedule("k", 0, "close", input as object);
    schedule("k", 0, "close", input as Record<string, unknown>);
    schedule("k", 0, "order", input);
    schedule("k", 0, "tick", 1);
    schedule("k", 0, text, 1);
    schedule("k", 0, text ? "close" : "tick", 1);
    schedule("k", 0, "close", { id: 1 }); // error: 'number' is not assignable to type 'string'
    schedule("k", 0, "close", {}); // error: 'id' is missing
    schedule("k", 0, "close", { id: "a", why: "lost" }); // error: "lost"
    schedule("k", 0, "close", { ...input, surplus: 1 });
    schedule("k", 0, "close", input as { id?: string });
    void (<T, N extends "close" | "order">(name: N, given: T) => [call("close", given), call(name, input)]);
    schedule("k", 0, "order", "a"); // error: { id: string; }
    call("close", { id: context.time }); // error: 'number' is not assignable to type 'string'
    return context.time;
  })
  .operation("tick", z.number(), (count, _, { schedule }) => schedule("k", 0, "tick", count + 1))
  .operation("plain", id, (_input, _, context: CallContext) => help(context))
  .operation("agree", z.boolean(), approvedBy({}), (_input, _, context: CallContext & Approved) => context.author);
shop.job("sweep", id, { over: (_, { items }) => items, each: ([key], _, { call }) => void call("tick", key) }); // error: 'number'
shop.operation(text, id, () => {}).operation("a", id, allow(), (_input, _, { call }) => call("later", 1));
const next = shop.nextVersion().operation("a", id, (_input, _, { call }) => call("tick", "a")).operation("tick", z.string(), () => {});
next.operation("b", id, (_input, _, { call }) => call("tick", 1)); // error: 'string'

// Extensions stay generic, and a larger application serves where a smaller one is expected.
export const extend = <P extends Parts, O extends Calls, Q extends Calls>(app: DefinedApplication<P, O, Q>) =>
  app
    .operation("a", id, (input, _, context) => (help(context), context.schedule("k", context.time, "b", input)))
    .operation("b", id, (input, _, context) => (help(context), context.call("a", input)))
    .operation("c", id, (input, _, { call }) => call("c", input));
export const repeat = <N extends string, S extends Schema>(name: N, schema: S) =>
  shop.operation(name, schema, (input, _, context) => (help(context), context.schedule("k", 0, name, input)));
export const bump = <P extends Parts, O extends Calls, Q extends Calls>(app: DefinedApplication<P, O, Q>) =>
  app.nextVersion().use(keepRequests()).use(keepRequests(["order"]));
export const addLog = <P extends Parts, O extends Calls, Q extends Calls>(app: DefinedApplication<P, O, Q>) =>
  app.nextVersion({ log: collection<string>() });
export const wrap = <S extends Schema>(schema: S) =>
  shop.operation("a", schema, (input, _, { call }) => call("a", input)).operation("b", id, (_input, _, context) => help(context));
export const name = <N extends string>(name: N) =>
  shop.operation(name, id, () => {}).operation("b", id, (input, _, context) => (help(context), context.call(name, input)));
export const pass = <N extends string>(name: N) => shop.operation("a", id, (input, _, { call }) => call(name, input));
for (const each of ["a", "b"] as const) shop.operation(each, id, (input, _, { call }) => call(each, input));
shop.operation("a", text ? id : z.number(), (input, _, { call }) => call("later", input));
shop.operation("none", z.object({}), () => {}).operation("a", id, (input, _, { call }) => call("none", input));
export const box = <S extends z.ZodType>(value: S) => shop.operation("a", z.object({ value }), (input, _, { call }) => call("a", input));
export const grow = <P extends typeof shop.types.parts, O extends typeof shop.types.operations>(app: DefinedApplication<P, O, {}>) =>
  app.operation("a", id, (input, _, { call }) => call("close", input)).nextVersion({ log: collection<string>() });
shop.use(extend);
const larger = shop.nextVersion().operation("more", id, approvedBy({}), () => [1]);
const chain = testChain(shop);
const app = new CairnClient("").for<typeof shop>("shop");
larger satisfies typeof shop;
shop satisfies DefinedApplication<typeof shop.types.parts, {}, {}>;
shop satisfies DefinedApplication<typeof shop.types.parts, Calls, Calls>;
shop satisfies DefinedApplication<any, any, any>;
const bumped = shop.nextVersion();
chain.upgrade(bumped) satisfies typeof chain;
new CairnClient("").for<typeof larger>("shop") satisfies ApplicationClient<typeof shop>;
const asked = shop.query("q", id, () => ({ a: 1 }));
const widened = asked.nextVersion().query("q", id.partial(), () => ({ a: 1, b: 1 }));
new CairnClient("").for<typeof widened>("shop") satisfies ApplicationClient<typeof asked>;

const keep = keepRequests(["order"]);
const kept = shop.use(keepRequests(["order", "addAccount"])).use(keepRequests(texts)).use(keepRequests()).use(keep);
true satisfies Equal<typeof kept, typeof shop>;
shop.nextVersion().use(keepRequests(["later"])).operation("later", id, approvedBy({}), () => {});

const amounts = collection<{ amount: number }>();
shop.nextVersion({ other: amounts, items: collection<{ cents: number; note?: string; tag?: string }>().counted() });
shop.nextVersion({ items: collection<{ cents: number }>() }, undefined, { version: 3 });
shop.nextVersion({ items: amounts }, { items: ({ cents }) => ({ amount: cents }) });
shop.nextVersion({ items: amounts }, function* ({ items }) { yield items.get("a")?.cents; });
shop.nextVersion({ items: amounts }); // error: give nextVersion a converter
shop.nextVersion({ items: amounts }, {}); // error: MigrationThatConverts<"items"
shop.nextVersion({ items: amounts }, { items: (old) => old }); // error: 'amount' is missing
shop.nextVersion({ items: amounts }, undefined, { version: 3 }); // error: 'undefined'
shop.nextVersion({ items: collection<{ cents: number; tag?: string }>() });
shop.nextVersion({ items: collection<{ cents: number; note: string }>() });
shop.nextVersion({ items: collection<{ cents: 1 | 2; note?: "a" }>() }, {});
shop.nextVersion({ items: collection<{ cents: number; tag: string }>() }); // error: give nextVersion a converter
shop.nextVersion({ items: collection<{ cents: string }>() }); // error: give nextVersion a converter
const loose = application("a", { a: collection<Record<string, number>>(), b: collection<{ kg: number }[] | null>(), c: collection<string>() });
loose.nextVersion({ a: collection<{ EUR: number }>(), b: collection<[{ kg: 1 }]>(), c: collection<string & { is: "id" }, "a" | "b">() });
loose.nextVersion({ b: collection<{ grams: number }[]>() }); // error: give nextVersion a converter
type Json = string | Json[] | { [name: string]: Json };
application("a", { a: collection<readonly Json[], readonly [string]>() }).nextVersion({ a: collection<Json[], [string]>() });
shop.nextVersion({ items: collection<{ cents: number }, number>() }); // error: give nextVersion a generator

[{ id: "a" }].map(chain.as().order)[0]!.result satisfies Approval;
new Set([{ id: "a" }]).forEach(chain.as().order);
chain.as().order({ id: "a" }, { idempotencyKey: "k" });
const ordered = chain.as().order({ id: "a" }).result satisfies Approval;
if (ordered.status === "executed") true satisfies Equal<typeof ordered.result, number>;
const approved = (await app.submit.approve({ request: "" })).result;
if (approved.status === "executed") true satisfies Equal<typeof approved.result, number | string | void | undefined>;
if (approved.status === "executed") void [approved.result as number, approved as Approval, approved as { result: number }];
for (const each of chain.as().approveEach({ requests: [] }).result)
  if (each.status === "executed") true satisfies Equal<typeof each.result, number | string | void | undefined>;
for (const { operation, input } of ((await app.query.pendingApprovals()) satisfies PendingPage).requests) {
  void (input as { id: string });
  if (operation === "order") true satisfies Equal<typeof input, { id: string }>;
  if (operation === "ordre") break; // error: no overlap
}
const request = chain.query.requestStatus({ request: "" });
if (request?.status === "waiting" && request.operation === "agree") true satisfies Equal<typeof request.input, boolean>;
const old = application("old", {}).use(v1.accounts()).operation("a", id, v1.approvedBy(2, "admin"), () => text);
const { result } = testChain(old).as().a({ id: "a" }).result;
true satisfies Equal<typeof result, string | undefined>;
declare const counting: Guard<unknown, unknown, {}, { result: number }>;
const counted = testChain(shop.operation("a", id, counting, () => text)).as().a({ id: "a" }).result;
true satisfies Equal<typeof counted, { result: number }>;

export const withRules = <A extends DefinedApplication<any, any, any, any, any>>(app: A): A => app.strict().idempotencyKeys();
let keyed = application("keyed", {}).failures("POOR").operation("pay", id, () => 1);
if (text) keyed = keyed.idempotencyKeys();
if (request && "input" in request) request.missing satisfies number;
let [checked, unchecked] = [collection(z.number()), collection<number>()];
[checked, unchecked] = [unchecked, checked];
type CallCode = "IDEMPOTENCY_KEY_CONFLICT" | "REQUEST_DECLINED" | "REQUEST_WITHDRAWN" | "REQUEST_EXPIRED" | "REQUEST_VOID";
const payers = [
  new CairnClient("").for(application("a", {}).failures("POOR").idempotencyKeys().operation("pay", id, () => 1)),
  new CairnClient("").for(application("a", {}).idempotencyKeys().failures("POOR").operation("pay", id, () => 1)),
] as const;
true satisfies Equal<ReturnType<(typeof payers)[0]["codeOf"]>, "POOR" | CallCode | undefined>;
true satisfies Equal<ReturnType<(typeof payers)[1]["codeOf"]>, "POOR" | CallCode | undefined>;
const paid = testChain(keyed.idempotencyKeys()).as().pay({ id: "a" }).result;
true satisfies Equal<typeof paid, number>;
const payer = testChain(keyed).as("ann");
export const pay: typeof payer.pay = (...given) => payer.pay(...given);
export const repay: typeof payer.pay = (input, options) => payer.pay(input, { ...options, idempotencyKey: options?.idempotencyKey ?? "a" });
const teller = testChain(application("teller", {}).operation("say", id.shape.id, () => 1)).as();
export const resay: typeof teller.say = (input, options) => teller.say(input, { ...options });
type PayOptions = NonNullable<Parameters<typeof payer.pay>[1]>;
export interface LabelledOptions extends PayOptions { label: string }
export const required: Required<PayOptions> = { idempotencyKey: "a" };
true satisfies Equal<keyof PayOptions, "idempotencyKey">;
payer.pay({ id: "a" }, { idempotencykey: "a" }); // error: idempotencykey
new Map([["a", { id: "a" }]]).forEach(payer.pay);
payer.pay({ id: "a" }, { idempotencyKey: 1 }); // error: not assignable
export const unanswered = (view: RequestView): WaitingRequest | false => "missing" in view && view;
`;
