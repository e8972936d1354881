/** A new project on a colleague's machine, which has pnpm and nothing of its author's files. */
// @module-tag release
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CHROMIUM, openBrowser } from "../explorer/browser.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { installDirectory, INSTALLS_WITHIN_MS, sharedInstallation, Shell } from "./user.ts";

const PNPM = "npx --yes pnpm@12";
const limit = { timeout: INSTALLS_WITHIN_MS };

test.skipIf(CHROMIUM === undefined)(
  "A clone of the web template installs with pnpm, and builds a page that works",
  limit,
  async () => {
    const { tarball, bin } = await sharedInstallation();
    const dir = installDirectory();
    const home = new Shell(dir);
    await home.withPath(bin).run(`cp '${tarball}' given.tgz
    cairn new board --template web --package given.tgz --no-install
    cd board; git init -q; git -c core.compression=0 add -A
    git -c user.name=test -c user.email= -c commit.gpgsign=false commit -qnm project
    cd ..; git clone -q board clone; rm -rf board given.tgz`);

    const basePort = await reservePorts();
    const pagePort = basePort + 5;
    const clone = home
      .cd("clone")
      .asking(basePort)
      .withPath(join(dir, "clone", "node_modules", ".bin"));
    await clone.run(`sed -i s/5173/${pagePort}/ package.json; ${PNPM} install --prefer-offline`);
    expect(await clone.run("cat package.json pnpm-lock.yaml")).not.toContain(dir);

    const dev = clone.start(`cairn dev --base-port ${basePort}`);
    await dev.says("ready http");
    await clone.run(`CAIRN_GENESIS=.cairn/node0/genesis.json ${PNPM} run build`);
    const server = clone.start(`CAIRN_GENESIS=.cairn/node0/genesis.json vite preview --port ${pagePort}`);
    await server.says("http://localhost");
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://localhost:${pagePort}`);
    await expect.poll(() => page.locator("#notices li").count()).toBe(2);
    await page.locator("#notices .check").first().click();
    await expect.poll(() => page.locator("#notices").textContent()).toContain("Proven after block");
    await server.stop();
    await dev.stop();
  },
);
