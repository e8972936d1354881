/** The application of the chain of all insurers. It nets the monthly statements that the chains of pairs prove. */
import { accounts, allow } from "cairn-ledger/accounts/v2";
import { application, collection, fail } from "cairn-ledger/application";
import { acceptEntry, chainProof, chains } from "cairn-ledger/chains/v1";
import { z } from "zod";

const month = z.string().regex(/^\d{4}-\d\d$/);
const statement = z.object({ debtor: z.string(), creditor: z.string(), cents: z.int().min(0).max(1e13) });
const entry = z.object({ key: month, value: statement });
const keySchema = z.tuple([month, z.string()]);

export default application("netting", {
  statements: collection(statement, { key: ["month", "pair"], keySchema }),
  /** The cents that an organisation receives for a month, or pays if they are negative. */
  positions: collection(z.int(), { key: ["month", "organisation"], keySchema }),
})
  .use(accounts({ inbox: true }))
  .use(chains())

  .operation("settle", chainProof, allow(), (input, state) => {
    const fact = acceptEntry(state, input, "statements");
    // A pair can run any code on its own chain, so its statement is checked like any input.
    const { key: month, value } = entry.safeParse(fact).data ?? fail("WRONG_STATEMENT", "this is no statement");
    const parties = [value.debtor, value.creditor].sort((a, b) => (a < b ? -1 : 1));
    if (!parties.every((name) => fact.members.includes(name)))
      fail("NOT_A_MEMBER", "a chain can only state the debts of its own members");
    const pair = parties.join("/");
    if (state.statements.has([month, pair])) fail("SETTLED", `${pair} has a statement for ${month}`);
    state.statements.set([month, pair], value);
    const add = (name: string, cents: number) =>
      state.positions.set([month, name], (state.positions.get([month, name]) ?? 0) + cents);
    add(value.creditor, value.cents);
    add(value.debtor, -value.cents);
  })

  .query("netting", z.object({ month }), ({ month }, { statements, positions }) => ({
    pairs: [...statements.keys({ prefix: [month] })].map(([, pair]) => pair),
    positions: Object.fromEntries(
      [...positions.entries({ prefix: [month] })].map(([[, name], cents]) => [name, cents]),
    ),
  }));
