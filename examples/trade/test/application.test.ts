import assert from "node:assert/strict";
import { test } from "node:test";
import { newEncryptionKey, seal, unseal } from "cairn-ledger/client/sealed";
import { keyOf, simulate, testChain } from "cairn-ledger/testing";
import trade, { about, cents } from "../src/application.ts";

const NAMES = ["seller", "buyer", "rival", "bank"];
const keys = Object.fromEntries(
  await Promise.all(NAMES.map(async (name) => [name, await newEncryptionKey()] as const)),
);
const founding = (title: string, ann = keyOf(`${title}-ann`), bob = keyOf(`${title}-bob`)) =>
  [title, { title, admins: { ann, bob }, encryptionKey: keys[title].encryptionKey }] as const;
const deal = { lot: "seller/wheat", round: 1 };

function begin() {
  const chain = testChain(trade, {
    initialState: { organisations: Object.fromEntries(NAMES.map((name) => founding(name))) },
  });
  for (const name of NAMES) chain.as(`${name}-ann`).addAccount({ name: "trader", roles: ["trader"], key: keyOf(name) });
  const byBank = ({ result }: { result: { request: string } }) =>
    chain.as("bank-bob").approve({ request: result.request });
  const bank = chain.as("bank-ann");
  for (const name of ["ann", "bob"])
    chain.as(`bank-${name}`).setRoles({ account: `bank/${name}`, roles: ["admin", "treasurer"] });
  for (const to of ["buyer", "rival"]) byBank(bank.mint({ to, amount: "1000" }));
  chain.as("seller").register({ name: "wheat", title: "20 t of wheat" });
  const standing = () => ({
    owner: chain.query.lot({ lot: deal.lot })?.owner,
    ...Object.fromEntries(chain.state.balances.entries()),
  });
  return { chain, bank, byBank, standing };
}

async function offered() {
  const begun = begin();
  const price = await seal(begun.chain, "700", { by: "seller", about: about(deal), to: ["buyer", "bank"] });
  const { request } = begun.chain.as("seller").sell({ ...deal, buyer: "buyer", price, paySeconds: 60 }).result;
  return { ...begun, price, request };
}

test("the token is exact, and only two treasurers of the bank make it", () => {
  const { chain, bank, byBank } = begin();
  byBank(bank.mint({ to: "buyer", amount: "9007199254740993000" }));
  chain.as("buyer").pay({ to: "seller", amount: "1" });
  assert.equal(chain.query.balance({ holder: "buyer" }), "9007199254740993999");
  chain.as("rival-ann").setRoles({ account: "rival/ann", roles: ["admin", "treasurer"] });
  assert.throws(() => chain.as("rival-ann").mint({ to: "rival", amount: "1" }), { code: "OTHER_ORGANISATION" });
});

test("a redemption holds its tokens until the bank approves, declines, or misses the deadline", () => {
  const { chain, bank, byBank, standing } = begin();
  const redeem = (amount: string) => chain.as("buyer").redeem({ amount, until: chain.time + 60_000 });
  const [approved, declined] = [redeem("100"), redeem("200"), redeem("400")];
  assert.throws(() => redeem("301"), { code: "TOO_LITTLE" });
  byBank(approved);
  bank.decline({ request: declined.result.request });
  assert.deepEqual(standing(), { owner: "seller", buyer: "500", "(held)": "400", bank: "100", rival: "1000" });
  chain.time += 60_000;
  assert.deepEqual(standing(), { owner: "seller", buyer: "900", bank: "100", rival: "1000" });
});

test("a sale needs the buyer's consent, and a rival can neither read, give nor block it", async () => {
  const { chain, bank, byBank, standing, price, request } = await offered();
  await assert.rejects(unseal(price, keys.rival.identity), { code: "NOT_A_RECIPIENT" });
  assert.throws(() => chain.as("rival").approve({ request }), { code: "NOT_A_PARTY" });
  assert.throws(() => chain.as("rival").decline({ request }), { code: "NOT_A_PARTY" });
  assert.equal((await unseal(price, keys.buyer.identity, cents)).value, "700");
  chain.as("buyer").approve({ request });
  byBank(bank.confirmPayment(deal));
  assert.deepEqual(standing(), { owner: "buyer", buyer: "1000", rival: "1000" });
  assert.deepEqual(chain.scheduled, []);
});

test("the buyer pays with the token exactly what was sealed", async () => {
  const { chain, standing, price, request } = await offered();
  chain.as("buyer").approve({ request });
  const opened = await unseal(price, keys.buyer.identity);
  assert.throws(() => chain.as("buyer").payPrice({ ...deal, ...opened, value: "1" }), { code: "WRONG_DISCLOSURE" });
  assert.throws(() => chain.as("bank").payPrice({ ...deal, ...opened }), { code: "OTHER_ORGANISATION" });
  chain.as("buyer").payPrice({ ...deal, ...opened });
  assert.deepEqual(standing(), { owner: "buyer", seller: "700", buyer: "300", rival: "1000" });
});

