/**
 * The explorer page in Chromium, with a live network under BFT, and with a Byzantine server. The page says
 * which check failed, and shows all that comes from a server as text.
 */
// @module-tag release
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { toHex } from "../../../base/bytes.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { toTransactionContentJson } from "../../../src/http/json/blockJson.ts";
import { toReceiptJson } from "../../../src/http/json/receiptJson.ts";
import { KV_FORM } from "../../../src/kv/kvJson.ts";
import type { BlockView } from "../../../src/node/reads/types.ts";
import { formatExplorerLink } from "../../../src/cli/operate/explorerLink.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";
import { readStaticFile, PAGE_FILES, PAGE_HEADERS } from "../../../src/http/routes/explorerRoutes.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { NetworkProcesses } from "../../../tools/network/processes.ts";
import { CHROMIUM, openBrowser, signIn, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { type Forgery, ServedChain } from "../../fixtures/byzantineServer.ts";
import { FakeNode } from "../../http/fakeNode.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const PATIENCE_MS = 60_000;
const root = scratchDirectory();
let browser: Browser | undefined;

beforeAll(async () => {
  if (CHROMIUM !== undefined) browser = await openBrowser();
});
afterAll(async () => {
  await browser?.close();
});

/** Opens a page, and records its errors and requests. */
async function open(url: string): Promise<{ page: Page; wrong: string[]; asked: Set<string> }> {
  const page = await (browser as Browser).newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  const wrong: string[] = [];
  const asked = new Set<string>();
  page.on("pageerror", (error) => wrong.push(error.message));
  // The browser reports a refused request as an error. A 404 is normal while the page finds out what an id belongs to.
  page.on("console", (told) => {
    if (told.type() === "error" && !told.text().includes("404")) wrong.push(told.text());
  });
  page.on("request", (request) => asked.add(new URL(request.url()).origin));
  await page.goto(url);
  return { page, wrong, asked };
}

/** Returns the text of each check, and whether it passed. */
async function verify(page: Page, chainId = ""): Promise<Record<string, string>> {
  await page.getByLabel("expected chain id").fill(chainId);
  await page.getByRole("button", { name: "Verify" }).click();
  await page.locator("#result:not(:empty)").waitFor();
  const steps = await page.locator("#steps li").evaluateAll((all) =>
    all.map((step) => {
      const { dataset, className } = step as unknown as { dataset: { check: string }; className: string };
      return [dataset.check, className] as const;
    }),
  );
  return Object.fromEntries(steps);
}

const ALL_HOLD = { genesis: "holds", certificates: "holds", inclusion: "holds", receipt: "holds" };
const KEY = '<img src="x" onerror="document.title=1">';
const VALUE = "<script>document.title=2</script>&amp;";

describe.skipIf(CHROMIUM === undefined)(
  `the explorer page${CHROMIUM === undefined ? ` (${WITHOUT_CHROMIUM})` : ""}`,
  () => {
    it("shows the chain as it grows, finds a block and a transaction, verifies it from the genesis; nothing becomes markup", async () => {
      const [engine, producers] = ["bft", 4] as const;
      const basePort = await reservePorts();
      const network = NetworkProcesses.create({ dir: join(root, engine), engine, producers, followers: 0, basePort });
      try {
        await network.startAll();
        await network.awaitLeader();
        const url = network.nodes[0]?.url as string;
        const put = async (key: string, value: string) => {
          const answer = await fetchAsOwner(`${url}/v1/transactions?wait=irreversible`, {
            method: "POST",
            headers: { "content-type": "application/json" },
            body: JSON.stringify({ put: { key, value } }),
          });
          return (await answer.json()) as { readonly id: string; readonly height: number };
        };
        const { id, height } = await put(KEY, VALUE);
        const { page, wrong, asked } = await open(formatExplorerLink(url));
        await page.locator("#status .good", { hasText: "synced" }).waitFor();
        await expect.poll(() => page.locator("#status").innerText()).toMatch(new RegExp(`${engine}\\s+view`));
        await expect.poll(() => page.locator("#producers tr").count()).toBe(producers);
        await expect.poll(() => page.locator("#producers", { hasText: /\d ms/ }).count()).toBe(1);
        await expect.poll(() => page.locator("#followers").isHidden()).toBe(true);

        await page.locator(`#blocks a[href="#/block/${height}"]`).waitFor();
        await page.locator("#transactions tr:first-child", { hasText: VALUE }).waitFor();
        const newer = await put("another", "one");
        // Under BFT the write may end a turn, and the next leader's first block follows it.
        await page.locator(`#blocks tr:nth-child(-n+3) a[href="#/block/${newer.height}"]`).waitFor();

        await page.locator("#ref").fill(String(height));
        await page.getByRole("button", { name: "Find" }).click();
        await page.locator("#shown h2", { hasText: `Block ${height}, irreversible` }).waitFor();
        await expect.poll(() => page.locator("#shown").innerText()).toContain(KEY);
        await page.locator(`#shown a[href="#/tx/${id}"]`).first().click();
        await page.locator("#verify").waitFor();
        await expect.poll(() => page.locator("#shown").innerText()).toContain(VALUE);

        const { chainId } = (await network.nodes[0]?.fetchStatus()) ?? { chainId: "" };
        expect(await verify(page, chainId)).toEqual(ALL_HOLD);
        await expect
          .poll(() => page.locator("#result").innerText())
          .toMatch(/^verified that the chain has .*, in \d+ ms, \d+\.\d kB$/);
        await expect.poll(() => page.locator('#steps [data-check="inclusion"]').textContent()).toContain("<script>");
        const refused = await verify(page, "ab".repeat(32));
        expect(refused).toEqual({ genesis: "fails", certificates: "waits", inclusion: "waits", receipt: "waits" });

        await page.locator("#ref").fill(id);
        await page.getByRole("button", { name: "Find" }).click();
        await page.locator("#verify").waitFor();

        await page.getByRole("link", { name: "Keys" }).click();
        await page.locator("#shown tbody tr").nth(1).waitFor();
        await page.getByLabel("key prefix").fill("<img");
        await page.locator("#shown .foot", { hasText: /^1 key,/ }).waitFor();
        const { page: shared } = await open("about:blank");
        await signIn(shared, url);
        await shared.goto(page.url());
        await shared.locator("#shown td a", { hasText: KEY }).click();
        await shared.locator("#shown h2", { hasText: KEY }).waitFor();
        await expect.poll(() => shared.locator("#shown tbody").innerText()).toContain(VALUE);
        await expect.poll(() => shared.locator("#shown .foot").innerText()).toContain(`searched blocks 1 to ${height}`);
        await shared.close();

        await page.getByRole("link", { name: "Producers" }).first().click();
        await page
          .locator("#shown td", { hasText: /^[1-9][\d.]* %/ })
          .first()
          .waitFor();
        await expect.poll(() => page.locator("#shown tbody tr").count()).toBe(producers);
        await expect.poll(() => page.locator("#shown .strip .leader").count()).toBeGreaterThan(0);
        await page.getByRole("link", { name: "Network" }).click();
        await page.locator(".network .self").waitFor();
        await expect.poll(() => page.locator(".network path.own").count()).toBe(producers - 1);
        await page.getByRole("link", { name: "Forks" }).click();
        await page.locator(".forks li", { hasText: "irreversible" }).waitFor();
        await page.getByRole("link", { name: "Overview" }).click();
        await page.locator("#charts figure", { hasText: /Commit latency.*\d ms/s }).waitFor();
        await expect.poll(() => page.locator("main img, main script").count()).toBe(0);
        await expect.poll(() => page.title()).toMatch(/^\w+ · test: node0$/);
        expect(wrong).toEqual([]);
        expect([...asked]).toEqual([url]);
        await page.close();
      } finally {
        await network.stopAll("SIGKILL");
      }
    }, 300_000);

    describe("over a Byzantine server", () => {
      let chain: ServedChain;
      let id: string;
      let forgery: Forgery | undefined;
      let server: Server;

      beforeAll(async () => {
        await makeChain(join(root, "forged"), SMALL_CHAIN);
        chain = new ServedChain(join(root, "forged"), chainGenesis());
        id = toHex(chain.viewAt(7)?.block.transactionIds.slice(32, 64) as Uint8Array);
        server = createServer(
          (request, response) =>
            void serve(request.url ?? "/").then(([status, type, body]) => {
              response.writeHead(status, { "content-type": type, ...PAGE_HEADERS }).end(body);
            }),
        );
        await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
      });
      afterAll(() => {
        server.close();
        chain.close();
      });

      /** Serves the page as a node does, and the answers of the Byzantine node. */
      async function serve(path: string): Promise<[number, string, string | Buffer]> {
        const [file, type] = PAGE_FILES[path] ?? [];
        if (file !== undefined && type !== undefined) return [200, type, readStaticFile(file)?.bytes ?? ""];
        if (path === "/v1/status")
          return [200, "application/json", JSON.stringify(new FakeNode(chainGenesis()).status())];
        if (path === `/v1/transactions/${id}`) return [200, "application/json", JSON.stringify(told())];
        if (path === "/v1/genesis") {
          const honest = { status: 200, body: chainGenesis().value };
          return [200, "application/json", JSON.stringify((await forgery?.(path, honest))?.body ?? honest.body)];
        }
        const answered = await chain.fetch(forgery)(`http://node${path}`);
        return [answered.status, "application/json", await answered.text()];
      }

      /** Returns a node's answer for the transaction, without a proof. */
      function told(): object {
        const { block, receipts = [] } = chain.viewAt(7) as BlockView;
        const transaction = toTransactionContentJson(getElement(block.transactions, 1), KV_FORM);
        const receipt = toReceiptJson(receipts[1] as Uint8Array, KV_FORM);
        return { id, status: "irreversible", height: 7, index: 1, blockId: block.id, receipt, transaction };
      }

      /** Changes one member of the proof. */
      const member =
        (name: string, change: (value: unknown) => unknown): Forgery =>
        (path, served) => {
          if (!path.startsWith("/v1/transactions/")) return served;
          const body = served.body as { readonly proof: Record<string, unknown> };
          return { ...served, body: { ...body, proof: { ...body.proof, [name]: change(body.proof[name]) } } };
        };
      /** Changes a character near the end, so that the text can still be decoded. */
      const flipped = (value: unknown): string => {
        const text = String(value);
        const at = text.length - 20;
        return text.slice(0, at) + (text[at] === "A" ? "B" : "A") + text.slice(at + 1);
      };
      const withoutOne = (value: unknown): unknown => (value as unknown[]).slice(1);
      const another: Forgery = (path, served) =>
        path === "/v1/genesis" ? { ...served, body: { ...(served.body as object), name: "another" } } : served;

      it.each<[string, Forgery | undefined, Record<string, string>, RegExp]>([
        ["nothing", undefined, ALL_HOLD, /^verified that the chain has/],
        ["the genesis", another, { genesis: "fails", certificates: "waits" }, /not proven/],
        ["a signature", member("certificate", flipped), { certificates: "fails", inclusion: "waits" }, /not proven/],
        ["the transaction", member("transaction", flipped), { inclusion: "fails", receipt: "waits" }, /not proven/],
        ["the way to its block", member("transactionPath", withoutOne), { inclusion: "fails" }, /not proven/],
        ["the way to the certified block", member("historyPath", withoutOne), { inclusion: "fails" }, /not proven/],
        ["the receipt", member("receipt", flipped), { inclusion: "waits", receipt: "fails" }, /not proven/],
      ])("about %s: the page says so", async (_, how, steps, words) => {
        forgery = how;
        const { port } = server.address() as AddressInfo;
        const { page } = await open(`http://127.0.0.1:${port}/#/tx/${id}`);
        expect(await verify(page)).toMatchObject(steps);
        await expect.poll(() => page.locator("#result").innerText()).toMatch(words);
        await page.close();
      });

      describe("a saved proof", () => {
        const dir = join(root, "saved");
        const [proof, genesis, pageFile] = ["proof.json", "genesis.json", "proof.html"].map((name) =>
          join(dir, name),
        ) as [string, string, string];

        beforeAll(async () => {
          forgery = undefined;
          mkdirSync(dir);
          writeFileSync(genesis, JSON.stringify(chainGenesis().value));
          writeFileSync(pageFile, readStaticFile("proof.html")?.bytes ?? "");
          const { port } = server.address() as AddressInfo;
          const { page } = await open(`http://127.0.0.1:${port}/#/tx/${id}`);
          const [download] = await Promise.all([
            page.waitForEvent("download"),
            page.getByRole("button", { name: "Save proof" }).click(),
          ]);
          await download.saveAs(proof);
          await page.close();
        });

        /** Gives files to the page that checks proofs, opened from the disk. Returns what it says. */
        async function judged(files: readonly string[], hasCryptography = true): Promise<string> {
          const page = await (browser as Browser).newPage();
          await page.context().setOffline(true);
          if (!hasCryptography)
            await page.addInitScript("Object.defineProperty(crypto, 'subtle', { value: undefined })");
          await page.goto(pathToFileURL(pageFile).href);
          await page.locator("#chosen").setInputFiles([...files]);
          await page.locator("#shown .outcome").waitFor();
          const said = await page.locator("#shown").innerText();
          await page.close();
          return said;
        }

        it("is checked by a page without a node or a network, with or without Web Cryptography", async () => {
          for (const hasCryptography of [true, false]) {
            const said = await judged([genesis, proof], hasCryptography);
            expect(said).toMatch(/ was set to .*proven: the transaction is irreversible.*certified by/s);
          }
        });

        it("is refused by that page if a character of it differs, or the genesis is another one", async () => {
          const [forged, other] = [join(dir, "forged.json"), join(dir, "other.json")];
          const saved = JSON.parse(readFileSync(proof, "utf8")) as { readonly proof: { readonly certificate: string } };
          const certificate = flipped(saved.proof.certificate);
          writeFileSync(forged, JSON.stringify({ ...saved, proof: { ...saved.proof, certificate } }));
          writeFileSync(other, JSON.stringify({ ...(chainGenesis().value as object), name: "other" }));
          for (const hasCryptography of [true, false])
            expect(await judged([genesis, forged], hasCryptography)).toMatch(/^Not proven: /);
          expect(await judged([other, proof])).toMatch(/^Not proven: chainId /);
        });

        it("is read by cairn and by the verifier in Python, too", async () => {
          const { status, out } = await answerOf(["tx", "verify", proof, "--genesis", genesis], dir);
          expect([status, out]).toEqual([0, expect.stringContaining(`proven: transaction ${id}`)]);
          const checker = fileURLToPath(new URL("../../../tools/proofs/check_proof.py", import.meta.url));
          const python = spawnSync("python3", [checker, "--genesis", genesis, proof], { encoding: "utf8" });
          if (python.error === undefined)
            expect([python.status, python.stdout]).toEqual([0, expect.stringContaining(id)]);
        });
      });
    });
  },
);
