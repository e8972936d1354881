import { application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";

const accountSchema = z.object({
  balance: z.int().min(0),
  /** Number of the next transfer. It makes each transfer happen once, and in the order that the owner chose. */
  sequence: z.int().min(0),
});
type Account = z.infer<typeof accountSchema>;

const key = z.string().regex(/^[0-9a-f]{64}$/, "must be a public key, 64 hex digits");
const amount = z.int().positive();
const NEW: Account = { balance: 0, sequence: 0 };

/** Accounts with money that one key issues, and that every owner can send. */
export default application("accounts", {
  accounts: collection(accountSchema),
  issuers: collection(z.object({ issued: z.int() })),
  sent: event<{ from: string; to: string; amount: number }>(),
})
  .genesis(z.object({ issuer: key }), ({ issuer }, { issuers }) => {
    issuers.set(issuer, { issued: 0 });
  })
  .operation("issue", z.object({ amount }), ({ amount }, { accounts, issuers }, { author }) => {
    const issuer = issuers.get(author) ?? fail("NOT_ISSUER", "only the issuer can issue money");
    const issued = issuer.issued + amount;
    // No balance is larger than all that was issued. Beyond this number, JavaScript would round the sums.
    if (issued > Number.MAX_SAFE_INTEGER) fail("TOO_MUCH", `at most ${Number.MAX_SAFE_INTEGER} can be issued`);
    issuers.set(author, { issued });
    const account = accounts.get(author) ?? NEW;
    accounts.set(author, { ...account, balance: account.balance + amount });
  })
  .operation("send", z.object({ to: key, amount, sequence: z.int() }), (input, state, { author }) => {
    const { to, amount, sequence } = input;
    const from = state.accounts.get(author) ?? NEW;
    if (sequence !== from.sequence) fail("SEQUENCE", `the next transfer has the sequence ${from.sequence}`);
    if (amount > from.balance) fail("TOO_LITTLE", `the account has ${from.balance}`);
    state.accounts.set(author, { balance: from.balance - amount, sequence: sequence + 1 });
    const target = state.accounts.get(to) ?? NEW;
    state.accounts.set(to, { ...target, balance: target.balance + amount });
    state.sent({ from: author, to, amount });
  })
  .query("account", z.object({ key }), ({ key }, { accounts }) => accounts.get(key) ?? NEW);