test("an unpaid sale lapses, and a second offer of its round does not serve for the next", async () => {
  const { chain, price, request } = await offered();
  const second = chain.as("seller").sell({ ...deal, buyer: "buyer", price, paySeconds: 60 }).result;
  chain.as("buyer").approve({ request });
  chain.time += 60_000;
  assert.partialDeepStrictEqual(chain.query.lot({ lot: deal.lot }), { owner: "seller", round: 2, deal: null });
  assert.throws(() => chain.as("buyer").approve({ request: second.request }), { code: "WRONG_PHASE" });
  assert.equal(chain.query.requestStatus({ request: second.request })?.status, "void");
});

test("an auction closes by itself, and whoever copies a bid loses the deposit", async () => {
  const { chain, standing } = begin();
  chain.as("seller").openAuction({ ...deal, deposit: "50", bidSeconds: 60, revealSeconds: 60 });
  const amount = await seal(chain, "800", { by: "buyer", about: about(deal) });
  chain.as("buyer").bid({ ...deal, amount });
  assert.throws(() => chain.as("rival").bid({ ...deal, amount }), { code: "WRONG_SEAL" });
  chain.as("rival").bid({ ...deal, amount: { ...amount, by: "rival" } });
  chain.time += 60_000;
  const opened = await unseal(chain.query.bidOf({ ...deal, bidder: "buyer" })!, keys.buyer.identity);
  assert.throws(() => chain.as("rival").reveal({ ...deal, ...opened }), { code: "WRONG_DISCLOSURE" });
  chain.as("buyer").reveal({ ...deal, ...opened });
  assert.throws(() => chain.as("seller").close(deal), { code: "NOT_SCHEDULED" });
  chain.time += 60_000;
  assert.deepEqual(standing(), { owner: "buyer", seller: "850", buyer: "200", rival: "950" });
});

test("no money is made or lost, whatever crashes", async () => {
  const traders = NAMES.slice(0, 3);
  const published = NAMES.map((name) => ({ name, ...keys[name] }));
  const bidOf = async (by: string, round: number) => {
    const amount = await seal(published, String(100 * by.length + round), { by, about: about({ ...deal, round }) });
    return { by, round, amount, opened: await unseal(amount, keys[by].identity) };
  };
  const bids = await Promise.all(traders.flatMap((by) => [1, 2, 3].map((round) => bidOf(by, round))));
  let most = 0;
  const report = simulate(trade, {
    seeds: 2,
    authors: 8,
    durationMs: 15_000,
    initialState: (authors) => ({
      organisations: Object.fromEntries(NAMES.map((name, i) => founding(name, authors[2 * i], authors[2 * i + 1]))),
    }),
    next: (random, authors, { namedAccounts, operationRequests, balances, lots }, time) => {
      const annOf = (name: string) => authors[2 * NAMES.indexOf(name)];
      const [[, , request] = []] = operationRequests.by("party").keys({ prefix: ["bank"], limit: 1 });
      if (request) return { author: authors[7], approve: { request } };
      for (const account of [...traders.map((name) => `${name}/ann`), "bank/ann", "bank/bob"]) {
        const { organisation, roles, keys: own } = namedAccounts.get(account)!;
        const role = organisation === "bank" ? "treasurer" : "trader";
        if (!roles.includes(role)) return { author: own[0], setRoles: { account, roles: ["admin", role] } };
      }
      const poor = traders.find((name) => !balances.has(name));
      if (poor) return { author: annOf("bank"), mint: { to: poor, amount: "1000" } };
      const lot = lots.get(deal.lot);
      if (!lot) return { author: annOf("seller"), register: { name: "wheat", title: "Wheat" } };
      const now = { ...deal, round: lot.round };
      if (lot.deal?.kind !== "auction")
        return { author: annOf(lot.owner), openAuction: { ...now, deposit: "50", bidSeconds: 1, revealSeconds: 1 } };
      const { by, amount, opened } = random.pick(bids.filter(({ round }) => round === Math.min(lot.round, 3)));
      if (time < lot.deal.bidsUntil) return { author: annOf(by), bid: { ...now, amount } };
      return { author: annOf(by), reveal: { ...now, ...opened } };
    },
    invariant: ({ balances, lots }) => {
      assert.equal([...balances.values()].reduce((sum, amount) => sum + Number(amount), 0) % 1000, 0);
      const { round = 0 } = lots.get(deal.lot) ?? {};
      assert.equal(balances.get(about({ ...deal, round: round - 1 })), undefined, "an escrow outlasts its auction");
      most = Math.max(most, Number(balances.get(about({ ...deal, round })) ?? 0));
    },
  });
  assert(report.scheduled > 0 && most > 100, "an auction has closed, and a bid was revealed");
});
