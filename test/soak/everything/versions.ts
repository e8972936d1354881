/** The versions of an application whose orders count their conversions and name the last job that has visited them. */
import { ORDERS_WITH_DOCUMENTS } from "../../../tools/consortium/documents.ts";

const FIRST_VERSION = `${ORDERS_WITH_DOCUMENTS.trimEnd().slice(0, -1)}
  .job("audit", z.object({}), {
    over: (_, { orders }) => orders,
    each: ([key, order], { orders }, { id }) => {
      if (order.audit === id) fail("AUDITED", key + " is visited twice");
      orders.set(key, { ...order, audit: id });
    },
  })
  .operation("startAudit", z.object({ id: z.string() }), allow("admin"), ({ id }, { audit }) => audit.start(id, {}))
  .query("auditProgress", z.object({ id: z.string() }), ({ id }, { audit }) => audit.get(id) ?? null)`;

/** Returns the source after so many upgrades. Each of them converts all orders, and the first adds an index. */
export function writeSource(upgrades: number): string {
  const versions = Array.from(
    { length: upgrades },
    (_, index) => `
  .nextVersion(
    { orders: collection().index("goods", ({ goods }) => goods) },
    { orders: (order) => ({ ...order, upgrades: (order.upgrades ?? 0) + 1 }) },
    { checked: ["audit"] },
  )
  .operation("order", order.extend({ padding: z.string() }), allow("buyer"), (input, state, { caller, time }) => {
    place(input, state, caller.name, time);
    state.orders.set(input.id, { ...state.orders.get(input.id), upgrades: ${index + 1} });
  })
  .query("hasUpgrade${index + 1}", z.object({}), () => true)`,
  );
  return `${FIRST_VERSION}${versions.join("")};\n`;
}
