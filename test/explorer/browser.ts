/** Chromium without a window, for tests of web pages. */
import { existsSync } from "node:fs";
import { type Browser, chromium, type Page } from "playwright-core";

/** Path of Chromium; undefined if it is not installed. Then tests that need it are skipped. */
export const CHROMIUM = [process.env["CHROMIUM"], "/usr/bin/chromium"].find(
  (file) => file !== undefined && existsSync(file),
);
export const WITHOUT_CHROMIUM = "skipped: there is no /usr/bin/chromium; apt install chromium, or CHROMIUM=FILE";

export function openBrowser(): Promise<Browser> {
  if (CHROMIUM === undefined) throw new Error(WITHOUT_CHROMIUM);
  return chromium.launch({ executablePath: CHROMIUM, headless: true, args: ["--no-sandbox", "--disable-gpu"] });
}

/** Gives a page a virtual authenticator for passkeys, whose owner always agrees. */
export async function addAuthenticator(page: Page, { hasPrf }: { readonly hasPrf: boolean }) {
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("WebAuthn.enable");
  const verifying = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
  const options = { protocol: "ctap2", ctap2Version: "ctap2_1", transport: "internal", ...verifying, hasPrf } as const;
  return { devtools, ...(await devtools.send("WebAuthn.addVirtualAuthenticator", { options })) };
}
