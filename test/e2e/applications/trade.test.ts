/** The example of trade: its types and tests, and its story as isolated code on a private BFT chain. */
// @module-tag release
import { spawnSync } from "node:child_process";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, onTestFinished, test, vi } from "vitest";
import { readPacked } from "../../../src/runtime/loading/packedFile.ts";
import { CairnClient } from "../../../src/client/index.ts";
import type { Sealed } from "../../../src/client/sealed/index.ts";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { CHROMIUM, openBrowser, signIn } from "../../explorer/browser.ts";
import { runBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { copyTradeProject } from "../../fixtures/tradeProject.ts";
import { blocksOf, hasLine, readGuide } from "../guides/page.ts";
import { start } from "./builtNode.ts";
import { getOwnerHeaders } from "../../../tools/network/fetchAsOwner.ts";

const REPOSITORY = join(CAIRN, "..", "..");
const ORGANISATIONS = ["seller", "buyer", "rival", "bank"];
/** The price of the sale in `story.ts`. */
const PRICE = "731905";
const project = copyTradeProject(scratchDirectory());

const run = (program: string, ...args: readonly string[]) =>
  runProgram(program, args, { cwd: project, withinMs: 240_000 });
const cairn = (line: string): Promise<string> => runBuilt(line.split(" "), project);
const read = (file: string): string => readFileSync(join(project, file), "utf8");

test("The example has at most 200 lines, compiles, and passes its tests", async () => {
  expect(read("src/application.ts").match(/\n/g)!.length).toBeLessThanOrEqual(200);
  await run(join(REPOSITORY, "node_modules", ".bin", "tsc"), "-p", ".");
  const printed = await run(process.execPath, "--test");
  expect(printed).toContain("fail 0");
  // The tests warn where the runtime and Node.js differ.
  expect(printed).not.toContain("is not isolated");
}, 300_000);

test("Four organisations sell at a sealed price and hold an auction that closes by itself", async () => {
  const port = await reservePorts();
  const organisations: Record<string, object> = {};
  const keyOf = async (name: string) => (await cairn(`keys generate ${name}.key`)).slice(0, 64);
  for (const [i, name] of ORGANISATIONS.entries()) {
    await cairn(`member ${name} --name ${name} --address 127.0.0.1:${port + 2 * i} --listen 127.0.0.1:${port + 2 * i}`);
    const [ann, bob] = [await keyOf(`${name}-ann`), await keyOf(`${name}-bob`)];
    await keyOf(`${name}-trader`);
    organisations[name] = { title: name, admins: { ann, bob } };
  }
  writeFileSync(join(project, "state.json"), JSON.stringify({ organisations }));
  await cairn("pack");
  const members = ORGANISATIONS.map((name) => `${name}/${name}.member.json`).join(" ");
  await cairn(`found ${members} --name trade --application trade-1.cairn --initial-state state.json`);
  for (const [i, name] of ORGANISATIONS.entries())
    await cairn(`join ${name} genesis.json --yes --http 127.0.0.1:${port + 2 * i + 1}`);
  const nodes = await Promise.all(ORGANISATIONS.map((name) => start(join(project, name))));
  const { url, api } = nodes[0]!;
  expect(readPacked(join(project, "trade-1.cairn"))).toMatchObject({ value: { isIsolated: true } });
  expect(JSON.parse(read("genesis.json"))).toMatchObject({ engine: "bft" });
  expect(api.producerSet()).toMatchObject({ terms: { private: true } });

  await run(process.execPath, CAIRN, "console", "seed.ts", "--url", url);
  const told = await run(process.execPath, CAIRN, "console", "story.ts", "--url", url);
  expect(told).toMatch(/the offer \w{64} is waiting/);
  expect(told).toContain(`buyer has the wheat, for ${PRICE} cents`);
  expect(told).toContain("rival has the barley, and the seller 135000 cents");
  expect(told).toContain("the seller can spend 35000 cents while its request waits");

  const client = new CairnClient(url);
  const offer = await client.transaction(/offer (\w{64})/.exec(told)![1]!);
  const [{ sell }] = (offer as { transaction: { operations: unknown } }).transaction.operations as [
    { sell: { price: Sealed } },
  ];
  const byAge = (name: string) =>
    spawnSync("age", ["--decrypt", "--identity", `${name}.agekey`], {
      cwd: project,
      input: sell.price.age,
      encoding: "utf8",
    });
  // The program `age` is a second implementation of the format.
  if (byAge("bank").error === undefined) {
    expect(JSON.parse(byAge("bank").stdout)).toMatchObject({ by: "seller", value: PRICE });
    expect(byAge("rival").status).toBe(1);
  }
  if (CHROMIUM !== undefined) {
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    expect(await openedInBrowser(await browser.newPage(), url, sell.price)).toEqual([PRICE, "from the page"]);
    await followExplorerGuide(await browser.newPage(), url);
  }

  await Promise.all(nodes.map(({ stop }) => stop()));
  const stored = globSync("rival/*.db*", { cwd: project }).map((file) => readFileSync(join(project, file), "latin1"));
  expect(stored.some((bytes) => bytes.includes('"135000"'))).toBe(true);
  expect(stored.some((bytes) => bytes.includes(`"${PRICE}"`))).toBe(false);
  expect(await cairn("inspect seller verify")).toContain("ok: everything checked is right");
}, 300_000);

/** Opens a value with the bundle for web pages, and seals and opens another. */
async function openedInBrowser(page: Page, url: string, price: Sealed): Promise<unknown> {
  await page.route(`${url}/`, (route) => route.fulfill({ contentType: "text/html", body: "" }));
  await page.route(`${url}/sealed.js`, (route) =>
    route.fulfill({ path: join(REPOSITORY, "dist", "browser", "sealed.js") }),
  );
  await page.goto(`${url}/`);
  return page.evaluate(`(async ([price, identity]) => {
    const { seal, unseal } = await import("/sealed.js");
    const { result: keys } = await (await fetch("/v1/query/listOrganisations", { headers: ${JSON.stringify(getOwnerHeaders(url))} })).json();
    const own = await seal(keys, "from the page", { by: "seller", about: "a test", to: ["buyer"] });
    return [(await unseal(price, identity)).value, (await unseal(own, identity)).value];
  })(${JSON.stringify([price, read("buyer.agekey")])})`);
}

/** Takes the steps of docs/guides/explorer.md, and compares each page with the guide's block of text. */
async function followExplorerGuide(page: Page, url: string): Promise<void> {
  const blocks = blocksOf(readGuide("explorer")).map(({ text }) => text.split("\n"));
  const showsNextBlock = async (): Promise<void> => {
    const lines = blocks.shift() ?? expect.fail("the guide has no further block");
    const check = async (): Promise<void> => {
      const text = await page.innerText("#shown");
      expect(
        lines.filter((line) => !hasLine(text, line)),
        text,
      ).toEqual([]);
    };
    await vi.waitFor(check, 60_000);
  };
  await signIn(page, url);
  await page.goto(`${url}/#/find/wheat`);
  await page.getByRole("link", { name: "seller/wheat" }).click();
  await showsNextBlock();
  await page.getByRole("link", { name: "confirmPayment" }).click();
  await page.locator("#verify button").click();
  await showsNextBlock();
  await page.locator("dt:text-is('requested in') + dd a").click();
  await showsNextBlock();
  expect(blocks).toEqual([]);
}
