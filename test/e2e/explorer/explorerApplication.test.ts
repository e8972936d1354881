/** The explorer's pages of an application, in Chromium on a running node: tables, entries, accounts, and forms. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../../src/accounts/v2/index.ts";
import { application, collection, fail } from "../../../src/application/index.ts";
import { newSigner } from "../../../src/client/index.ts";
import { expectAccessible } from "../../explorer/accessibility.ts";
import { CHROMIUM, openBrowser, signIn, WITHOUT_CHROMIUM } from "../../explorer/browser.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";

const TIME = 1_800_000_000_000;
const MARKUP = "=<img src=x>";
const [ann, bob, cid, dee] = await Promise.all([newSigner(), newSigner(), newSigner(), newSigner()]);
const organisations = {
  north: { title: "North", admins: { ann: ann.publicKey, bob: bob.publicKey } },
  bank: { title: "Bank", admins: { cid: cid.publicKey, dee: dee.publicKey } },
};
const lot = z.object({ lot: z.string(), owner: z.string(), size: z.int() });
const lots = application("lots", {
  lots: collection<{ owner: string; size: number }>({ key: "lot" })
    .index("owner", ({ owner }) => owner)
    .index("size", ({ size }) => size)
    .versioned(),
  receipts: collection<{ payer: string; amount: number; note: string }, [string, number]>()
    .index("payer", ({ payer }) => payer)
    .index("amount", ({ amount }) => amount),
  offers: collection<object>(),
})
  .setUp(({ offers }) => offers.set("a", { until: TIME, cents: TIME, seen: { at: TIME } }))
  .use(accounts({ organisations }))
  .operation("give", lot, allow("admin"), ({ lot: key, ...value }, state) => {
    if (value.size < 0) fail("NEGATIVE", "a size is not negative");
    state.lots.set(key, value);
  })
  .operation(
    "pledge",
    z.object({ lot: z.string() }),
    approvedBy([{ organisation: "north" }, { organisation: "bank" }]),
    () => undefined,
  )
  .operation("fill", z.object({ shop: z.string(), from: z.int() }), allow("admin"), ({ shop, from }, { receipts }) => {
    for (let n = from; n < from + 550; n++)
      receipts.set([shop, n], { payer: `P-${n}`, amount: n + 0.5, note: `memo${n}` });
  })
  .query("ownerOf", z.object({ lot: z.string() }), (input, state) => state.lots.get(input.lot)?.owner);

describe.skipIf(CHROMIUM === undefined)(
  `an application on the page ${CHROMIUM === undefined ? WITHOUT_CHROMIUM : ""}`,
  () => {
    let [browser, node, page] = [] as unknown as [Browser, SoleNode, Page];
    let [sale, declined] = ["", ""];
    const open = (hash: string) => page.goto(`${node.url}/${hash}`);
    const shown = (selector: string) => expect.poll(() => page.locator(`#shown ${selector}`).allInnerTexts());
    const click = (name: string) => page.locator("#shown").getByText(name, { exact: true }).first().click();
    const verifies = async (words: string): Promise<void> => {
      await click("Verify in this browser");
      await shown("#result").toEqual([expect.stringContaining(`verified ${words}`)]);
    };

    beforeAll(async () => {
      [browser, node] = await Promise.all([openBrowser(), startSoleNode(join(scratchDirectory(), "node"), lots)]);
      page = await browser.newPage({ timezoneId: "Asia/Tokyo" });
      await signIn(page, node.url);
      const as = (signer: typeof ann) => node.client.for<typeof lots>("lots", { signer }).submit;
      await as(ann).give({ lot: "wheat", owner: "north", size: 20 });
      await as(ann).give({ lot: "rye", owner: MARKUP, size: 3 });
      await as(ann).give({ lot: "oats", owner: "north", size: 100 });
      sale = (await as(cid).give({ lot: "wheat", owner: "bank", size: 20 })).id;
      await as(ann).pledge({ lot: "oats" });
      const { id, result } = await as(bob).pledge({ lot: "rye" });
      await as(dee).decline({ request: result.request });
      declined = id;
      await as(dee).fill({ shop: "east", from: 70_000 });
      await as(dee).fill({ shop: "west", from: 80_000 });
    }, 60_000);
    afterAll(() => Promise.all([browser.close(), node.stop()]));
    // A page does not load again for the address that it already has.
    beforeEach(async () => {
      await page.goto("about:blank");
    });

    it("A table is ordered and filtered by its indexes, and saved as CSV", async () => {
      await open("#/collections/lots");
      await shown(".entries th").toEqual(["lot", "owner", "size"]);
      expect(await page.locator("#shown .collections").textContent()).not.toContain("history");
      await page.locator("th").getByText("size").click();
      await shown(".entries td:first-child").toEqual(["rye", "wheat", "oats"]);
      await page.locator("th").getByText("size").click();
      await shown(".entries td:first-child").toEqual(["oats", "wheat", "rye"]);
      await page.getByLabel("Value").fill("3");
      await click("Show");
      await shown(".entries td").toEqual(["rye", MARKUP, "3"]);
      const [download] = await Promise.all([page.waitForEvent("download"), click("Save as CSV")]);
      expect(readFileSync(await download.path(), "utf8")).toBe(
        `\ufeff"lot","owner","size"\r\n"rye","'${MARKUP}",3\r\n`,
      );
      await open("#/collections/lots?index=owner&is=north");
      await shown(".entries td:first-child").toEqual(["oats"]);
    });

    it("The application's own collections come first, and the internal ones are folded away unless one is shown", async () => {
      await open("#/collections");
      await shown(".tabs a:visible").toEqual(["lots", "receipts", "offers"]);
      await click("7 internal collections");
      await click("namedAccounts");
      await shown("[aria-current]:visible:focus").toEqual(["namedAccounts"]);
      await shown(".export label > span").toEqual(["Numbers in the CSV file"]);
      await expectAccessible(page);
    });

    it("A time is shown as a date with its number, and an amount of the same size as a number", async () => {
      const date = expect.stringMatching(/Jan.* 2027/);
      await open("#/collections/offers");
      await shown(".entries td.number").toEqual([`${TIME}`]);
      await shown(`.entries [title*="${TIME}"]`).toEqual([date, date]);
      await click("a");
      await shown(".record time + code").toEqual([`(${TIME})`, `(${TIME})`]);
    });

    it("The focus stays on the control that changed a view, and moves to the heading of another view", async () => {
      await open("#/collections/lots");
      await page.locator("th").getByText("size").press("Enter");
      await shown("[aria-sort=ascending] :focus").toEqual(["size"]);
      await page.getByLabel("Value").fill("3");
      await page.keyboard.press("Enter");
      await shown(".entries td:first-child").toEqual(["rye"]);
      await shown("label:focus-within").toEqual(["Value"]);
      await page.getByRole("link", { name: "rye" }).press("Enter");
      await shown("h2:focus").toEqual(["rye"]);
      await verifies("that the entry has these fields");
      await shown(":focus").toEqual(["Verify in this browser"]);
    });

    it("An entry has its fields, its history, its earlier state, and proofs of both", async () => {
      await open("#/find/wheat");
      await shown(".record dd").toEqual(["bank", "20"]);
      await shown("tbody td:nth-child(2)").toEqual(["give by bank/cid", "give by north/ann"]);
      await shown("tbody tr:first-child .difference").toEqual(["owner north → bank"]);
      await verifies("that the entry has these fields");
      await click("Version 1");
      await shown(".record dd").toEqual(["north", "20"]);
      await verifies("that version 1 is as shown");
      await expectAccessible(page);
      const inTokyo = (ms: number): string => new Date(ms + 9 * 3_600_000).toISOString().slice(0, 16);
      for (const [hours, words] of [
        [-1, "did not exist yet"],
        [1, "version 2"],
      ] as const) {
        const [day = "", time = ""] = inTokyo(Date.now() + hours * 3_600_000).split("T");
        await page.getByLabel("As it was on").fill(day);
        await page.getByLabel("Time in Asia/Tokyo").fill(time);
        await click("Show");
        await shown(".past").toEqual([expect.stringContaining(words)]);
        expect(await page.getByLabel("As it was on").inputValue()).toBe(day);
        expect(await page.getByLabel("Time in Asia/Tokyo").inputValue()).toBe(time);
      }
    });

    it("A transaction is headed by who did what, and shows the entries before and after", async () => {
      await open(`#/tx/${sale}`);
      await shown("h2.good").toEqual(["bank/cid ran give: lot wheat, owner bank, size 20"]);
      await shown(".changes td").toEqual(["lots wheat", "owner north → bank"]);
      await expectAccessible(page);
      await page
        .locator("#shown")
        .getByRole("link", { name: /^block \d+$/ })
        .click();
      await shown(".does").toEqual(["bank/cid give: lot wheat, owner bank, size 20"]);
    });

    it("A transaction whose block is pruned is shown by the entries that it changed", async () => {
      const json = { error: { code: "PRUNED", message: "its block is not kept" } };
      await page.route(`**/v1/transactions/${sale}`, (route) => route.fulfill({ status: 410, json }));
      await open(`#/tx/${sale}`);
      await shown("h2").toEqual(["This node knows only what the transaction has changed"]);
      await shown(".changes td").toEqual(["lots wheat", "owner north → bank"]);
      await page.unrouteAll();
    });

    it("An organisation and an account list the requests that wait for them, and an account its transactions", async () => {
      await open("");
      await page.getByRole("link", { name: "Requests", exact: true }).click();
      await shown(".party").toEqual(["bank (1 × any role)"]);
      await expectAccessible(page);
      await open("#/find/bank");
      await shown(".stacked td:nth-child(-n+3)").toEqual([
        expect.stringContaining("pledge: lot oats"),
        "north/ann",
        "bank (1 × any role)",
      ]);
      await click("bank/cid");
      await shown(".does").toEqual(["give: lot wheat, owner bank, size 20"]);
      await shown(".stacked td:first-child").toEqual([expect.stringContaining("pledge")]);
      await expectAccessible(page);
      for (const name of ["north", "north%2Fbob"]) {
        await open(`#/account/${name}`);
        await shown("h2").toEqual([decodeURIComponent(name)]);
        await shown(".foot").toContain("No request waits.");
      }
      await open("#/account");
      await shown("a").toContain("bank");
      await expectAccessible(page);
    });

    it("A request is told with what has become of it, in its heading and in lists", async () => {
      await open(`#/tx/${declined}`);
      await shown("h2.bad").toEqual(["pledge was only requested here, and was declined"]);
      await open("#/transactions?text=pledge");
      await shown(".does > :last-child").toEqual([
        "pledge was only requested here, and was declined",
        "pledge was only requested here, and still waits for approval",
      ]);
      await expectAccessible(page);
    });

    it("A search finds an entry by a word inside it", async () => {
      await open("#/find/IMG");
      await shown("table:not(.found) td").toEqual(["lots", `rye owner: ${MARKUP}, size: 3`]);
      await expectAccessible(page);
    });

    it("A search finds a late entry of a large collection by its key, a part of it or an index, and by a word on request", async () => {
      for (const [text, n] of Object.entries({ "west, 80540": 80540, "P-80541": 80541, "80542.5": 80542 })) {
        await open(`#/find/${encodeURIComponent(text)}`);
        await shown("h2").toEqual([`west, ${n}`]);
      }
      await open("#/find/80543");
      await shown("table:not(.found) a").toEqual(["west, 80543"]);
      await open("#/find/memo80544");
      await shown("h2").toEqual(["Search: memo80544"]);
      await click("Search the other entries");
      await shown("table:not(.found) a").toEqual(["west, 80544"]);
    });

    it("A table shows a collection as it was, and saves that as CSV", async () => {
      const [newest] = (await node.client.for("lots").history("lots", "wheat")).versions;
      await open(`#/collections/lots?reverse=true&time=${(newest?.time ?? 0) - 1}`);
      await shown(".entries td:nth-child(2)").toEqual(["north", MARKUP, "north"]);
      await page.getByLabel("Numbers in the CSV file").selectOption(",");
      const [download] = await Promise.all([page.waitForEvent("download"), click("Save as CSV")]);
      expect(readFileSync(await download.path(), "utf8")).toContain('"size"\r\n"wheat";"north";20\r\n');
      await page.getByLabel("As it was on").fill("2020-12-31");
      await click("Show");
      await shown(".foot").toEqual([expect.stringContaining("0 entries")]);
    });

    it("Forms run a query, and an operation as a dry run that changes nothing", async () => {
      const { head } = await node.client.status();
      await open("#/run");
      await click("ownerOf");
      await page.getByLabel("lot").fill("wheat");
      await click("Run query");
      await shown(".answer > .text").toEqual(["bank"]);
      await click("give");
      for (const [label, text] of Object.entries({ "Run as": "north/ann", lot: "wheat", owner: "7", size: "x" }))
        await page.getByLabel(label).fill(text);
      await click("Dry run");
      await shown("[role=alert]").toEqual([expect.stringContaining("size is not a number")]);
      await page.getByLabel("size").fill("-1");
      await click("Dry run");
      await shown(".answer h3").toEqual([expect.stringContaining("a size is not negative")]);
      await page.getByLabel("size").fill("20");
      await click("Dry run");
      await shown(".changes td").toEqual(["lots wheat", "owner bank → 7"]);
      await expectAccessible(page);
      expect((await node.client.status()).head).toEqual(head);
    });
  },
);
