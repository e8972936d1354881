import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection, event, fail, onlyScheduled, repeating } from "cairn-ledger/application";
import {
  attachDocument,
  type DocumentReference,
  documents,
  eraseDocument,
  isDocument,
} from "cairn-ledger/documents/v1";
import { z } from "zod";
import { findDueTime, findMonthStart, findNextMonth, findRetentionEnd, formatMonth } from "./dates.ts";

const invoiceSchema = z.object({
  issuer: z.string(),
  debtor: z.string(),
  cents: z.int(),
  dueAt: z.int(),
  status: z.enum(["open", "disputed", "accepted", "netted"]),
  /** The id of the document. An imported invoice has none. */
  pdf: z.string().optional(),
  acceptedAt: z.int().optional(),
  nettedIn: z.string().optional(),
});
export type Invoice = z.infer<typeof invoiceSchema>;

const statementSchema = z.object({
  count: z.int(),
  /** The cents that each company receives, or pays if they are negative. Text keeps sums of any size exact. */
  positions: z.record(z.string(), z.string()),
});
type Statement = z.infer<typeof statementSchema>;

const name = z.string().min(1).max(64);
const id = z.string().max(129);
const terms = { number: name, debtor: name, cents: z.int().positive() };
const newInvoice = z.object({ ...terms, pdf: z.custom<DocumentReference>(isDocument) });
const oldInvoice = z.object({ ...terms, issuer: name, dueAt: z.int(), acceptedAt: z.int() });
const byId = z.object({ id });
const byMonth = z.object({ month: z.string().regex(/^\d{4}-\d\d$/) });
const nothing = z.object({});

function requireOpen(invoice: Invoice | undefined): Invoice {
  return invoice?.status === "open" ? invoice : fail("NOT_OPEN", "there is no open invoice with this id");
}

function addPosition({ positions }: Statement, company: string, cents: number): void {
  positions[company] = String(BigInt(Object.hasOwn(positions, company) ? positions[company] : 0) + BigInt(cents));
}

export default application("invoices", {
  invoices: collection(invoiceSchema, { key: "id" })
    .index("inbox", ({ status, debtor }) => (status === "open" ? debtor : null))
    .index("toNet", ({ status, acceptedAt }) => (status === "accepted" ? acceptedAt : null))
    .versioned(),
  statements: collection(statementSchema, { key: "month" }),
  accepted: event<{ id: string; issuer: string; debtor: string; cents: number }>(),
  netted: event<{ month: string }>(),
})
  .use(accounts({ roles: ["erp", "clerk", "approver"], inbox: true }))
  .use(documents())
  // The initial state can bring accepted invoices from an earlier system.
  .genesis(z.object({ invoices: z.array(oldInvoice).default([]) }), (input, { invoices }) => {
    for (const { number, ...invoice } of input.invoices) {
      const id = `${invoice.issuer}/${number}`;
      if (invoices.has(id)) fail("EXISTS", `the invoice ${id} exists`);
      invoices.set(id, { ...invoice, status: "accepted" });
    }
  })

  .operation("issue", newInvoice, allow(["erp", "clerk"]), ({ number, debtor, cents, pdf }, state, context) => {
    const { caller, time, schedule } = context;
    const issuer = caller.organisation;
    const id = `${issuer}/${number}`;
    if (state.invoices.has(id)) fail("EXISTS", `the invoice ${id} exists`);
    if (debtor === issuer) fail("OWN_COMPANY", "the debtor must be another company");
    attachDocument(state, pdf, { by: issuer, about: id, to: [debtor] });
    state.invoices.set(id, { issuer, debtor, cents, dueAt: findDueTime(time), status: "open", pdf: pdf.id });
    schedule(`erase/${pdf.id}`, findRetentionEnd(time), "erasePdf", { id }, { deadline: false });
    return id;
  })
  .operation(
    "accept",
    byId,
    // The policy checks the invoice, so a disputed one leaves the approvers' inboxes.
    approvedBy(({ id }, { invoices }) => {
      const organisation = requireOpen(invoices.get(id)).debtor;
      return [
        { organisation, role: "clerk" },
        { organisation, role: "approver" },
      ];
    }),
    ({ id }, { invoices, accepted }, { time }) => {
      const invoice = invoices.get(id)!;
      invoices.set(id, { ...invoice, status: "accepted", acceptedAt: time });
      accepted({ id, issuer: invoice.issuer, debtor: invoice.debtor, cents: invoice.cents });
    },
  )
  .operation("dispute", byId, allow(["clerk", "approver"]), ({ id }, { invoices }, { caller }) => {
    const invoice = requireOpen(invoices.get(id));
    if (invoice.debtor !== caller.organisation) fail("NOT_YOURS", `only ${invoice.debtor} can dispute ${id}`);
    invoices.set(id, { ...invoice, status: "disputed" });
  })
  .operation("erasePdf", byId, onlyScheduled, ({ id }, state) => {
    const { pdf, issuer } = state.invoices.get(id)!;
    eraseDocument(state, pdf!, { by: issuer });
  })

  .job("netting", z.object({ cutOff: z.int() }), {
    over: (_, { invoices }) => invoices.by("toNet"),
    range: ({ cutOff }) => ({ before: [cutOff] }),
    total: { count: 0, positions: {} } as Statement,
    each: ([[, id], invoice], { invoices }, { id: month, total }) => {
      invoices.set(id, { ...invoice, status: "netted", nettedIn: month });
      addPosition(total, invoice.issuer, invoice.cents);
      addPosition(total, invoice.debtor, -invoice.cents);
      total.count++;
    },
    done: (total, { statements, netted }, { id: month }) => {
      statements.set(month, total);
      netted({ month });
    },
  })
  // A genesis cannot schedule. This closes the last month at once, and each further month at its end.
  .operation("startNetting", nothing, allow("admin"), (_, __, { schedule, time }) => {
    schedule("closeMonth", time, "closeMonth", {});
  })
  .operation("closeMonth", nothing, repeating(findNextMonth, { skipMissed: true }), (_, state, { scheduledFor }) => {
    const cutOff = findMonthStart(scheduledFor);
    const month = formatMonth(cutOff - 1);
    if (!state.statements.has(month) && !state.netting.get(month)) state.netting.start(month, { cutOff });
  })
  .operation("retryNetting", byMonth, allow("admin"), ({ month }, { netting }) => netting.retry(month))

  .query("invoice", byId, ({ id }, { invoices }) => invoices.get(id) ?? null)
  .query("inbox", z.object({ debtor: name, after: id.optional() }), ({ debtor, after }, { invoices }) => {
    const page = [...invoices.by("inbox", debtor).entries({ after, limit: 50 })];
    return { invoices: page, next: page.at(49)?.[0] ?? null };
  })
  .query("invoices", z.object({ ids: z.array(id).max(100) }), ({ ids }, { invoices }) =>
    ids.map((id) => invoices.get(id) ?? null),
  )
  .query("progress", byMonth, ({ month }, { netting }) => netting.get(month) ?? null)
  .query("statements", nothing, (_, { statements }) => [...statements.entries({ reverse: true, limit: 12 })]);
