import { CairnClient } from "cairn-ledger/client";
import { readNodeKey } from "cairn-ledger/keys";
import type supply from "./src/application.ts";

const client = new CairnClient(process.env["CAIRN_URL"] ?? "http://127.0.0.1:26601");

function company(name: string) {
  const key = readNodeKey(`${name}.key`);
  if (!key.ok) throw new Error(key.error.message);
  return Object.assign(client.for<typeof supply>("supply", { signer: key.value }), { key: key.value.publicKey });
}
const [maker, carrier, shop] = [company("maker"), company("carrier"), company("shop")];
const id = `s-${Date.now()}`;

const { height } = await maker.submit.create({ id, goods: "cheese", quantity: 12, to: shop.key, carrier: carrier.key });
await shop.submit.accept({ id });
await carrier.submit.handOver({ id, to: shop.key }).catch((error) => {
  if (carrier.codeOf(error) !== "NOT_YOURS") throw error;
  console.log("the carrier does not have it yet");
});
await maker.submit.handOver({ id, to: carrier.key });
await carrier.submit.handOver({ id, to: shop.key });
console.log((await shop.query.shipment({ id }))?.steps.map(({ what }) => what));
for await (const { data } of shop.events({ from: height })) {
  console.log(data.id, data.state);
  if (data.id === id && data.state === "delivered") break;
}
