/** Signing in to the explorer of a real node, which gives nothing without a token. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, BrowserContext, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { CAIRN, NetworkProcesses, type NodeProcess, runProgram } from "../../../tools/network/processes.ts";
import { expectAccessible } from "../../explorer/accessibility.ts";
import { CHROMIUM, openBrowser } from "../../explorer/browser.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

/** This secret has characters that mean something in a URL. */
const SECRET = "a+b/c=%41&#?";
const root = scratchDirectory();
const tokensFile = join(root, "tokens");
let browser: Browser;
let node: NodeProcess;
let transactionId: string;

const startNode = () => node.start(["--set", `http.tokensFile=${tokensFile}`]);

async function printLink(): Promise<string> {
  const printed = await runProgram(process.execPath, [CAIRN, "explorer", "--url", node.url]);
  return /http\S+#token=\S+/.exec(printed)![0];
}

async function openProfile(): Promise<BrowserContext> {
  const context = await browser.newContext();
  onTestFinished(() => context.close());
  return context;
}

/** Opens a tab. The test fails if the browser wants to show its password dialog there, or the page throws. */
async function openTab(context: BrowserContext, address: string): Promise<Page> {
  const page = await context.newPage();
  const devtools = await context.newCDPSession(page);
  const faults: string[] = [];
  page.on("pageerror", ({ message }) => faults.push(message));
  devtools.on("Fetch.authRequired", ({ request }) => faults.push(`a password dialog for ${request.url}`));
  devtools.on("Fetch.requestPaused", ({ requestId }) => {
    void devtools.send("Fetch.continueRequest", { requestId }).catch(() => undefined);
  });
  await devtools.send("Fetch.enable", { handleAuthRequests: true });
  onTestFinished(() => expect(faults).toEqual([]));
  await page.goto(address);
  return page;
}

const awaitHeading = (page: Page, name: string | RegExp) => page.getByRole("heading", { name }).first().waitFor();
const awaitRefusal = (page: Page) => page.getByText("does not accept that token").waitFor();

async function paste(page: Page, text: string): Promise<void> {
  await page.getByLabel("Token or link").fill(text);
  await page.keyboard.press("Enter");
}

describe.skipIf(CHROMIUM === undefined)("The explorer of a closed node", { timeout: 120_000 }, () => {
  beforeAll(async () => {
    writeFileSync(tokensFile, `ann read ${SECRET}\n`, { mode: 0o600 });
    const shape = { producers: 1, followers: 0, basePort: await reservePorts() };
    [node] = NetworkProcesses.create({ dir: join(root, "net"), ...shape }).nodes;
    [browser] = await Promise.all([openBrowser(), startNode()]);
    ({ id: transactionId } = await new CairnClient(node.url).submit({ put: { key: "salary", value: "4200" } }));
  }, 120_000);

  afterAll(async () => {
    await browser?.close();
    await node?.stop("SIGKILL");
  });

  test("A link signs in all tabs, leaves no token in the history or a cookie, and lasts until signing out", async () => {
    const context = await openProfile();
    const link = await printLink();
    const page = await openTab(context, link);
    await page.locator("#transactions", { hasText: "salary" }).waitFor();
    expect(await page.evaluate("navigation.entries().map(({ url }) => url)")).toEqual([`${node.url}/`]);
    expect(await context.cookies()).toEqual([]);
    await page.reload();
    await page.locator("#transactions", { hasText: "salary" }).waitFor();
    const other = await openTab(context, `${node.url}/#/keys`);
    await other.getByRole("link", { name: "salary" }).waitFor();

    await page.getByRole("button", { name: "Sign out" }).click();
    for (const tab of [page, other]) {
      await awaitHeading(tab, "Sign in");
      expect(await tab.content()).not.toContain("salary");
    }
    expect(JSON.stringify(await context.storageState())).not.toContain(link.split("#token=")[1]);
  });

  test("A pasted token leads to the screen that was asked for, whose proofs, downloads and JSON work", async () => {
    const page = await openTab(await openProfile(), `${node.url}/#/tx/${transactionId}`);
    await page.getByText("cairn explorer").waitFor();
    for (const wrong of ["wrong", "no header takes €"]) {
      await paste(page, wrong);
      await awaitRefusal(page);
    }
    await expectAccessible(page);
    await paste(page, ` ${SECRET} `);
    await page.getByRole("button", { name: "Verify" }).click();
    await page.locator("#result.good").waitFor();
    const download = async (text: string): Promise<string> => {
      const [saved] = await Promise.all([page.waitForEvent("download"), page.getByText(text, { exact: true }).click()]);
      return await saved.path();
    };
    const [proof, genesis] = [await download("Save proof"), await download("genesis.json")];
    expect(JSON.parse(readFileSync(genesis, "utf8")).name).toBe("test");
    await runProgram(process.execPath, [CAIRN, "tx", "verify", proof, "--genesis", genesis]);
    await page.locator("#shown .source a").click();
    expect(JSON.parse(await page.locator("#shown pre").innerText()).id).toBe(transactionId);
    await expectAccessible(page);
  });

  test("After a restart of the node the page asks again, and a new link brings back the screens of all tabs", async () => {
    const context = await openProfile();
    const old = await printLink();
    const page = await openTab(context, old);
    await page.getByRole("link", { name: "Keys" }).click();
    const other = await openTab(context, `${node.url}/#/block/1`);
    await awaitHeading(other, /^Block 1/);
    await node.stop("SIGTERM");
    await startNode();
    for (const tab of [page, other]) await awaitHeading(tab, "Sign in");
    await paste(page, old);
    await awaitRefusal(page);

    await page.goto(await printLink());
    await page.getByRole("link", { name: "salary" }).waitFor();
    expect(page.url()).toBe(`${node.url}/#/keys`);
    await awaitHeading(other, /^Block 1/);
    expect(await page.evaluate("navigation.entries().map(({ url }) => url).join()")).not.toContain("token");

    // The old link does not replace the valid token.
    await (await openTab(context, old)).locator("#transactions", { hasText: "salary" }).waitFor();
  });

  test("A browser that forbids storage signs in until the page is left", async () => {
    const context = await openProfile();
    await context.addInitScript(`Object.defineProperty(window, "localStorage", { get() { throw new Error("no"); } })`);
    const page = await openTab(context, `${node.url}/#token=${encodeURIComponent(SECRET)}`);
    await page.locator("#transactions", { hasText: "salary" }).waitFor();
  });
});
