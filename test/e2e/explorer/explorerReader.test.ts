/** The explorer page in Chromium, as its readers use it: what it says first, and what it does without being asked. */
// @module-tag release
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { toHex, utf8 } from "../../../base/bytes.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { type HttpServer, startHttp } from "../../../src/http/server.ts";
import { encodeKvPayload, encodeKvReceipt, type Operation } from "../../../src/kv/kvPayload.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { expectAccessible } from "../../explorer/accessibility.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { FakeNode, NOW } from "../../http/fakeNode.ts";

describe.skipIf(CHROMIUM === undefined)(
  `a reader of the explorer page${CHROMIUM === undefined ? ` (${WITHOUT_CHROMIUM})` : ""}`,
  () => {
    let browser: Browser;
    let node: FakeNode;
    let server: HttpServer;
    let page: Page;
    let made = 0;

    beforeAll(async () => {
      browser = await openBrowser();
      node = new FakeNode();
      server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT, token: undefined, isOpen: true });
    });
    afterAll(async () => {
      await browser.close();
      await server.close();
    });

    /** Adds a block with one transaction, and returns its id. */
    function add(operation: Operation): string {
      const nonce = new Uint8Array(16).fill(++made);
      const bytes = encodeTransaction({ payload: encodeKvPayload([operation]), nonce, expiresAt: NOW });
      node.add(bytes);
      node.finalize();
      return toHex(computeTransactionId(bytes));
    }
    const put = (key: string, value: string): string => add({ kind: "put", key: utf8(key), value: utf8(value) });

    async function open(hash: string): Promise<void> {
      page = await (await browser.newContext({ viewport: { width: 1000, height: 500 } })).newPage();
      await page.goto(`${server.url}/${hash}`);
    }

    it("reads first how the chain is and what to do, also in the title and the icon of the tab", async () => {
      const text = "Nothing has been committed for 46 s: 2 of 4 producers are unreachable, 3 are needed";
      const healthy = node.health;
      await open("");
      await page.locator("#health.healthy").waitFor();
      expect(await page.title()).toBe("Healthy · test: node0");
      node.health = { state: "stalled", text, action: "Start node2 and node3.", code: "QUORUM_UNREACHABLE" };
      await page.locator("#health", { hasText: text }).getByText("Start node2 and node3.").waitFor();
      expect(await page.title()).toBe("Stalled · test: node0");
      expect(await page.locator("link[rel=icon]").getAttribute("href")).toBe("explorer/icon-failing.svg");
      expect(await page.locator("#status .good").count()).toBe(0);
      await page.getByRole("link", { name: "Keys" }).click();
      await expect.poll(() => page.title()).toBe("Stalled · Keys · test: node0");
      await expect.poll(() => page.locator("#health").isVisible()).toBe(true);
      node.health = healthy;
      await page.context().close();
    });

    it("reads since when the node does not answer, and gets the view that was asked for when it does again", async () => {
      node.put(utf8("greeting"), utf8("hello"));
      await open("");
      await page.locator("#blocks tr").first().waitFor();
      await page.context().setOffline(true);
      await page.locator("#trouble", { hasText: /has not answered since \d+:\d\d/ }).waitFor();
      expect(await page.title()).toMatch(/^No answer · /);
      await expectAccessible(page);
      await page.getByRole("link", { name: "Keys" }).click();
      await page.locator("#shown .bad").waitFor();
      expect(await page.locator("#views [aria-current]").innerText()).toBe("Keys");
      await page.context().setOffline(false);
      await page.locator("#shown td", { hasText: "greeting" }).waitFor();
      await expect.poll(() => page.locator("#trouble").isHidden()).toBe(true);
      await expectAccessible(page);
      const height = node.head.header.height + 1;
      await page.getByRole("link", { name: "Overview" }).click();
      put("greeting", "again");
      await page.locator(`#blocks a[href="#/block/${height}"]`).waitFor();
      await page.context().close();
    });

    it("sees green only for a transaction that changed something, and reads why another one did not", async () => {
      const id = put("invoice/2026-117", "paid");
      const { height } = node.head.header;
      node.put(utf8("invoice/2026-117"), utf8("paid"), height);
      await open(`#/tx/${id}`);
      await page.locator("h2.good", { hasText: "invoice/2026-117 was set to paid" }).waitFor();
      expect(await page.locator("#shown time").first().innerText()).toMatch(/\d:\d\d:\d\d.*(UTC|GMT|[A-Z]{3,4})/);
      expect(await page.locator("#shown").innerText()).not.toContain("since then");
      node.put(utf8("invoice/2026-117"), utf8("cancelled"), height + 7);
      await page.reload();
      await page.locator("#shown dd", { hasText: `set to cancelled in block ${height + 7}` }).waitFor();
      const before = node.receipt;
      node.receipt = encodeKvReceipt({ ok: false, version: 12, failedOperation: 0 });
      const key = utf8("invoice/2026-117");
      const late = add({ kind: "compareAndSet", key, expectedVersion: 1, value: utf8("open") });
      await page.goto(`${server.url}/#/tx/${late}`);
      const title = page.locator("h2", { hasText: "The transaction changed nothing" });
      await expect.poll(() => title.innerText()).toContain("invoice/2026-117 had been written since, in block 12");
      expect(await page.locator("#shown .good").count()).toBe(0);
      node.receipt = before;
      await page.context().close();
    });

    it("sees by itself when a transaction is committed", async () => {
      const id = put("a", "b");
      let isCommitted = false;
      await open("");
      // The page has loaded its first view.
      await page.locator("#charts figure").first().waitFor();
      await page.route(`**/v1/transactions/${id}`, (route) =>
        isCommitted ? route.continue() : route.fulfill({ json: { id, status: "pending" } }),
      );
      await page.goto(`${server.url}/#/tx/${id}`);
      await page.locator("h2", { hasText: "is waiting for a block" }).waitFor();
      await page.locator("#shown .source a").focus();
      isCommitted = true;
      await page.locator("h2", { hasText: "a was set to b" }).waitFor();
      expect(await page.locator("#shown .source a:focus").count()).toBe(1);
      await page.context().close();
    });

    it("is not shown another transaction than that of the address, which could then be verified", async () => {
      const [unpaid, paid] = [put("invoice", "open"), put("invoice", "paid")];
      await open("");
      await page.route(`**/v1/transactions/${unpaid}`, (route) =>
        route.continue({ url: `${server.url}/v1/transactions/${paid}` }),
      );
      await page.goto(`${server.url}/#/tx/${unpaid}`);
      await expect.poll(() => page.locator("#shown").innerText()).toContain("different transaction");
      await page.context().close();
    });

    it("reads text in the order in which it was written, with marks of direction as their codes", async () => {
      const id = put("order", "pay \u202e00001 EUR\u202c to Bob");
      await open(`#/tx/${id}`);
      const value = page.locator("h2 bdi", { hasText: "Bob" });
      await expect.poll(() => value.textContent()).toBe("pay ⟨U+202E⟩00001 EUR⟨U+202C⟩ to Bob");
      await page.context().close();
    });

    it("comes back to the row that was left", async () => {
      for (let i = 0; i < 40; i++) put(`row/${i}`, "x");
      await open("#/transactions");
      const link = page.locator("#shown tbody tr").nth(30).locator('a[href^="#/tx/"]');
      const address = await link.getAttribute("href");
      await link.click();
      await page.locator("#verify").waitFor();
      expect(await page.evaluate("scrollY")).toBe(0);
      await page.goBack();
      await expect.poll(() => page.locator("#shown a:focus").getAttribute("href")).toBe(address);
      expect(await page.evaluate("scrollY")).toBeGreaterThan(300);
      await page.context().close();
    });

    it("keeps the focus near a row or button that goes away, and is not pulled back after leaving it", async () => {
      await open("");
      await page.locator("#blocks a").last().focus();
      for (let i = 0; i < 5; i++) put("newer", "x");
      await page.locator("#blocks:focus").waitFor();
      onTestFinished(() => node.state.clear());
      for (let i = 0; i < 101; i++) node.put(utf8(`many/${i}`), utf8("x"));
      await page.goto(`${server.url}/#/keys?prefix=many`);
      await page.getByRole("button", { name: "More" }).press("Enter");
      await page.locator(".foot:focus", { hasText: "101 keys" }).waitFor();
      await page.getByRole("link", { name: "Forks" }).press("Enter");
      await page.locator(".forks").waitFor();
      expect(await page.locator(":focus").innerText()).toBe("Forks");
      await page.context().close();
    });

    it("can print a transaction on one sheet, with its address", async () => {
      const id = put("invoice/1", "paid");
      await open(`#/tx/${id}`);
      await page.locator("#verify").waitFor();
      await page.emulateMedia({ media: "print" });
      const sheet = await page.locator("body").innerText();
      expect(sheet).toMatch(/test.*invoice\/1 was set to paid.*irreversible in.*time.*author.*chain/s);
      expect(sheet).toContain(`#/tx/${id}`);
      expect(sheet).not.toMatch(/Save proof|Overview|Playground/);
      await page.context().close();
    });
  },
  120_000,
);
