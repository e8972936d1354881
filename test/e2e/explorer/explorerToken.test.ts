/** The explorer page in Chromium, of a node that gives nothing without a token. */
// @module-tag release
import { it } from "vitest";
import { startHttp } from "../../../src/http/server.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { FakeNode } from "../../http/fakeNode.ts";

it.skipIf(CHROMIUM === undefined)(
  `the explorer page asks for the token, and sends it with every request${CHROMIUM === undefined ? ` (${WITHOUT_CHROMIUM})` : ""}`,
  async () => {
    const node = new FakeNode();
    const access = {
      token: undefined,
      tokens: [{ name: "a", right: "read", secret: "s" }],
      readWithoutToken: false,
    } as const;
    const server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT, ...access });
    const browser = await openBrowser();
    try {
      const page = await browser.newPage({ httpCredentials: { username: "", password: "s" } });
      await page.goto(server.url);
      await page.locator("#status .good", { hasText: "synced" }).waitFor();
      await page.locator('#blocks a[href="#/block/0"]').waitFor();
      node.add();
      node.finalize();
      await page.locator('#blocks a[href="#/block/1"]').waitFor();
    } finally {
      await browser.close();
      await server.close();
    }
  },
  120_000,
);
