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
    const server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT, token: undefined });
    const strays: string[] = [];
    const proxy = createServer((asked, reply) => {
      const { url = "", method, headers } = asked;
      if (!url.startsWith("/cairn/")) {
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
      await page.goto(start);
      await page.locator('#blocks a[href="#/block/1"]').waitFor();
      node.add();
      node.finalize();
      await page.locator('#blocks a[href="#/block/2"]').waitFor();
      for (const view of ["keys", "transactions", "producers", "network", "forks", `block/${id}`]) {
        await page.goto(`${start}#/${view}`);
        const source = page.locator("#shown .source a").first();
        await source.waitFor();
        const json = await page.request.get(new URL((await source.getAttribute("href")) ?? "", start).href);
        expect([view, json.status()]).toEqual([view, 200]);
      }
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
