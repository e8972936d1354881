/** An application whose payments reserve money, for the tests of deadlines, reservations and suspensions. */
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../../src/accounts/v2/index.ts";
import { application, collection, event, fail } from "../../../src/application/index.ts";

const payment = z.object({
  id: z.string(),
  amount: z.int(),
  until: z.number().optional(),
  note: z.string().optional(),
});

/** The entry `fault` of `flags` makes `release` fail for payments of 13, and `closed` makes the policy fail. */
export const defineTill = (inbox: boolean) =>
  application("till", {
    money: collection<number>().versioned(),
    flags: collection<string>(),
    released: event<{ status: string; reason: string }>(),
  })
    .use(accounts({ roles: ["clerk"], inbox: inbox as true }))
    .setUp(({ money }) => {
      if (!money.has("free")) for (const name of ["free", "held", "paid"]) money.set(name, name === "free" ? 1_000 : 0);
    })
    .operation("flag", z.object({ name: z.string(), value: z.string() }), allow(), ({ name, value }, { flags }) =>
      flags.set(name, value),
    )
    .operation("withdrawNested", z.object({ request: z.string() }), allow(), (input, _, { call }) =>
      call("withdrawApproval", input),
    )
    .operation(
      "pay",
      payment,
      approvedBy(
        ({ amount }, { flags }) => {
          if (flags.has("closed")) fail("CLOSED", "the till is closed");
          return amount === 1 ? { role: "clerk" } : [{ role: "clerk" }, { organisation: "south", role: "admin" }];
        },
        {
          deadline: ({ until = 2 ** 50 }) => until,
          reserve({ amount }, { money }) {
            if (money.get("free")! < amount) fail("NO_MONEY", "too little is free");
            money.set("free", money.get("free")! - amount);
            money.set("held", money.get("held")! + amount);
            return { amount };
          },
          release({ amount }, { money, flags, released }, { status, reason }) {
            money.set("free", money.get("free")! + amount);
            released({ status, reason });
            const fault = amount === 13 && flags.get("fault");
            if (fault === "fail") fail("STUCK", "the drawer is stuck");
            for (let i = 0; fault === "budget"; i++) flags.set(`filler ${i}`, "");
            money.set("held", money.get("held")! - amount);
          },
        },
      ),
      (_, { money }, { reserved }) => {
        money.set("held", money.get("held")! - reserved.amount);
        money.set("paid", money.get("paid")! + reserved.amount);
      },
    );
