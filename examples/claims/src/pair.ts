/** The application of a chain for two insurers. Only their nodes hold its claims and documents. */
import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection, fail } from "cairn-ledger/application";
import { attachDocument, type DocumentReference, documents, isDocument } from "cairn-ledger/documents/v1";
import { z } from "zod";

const claimSchema = z.object({
  respondent: z.string(),
  cents: z.int(),
  /** A random value. A statement's proof shows hashes of other entries, against which a rival could try every amount. */
  salt: z.string(),
  status: z.enum(["open", "accepted"]),
  /** The id of the document with the evidence. */
  evidence: z.string().optional(),
});

/** A month's net amount. It never changes, and it is all that the common chain gets to see. */
const statementSchema = z.object({ debtor: z.string(), creditor: z.string(), cents: z.int() });

const newClaim = z.object({
  number: z.string().min(1).max(64),
  cents: z.int().positive().max(1e11),
  salt: z.string().min(32).max(64),
  evidence: z.custom<DocumentReference>(isDocument).optional(),
});
const byId = z.object({ id: z.string().max(129) });
const byMonth = z.object({ month: z.string().regex(/^\d{4}-(0[1-9]|1[0-2])$/) });

function findPartner(organisations: { keys(): Iterable<string> }, own: string): string {
  const others = [...organisations.keys()].filter((name) => name !== own);
  return others.length === 1 ? others[0] : fail("NOT_A_PAIR", "this chain must have exactly two organisations");
}

export default application("claims", {
  claims: collection(claimSchema, { key: "id" }),
  /** The cents that each organisation has accepted since the last statement. */
  debts: collection(z.object({ cents: z.int(), salt: z.string() }), { key: "organisation" }),
  statements: collection(statementSchema, { key: "month" }),
})
  .use(accounts({ roles: ["clerk", "approver"], inbox: true, logins: true, loginRoles: ["clerk"] }))
  .use(documents())

  .operation("file", newClaim, allow("clerk"), ({ number, cents, salt, evidence }, state, { caller }) => {
    const id = `${caller.organisation}/${number}`;
    const respondent = findPartner(state.organisations, caller.organisation);
    if (state.claims.has(id)) fail("EXISTS", `the claim ${id} exists`);
    if (evidence) attachDocument(state, evidence, { by: caller.organisation, about: id, to: [respondent] });
    state.claims.set(id, { respondent, cents, salt, status: "open", evidence: evidence?.id });
    return id;
  })
  .operation(
    "accept",
    byId,
    approvedBy(({ id }, { claims }) => {
      const claim = claims.get(id);
      if (claim?.status !== "open") return fail("NOT_OPEN", "there is no open claim with this id");
      return [
        { organisation: claim.respondent, role: "clerk" },
        { organisation: claim.respondent, role: "approver" },
      ];
    }),
    ({ id }, { claims, debts }) => {
      const claim = claims.get(id)!;
      const debt = (debts.get(claim.respondent)?.cents ?? 0) + claim.cents;
      if (debt > 1e13) fail("TOO_MUCH", "the debt is too large for one statement: close a month first");
      claims.set(id, { ...claim, status: "accepted" });
      debts.set(claim.respondent, { cents: debt, salt: claim.salt });
    },
  )
  .operation(
    "closeMonth",
    byMonth,
    approvedBy(({ month }, { statements, organisations }, { organisation }) => {
      if (statements.has(month)) fail("CLOSED", `the month ${month} is closed`);
      return [{ role: "approver" }, { organisation: findPartner(organisations, organisation), role: "approver" }];
    }),
    ({ month }, { debts, statements, organisations }) => {
      const owedBy = (name: string) => debts.get(name)?.cents ?? 0;
      const [creditor, debtor] = [...organisations.keys()].sort((a, b) => owedBy(a) - owedBy(b));
      statements.set(month, { debtor, creditor, cents: owedBy(debtor) - owedBy(creditor) });
      for (const name of [creditor, debtor]) debts.delete(name);
    },
  )

  .query("claim", byId, ({ id }, { claims }) => claims.get(id) ?? null);
