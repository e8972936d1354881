import assert from "node:assert/strict";
import { test } from "node:test";
import { keyOf, testChain } from "cairn-ledger/testing";
import netting from "../src/common.ts";
import claims from "../src/pair.ts";

const month = "2026-01";

function found(...names: string[]) {
  const describe = (title: string) => ({ title, admins: { ann: keyOf(`${title}-ann`), bob: keyOf(`${title}-bob`) } });
  return { initialState: { organisations: Object.fromEntries(names.map((name) => [name, describe(name)])) } };
}
const startCommon = () => testChain(netting, found("north", "south", "west"));

/** Starts and registers the chain of a pair, on which the first owes the second an amount. */
function startPair(common: ReturnType<typeof startCommon>, debtor: string, creditor: string, cents: number) {
  const [pair, chain, members] = [
    testChain(claims, found(debtor, creditor)),
    `${debtor}-${creditor}`,
    [debtor, creditor],
  ];
  const { request } = common.as(`${debtor}-ann`).registerChain({ chain, genesis: pair.genesis, members }).result;
  for (const admin of [`${debtor}-bob`, `${creditor}-ann`, `${creditor}-bob`]) common.as(admin).approve({ request });
  for (const name of members) {
    pair.as(`${name}-ann`).setRoles({ account: `${name}/ann`, roles: ["admin", "clerk"] });
    pair.as(`${name}-bob`).setRoles({ account: `${name}/bob`, roles: ["admin", "approver"] });
  }
  const id = pair.as(`${creditor}-ann`).file({ number: "1", cents, salt: crypto.randomUUID() }).result;
  pair.as(`${debtor}-bob`).approve({ request: pair.as(`${debtor}-ann`).accept({ id }).result.request });
  pair.as(`${creditor}-bob`).approve({ request: pair.as(`${debtor}-bob`).closeMonth({ month }).result.request });
  const settle = () => common.as(`${creditor}-ann`).settle({ chain, proof: pair.proveEntry("statements", month) });
  return { pair, settle };
}

test("The common chain nets the statements of all pairs, and counts each once", () => {
  const common = startCommon();
  for (const { settle } of [startPair(common, "north", "south", 500), startPair(common, "south", "west", 300)]) {
    settle();
    assert.throws(settle, { code: "ALREADY_ACCEPTED" });
  }
  assert.deepEqual(common.query.netting({ month }).positions, { north: -500, south: 200, west: 300 });
});

test("Each entry with a secret amount has a salt, so that its hash confirms no guess", () => {
  const { pair } = startPair(startCommon(), "north", "south", 500);
  const salt = crypto.randomUUID();
  const id = pair.as("south-ann").file({ number: "2", cents: 7, salt }).result;
  pair.as("north-bob").approve({ request: pair.as("north-ann").accept({ id }).result.request });
  assert.deepEqual([pair.state.claims.get(id)?.salt, pair.state.debts.get("north")?.salt], [salt, salt]);
});

test("A pair cannot put a third insurer into debt", () => {
  const { pair, settle } = startPair(startCommon(), "north", "south", 500);
  pair.state.statements.set(month, { debtor: "west", creditor: "south", cents: 500 });
  assert.throws(settle, { code: "NOT_A_MEMBER" });
});
