/**
 * Values and evidence on the explorer page in Chromium: the page verifies values, and saves what other people can check. The
 * chain began under Raft and goes on under BFT.
 */
// @module-tag release
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { ChainDirectory } from "../../../src/inspect/chainDirectory.ts";
import { readStaticFile } from "../../../src/http/routes/explorerRoutes.ts";
import { decodeKvValue } from "../../../src/kv/kvPayload.ts";
import { StateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { expectAccessible } from "../../explorer/accessibility.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { ServedChain } from "../../fixtures/byzantineServer.ts";
import { appOf, FakeNode } from "../../http/fakeNode.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const [proof, genesis, pageFile] = ["proof.json", "genesis.json", "proof.html"].map((name) => join(root, name)) as [
  string,
  string,
  string,
];
let browser: Browser;
let server: Server;
let chain: ServedChain;
let key = "";

describe.skipIf(CHROMIUM === undefined)(`values on the page ${CHROMIUM === undefined ? WITHOUT_CHROMIUM : ""}`, () => {
  beforeAll(async () => {
    const changes = [{ height: 9, producers: [0, 1, 2, 3], engine: "bft" as const }];
    await makeChain(join(root, "chain"), { ...SMALL_CHAIN, reversible: 0, blocks: 16, changes });
    chain = new ServedChain(join(root, "chain"), chainGenesis("raft"));
    const state = StateReader.open(join(root, "chain"));
    const node = new FakeNode(chainGenesis("raft"));
    const [entry] = state.range(Uint8Array.of(0), undefined, 1);
    state.close();
    key = Buffer.from(entry?.key ?? "").toString();
    const { value, version } = decodeKvValue(entry?.value ?? new Uint8Array(0));
    node.put(utf8(key), value, version);
    const directory = ChainDirectory.open(join(root, "chain"));
    const evidence = directory.listEvidence();
    directory.close();
    node.evidence = () => evidence as never;
    const app = await appOf(node);
    // The chain answers for its proofs, and the node for the rest.
    server = createServer(({ url = "/" }, response) => {
      void (url.startsWith("/v1/proofs") ? chain.answer(url) : app.inject(url)).then((answer) => {
        if ("body" in answer && "statusCode" in answer)
          response.writeHead(answer.statusCode, answer.headers as Record<string, string>).end(answer.rawPayload);
        else response.writeHead(answer.status, { "content-type": "application/json" }).end(JSON.stringify(answer.body));
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    browser = await openBrowser();
    writeFileSync(genesis, JSON.stringify(chainGenesis("raft").value));
    writeFileSync(pageFile, readStaticFile("proof.html")?.bytes ?? "");
  });
  afterAll(async () => {
    await browser?.close();
    server?.close();
    chain?.close();
  });

  async function opened(address: string): Promise<Page> {
    const page = await browser.newPage();
    page.setDefaultTimeout(30_000);
    await page.goto(address);
    return page;
  }

  /** Returns the verdict on the saved file, from the page that checks files. */
  async function judged(check?: (page: Page) => Promise<void>): Promise<string> {
    const page = await opened(pathToFileURL(pageFile).href);
    await page.locator("#chosen").setInputFiles([genesis, proof]);
    await page.locator("#shown .outcome").waitFor();
    const said = await page.locator("#shown").innerText();
    await check?.(page);
    await page.close();
    return said;
  }

  it("A value, and the absence of a key, are verified on the page, and their saved proofs by everybody", async () => {
    const { port } = server.address() as AddressInfo;
    for (const [name, offline, command] of [
      [key, `${key} was `, `the value of ${key}`],
      ["missing", "missing did not exist", "there is no key missing"],
    ] as const) {
      const page = await opened(`http://127.0.0.1:${port}/#/key/${encodeURIComponent(name)}`);
      await page.getByRole("button", { name: "Verify" }).click();
      await expect
        .poll(() => page.locator("#result").innerText())
        .toMatch(
          /^verified after block 16 of chain \w+\. The block was committed by bft\. The proof is reliable if .* the change to bft in block 9$/,
        );
      if (name === key) await expectAccessible(page);
      const saving = page.waitForEvent("download");
      await page.getByRole("button", { name: "Save proof" }).click();
      await (await saving).saveAs(proof);
      await page.close();
      expect(await judged()).toContain(offline);
      const { status, out } = await answerOf(["tx", "verify", proof, "--genesis", genesis], root);
      expect([status, out]).toEqual([0, expect.stringContaining(command)]);
    }
    const forged = readFileSync(proof, "utf8").replace(/"tree": "../, '"tree": "AA');
    writeFileSync(proof, forged);
    expect(await judged()).toMatch(/^Not proven: tree /);
  });

  it("Saved evidence against a producer whom the genesis does not name needs nothing but the genesis", async () => {
    const { port } = server.address() as AddressInfo;
    const page = await opened(`http://127.0.0.1:${port}/#/producers`);
    const saving = page.waitForEvent("download");
    await page.getByRole("button", { name: "Save evidence" }).click();
    await (await saving).saveAs(proof);
    await page.close();
    expect(await judged(expectAccessible)).toMatch(/^Proven: a producer is Byzantine/);
    const { status, out } = await answerOf(["audit", "verify", proof, "--genesis", genesis], root);
    expect([status, out]).toEqual([0, expect.stringContaining("a producer is Byzantine")]);
  });
});
