import { useLiveQuery } from "cairn-ledger/client/react";
import { createContext, type ReactNode, use, useState } from "react";
import { createRoot } from "react-dom/client";
import type { Invoice } from "../src/application.ts";
import { openSession, type Session } from "./session.ts";
import { Action, Answer, Pager } from "./widgets.tsx";

const SignedIn = createContext<Session>(null!);
const euros = new Intl.NumberFormat("en-GB", { style: "currency", currency: "EUR" });
const berlin = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "short", timeZone: "Europe/Berlin" });

function InvoiceRow({ id, invoice, children }: { id: string; invoice: Invoice; children: ReactNode }) {
  const { app, documents } = use(SignedIn);
  async function openPdf() {
    const { stream } = await documents.open(invoice.pdf!);
    // The sender chooses the content, so it is saved as a PDF, and never shown within this page's origin.
    const blob = await new Response(stream, { headers: { "content-type": "application/pdf" } }).blob();
    const href = URL.createObjectURL(blob);
    Object.assign(document.createElement("a"), { href, download: `${id}.pdf` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  }
  return (
    <tr>
      <td>{id}</td>
      <td>{euros.format(invoice.cents / 100)}</td>
      <td>due {berlin.format(invoice.dueAt)} in Berlin</td>
      <td>
        <Action label="Open PDF" run={openPdf} />
        <Action label="Dispute" run={() => app.submit.dispute({ id }).then(() => "Disputed")} />
      </td>
      <td>{children}</td>
    </tr>
  );
}

function Inbox() {
  const { app, account } = use(SignedIn);
  const [after, setAfter] = useState<string>();
  const inbox = useLiveQuery(app, "inbox", { debtor: account.organisation, after });
  return (
    <section>
      <h2>Inbox</h2>
      <Answer of={inbox}>
        {({ invoices, next }) => (
          <>
            {invoices.length === 0 && <p>No invoice is open.</p>}
            <table>
              <tbody>
                {invoices.map(([id, invoice]) => (
                  <InvoiceRow key={id} id={id} invoice={invoice}>
                    <Action label="Accept" run={() => app.submit.accept({ id }).then(() => "Awaits approval")} />
                  </InvoiceRow>
                ))}
              </tbody>
            </table>
            <Pager after={after} next={next} onTurn={setAfter} />
          </>
        )}
      </Answer>
    </section>
  );
}

function Approvals() {
  const { app, account } = use(SignedIn);
  const [after, setAfter] = useState<string>();
  const pending = useLiveQuery(app, "pendingApprovals", { account: account.name, after });
  return (
    <section>
      <h2>Waiting for your approval</h2>
      <Answer of={pending}>
        {({ requests, next }) => (
          <>
            <Requests requests={requests.filter(({ operation }) => operation === "accept")} />
            <Pager after={after} next={next} onTurn={setAfter} />
          </>
        )}
      </Answer>
    </section>
  );
}

function Requests({ requests }: { requests: { request: string; requester: string; input: unknown }[] }) {
  const { app } = use(SignedIn);
  // A request that arrives later is not selected, so nobody approves what they have not seen.
  const [selected, setSelected] = useState<Record<string, boolean>>({});
  const ids = requests.map(({ input }) => (input as { id: string }).id);
  const selectAll = () => setSelected(Object.fromEntries(requests.map(({ request }) => [request, true])));
  async function approveSelected() {
    const chosen = requests.map(({ request }) => request).filter((request) => selected[request]);
    if (chosen.length === 0) throw new Error("Select an invoice first.");
    const { result } = await app.submit.approveEach({ requests: chosen });
    const others = result.filter(({ status }) => status !== "executed");
    const summary = `Approved ${result.length - others.length} of ${result.length}.`;
    if (others.length === 0) return summary;
    const reasons = new Set(others.map((each) => (each.status === "failed" ? each.error.message : each.status)));
    throw new Error(`${summary} The others: ${[...reasons].join(", ")}`);
  }
  const requested = useLiveQuery(app, "invoices", { ids });
  return (
    <>
      {requests.length === 0 && <p>No invoice waits.</p>}
      <Answer of={requested}>
        {(invoices) => (
          <table>
            <tbody>
              {requests.map(({ request, requester }, i) => (
                <InvoiceRow key={request} id={ids[i]} invoice={invoices[i]!}>
                  <label>
                    accepted by {requester}{" "}
                    <input
                      type="checkbox"
                      checked={selected[request] ?? false}
                      onChange={({ target }) => setSelected({ ...selected, [request]: target.checked })}
                    />
                  </label>
                </InvoiceRow>
              ))}
            </tbody>
          </table>
        )}
      </Answer>
      <Action label="Approve selected" run={approveSelected}>
        <button type="button" onClick={selectAll}>
          Select all
        </button>
      </Action>
    </>
  );
}

function NewInvoice() {
  const { app, account, documents } = use(SignedIn);
  async function issueInvoice(fields: FormData) {
    const [number, debtor] = [fields.get("number") as string, fields.get("debtor") as string];
    const id = `${account.organisation}/${number}`;
    const pdf = await documents.attach(fields.get("pdf") as File, { about: id, to: [debtor] });
    await app.submit.issue({ number, debtor, cents: Math.round(Number(fields.get("euros")) * 100), pdf });
    await documents.waitForCopy(pdf).catch((error: Error) => {
      throw new Error(`${id} is issued, but ${error.message}`);
    });
    return `${debtor} has received ${id}.`;
  }
  return (
    <section>
      <h2>New invoice</h2>
      <Action label="Issue" run={issueInvoice}>
        <label>
          Number <input name="number" size={10} required />
        </label>
        <label>
          Debtor <input name="debtor" size={10} required />
        </label>
        <label>
          Euros <input name="euros" type="number" min="0.01" step="0.01" required />
        </label>
        <label>
          PDF <input name="pdf" type="file" accept=".pdf" required />
        </label>
      </Action>
    </section>
  );
}

function Statements() {
  const { app, account } = use(SignedIn);
  const netting = useLiveQuery(app, "statements", {});
  return (
    <section>
      <h2>Monthly netting</h2>
      <Answer of={netting}>
        {(statements) =>
          statements.map(([month, { positions }]) => {
            const cents = Number(positions[account.organisation] ?? 0);
            return (
              <div key={month}>
                {month}: you {cents < 0 ? "pay" : "receive"} {euros.format(Math.abs(cents) / 100)}
              </div>
            );
          })
        }
      </Answer>
    </section>
  );
}

function Page() {
  const [session, setSession] = useState<Session>();
  const signIn = (fields: FormData) =>
    openSession(fields.get("key") as File, fields.get("identity") as File).then(setSession);
  return (
    <>
      <header>
        <h1>Invoices</h1>
        {session?.account.name}
      </header>
      {session ? (
        <SignedIn value={session}>
          {session.account.roles.includes("approver") && <Approvals />}
          {session.account.roles.includes("clerk") && (
            <>
              <Inbox />
              <NewInvoice />
            </>
          )}
          <Statements />
        </SignedIn>
      ) : (
        <section>
          <Action label="Sign in" run={signIn}>
            <label>
              Your key <input name="key" type="file" accept=".key" required />
            </label>
            <label>
              Your company's encryption key <input name="identity" type="file" accept=".agekey" required />
            </label>
          </Action>
        </section>
      )}
    </>
  );
}

createRoot(document.querySelector("main")!).render(<Page />);
