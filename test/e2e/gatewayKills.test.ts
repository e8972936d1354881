/** Payments through two gateways with a key in SoftHSM, while gateways and nodes are killed and a receiver fails. */
// @module-tag release
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Webhook } from "standardwebhooks";
import { expect, onTestFinished, test } from "vitest";
import { PACKAGE } from "../../tools/bench/project.ts";
import { runProgram } from "../../tools/network/processes.ts";
import { Checkout, TOKEN } from "../answers/checkout.ts";
import { GatewayProcess } from "../fixtures/gatewayProcess.ts";
import { reserveAddress } from "../fixtures/resources.ts";

const [PAYMENTS, CALLERS, KILLS] = [2_000, 8, 8];
const SECRET = `whsec_${Buffer.alloc(32, 1).toString("base64")}`;
const SHOP = `import { application, collection, event } from "cairn-ledger/application";
import { z } from "zod";

export default application("shop", { counts: collection(), paid: event() })
  .idempotencyKeys()
  .operation("pay", z.object({ order: z.int() }), ({ order }, { counts, paid }) => {
    counts.set("all", (counts.get("all") ?? 0) + 1);
    paid({ order, serial: counts.get("all") });
  })
  .query("count", z.object({}), (_, { counts }) => counts.get("all"));
`;

/** Makes a key in a new token of SoftHSM. Returns the command that signs with it, for the public key in `token.pub`. */
async function makeTokenKey(dir: string): Promise<string> {
  mkdirSync(join(dir, "tokens"));
  writeFileSync(join(dir, "softhsm.conf"), `directories.tokendir = ${dir}/tokens\n`);
  const variable = `SOFTHSM2_CONF=${dir}/softhsm.conf`;
  const tool = `${variable} pkcs11-tool --module /usr/lib/softhsm/libsofthsm2.so --login --pin 1234 --id 01`;
  const steps = [
    `${variable} softhsm2-util --init-token --free --label test --so-pin 1234 --pin 1234`,
    `${tool} --keypairgen --key-type EC:edwards25519 --usage-sign`,
    `${tool} --read-object --type pubkey --output-file token.pub`,
  ];
  await runProgram("sh", ["-c", steps.join(" && ")], { cwd: dir });
  return `${tool} --sign --mechanism EDDSA 2>/dev/null`;
}

test("Each payment is paid once, and the receiver gets every event in order", { timeout: 1_800_000 }, async () => {
  const checkout = new Checkout(PACKAGE);
  onTestFinished(() => checkout.stop());
  await checkout.prepare(SHOP);
  const signer = await makeTokenKey(checkout.dir);
  const nodes = await checkout.found(["north", "south"]);
  await Promise.all(nodes.map((node) => checkout.start(node)));

  const events = new Map<string, { order: number; serial: number }>();
  let attempts = 0;
  const take = async (request, response): Promise<void> => {
    const body = await text(request).catch(() => undefined);
    const fails = body === undefined || ++attempts % 50 === 0;
    if (!fails) events.set(request.headers["webhook-id"], new Webhook(SECRET).verify(body, request.headers).data);
    response.writeHead(fails ? 500 : 204).end();
  };
  const receiver = createServer((...exchange) => void take(...exchange));
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void receiver.close());

  const headers = { authorization: `Bearer ${TOKEN}` };
  const { chainId } = await (await fetch(`${nodes[0].url}/v1/status`, { headers })).json();
  const common = [
    ...nodes.map(({ url }) => `[[nodes]]\nurl = "${url}"\ntoken = "${TOKEN}"`),
    `[callers.erp]\ntoken = "${TOKEN}"\nkey = "token.pub"\nsigner = "${signer}"\noperations = ["pay"]`,
  ];
  const webhook = `[webhooks.paid]\nurl = "http://127.0.0.1:${receiver.address().port}"\nsecret = "${SECRET}"\nevents = ["paid"]`;
  const gateways: GatewayProcess[] = [];
  for (const [index, own] of [webhook, ""].entries()) {
    const settings = [`chain = "${chainId}"`, `listen = "${await reserveAddress()}"`, ...common, own];
    gateways.push(new GatewayProcess(join(checkout.dir, `gateway${index}.toml`)));
    await gateways[index].start(settings.join("\n"));
    onTestFinished(() => gateways[index].kill());
  }

  async function post(path: string, body: object, key: number): Promise<Response> {
    const request = {
      method: "POST",
      headers: { ...headers, "idempotency-key": `${key}` },
      body: JSON.stringify(body),
    };
    for (let attempt = key; ; await sleep(200)) {
      const answer = await fetch(gateways[attempt++ % 2].url + path, request).catch(() => undefined);
      if (answer !== undefined && answer.status !== 409 && answer.status < 500) return answer;
    }
  }
  let begun = 0;
  const pay = async (): Promise<void> => {
    for (let order; (order = begun++) < PAYMENTS;)
      expect((await post("/calls/pay", { order }, order)).status).toBe(200);
  };
  const harm = async (): Promise<void> => {
    for (let kill = 0; kill < KILLS; kill++) {
      await expect.poll(() => begun, { timeout: 600_000 }).toBeGreaterThan(((kill + 1) * PAYMENTS) / (KILLS + 1));
      const [gateway, node] = [gateways[(kill >> 1) % 2], nodes[(kill >> 1) % 2]];
      if (kill % 2 === 0) await gateway.kill().then(() => gateway.start());
      else await node.stop("SIGKILL").then(() => checkout.start(node));
    }
  };
  await Promise.all([harm(), ...Array.from({ length: CALLERS }, pay)]);

  expect(await (await post("/queries/count", {}, 0)).json()).toEqual({ result: PAYMENTS });
  await expect.poll(() => events.size, { timeout: 600_000 }).toBe(PAYMENTS);
  expect([...events.values()].map(({ serial }) => serial)).toEqual(Array.from({ length: PAYMENTS }, (_, at) => at + 1));
  expect(new Set([...events.values()].map(({ order }) => order)).size).toBe(PAYMENTS);
});
