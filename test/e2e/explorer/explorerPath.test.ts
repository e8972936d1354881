/** The explorer page in Chromium, of a node that a proxy serves under a path. */
// @module-tag release
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it } from "vitest";
import { toHex, utf8 } from "../../../base/bytes.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { startHttp } from "../../../src/http/server.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { FakeNode, NOW } from "../../http/fakeNode.ts";

it.skipIf(CHROMIUM === undefined)(
  `a proxy may serve the explorer page under a path: no view or link leaves it${CHROMIUM === undefined ? ` (${WITHOUT_CHROMIUM})` : ""}`,
  async () => {
    const node = new FakeNode();
    const payload = encodeKvPayload([{ kind: "put", key: utf8("a"), value: utf8("b") }]);
    const transaction = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: NOW });
    const { id } = node.add(transaction);
    node.finalize();
    const server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT, token: "secret" });
    const strays: string[] = [];
    const proxy = createServer((asked, reply) => {
      const { url = "", method, headers } = asked;
      if (!url.startsWith("/cairn/") && !url.startsWith("/other/")) {
        strays.push(url);
        return void reply.writeHead(404).end();
      }
      const passed = request(server.url + url.slice("/cairn".length), { method, headers });
      passed.on("response", (answer) => answer.pipe(reply.writeHead(answer.statusCode ?? 0, answer.headers)));
      reply.once("close", () => passed.destroy());
      asked.pipe(passed.on("error", () => reply.destroy()));
    }).listen(0, "127.0.0.1");
    const browser = await openBrowser();
    try {
      const page = await browser.newPage();
      const start = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/cairn/`;
      await page.goto(`${start}#token=secret`);
      await page.locator('#blocks a[href="#/block/1"]').waitFor();
      expect(page.url()).toBe(start);
      node.add();
      node.finalize();
      await page.locator('#blocks a[href="#/block/2"]').waitFor();
      for (const view of ["keys", "transactions", "producers", "network", "forks", `block/${id}`]) {
        await page.goto(`${start}#/${view}`);
        await page.locator("#shown .source a").first().click();
        await page.locator("#shown pre", { hasText: "{" }).waitFor();
      }
      await page.goto(`${start}#/json/${encodeURIComponent("/v1/../../elsewhere")}`);
      await page.getByText("is not a route of the node").waitFor();
      await page.goto(`${start}#/tx/${toHex(computeTransactionId(transaction))}`);
      await page.locator("#verify button").click();
      const genesis = page.locator('#steps [data-check="genesis"]');
      await expect.poll(() => genesis.textContent()).toContain(node.genesis.chainId);
      await page.goto(start);
      for (const [name, path] of [
        ["Check a proof", "proof.html"],
        ["Playground", "playground/"],
      ] as const) {
        await page.getByRole("link", { name }).click();
        await page.waitForURL(start + path);
        await page.goBack();
      }
      // The node under another path does not get this one's token.
      await page.goto(start.replace("/cairn/", "/other/"));
      await page.getByRole("heading", { name: "Sign in" }).waitFor();
      expect(strays.filter((url) => url !== "/favicon.ico")).toEqual([]);
    } finally {
      await browser.close();
      proxy.closeAllConnections();
      proxy.close();
      await server.close();
    }
  },
  120_000,
);
