import { accounts, allow, approvedBy, disclosed, isSealed, requireSealed, type Sealed } from "cairn-ledger/accounts/v2";
import { application, type Collection, collection, event, fail, onlyScheduled } from "cairn-ledger/application";
import type { StateOf, ViewOf } from "cairn-ledger/application";
import { z } from "zod";

const BANK = "bank";
const HELD = "(held)";
const name = z.string().regex(/^[a-z0-9-]{1,40}$/);
/** Money is a number of cents, as text, because JSON numbers are not exact beyond 2^53. */
export const cents = z.string().regex(/^(0|[1-9]\d{0,29})$/);
const sealedCents = z.custom<Sealed<string>>(isSealed);
const seconds = z.int().min(1).max(2_592_000);
const ofDeal = z.object({ lot: z.string().max(81), round: z.int() });
const disclosure = ofDeal.extend({ value: cents, salt: z.string().max(64) });
type OfDeal = z.infer<typeof ofDeal>;

const saleSchema = z.object({ kind: z.literal("sale"), buyer: z.string(), price: sealedCents });
const auctionSchema = z.object({
  kind: z.literal("auction"),
  deposit: cents,
  bidsUntil: z.int(),
  best: z.object({ bidder: z.string(), amount: cents }).nullable(),
});
/** A lot is in at most one deal at a time. `round` numbers its deals, so that no consent or bid serves for a later one. */
const lotSchema = z.object({
  title: z.string(),
  owner: z.string(),
  round: z.int(),
  deal: z.discriminatedUnion("kind", [saleSchema, auctionSchema]).nullable(),
});
export type Lot = z.infer<typeof lotSchema>;

/** The subject of the sealed values of a deal. It also names the deal's escrow and its scheduled end. */
export const about = ({ lot, round }: OfDeal) => `${lot}/${round}`;

const parts = {
  lots: collection(lotSchema, { key: "lot" })
    .index("owner", ({ owner }) => owner)
    .versioned(),
  bids: collection(sealedCents, { key: ["deal", "bidder"], keySchema: z.tuple([z.string(), z.string()]) }),
  balances: collection(z.string(), { key: "holder" }).versioned(),
  paid: event<{ from: string; to: string; amount: string }>(),
  closed: event<{ lot: string; round: number; owner: string }>(),
};
type State = StateOf<typeof parts>;

