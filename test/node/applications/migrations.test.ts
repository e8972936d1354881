/** The status and the readers of a running node during migrations. */
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, onTestFinished, test, vi } from "vitest";
import { LightClient } from "../../../src/client/light/index.ts";
import { followChain } from "../../../src/follow/follow.ts";
import { openSqlite } from "../../../src/follow/sqlite.ts";
import { CHROMIUM, openBrowser, signIn } from "../../explorer/browser.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { BILLS, euros, startPausedMigration } from "./pausedMigration.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

vi.setConfig({ testTimeout: 120_000 });
const root = scratchDirectory();
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 60_000 });
const get = async ({ url }: SoleNode, path: string) => JSON.parse(await (await fetchAsOwner(url + path)).text());
const findProblem = ({ api }: SoleNode) => api.status().problems?.find(({ code }) => code.startsWith("MIGRAT"));

async function checkExplorer({ url }: SoleNode): Promise<void> {
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await signIn(page, url);
  await page.goto(`${url}/#/collections/bills?reverse=true`);
  await page.getByText("Save as CSV").click();
  await eventually(() => page.locator("#shown").innerText()).toMatch(
    /2,?999.*previous version.*3,?000.*nothing was saved: a migration/s,
  );
}

test("A generator shows while writes wait for it, and its exception afterwards", async () => {
  let isHeld = true;
  const next = euros.nextVersion({}, function* () {
    for (; isHeld; yield) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    throw new Error("bill 7 is odd");
  });
  const node = await startSoleNode(join(root, "generator"), next, undefined, undefined, 1);
  onTestFinished(node.stop);
  await node.migrate(2);
  await eventually(() => node.api.status().health?.text).toMatch(/^Upgrading: writes wait .* version 2 .* entries/);
  expect(await node.api.metrics()).toMatch(/migration_entries\{version="2",phase="blocking"\} [1-9]/);
  expect(node.api.notReadyBecause()).toBeUndefined();
  isHeld = false;
  await eventually(() => findProblem(node)).toMatchObject({
    code: "MIGRATION_FAILED",
    message: expect.stringContaining("bill 7 is odd"),
    action: expect.stringContaining("{ version: 3 }"),
  });
});

test("Readers go by the version that serves, and take no old form for the new one", { tags: ["release"] }, async () => {
  const node = await startPausedMigration(join(root, "background"));
  const [file, stop] = [join(root, "copy.sqlite"), new AbortController()];
  const open = async (chainId: string) => openSqlite(file, chainId);
  const following = { client: node.client, open, signal: stop.signal, onEvent: () => undefined };
  await followChain({ ...following, once: true });
  const followed = followChain({ ...following, once: false });
  const copy = new Database(file, { readonly: true });
  const listFactors = () => copy.prepare("SELECT DISTINCT amount / key FROM bills ORDER BY 1").pluck().all();
  const answers: unknown[] = [];
  const stopLive = node.client.for(euros).live.amount(BILLS, (amount) => answers.push(amount));
  onTestFinished(async () => {
    stopLive();
    stop.abort();
    await followed;
    copy.close();
    await node.stop();
  });
  const describes = async () => [
    (await get(node, "/v1/collections")).indexes.bills,
    JSON.stringify(await get(node, "/openapi.json")).includes('"settle"'),
  ];

  await Promise.all([node.runUntil(({ entries }) => entries > 0), node.migrate(2)]);
  await eventually(() => node.api.status().migration).toMatchObject({ phase: "building", version: 2, serving: 1 });
  expect(findProblem(node)).toMatchObject({ code: "MIGRATING", severity: "notice" });
  expect(await describes()).toEqual([["amount"], false]);
  await eventually(() => answers).toEqual([BILLS]);

  await node.runUntil(({ phase, entries }) => phase === "converting" && entries > 0);
  await eventually(() => node.api.status().migration).toMatchObject({ phase: "converting", serving: 2 });
  expect(await describes()).toEqual([["amount", "large"], true]);
  await eventually(() => answers).toEqual([BILLS, 100 * BILLS]);
  await node.client.for("bills").outcome({ settle: BILLS - 1 });
  const read = async (query: string) => (await get(node, `/v1/collections/bills?limit=1&${query}`)).entries[0];
  const old = { key: BILLS, value: { amount: BILLS }, oldForm: true };
  expect(await read("")).toEqual({ key: 1, value: { amount: 100 } });
  expect(await read(`key=${BILLS - 1}`)).toEqual({ key: BILLS - 1, value: { amount: 0 } });
  expect([await read(`key=${BILLS}`), await read("reverse=true")]).toEqual([old, old]);
  expect(await read("index=large&reverse=true")).toEqual({ ...old, indexed: true });
  expect(await read("index=amount&reverse=true")).toEqual({ ...old, indexed: 100 * BILLS });
  const { changes } = await node.client.for("bills").dryRun({ settle: BILLS });
  expect(changes).toMatchObject([{ before: old.value, oldForm: true }]);
  if (CHROMIUM !== undefined) await checkExplorer(node);
  const light = await LightClient.open(node.genesis, [node.url]);
  expect((await light.entry("bills", 1)).value).toEqual({ amount: 100 });
  await expect(light.entry("bills", BILLS)).rejects.toThrow("a migration has yet to rewrite");
  await eventually(async () => (await get(node, "/v1/changes")).error?.code).toBe("CONVERTING");
  expect(listFactors()).toEqual([1]);

  void node.runUntil(() => false);
  await eventually(() => node.api.status().migration).toBeUndefined();
  await eventually(listFactors).toEqual([0, 100]);
  // Code without schemas that is not packed has no known types, so the review of the columns keeps them all.
  expect(JSON.parse(copy.prepare("SELECT columns FROM cairn_collections").pluck().get())).toEqual([
    { name: "key", of: 0, type: "numeric", keptBy: 2, schema: "" },
    { name: "amount", of: "amount", type: "numeric", keptBy: 2, schema: "" },
  ]);
  expect((await light.entry("bills", BILLS)).value).toEqual({ amount: 100 * BILLS });
});

test("A failed migration names its entry, and is not also reported as a call", async () => {
  const node = await startPausedMigration(join(root, "failed"), 2_345);
  onTestFinished(node.stop);
  await node.migrate(2);
  await eventually(() => findProblem(node)).toMatchObject({
    code: "MIGRATION_FAILED",
    message: expect.stringContaining("entry 2345 of bills"),
    action: expect.stringContaining("Version 1 serves"),
  });
  expect(await node.api.metrics()).not.toContain("SCHEDULED_CALL_FAILED");
  expect(node.lines.join()).toMatch(/migration has failed.*2345/);
  expect(node.api.notReadyBecause()).toBeUndefined();
});
