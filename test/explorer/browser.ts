/** Chromium without a window, for tests of web pages. */
import { existsSync } from "node:fs";
import { type Browser, chromium, type Page } from "playwright-core";
import { formatExplorerLink } from "../../src/cli/operate/explorerLink.ts";

/** Path of Chromium; undefined if it is not installed. Then tests that need it are skipped. */
export const CHROMIUM = [process.env["CHROMIUM"], "/usr/bin/chromium"].find(
  (file) => file !== undefined && existsSync(file),
);
export const WITHOUT_CHROMIUM = "skipped: there is no /usr/bin/chromium; apt install chromium, or CHROMIUM=FILE";

/** Each window would render the address bar's popups and start a spare process, which costs more than most pages do. */
const COSTLY_FEATURES = "WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,SpareRendererForSitePerProcess";
/** Chromium heeds only the last list of disabled features, so this repeats the list of Playwright. */
const DISABLED_BY_PLAYWRIGHT =
  "AvoidUnnecessaryBeforeUnloadCheckSync,DestroyProfileOnBrowserClose,HttpsUpgrades,HttpsFirstBalancedModeAutoEnable," +
  "LensOverlay,MediaRouter,PaintHolding,ThirdPartyStoragePartitioning,AvoidCorsURLLoaderRestartOnRedirect," +
  "OptimizationHints,NetworkTimeServiceQuerying,AimEnabled,PreconnectToSearch";

export function openBrowser(): Promise<Browser> {
  if (CHROMIUM === undefined) throw new Error(WITHOUT_CHROMIUM);
  const args = ["--no-sandbox", "--disable-gpu", `--disable-features=${DISABLED_BY_PLAYWRIGHT},${COSTLY_FEATURES}`];
  return chromium.launch({ executablePath: CHROMIUM, headless: true, args });
}

/** Signs a page in to the explorer of a node that this user runs, and leaves the page blank. */
export async function signIn(page: Page, url: string): Promise<void> {
  await page.goto(formatExplorerLink(url));
  await page.locator("#chain:not(:empty)").waitFor({ state: "attached" });
  await page.goto("about:blank");
}

/** Gives a page a virtual authenticator for passkeys, whose owner always agrees. */
export async function addAuthenticator(page: Page, { hasPrf }: { readonly hasPrf: boolean }) {
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("WebAuthn.enable");
  const verifying = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
  const options = { protocol: "ctap2", ctap2Version: "ctap2_1", transport: "internal", ...verifying, hasPrf } as const;
  return { devtools, ...(await devtools.send("WebAuthn.addVirtualAuthenticator", { options })) };
}
