/** An application for the tests of the option `inbox`. */
import { accounts, allow, approvedBy, isSealed, requireSealed, type Sealed } from "../../../src/accounts/v2/index.ts";
import { anybody, application, collection, event, fail, onlyScheduled } from "../../../src/application/index.ts";
import { z } from "zod";

const id = z.object({ id: z.string() });
const invoice = id.extend({ count: z.int().default(2), note: z.string().optional() });
const lines = z.object({ lines: z.custom<Sealed>(isSealed) });
const TERMS = { by: "north", about: "1", to: ["south"] };

export const defineOffice = (inbox: boolean) =>
  application("office", {
    invoices: collection<string>()
      .index("status", (status) => status)
      .counted()
      .versioned(),
    accepted: event<{ id: string }>(),
  })
    .use(accounts({ roles: ["clerk"], inbox: inbox as true }))
    .operation(
      "accept",
      invoice,
      approvedBy((input, { invoices }) =>
        invoices.has(input.id) ? fail("NOT_OPEN", "it is not open") : { role: "clerk", count: input.count },
      ),
      (input, { invoices, accepted }, { schedule, cancel, time }) => {
        invoices.set(input.id, "accepted");
        invoices.set("last", input.id);
        accepted({ id: input.id });
        schedule(`due/${input.id}`, time + 1e10, "due", { id: input.id }, { deadline: false });
        if (input.note === "fail" || input.note === "throw") cancel("due/1");
        if (input.note === "fail") fail("NO_BUDGET", "the budget is used up");
        if (input.note === "throw") throw new RangeError("a mistake");
      },
    )
    .operation("due", id, onlyScheduled, () => undefined)
    .operation("dispute", id, allow(), (input, { invoices }) => invoices.set(input.id, "disputed"))
    .operation("acceptNested", id, approvedBy({ role: "clerk", count: 3 }), (input, _, { call }) =>
      call("accept", { ...input, count: 3 }),
    )
    .operation(
      "vote",
      id,
      approvedBy([{ organisation: ["north", "south"] }, { organisation: "west" }, { account: "north/eve" }], {
        atLeast: 2,
      }),
      (input, { invoices }) => invoices.set(input.id, "voted"),
    )
    .operation("issue", lines, anybody, (input) => requireSealed(input.lines, TERMS))
    .operation(
      "offer",
      lines,
      approvedBy((input) => (requireSealed(input.lines, TERMS), { count: 2 })),
      () => undefined,
    );