export default application("trade", parts)
  .use(accounts({ roles: ["trader", "treasurer"] }))
  .failures("EXISTS", "NO_LOT", "NO_BID", "TOO_LITTLE", "WRONG_PHASE")

  // The token.
  .operation(
    "mint",
    z.object({ to: name, amount: cents }),
    approvedBy({ organisation: BANK, role: "treasurer", count: 2 }),
    ({ to, amount }, state) => {
      if (!state.organisations.has(to)) fail("NO_ORGANISATION", `there is no organisation ${to}`);
      add(state.balances, to, BigInt(amount));
      state.paid({ from: "", to, amount });
    },
  )
  .operation("pay", z.object({ to: name, amount: cents }), allow("trader"), ({ to, amount }, state, { caller }) => {
    if (!state.organisations.has(to)) fail("NO_ORGANISATION", `there is no organisation ${to}`);
    move(state, caller.organisation, to, amount);
  })
  // A holder returns tokens to the bank, which pays for them outside the chain. They are held while the request waits.
  .operation(
    "redeem",
    z.object({ amount: cents, until: z.int() }),
    approvedBy([{ role: "trader" }, { organisation: BANK, role: "treasurer" }], {
      deadline: ({ until }) => until,
      reserve({ amount }, state, { caller }) {
        move(state, caller.organisation, HELD, amount);
        return amount;
      },
      release: (amount, state, { caller }) => move(state, HELD, caller.organisation, amount),
    }),
    (_, state, { reserved }) => move(state, HELD, BANK, reserved),
  )
  .operation("register", z.object({ name, title: z.string().max(80) }), allow("trader"), (input, state, { caller }) => {
    const lot = `${caller.organisation}/${input.name}`;
    if (state.lots.has(lot)) fail("EXISTS", `the lot ${lot} exists`);
    state.lots.set(lot, { title: input.title, owner: caller.organisation, round: 1, deal: null });
    return lot;
  })

  // A sale at a sealed price. The owner offers it and the buyer approves. The lot is then reserved until it is paid.
  .operation(
    "sell",
    ofDeal.extend({ buyer: name, price: sealedCents, paySeconds: seconds }),
    approvedBy((input, state) => [
      { organisation: freeLot(state, input).owner, role: "trader" },
      { organisation: input.buyer, role: "trader" },
    ]),
    ({ buyer, price, paySeconds, ...deal }, state, { caller, time, schedule }) => {
      requireSealed(price, { by: caller.organisation, about: about(deal), to: [buyer, BANK] });
      state.lots.set(deal.lot, { ...freeLot(state, deal), deal: { kind: "sale", buyer, price } });
      schedule(about(deal), time + paySeconds * 1000, "close", deal, { deadline: true });
    },
  )
  // The buyer pays through the bank, outside the chain, and the price stays sealed.
  .operation(
    "confirmPayment",
    ofDeal,
    approvedBy({ organisation: BANK, role: "treasurer", count: 2 }),
    (deal, state, { cancel }) => {
      finish(state, deal, dealOf(state, deal, "sale").buyer);
      cancel(about(deal));
    },
  )
  // Or the buyer pays with the token, which makes the price public.
  .operation(
    "payPrice",
    disclosure,
    allow("trader", { organisation: (deal, state) => dealOf(state, deal, "sale").buyer }),
    (input, state, { call, cancel }) => {
      const { buyer, price } = dealOf(state, input, "sale");
      call("pay", { to: lotOf(state, input).owner, amount: disclosed(price, input) });
      finish(state, input, buyer);
      cancel(about(input));
    },
  )

  // A sealed-bid auction. Bidders leave a deposit, which they lose unless they reveal their bid in time.
  .operation(
    "openAuction",
    ofDeal.extend({ deposit: cents, bidSeconds: seconds, revealSeconds: seconds }),
    allow("trader", { organisation: (deal, state) => freeLot(state, deal).owner }),
    ({ deposit, bidSeconds, revealSeconds, ...deal }, state, { time, schedule }) => {
      const bidsUntil = time + bidSeconds * 1000;
      state.lots.set(deal.lot, { ...freeLot(state, deal), deal: { kind: "auction", deposit, bidsUntil, best: null } });
      schedule(about(deal), bidsUntil + revealSeconds * 1000, "close", deal, { deadline: true });
    },
  )
  .operation("bid", ofDeal.extend({ amount: sealedCents }), allow("trader"), (input, state, { caller, time }) => {
    const [{ bidsUntil, deposit }, bidder] = [dealOf(state, input, "auction"), caller.organisation];
    if (time >= bidsUntil) fail("WRONG_PHASE", "the time for bids is over");
    if (bidder === lotOf(state, input).owner) fail("NOT_A_PARTY", "the owner does not bid");
    requireSealed(input.amount, { by: bidder, about: about(input) });
    if (!state.bids.has([about(input), bidder])) move(state, bidder, about(input), deposit);
    state.bids.set([about(input), bidder], input.amount);
  })
  .operation("reveal", disclosure, allow("trader"), (input, state, { caller: { organisation: bidder }, time }) => {
    const [auction, escrow] = [dealOf(state, input, "auction"), about(input)];
    if (time < auction.bidsUntil) fail("WRONG_PHASE", "the time for bids is not over");
    const amount = disclosed(state.bids.get([escrow, bidder]) ?? fail("NO_BID", `${bidder} has no sealed bid`), input);
    state.bids.delete([escrow, bidder]);
    move(state, escrow, bidder, auction.deposit);
    if (BigInt(amount) <= BigInt(auction.best?.amount ?? 0)) return;
    // The best bid waits in escrow, so that closing cannot fail.
    if (auction.best) move(state, escrow, auction.best.bidder, auction.best.amount);
    move(state, bidder, escrow, amount);
    state.lots.set(input.lot, { ...lotOf(state, input), deal: { ...auction, best: { bidder, amount } } });
  })

  // The chain ends a deal at its deadline: the best bidder gets the lot, and an unpaid sale lapses.
  .operation("close", ofDeal, onlyScheduled, (input, state) => {
    const { owner, deal } = lotOf(state, input);
    move(state, about(input), owner, state.balances.get(about(input)) ?? "0");
    finish(state, input, (deal?.kind === "auction" ? deal.best?.bidder : undefined) ?? owner);
  })

  .query("lot", z.object({ lot: z.string() }), ({ lot }, { lots }) => lots.get(lot) ?? null)
  .query("balance", z.object({ holder: z.string() }), ({ holder }, { balances }) => balances.get(holder) ?? "0")
  .query("bidOf", ofDeal.extend({ bidder: name }), (input, { bids }) => bids.get([about(input), input.bidder]) ?? null);

function lotOf({ lots }: ViewOf<typeof parts>, { lot, round }: OfDeal): Lot {
  const found = lots.get(lot) ?? fail("NO_LOT", `there is no lot ${lot}`);
  return found.round === round ? found : fail("WRONG_PHASE", `${lot} is in round ${found.round}`);
}

function freeLot(state: ViewOf<typeof parts>, deal: OfDeal): Lot {
  const found = lotOf(state, deal);
  return found.deal === null ? found : fail("WRONG_PHASE", `${deal.lot} is in a deal already`);
}

function dealOf<Kind extends "sale" | "auction">(state: ViewOf<typeof parts>, input: OfDeal, kind: Kind) {
  const { deal } = lotOf(state, input);
  if (deal?.kind !== kind) fail("WRONG_PHASE", `${input.lot} is in no ${kind}`);
  return deal as Extract<Lot["deal"], { kind: Kind }>;
}

function finish(state: State, { lot, round }: OfDeal, owner: string): void {
  state.lots.set(lot, { ...lotOf(state, { lot, round }), owner, round: round + 1, deal: null });
  state.closed({ lot, round, owner });
}

function add(balances: Collection<string>, holder: string, amount: bigint): void {
  const balance = BigInt(balances.get(holder) ?? 0) + amount;
  if (balance < 0n) fail("TOO_LITTLE", `${holder} has too little`);
  if (balance === 0n) balances.delete(holder);
  else balances.set(holder, String(balance));
}

function move(state: State, from: string, to: string, amount: string): void {
  add(state.balances, from, -BigInt(amount));
  add(state.balances, to, BigInt(amount));
  if (amount !== "0") state.paid({ from, to, amount });
}
