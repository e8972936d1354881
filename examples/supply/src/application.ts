import { application, collection, event, fail, type OperationContext, type StateOf } from "cairn-ledger/application";
import { z } from "zod";

const STATES = ["created", "accepted", "inTransit", "delivered", "disputed", "cancelled"] as const;
type State = (typeof STATES)[number];

const shipmentSchema = z.object({
  goods: z.string(),
  quantity: z.int(),
  urgent: z.boolean(),
  from: z.string(), // the key of the company that created it
  to: z.string(), // who is to receive it
  carrier: z.string(), // who has it on the way
  holder: z.string(),
  state: z.enum(STATES),
  createdAt: z.int(),
});
export type Shipment = z.infer<typeof shipmentSchema>;

const stepSchema = z.object({ what: z.enum(STATES), by: z.string(), at: z.int(), note: z.string().optional() });

const parts = {
  companies: collection(z.object({ name: z.string() })),
  shipments: collection(shipmentSchema)
    .index("state", ({ state }) => state)
    .index("party", ({ from, to, carrier }) => new Set([from, to, carrier]))
    .index("goods", ({ goods }) => goods),
  steps: collection(stepSchema, { key: ["shipment", "number"], keySchema: z.tuple([z.string(), z.int()]) })
    .index("month", ({ at, by, what }) => [new Date(at).toISOString().slice(0, 7), by, what])
    .counted(),
  moved: event<{ id: string; state: State; by: string }>(),
};
type Supply = StateOf<typeof parts>;

const id = z.string().min(1).max(40);
const key = z.string().regex(/^[0-9a-f]{64}$/);
const page = { after: id.optional(), limit: z.int().max(100).default(50) };
const order = z.object({
  id,
  goods: z.string(),
  quantity: z.int().positive(),
  to: key,
  carrier: key,
  urgent: z.boolean().default(false),
});

export default application("supply", parts)
  .failures("NO_COMPANY", "NO_SHIPMENT", "NOT_A_PARTY", "NOT_YOURS", "SHIPMENT_EXISTS", "WRONG_STATE")
  .operation("admit", z.object({ company: key, name: z.string() }), ({ company, name }, { companies }, { author }) => {
    // The first company admits itself.
    if (companies.count({ limit: 1 }) > 0 && !companies.has(author)) fail("NO_COMPANY", "only a company admits others");
    companies.set(company, { name });
  })
  .operation("create", order, ({ id, ...rest }, state, context) => {
    const { author, time } = context;
    for (const company of [author, rest.to, rest.carrier])
      if (!state.companies.has(company)) fail("NO_COMPANY", `${company} is no company here`);
    if (state.shipments.has(id)) fail("SHIPMENT_EXISTS", `shipment ${id} exists`);
    move(state, id, { ...rest, from: author, holder: author, state: "created", createdAt: time }, context);
    return { id, at: time };
  })
  .operation("accept", z.object({ id }), ({ id }, state, context) => {
    const shipment = shipmentIn(state, id, "created");
    if (shipment.to !== context.author) fail("NOT_YOURS", "only the receiver accepts");
    move(state, id, { ...shipment, state: "accepted" }, context);
  })
  .operation("handOver", z.object({ id, to: key }), ({ id, to }, state, context) => {
    const shipment = shipmentIn(state, id, "accepted", "inTransit");
    if (shipment.holder !== context.author) fail("NOT_YOURS", "only who has it hands it over");
    if (to !== shipment.carrier && to !== shipment.to) fail("NOT_A_PARTY", "it goes to its carrier or its receiver");
    move(state, id, { ...shipment, holder: to, state: to === shipment.to ? "delivered" : "inTransit" }, context);
  })
  .operation("dispute", z.object({ id, note: z.string().max(500) }), ({ id, note }, state, context) => {
    const shipment = shipmentIn(state, id, "accepted", "inTransit", "delivered");
    if (![shipment.from, shipment.to, shipment.carrier].includes(context.author)) fail("NOT_A_PARTY", "no party of it");
    move(state, id, { ...shipment, state: "disputed" }, context, note);
  })
  .operation("cancel", z.object({ id }), ({ id }, state, context) => {
    const shipment = shipmentIn(state, id, "created");
    if (shipment.from !== context.author) fail("NOT_YOURS", "only the sender cancels");
    move(state, id, { ...shipment, state: "cancelled" }, context);
  })
  .query("shipment", z.object({ id }), ({ id }, { shipments, steps }) => {
    const shipment = shipments.get(id);
    return shipment && { ...shipment, steps: [...steps.values({ prefix: [id] })] };
  })
  .query("ofParty", z.object({ party: key, ...page }), ({ party, ...range }, { shipments }) => [
    ...shipments.by("party", party).entries(range),
  ])
  .query("inState", z.object({ state: z.enum(STATES), ...page }), ({ state, ...range }, { shipments }) => [
    ...shipments.by("state", state).entries(range),
  ])
  .query("ofGoods", z.object({ goods: z.string() }), ({ goods }, { shipments }) => [
    ...shipments.by("goods", goods).entries({ limit: 100 }),
  ])
  .query("month", z.object({ month: z.string().regex(/^\d{4}-\d\d$/) }), ({ month }, { companies, steps }) =>
    [...companies.entries()].map(([key, { name }]) => {
      const counts = STATES.map((state) => [state, steps.by("month", [month, key, state]).count()]);
      return { company: name, ...(Object.fromEntries(counts) as Record<State, number>) };
    }),
  );

function shipmentIn({ shipments }: Supply, id: string, ...allowed: State[]): Shipment {
  const shipment = shipments.get(id) ?? fail("NO_SHIPMENT", `there is no shipment ${id}`);
  return allowed.includes(shipment.state) ? shipment : fail("WRONG_STATE", `shipment ${id} is ${shipment.state}`);
}

function move(state: Supply, id: string, shipment: Shipment, { author, time }: OperationContext, note?: string) {
  state.shipments.set(id, shipment);
  state.steps.set([id, state.steps.count({ prefix: [id] })], { what: shipment.state, by: author, at: time, note });
  state.moved({ id, state: shipment.state, by: author });
}
