/**
 * `npm run generate pictures` writes docs/explorer.png: a lot of examples/trade on four BFT producers, with its history and a
 * proof that the browser has checked.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { CairnClient } from "../../src/client/index.ts";
import { makeScratchDir, removeScratchDir } from "../../src/inspect/scratchDirs.ts";
import { CAIRN, poll, runProgram } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { copyTradeProject } from "../fixtures/tradeProject.ts";
import { CHROMIUM, openBrowser, WITHOUT_CHROMIUM } from "./browser.ts";

const OUT = fileURLToPath(new URL("../../docs/explorer.png", import.meta.url));
const MAX_BYTES = 200_000;
const PATIENCE_MS = 240_000;

async function take(url: string): Promise<void> {
  const browser = await openBrowser();
  try {
    const page = await browser.newPage({
      viewport: { width: 1100, height: 900 },
      colorScheme: "light",
      locale: "en-GB",
    });
    await page.goto(`${url}/#/entry/lots?key="seller/wheat"`);
    await page.getByText("Verify in this browser").click();
    await page.locator("#result.good").waitFor();
    const { y = 0, height = 0 } = (await page.locator("#shown table").boundingBox()) ?? {};
    await page.screenshot({ path: OUT, clip: { x: 0, y: 0, width: 1100, height: y + height + 8 } });
  } finally {
    await browser.close();
  }
}

async function withStory(cwd: string, use: (url: string) => Promise<void>): Promise<void> {
  const port = await reservePorts();
  const url = `http://127.0.0.1:${port + 1}`;
  const cairn = (line: string) =>
    runProgram(process.execPath, [CAIRN, ...line.split(" ")], { cwd, withinMs: PATIENCE_MS });
  await cairn("pack");
  const flags = `devnet --application trade-1.cairn --engine bft --followers 0 --base-port ${port}`.split(" ");
  const devnet = spawn(process.execPath, [CAIRN, ...flags], { cwd, stdio: "ignore" });
  const ended = once(devnet, "exit");
  try {
    await poll("the first node", PATIENCE_MS, () => new CairnClient(url).status().catch(() => undefined));
    await cairn(`wait --until votes --url ${url}`);
    for (const script of ["seed.ts", "story.ts"]) await cairn(`console ${script} --url ${url}`);
    await use(url);
  } finally {
    devnet.kill("SIGINT");
    await ended;
  }
}

async function main(): Promise<number> {
  if (CHROMIUM === undefined) {
    process.stderr.write(`${WITHOUT_CHROMIUM}\n`);
    return 1;
  }
  const dir = makeScratchDir("cairn-picture-");
  await withStory(copyTradeProject(dir), take).finally(() => removeScratchDir(dir));
  const { size } = statSync(OUT);
  process.stdout.write(`docs/explorer.png: ${size} bytes\n`);
  return size <= MAX_BYTES ? 0 : 1;
}

process.exitCode = await main();
