import { readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import type { Seed } from "cairn-ledger/client";
import { type Sealed, seal, unseal } from "cairn-ledger/client/sealed";
import trade, { about, cents } from "./src/application.ts";

const identityOf = (organisation: string) => readFileSync(`${organisation}.agekey`, "utf8");

/** Plays all parties. In earnest, each runs its own part against its own node. */
export default (async ({ as, query, client }) => {
  const seller = as("seller-trader");

  // The seller offers wheat at a price that the buyer and the bank can read.
  const sale = { lot: (await seller.register({ name: "wheat", title: "20 t of wheat" })).result, round: 1 };
  const price = await seal({ query }, "731905", { by: "seller", about: about(sale), to: ["buyer", "bank"] });
  const offer = await seller.sell({ ...sale, buyer: "buyer", price, paySeconds: 3_600 });
  console.log(`the offer ${offer.id} is ${offer.result.status}`);

  // The buyer finds the offer, reads the price, and agrees. The bank confirms the payment.
  const [{ request, input }] = (await query.pendingApprovals({ account: "buyer/trader" })).requests;
  const { value } = await unseal((input as { price: Sealed<string> }).price, identityOf("buyer"), cents);
  await as("buyer-trader").approve({ request });
  await as("bank-bob").approve({ request: (await as("bank-ann").confirmPayment(sale)).result.request });
  console.log(`${(await query.lot({ lot: sale.lot }))?.owner} has the wheat, for ${value} cents`);

  // Two organisations bid for barley, and later reveal what they find sealed on the chain.
  const auction = { lot: (await seller.register({ name: "barley", title: "5 t of barley" })).result, round: 1 };
  const opened = await seller.openAuction({ ...auction, deposit: "10000", bidSeconds: 10, revealSeconds: 10 });
  const bidding = setTimeout(10_000);
  const bids = Object.entries({ buyer: "120000", rival: "135000" });
  for (const [by, amount] of bids)
    await as(`${by}-trader`).bid({ ...auction, amount: await seal({ query }, amount, { by, about: about(auction) }) });
  await bidding;
  for (const [bidder] of bids) {
    const disclosure = await unseal((await query.bidOf({ ...auction, bidder }))!, identityOf(bidder));
    await as(`${bidder}-trader`).reveal({ ...auction, ...disclosure });
  }

  // Nobody submits anything more.
  for await (const { data } of client.for(trade).events({ name: "closed", from: opened.height })) {
    console.log(`${data.owner} has the barley, and the seller ${await query.balance({ holder: "seller" })} cents`);
    break;
  }

  // The seller asks the bank to redeem most of that. It is held until the bank decides, for at most an hour.
  const redemption = await seller.redeem({ amount: "100000", until: Date.now() + 3_600_000 });
  console.log(`the seller can spend ${await query.balance({ holder: "seller" })} cents while its request waits`);
  await as("bank-ann").approve({ request: redemption.result.request });
}) satisfies Seed<typeof trade>;
