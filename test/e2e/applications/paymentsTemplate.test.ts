/** The template `payments`. It imports this package by its name, and therefore needs the build. */
import { expect, it } from "vitest";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";

it("The template payments issues no more money than numbers can count, so what one sends the other gets", async () => {
  const { default: accounts } = await import("../../../templates/payments/src/application.ts");
  const [issuer, friend] = [keyOf("issuer"), keyOf("friend")];
  const chain = testChain(accounts as never as Parameters<typeof testChain>[0], { initialState: { issuer } });
  const as = (author: string) => chain.as(author) as Record<string, (input: object) => unknown>;
  const balanceOf = (key: string) => (chain.query as Record<string, (input: object) => unknown>)["account"]!({ key });
  as(issuer)["issue"]!({ amount: Number.MAX_SAFE_INTEGER - 1 });
  expect(() => as(issuer)["issue"]!({ amount: 2 })).toThrow("can be issued");
  as(issuer)["issue"]!({ amount: 1 });
  as(issuer)["send"]!({ to: friend, amount: 1, sequence: 0 });
  expect([balanceOf(issuer), balanceOf(friend)]).toEqual([
    { balance: Number.MAX_SAFE_INTEGER - 1, sequence: 1 },
    { balance: 1, sequence: 0 },
  ]);
});

it("The template payments begins only with an issuer, so the first caller cannot become it", async () => {
  const { default: accounts } = await import("../../../templates/payments/src/application.ts");
  expect(() => testChain(accounts)).toThrow("initialState");
  const chain = testChain(accounts, { initialState: { issuer: keyOf("issuer") } });
  expect(() => chain.as(keyOf("stranger")).issue({ amount: 1 })).toThrow("only the issuer");
});
