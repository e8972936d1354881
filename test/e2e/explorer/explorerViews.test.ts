/** Views of the explorer page for what a small network seldom has: forks, evidence, a silent producer. */
// @module-tag release
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import type { ForkView } from "../../../src/api/chain.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { fromBinaryString, toHex, utf8 } from "../../../base/bytes.ts";
import { encodeProducerChange } from "../../../chain/producers/producerChange.ts";
import { encodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { toBase64Url } from "../../../base/base64url.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import { encodeBlockEvidence } from "../../../consensus/bft/evidence.ts";
import { EXAMPLE_EVIDENCE } from "../../../src/api/evidence.ts";
import { toCollectionPrefix } from "../../../src/application/collection.ts";
import { encodeKey } from "../../../src/application/key.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { type HttpServer, startHttp } from "../../../src/http/server.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { expectAccessible } from "../../explorer/accessibility.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { FakeNode, NOW, PRODUCER, testGenesis } from "../../http/fakeNode.ts";

const SILENT_ONE = "ab".repeat(32);
const MARKUP = "<b>bold</b>";

describe.skipIf(CHROMIUM === undefined)(
  `views of the explorer page${CHROMIUM === undefined ? ` (${WITHOUT_CHROMIUM})` : ""}`,
  () => {
    const node = new FakeNode();
    let server: HttpServer;
    let browser: Browser;
    const servers: HttpServer[] = [];

    const serve = async (served: FakeNode): Promise<HttpServer> => {
      const made = await startHttp(served, { host: "127.0.0.1", port: 0, log: SILENT, token: undefined, isOpen: true });
      servers.push(made);
      return made;
    };

    function addForks(): void {
      const forkAt = (height: number, id: string, onBestChain: boolean, children: ForkView[] = []): ForkView => {
        const rest = { parent: "", view: 1, producer: PRODUCER, time: NOW, transactions: 1, isHead: id === "d1" };
        for (const child of children) Object.assign(child, { parent: id });
        return { height, id, ...rest, onBestChain, children };
      };
      node.forks = () =>
        forkAt(3, "a1", true, [forkAt(4, "b1", true, [forkAt(5, "d1", true)]), forkAt(4, "b2", false)]);
      const lost = { height: 2, id: "1057".repeat(16), parent: node.chain[1]?.id ?? "", view: 1, producer: SILENT_ONE };
      const winner = { height: 2, id: node.chain[2]?.id ?? "", view: 2, producer: PRODUCER };
      node.lost.push({ ...lost, time: NOW, transactions: 4, reason: "laterView", winner });
    }

    function addSilenceAndEvidence(): void {
      const seen = { view: 1, leader: PRODUCER, waiting: 0, peers: 1, stopped: [] };
      for (let i = 0; i < 4; i++) {
        const blocks = { [PRODUCER]: 3, [SILENT_ONE]: i === 0 ? 4 : 0 };
        const faulty = i < 2 ? [] : [SILENT_ONE];
        node.hour.push({ time: NOW + i * 5_000, transactions: 5, blocks, seen: { ...seen, faulty } });
      }
      node.evidence = () => EXAMPLE_EVIDENCE.evidence.map((each) => ({ ...each, producer: SILENT_ONE })) as never;
    }

    beforeAll(async () => {
      browser = await openBrowser();
      node.producers = () => [
        { key: PRODUCER, name: "node0", address: "", state: "self" },
        { key: SILENT_ONE, name: MARKUP, address: "", state: "faulty", because: "silent", since: NOW },
      ];
      for (let i = 0; i < 3; i++) node.add();
      node.finalize();
      addForks();
      addSilenceAndEvidence();
      server = await serve(node);
    });
    afterAll(async () => {
      await browser.close();
      for (const each of servers) await each.close();
    });

    async function open(hash: string, { url } = server, size = { width: 1200, height: 900 }): Promise<Page> {
      const page = await browser.newPage({ viewport: size });
      await page.goto(`${url}/${hash}`);
      return page;
    }

    it("the view of forks is a tree with a row for each block, branches beside the chain, and lost branches below", async () => {
      const page = await open("#/forks");
      const [now, before] = [page.locator(".forks").nth(0), page.locator(".forks").nth(1)];
      await before.waitFor();
      const heights = await now.locator("li > a").allInnerTexts();
      expect(heights).toEqual(["5", "4", "4", "3", "2", "1", "0"]);
      await expect.poll(() => now.locator("circle.branch").count()).toBe(1);
      await expect.poll(() => now.locator("li", { hasText: "head" }).locator("a").innerText()).toBe("5");
      await expect.poll(() => before.locator("li", { hasText: "lost" }).innerText()).toContain(MARKUP);
      expect(await page.locator(".lost").innerText()).toContain(`It lost because ${MARKUP} lost its leadership`);
      await expectAccessible(page);
      await before.locator("li", { hasText: "lost" }).locator("a").click();
      await page.getByRole("heading", { name: "Block 2, lost" }).waitFor();
      await expectAccessible(page);
      await page.getByRole("link", { name: "block 2" }).click();
      await page.getByText("signed by").waitFor();
      expect(await page.getByRole("button", { name: "Copy block id" }).count()).toBe(1);
      await expectAccessible(page);
      await page.close();
    });

    it("a silent or Byzantine producer is named in words and in the picture, and its name is shown as text", async () => {
      const page = await open("#/producers");
      const row = page.locator("#shown tbody tr", { hasText: MARKUP });
      await row.waitFor();
      await expect.poll(() => row.innerText()).toMatch(/silent since .*25 % 4 of 16/s);
      await expect
        .poll(() => row.locator(".strip").getAttribute("aria-label"))
        .toBe("active, then silent or Byzantine");
      await expect.poll(() => page.locator(".piece").innerText()).toContain(`${MARKUP} voted twice`);
      const marked = page.locator(".piece tr", { has: page.locator("mark") }).locator("td:first-child");
      expect(await marked.allInnerTexts()).toEqual(["id", "signature"]);
      await expectAccessible(page);
      await expect.poll(() => page.locator("main b").count()).toBe(0);
      await page.close();
    });

    it("evidence shows the time of a header that no date can hold", async () => {
      const { header } = node.block("0").block;
      const signAt = (time: number) => ({
        headerBytes: headerMessage.encode({ ...header, time }),
        signature: new Uint8Array(64),
      });
      const evidence = toBase64Url(encodeBlockEvidence(signAt(0), signAt(Number.MAX_SAFE_INTEGER)));
      const before = node.evidence.bind(node);
      onTestFinished(() => void (node.evidence = before));
      node.evidence = () =>
        EXAMPLE_EVIDENCE.evidence.map((each) => ({ ...each, kind: "twoBlocks", evidence })) as never;
      const page = await open("#/producers");
      await expect.poll(() => page.locator("main").innerText()).toContain(String(Number.MAX_SAFE_INTEGER));
      await page.close();
    });

    it("links between other nodes are shown with their round trips", async () => {
      const [far, near] = ["cd", "ef"].map((digits) => digits.repeat(32)) as [string, string];
      const served = new FakeNode();
      served.linked.push({ key: near, name: "near", role: "producer", rttMs: 3, bytesIn: 1, bytesOut: 1 } as never);
      served.producers = () => [
        { key: near, name: "near", address: "", state: "active" },
        { key: far, name: "far", address: "", state: "faulty" },
      ];
      const candidates = [{ via: near, metric: 153 + 150 + 42, feasible: true }];
      served.routes = () => [{ producer: far, name: "far", via: near, metric: 345, seqno: null, candidates }];
      const page = await open("#/network", await serve(served));
      await page.locator(".network text", { hasText: "far, faulty" }).waitFor();
      await expect.poll(() => page.locator(".network text.trip").allTextContents()).toEqual(["3.0 ms"]);
      await expect
        .poll(() => page.locator("#shown table").last().locator("tbody").innerText())
        .toMatch(/far\s+near\s+42 ms/);
      await expectAccessible(page);
      await page.close();
    });

    it("a chart shows its value at the pointer, and arrow keys move to other times", async () => {
      const page = await open("");
      const plot = page.getByRole("slider", { name: "Transactions per second" });
      await plot.waitFor();
      await expect.poll(() => plot.getAttribute("aria-valuetext")).toBe("1, now");
      await plot.press("ArrowLeft");
      const time = await page.evaluate(`new Date(${NOW + 10_000}).toLocaleTimeString()`);
      await expect.poll(() => plot.getAttribute("aria-valuetext")).toBe(`1, ${String(time)}, a producer is down`);
      await expectAccessible(page);
      await page.close();
    });

    it("the charts shade an outage, give its reason, and draw a lone latency as a dot", async () => {
      const served = new FakeNode();
      const seen = { view: 1, leader: null, waiting: 0, peers: 0, faulty: [], stopped: [] };
      served.hour.push(
        { time: NOW, transactions: 5, blocks: {}, latencyMs: 7, latencyMaxMs: 9, seen },
        { time: NOW + 5_000, transactions: 0, blocks: {}, seen: { ...seen, stalledBecause: MARKUP } },
      );
      const page = await open("", await serve(served));
      const chart = page.locator(".chart", { hasText: "Commit latency" });
      await chart.locator("rect.stalled").waitFor();
      expect(await chart.locator(".values span").allTextContents()).toEqual(["0 ms", "2 ms", "4 ms", "6 ms", "8 ms"]);
      expect(await chart.locator(".dots").getAttribute("d")).toBe("M0.5,12.5h0");
      await chart.getByRole("slider").press("End");
      expect(await chart.locator("figcaption").innerText()).toContain(MARKUP);
      await page.close();
    });

    it("the view of the producers has the version of the rules, and the history of the set", async () => {
      const page = await open("#/producers");
      await page.locator(".change", { hasText: /Genesis.*producers.*node0/s }).waitFor();
      expect(await page.locator("#shown dl").first().innerText()).toMatch(/^rules\s+version 1\n/);
      await page.close();
    });

    it("a search lists a transaction with the exact words before newer partial matches", async () => {
      const served = new FakeNode();
      // The node's first answer has only partial matches.
      for (const key of ["invoice/117", ...Array.from({ length: 60 }, (_, i) => `invoice/117${i}`)]) {
        const payload = encodeKvPayload([{ kind: "put", key: utf8(key), value: utf8("paid") }]);
        served.add(encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: NOW }));
      }
      served.finalize();
      const page = await open("#/find/invoice%20117", await serve(served));
      await page.locator("#shown .does").first().waitFor();
      const [first, second] = await page.locator("#shown .does").allInnerTexts();
      expect([first, second]).toEqual(["invoice/117 = paid", "invoice/11759 = paid"]);
      await page.close();
    });

    it("the settings show governance keys, changed limits and barred nodes", async () => {
      const [decider, barred] = ["d0".repeat(32), "ba".repeat(32)];
      const clauses = `barred/${barred}=\ngovernanceKey/${PRODUCER}=${decider}\nlimit/blockBytes=2000000\n`;
      const page = await browser.newPage();
      await page.route("**/v1/producers", async (route) =>
        route.fulfill({ json: { ...((await (await route.fetch()).json()) as object), terms: { clauses } } }),
      );
      await page.goto(`${server.url}/#/producers`);
      const settings = await page.locator("#shown dl").first().innerText();
      for (const line of [
        `node0: ${decider}`,
        `${MARKUP}: its node key`,
        "blockBytes: 2000000",
        `barred nodes\n${barred}`,
      ])
        expect(settings).toContain(line);
      await page.unrouteAll({ behavior: "ignoreErrors" });
      await page.close();
    });

    it("the overview cuts the text of an upgrade at the end of its cell", async () => {
      const upgraded = new FakeNode();
      const producers = [{ key: PRODUCER, name: "node0", address: "" }];
      const proposal = {
        base: "00".repeat(32),
        changesBefore: 0,
        producers,
        applicationVersion: 2,
        code: "c0".repeat(32),
      };
      const payload = encodeProducerChange({
        proposal,
        approvals: [{ producer: PRODUCER, signature: new Uint8Array(64) }],
      });
      upgraded.add(encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: NOW }));
      upgraded.finalize();
      const page = await open("", await serve(upgraded));
      const cells = page.locator("#transactions tr", { hasText: "application's code" }).locator("td");
      const [text, block] = [await cells.locator(".does > *").first().boundingBox(), await cells.last().boundingBox()];
      expect(text!.x + text!.width).toBeLessThanOrEqual(block!.x);
      await page.close();
    });

    it("the collections of an application are shown in place of keys", async () => {
      const tickets = new FakeNode(testGenesis({ application: { name: "tickets", initialState: {} } }));
      tickets.description = { operations: { open: {} }, queries: {}, collections: ["byId", "byOwner"] };
      const page = await open("", await serve(tickets));
      await page.getByRole("link", { name: "Data" }).click();
      await page.locator("#shown h2", { hasText: "Data of tickets" }).waitFor();
      await expect.poll(() => page.locator("#shown .tabs a").allInnerTexts()).toEqual(["byId", "byOwner"]);
      await page.getByText("Operations since this node started").click();
      const executed = page.locator("#shown table", { hasText: "Mean time" }).locator("tbody tr");
      await expect.poll(() => executed.locator("td").allInnerTexts()).toEqual(["open", "4", "1", "2.50 ms"]);
      await page.close();
    });

    it("the receipt of an application's transaction has its operation, the main fields of its input, and events", async () => {
      const tickets = new FakeNode(testGenesis({ application: { name: "tickets", initialState: {} } }));
      tickets.description = { operations: { open: {} }, queries: {}, collections: ["byId"] };
      const payload = utf8(JSON.stringify({ open: { id: "ticket-7", title: "It leaks" } }));
      const bytes = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: NOW });
      tickets.add(bytes);
      tickets.finalize();
      tickets.receipt = utf8(JSON.stringify({ ok: true, events: [{ opened: { id: "ticket-7" } }] }));
      const key = fromBinaryString(toCollectionPrefix("byId") + encodeKey("ticket-7"));
      tickets.state.set("ticket-7", { key, value: utf8('{"title":"It leaks"}') });
      const served = await serve(tickets);
      const page = await open(`#/tx/${toHex(computeTransactionId(bytes))}`, served);
      const title = page.locator("h2.good");
      await expect.poll(() => title.innerText()).toBe("open was executed: id ticket-7, title It leaks");
      await expect.poll(() => page.locator("#shown dl").first().innerText()).toContain("opened: id ticket-7");
      tickets.receipt = encodeFailure({ code: "TRANSACTION_FAILED", message: "CLOSED: the ticket is closed" });
      await page.reload();
      await page.locator("#shown h2", { hasText: "The transaction changed nothing: the ticket is closed" }).waitFor();
      await page.getByRole("searchbox").fill("ticket-7");
      await page.getByRole("button", { name: "Find" }).click();
      await expect.poll(() => page.locator("#shown .record").innerText()).toContain("It leaks");
      await page.close();
    });

    it("an error of the node is shown where the question was, and the rest of the page works on", async () => {
      for (const [hash, words] of [
        ["#/block/99", "this node holds no block 99"],
        ["#/transactions?author=me", "author: must be 64 lower-case hex digits"],
        ["#/key/%E0%A4%A", "URI malformed"],
      ] as const) {
        const page = await open(hash);
        await page.locator("#shown .bad", { hasText: words }).waitFor();
        await page.getByRole("link", { name: "Overview" }).click();
        await page.locator("#status .good", { hasText: "synced" }).waitFor();
        await page.close();
      }
    });

    it("the search field finds blocks, transactions, authors and keys, and says what else it takes", async () => {
      const served = new FakeNode();
      const author = "12".repeat(32);
      const payload = encodeKvPayload([{ kind: "put", key: utf8("Order/1"), value: utf8("apples") }]);
      const signed = { author, signature: new Uint8Array(64) };
      const bytes = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: NOW, ...signed });
      served.add(bytes);
      served.finalize();
      served.put(utf8("Order/1"), utf8("apples"), 1);
      const page = await open("", await serve(served));
      for (const [what, title, text] of [
        ["0", "Block 0", "genesis"],
        ["block 1", "Block 1", "Order/1"],
        [toHex(computeTransactionId(bytes)), "Order/1 was set to apples", author.slice(0, 12)],
        [toHex(computeTransactionId(bytes)).slice(0, 12), "Order/1 was set to apples", author.slice(0, 12)],
        [author.slice(0, 12), "Transactions", "apples"],
        ["Order", "Order/1", "apples"],
        ["node0", "Producers", "node0"],
        ["Apples order", "Search", "Order/1 = apples"],
        ["1", "Block 1", "Transactions with these words"],
        ["Order/1", "Order/1", "apples"],
        [author, "Transactions", "apples"],
        ["pears", "Search", "Nothing found"],
        [new Date(NOW - 900).toLocaleDateString("sv"), "Search", "last block\t\n1"],
      ] as const) {
        await page.getByRole("searchbox", { name: "block, transaction, key or author" }).fill(what);
        await page.getByRole("button", { name: "Find" }).click();
        await page.locator("#shown h2", { hasText: title }).waitFor();
        await expect.poll(() => page.locator("#shown").innerText()).toContain(text);
      }
      await page.close();
    });

    it("every view fits the width of a phone", async () => {
      const page = await open("", server, { width: 400, height: 800 });
      const widthOf = (): Promise<unknown> => page.evaluate("document.documentElement.scrollWidth");
      await page.locator("#charts figure").first().waitFor();
      await expect.poll(() => widthOf()).toBe(400);
      for (const [view, title] of [
        ["keys", "Keys"],
        ["transactions", "Transactions"],
        ["producers", "Producers"],
        ["network", "Network"],
        ["forks", "Forks"],
        ["block/1", "Block 1"],
      ]) {
        await page.evaluate(`location.hash = "#/${view}"`);
        await page.locator("#shown h2", { hasText: title as string }).waitFor();
        expect([view, await widthOf()]).toEqual([view, 400]);
      }
      await page.close();
    });
  },
  120_000,
);
