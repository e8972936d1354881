/** A bank with two administrators and a clerk on one node, and gateways in front of it, all inside the test's process. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, onTestFinished } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../src/accounts/v2/index.ts";
import { anybody, application, collection, event, fail } from "../../src/application/index.ts";
import { generateNodeKey, writeNodeKey } from "../../src/directory/keys.ts";
import { startGateway } from "../../src/gateway/gateway.ts";
import { readGatewaySettings } from "../../src/gateway/settings.ts";
import { SILENT } from "../../src/system/logging.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { startSoleNode } from "../fixtures/soleNode.ts";

const payment = z.object({ to: z.string(), cents: z.int().positive(), note: z.string().nullable().optional() });

function credit({ to, cents }, { balances, paid }) {
  if (balances.has(`${to} is frozen`)) fail("FROZEN", `${to} takes no payments`);
  balances.set(to, (balances.get(to) ?? 0) + cents);
  paid({ to, cents });
  return balances.get(to);
}

export const defineBank = () =>
  application("bank", { balances: collection<number>(), paid: event(payment), frozen: event() })
    .strict()
    .idempotencyKeys()
    .use(accounts({ roles: ["auditor"], inbox: true }))
    .operation("pay", payment, allow(), credit)
    .operation("grant", payment, approvedBy({ role: "admin", count: 2 }), credit)
    .operation("bonus", payment, approvedBy({ role: "admin", count: 2 }), credit)
    .operation("audit", z.object({}), allow("auditor"), () => undefined)
    .operation("freeze", z.object({ to: z.string(), on: z.boolean() }), anybody, ({ to, on }, { balances, frozen }) => {
      if (on) balances.set(`${to} is frozen`, 1);
      else balances.delete(`${to} is frozen`);
      frozen({});
    })
    .operation("count", z.record(z.string(), z.unknown()), anybody, (input) => input)
    .query("broken", z.object({}), () => JSON.parse("{"))
    .query("balance", z.object({ of: z.string() }), ({ of }, { balances }) => balances.get(of) ?? 0);

export const toToken = (name: string): string => `the-token-of-${name}`;

/** Call this at the top level of a test file. */
export async function openBank(code = defineBank()) {
  const dir = scratchDirectory();
  const keys = { ann: generateNodeKey(), bob: generateNodeKey() };
  for (const [name, key] of Object.entries(keys)) writeNodeKey(join(dir, `${name}.key`), key);
  const north = { title: "North", admins: { ann: keys.ann.publicKey, bob: keys.bob.publicKey } };
  const node = await startSoleNode(join(dir, "chain"), code, { organisations: { north } }, undefined, 1);
  afterAll(node.stop);
  const { chainId } = await node.client.status();
  const head = `chain = "${chainId}"\nlisten = "127.0.0.1:0"\n[[nodes]]\nurl = "${node.url}"\n`;
  const toCaller = (name: string, operations: string[]): string =>
    `[callers.${name}]\ntoken = "${toToken(name)}"\nkey = "${name}.key"\noperations = ${JSON.stringify(operations)}\n`;
  const callers = toCaller("ann", ["pay", "grant", "bonus", "audit"]) + toCaller("bob", ["grant", "decline"]);

  /** Starts a gateway, which ends with the test. */
  async function start(settings = head + callers, log = SILENT) {
    writeFileSync(join(dir, "gateway.toml"), settings);
    const gateway = await startGateway(readGatewaySettings(join(dir, "gateway.toml")), log);
    let stopped: Promise<void> | undefined;
    const stop = () => (stopped ??= gateway.stop());
    onTestFinished(stop);
    /** Posts a body, or gets without one. A body that is text is sent as it is. */
    const ask = async (caller: string, path: string, body?: unknown, key?: string) => {
      const headers = { authorization: `Bearer ${toToken(caller)}`, ...(key && { "idempotency-key": key }) };
      const sent = typeof body === "string" || body instanceof Uint8Array ? body : JSON.stringify(body);
      const answer = await fetch(gateway.url + path, { headers, ...(sent && { method: "POST", body: sent }) });
      return { http: answer.status, ...(await answer.json()) };
    };
    return { url: gateway.url, ask, stop };
  }
  const app = node.client.for("bank", { signer: keys.ann });
  return { dir, node, keys, app, head, callers, toCaller, start };
}
