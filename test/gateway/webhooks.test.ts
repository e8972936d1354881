/** Webhooks, as a receiver with the package `standardwebhooks` gets them. */
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";
import { expect, onTestFinished, test } from "vitest";
import { SILENT } from "../../src/system/logging.ts";
import { openBank } from "./fixture.ts";

const SECRET = `whsec_${Buffer.alloc(32, 7).toString("base64")}`;
const { dir, app, head, start } = await openBank();

/** Starts a receiver, which records the events that it takes. `answer` gives the status of each attempt. */
async function receive(name: string, answer = () => 204, more = 'events = ["paid"]') {
  const taken = [];
  const take = async (request, response): Promise<void> => {
    const event = new Webhook(SECRET).verify(await text(request), request.headers);
    const status = answer();
    if (status < 300) taken.push({ ...event, id: request.headers["webhook-id"] });
    response.writeHead(status, { location: "/elsewhere" }).end();
  };
  const server = createServer((...exchange) => void take(...exchange));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const settings = `[webhooks.${name}]\nurl = "http://127.0.0.1:${server.address().port}/"\nsecret = "${SECRET}"\n${more}\n`;
  return { taken, settings, listCents: () => taken.map(({ data }) => data.cents) };
}

const pay = (...amounts: number[]) => app.outcome(amounts.map((cents) => ({ pay: { to: "Müller", cents } })));

test("Chosen events arrive singly and in order, and a restart goes on after the last one", async () => {
  await pay(99);
  const { taken, settings, listCents } = await receive("first");
  const gateway = await start(head + settings);
  await pay(1, 2);
  await app.submit.freeze({ to: "nobody", on: true });
  await pay(3);
  await expect.poll(listCents).toEqual([1, 2, 3]);
  expect(taken[0]).toMatchObject({ type: "paid", data: { to: "Müller" }, timestamp: expect.stringMatching(/Z$/) });
  expect(new Set(taken.map(({ id }) => id)).size).toBe(3);
  await expect.poll(() => readFileSync(join(dir, "cursors/first.txt"), "utf8")).toMatch(`${taken[2].height}@`);
  await gateway.stop();
  await pay(4);
  await start(head + settings);
  await expect.poll(listCents).toEqual([1, 2, 3, 4]);
});

test("Neither a stranger nor a caller gets the metrics, which show each caller's traffic", async () => {
  const { url, ask } = await start();
  expect((await fetch(`${url}/metrics`)).status).toBe(401);
  expect(await ask("ann", "/metrics")).toMatchObject({ http: 401, detail: expect.stringContaining("metricsToken") });
});

test("A receiver that fails holds up only its own events, shows in health and metrics, and misses none", async () => {
  const refusals = [500, 302, 410];
  let isDown = true;
  const failing = await receive("failing", () => (isDown ? 503 : (refusals.shift() ?? 200)));
  const working = await receive("working", undefined, 'events = ["paid", "requestEnded"]');
  const { url } = await start(`metricsToken = "${"m".repeat(16)}"\n${head}${failing.settings}${working.settings}`);
  const headers = { authorization: `Bearer ${"m".repeat(16)}` };
  const read = async (path: string) => (await fetch(url + path, { headers })).text();
  await pay(5, 6);
  await app.submit.freeze({ to: "nobody", on: false });
  await pay(7);
  await expect.poll(working.listCents).toEqual([5, 6, 7]);
  await expect.poll(() => read("/health")).toBe('{"hasNode":true,"heldUp":["failing"]}');
  expect([(await fetch(`${url}/health`)).status, (await fetch(`${url}/health/ready`)).status]).toEqual([503, 200]);
  expect(await read("/metrics")).toContain('cairn_gateway_webhook_held_up{webhook="failing"} 1');
  isDown = false;
  await expect.poll(failing.listCents).toEqual([5, 6, 7]);
  await expect.poll(() => read("/health")).toBe('{"hasNode":true,"heldUp":[]}');
});

test("A webhook whose cursor is on another chain is held up, and its log says what a gateway's operator can do", async () => {
  const { settings } = await receive("other");
  mkdirSync(join(dir, "cursors"), { recursive: true });
  writeFileSync(join(dir, "cursors/other.txt"), "5@0123456789abcdef\n");
  const lines: string[] = [];
  await start(head + settings, { ...SILENT, write: (_level, _part, message) => void lines.push(message) });
  await expect.poll(() => lines.join()).toMatch(/held up: .*set chain to its id, and list only its nodes.*other\.txt/);
});

test("A webhook can begin at an earlier block, and a damaged or shared cursor stops the start", async () => {
  const { height } = await pay(8);
  const { settings, listCents } = await receive("earlier", undefined, `events = ["paid"]\nfrom = ${height}`);
  const gateway = await start(head + settings);
  await expect.poll(listCents).toEqual([8]);
  await expect(start(head + settings)).rejects.toThrow("needs a folder of its own");
  await gateway.stop();
  writeFileSync(join(dir, "cursors/earlier.txt"), "");
  await expect(start(head + settings)).rejects.toThrow("earlier.txt has no cursor");
});
