/** An application with accounts and idempotency keys, whose operations count how often they have run. */
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../src/accounts/v2/index.ts";
import { anybody, application, collection, event, fail } from "../../src/application/index.ts";

const input = z.object({ to: z.string(), note: z.string().optional() });

export const payments = application("payments", { paid: collection<number>(), sent: event<{ to: string }>() })
  .strict()
  .idempotencyKeys()
  .use(accounts({ roles: ["clerk"], inbox: true }))
  .operation("tip", input, anybody, ({ to }, { paid, sent }) => {
    if (paid.has(`closed/${to}`)) fail("CLOSED", `${to} takes no payments`);
    const count = (paid.get(to) ?? 0) + 1;
    paid.set(to, count);
    sent({ to });
    return count;
  })
  .operation("pay", input, allow(["admin", "clerk"]), (given, _, { call }) => call("tip", given))
  .operation("refund", input, approvedBy({ role: "admin", count: 2 }), (given, _, { call }) => call("tip", given))
  .operation("close", z.object({ to: z.string(), isClosed: z.boolean() }), anybody, ({ to, isClosed }, { paid }) => {
    if (isClosed) paid.set(`closed/${to}`, 1);
    else paid.delete(`closed/${to}`);
  })
  .operation("nothing", z.object({}), anybody, () => undefined)
  .query("paid", input, ({ to }, { paid }) => paid.get(to) ?? 0);
