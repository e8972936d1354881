/**
 * `npm run generate pictures` writes docs/explorer.png: the page of a node in a network of five that works for some
 * minutes.
 */
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { NetworkProcesses } from "../../tools/network/processes.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "./browser.ts";
import { reservePorts } from "../fixtures/resources.ts";

const OUT = fileURLToPath(new URL("../../docs/explorer.png", import.meta.url));
const MAX_BYTES = 200_000;

/** Duration of the work, ms. The picture shows the last minutes of it. */
const WORK_MS = 180_000;
const FRUIT = ["apples", "pears", "quinces", "plums"];

async function put(url: string, key: string, value: string): Promise<void> {
  await fetch(`${url}/v1/transactions?wait=irreversible`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ put: { key, value } }),
  });
}

/** Submits orders at a changing rate. */
async function work(url: string): Promise<void> {
  const until = performance.now() + WORK_MS;
  for (let i = 0; performance.now() < until; i++) {
    const crates = 4 + Math.round(3 * Math.sin(i / 9) + 2 * Math.sin(i / 23));
    const orders = Array.from({ length: Math.max(1, crates) }, (_, n) =>
      put(url, `order/${1000 + 10 * i + n}`, `${crates} crates of ${FRUIT[n % FRUIT.length]}`),
    );
    await Promise.all([...orders, sleep(500)]);
  }
}

async function take(dir: string): Promise<void> {
  const network = NetworkProcesses.create({
    dir,
    engine: "bft",
    producers: 4,
    followers: 1,
    basePort: await reservePorts(),
  });
  const browser = await openBrowser();
  try {
    await network.startAll();
    const url = network.nodes[4]?.url as string;
    const working = work(url);
    await sleep(WORK_MS - 10_000);
    const page = await browser.newPage({ viewport: { width: 1200, height: 860 }, colorScheme: "light" });
    await page.goto(url);
    await page.locator("#charts figure").first().waitFor();
    await page.waitForTimeout(1_500);
    await page.screenshot({ path: OUT, animations: "disabled" });
    await working;
  } finally {
    await browser.close();
    await network.endAll("SIGKILL");
  }
}

async function main(): Promise<number> {
  if (CHROMIUM === undefined) {
    process.stderr.write(`${WITHOUT_CHROMIUM}\n`);
    return 1;
  }
  const root = mkdtempSync(join(tmpdir(), "cairn-picture-"));
  try {
    await take(join(root, "net"));
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
  const { size } = statSync(OUT);
  process.stdout.write(`docs/explorer.png: ${size} bytes\n`);
  return size <= MAX_BYTES ? 0 : 1;
}

process.exitCode = await main();
