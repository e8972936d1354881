import assert from "node:assert/strict";
import { test } from "node:test";
import { keyOf, testChain, testDocument } from "cairn-ledger/testing";
import invoices from "../src/application.ts";

const NAMES = ["north", "south"];

function startChain(time: string) {
  const organisations = Object.fromEntries(
    NAMES.map((title) => [title, { title, admins: { ann: keyOf(`${title}-ann`), bob: keyOf(`${title}-bob`) } }]),
  );
  const chain = testChain(invoices, { initialState: { organisations } });
  chain.time = Date.parse(time);
  for (const name of NAMES)
    for (const person of ["ann", "bob"])
      chain.as(`${name}-${person}`).setRoles({ account: `${name}/${person}`, roles: ["admin", "clerk", "approver"] });
  const issue = (by: string, number: string, debtor: string, cents: number) => {
    const pdf = testDocument({ by, about: `${by}/${number}`, to: [debtor] });
    return { id: chain.as(`${by}-ann`).issue({ number, debtor, cents, pdf }).result };
  };
  const accept = (debtor: string, invoice: { id: string }) => {
    for (const person of ["ann", "bob"]) chain.as(`${debtor}-${person}`).accept(invoice);
  };
  return { chain, issue, accept };
}

test("An invoice is due ten business days after its day in Berlin, also across a change of the clocks", () => {
  const { chain, issue } = startChain("2026-03-19T00:30+01:00");
  assert.equal(chain.query.invoice(issue("north", "1", "south", 100))?.dueAt, Date.parse("2026-04-02T17:00+02:00"));
});

test("Only two people of the debtor can accept an invoice", () => {
  const { chain, issue } = startChain("2026-03-02T12:00Z");
  const invoice = issue("north", "1", "south", 100);
  assert.throws(() => chain.as("north-ann").accept(invoice), { code: "OTHER_ORGANISATION" });
  assert.equal(chain.as("south-ann").accept(invoice).result.status, "waiting");
  assert.throws(() => chain.as("south-ann").accept(invoice), { code: "REQUEST_EXISTS" });
  assert.equal(chain.as("south-bob").accept(invoice).result.status, "executed");
});

test("A disputed invoice leaves the approver's inbox", () => {
  const { chain, issue } = startChain("2026-03-02T12:00Z");
  const invoice = issue("north", "1", "south", 100);
  const countRequests = () => chain.query.pendingApprovals({ account: "south/bob" }).requests.length;
  chain.as("south-ann").accept(invoice);
  assert.throws(() => chain.as("north-ann").dispute(invoice), { code: "NOT_YOURS" });
  assert.equal(countRequests(), 1);
  chain.as("south-ann").dispute(invoice);
  assert.equal(countRequests(), 0);
});

test("Each month is netted once, with the invoices that were accepted before its end in Berlin", () => {
  const { chain, issue, accept } = startChain("2026-03-31T23:30+02:00");
  accept("south", issue("north", "1", "south", 700));
  accept("north", issue("south", "1", "north", 200));
  const late = issue("north", "2", "south", 50);
  for (const time of ["2026-04-01T00:30+02:00", "2026-04-02T12:00Z"]) {
    chain.as("north-ann").startNetting({});
    chain.time = Date.parse(time);
  }
  accept("south", late);
  chain.time = Date.parse("2026-05-01T00:30+02:00");
  assert.deepEqual(chain.query.statements({}), [
    ["2026-04", { count: 1, positions: { north: "50", south: "-50" } }],
    ["2026-03", { count: 2, positions: { north: "500", south: "-500" } }],
    ["2026-02", { count: 0, positions: {} }],
  ]);
});

test("A PDF is erased when eight further calendar years have ended", () => {
  const { chain, issue } = startChain("2026-03-02T12:00Z");
  const id = chain.query.invoice(issue("north", "1", "south", 100))!.pdf!;
  chain.time = Date.parse("2034-12-31T23:59+01:00");
  assert.ok(!chain.query.findDocument({ id })!.erased);
  chain.time += 120_000;
  assert.ok(chain.query.findDocument({ id })!.erased);
});
