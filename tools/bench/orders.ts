/** The order application whose signed operations the benchmarks and soak tests submit. */

/**
 * Source shared by the order applications. Placing an order writes the order, its index entries, a history entry and
 * two totals.
 */
const DECLARATION = `
import { application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";

const order = z.object({ id: z.string().max(40), goods: z.string(), quantity: z.int().positive(), to: z.string() });

function place({ id, goods, quantity, to }, state, author, time) {
  if (state.orders.has(id)) fail("ORDER_EXISTS", "order " + id + " exists");
  state.orders.set(id, { goods, quantity, from: author, to, state: "ordered", at: time });
  for (const party of [author, to]) state.byParty.set([party, id], true);
  state.byState.set(["ordered", id], true);
  state.byGoods.set([goods, id], true);
  state.steps.set([id, [...state.steps.keys({ prefix: [id] })].length], { what: "ordered", by: author, at: time });
  for (const name of [author, goods]) {
    const sum = state.sums.get(name) ?? { orders: 0, quantity: 0 };
    state.sums.set(name, { orders: sum.orders + 1, quantity: sum.quantity + quantity });
  }
  state.ordered({ id });
  return { at: time };
}

export default application("orders", {
  orders: collection<{ goods: string; quantity: number; from: string; to: string; state: string; at: number }>(),
  byParty: collection<true, [party: string, id: string]>(),
  byState: collection<true, [state: string, id: string]>(),
  byGoods: collection<true, [goods: string, id: string]>(),
  steps: collection<{ what: string; by: string; at: number }, [id: string, number: number]>(),
  sums: collection<{ orders: number; quantity: number }>(),
  ordered: event<{ id: string }>(),
})`;

/** Order application in which any key may place orders. */
export const ORDERS = `${DECLARATION}
  .operation("order", order, (input, state, { author, time }) => place(input, state, author, time));
`;

/** Only accounts with the role of a buyer may order. Administrators register articles. */
export const ORDERS_WITH_ACCOUNTS = `
import { accounts, allow } from "cairn-ledger/accounts/v2";${DECLARATION}
  .strict()
  .use(accounts({ roles: ["buyer"] }))
  .operation("order", order.extend({ padding: z.string() }), allow("buyer"), (input, state, { caller, time }) =>
    place(input, state, caller.name, time),
  )
  .operation("register", z.object({ id: z.string().max(40) }), allow("admin"), ({ id }, { byGoods }) => {
    byGoods.set(["articles", id], true);
  })
  .query("sums", z.object({}), (_, { sums }) => Object.fromEntries(sums.entries()));
`;

export interface Order {
  readonly id: string;
  readonly goods: string;
  readonly quantity: number;
  readonly to: string;
}

/**
 * Builds the operation that places order number `n`.
 * @param to key or name of the recipient
 */
export function makeOrder(n: number, to: string): { readonly order: Order } {
  return { order: { id: `order ${n}`, goods: `goods ${n % 10}`, quantity: 1 + (n % 7), to } };
}
