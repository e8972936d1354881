import assert from "node:assert/strict";
import { test } from "node:test";
import { keyOf, simulate, testChain } from "cairn-ledger/testing";
import previous from "../frozen/1/src/application.ts";
import supply from "../src/upgrade.ts";

const [carrier, shop] = [keyOf("carrier"), keyOf("shop")];
const cheese = { id: "s", goods: "cheese", quantity: 5, to: shop, carrier };
const founders = ["maker", "carrier", "shop"].map((name) => ({ company: keyOf(name), name }));

test("a shipment goes from hand to hand, and only its holder passes it on", () => {
  const chain = testChain(supply, { time: Date.UTC(2026, 4) });
  for (const founder of founders) chain.as("maker").admit(founder);
  chain.as("maker").create(cheese);
  assert.throws(() => chain.as("maker").accept({ id: "s" }), { code: "NOT_YOURS" });
  chain.as("shop").accept({ id: "s" });
  chain.as("maker").handOver({ id: "s", to: carrier });
  const { events } = chain.as("carrier").handOver({ id: "s", to: shop });
  assert.deepEqual(events, [{ moved: { id: "s", state: "delivered", by: carrier } }]);
  assert.equal(chain.query.inState({ state: "delivered" }).length, 1);
  const months = chain.query.month({ month: "2026-05" });
  assert.equal(months.find(({ company }) => company === "shop")?.accepted, 1);
});

test("version 2 finds earlier shipments by their goods, and cancels them", () => {
  const old = testChain(previous);
  for (const founder of founders) old.as("maker").admit(founder);
  old.as("maker").create(cheese);
  const chain = old.upgrade(supply);
  assert.deepEqual(
    chain.query.ofGoods({ goods: "cheese" }).map(([id, { urgent }]) => [id, urgent]),
    [["s", false]],
  );
  chain.as("maker").cancel({ id: "s" });
  assert.throws(() => chain.as("shop").accept({ id: "s" }), { code: "WRONG_STATE" });
  assert.equal(
    chain.as("maker").create({ ...cheese, id: "t", urgent: true }).changes.shipments?.[0]?.[1]?.urgent,
    true,
  );
});

test("a party of the shipment always has it, whatever crashes", () => {
  const report = simulate(supply, {
    seeds: 1,
    authors: 3,
    durationMs: 5_000,
    next: (random, authors, { companies, shipments }) => {
      const [first, to, carrier] = authors as [string, string, string];
      const missing = authors.find((company) => !companies.has(company));
      if (missing !== undefined) return { author: first, admit: { company: missing, name: "company" } };
      const id = random.text(2);
      const shipment = shipments.get(id);
      if (shipment === undefined) return { author: first, create: { ...cheese, id, to, carrier } };
      if (shipment.state === "created") return { author: to, accept: { id } };
      return { author: shipment.holder, handOver: { id, to: random.pick([to, carrier]) } };
    },
    invariant: ({ shipments }) => {
      for (const [id, { holder, from, to, carrier }] of shipments.entries())
        assert([from, to, carrier].includes(holder), `${id} is lost`);
    },
  });
  assert(report.failed < report.transactions / 2);
});
