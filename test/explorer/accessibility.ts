/** Checks a page in Chromium with axe-core. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Page } from "playwright-core";
import { expect } from "vitest";

const require = createRequire(import.meta.url);
const AXE = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
/** A colour scheme changes only colours, so the second one needs only these rules. */
const COLOUR_RULES = ["color-contrast", "link-in-text-block"];

function findViolations(page: Page, runOnly?: readonly string[]): Promise<string[]> {
  const options = { runOnly, preload: false, iframes: false, selectors: false, resultTypes: ["violations"] };
  return page.evaluate(`axe.run(${JSON.stringify(options)}).then(({ violations }) => violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ": " + html)))`);
}

/** Expects no serious or critical violation in what the page shows, on a desktop and a phone, light and dark. */
export async function expectAccessible(page: Page): Promise<void> {
  // The pages' Content-Security-Policy forbids a script element.
  if (await page.evaluate("!window.axe")) await page.evaluate(`${AXE};0`);
  const size = page.viewportSize()!;
  const found: string[] = [];
  for (const [width, colorScheme, rules] of [
    [1280, "light", undefined],
    [1280, "dark", COLOUR_RULES],
    [390, "dark", undefined],
    [390, "light", COLOUR_RULES],
  ] as const) {
    await page.setViewportSize({ ...size, width });
    await page.emulateMedia({ colorScheme });
    found.push(...(await findViolations(page, rules)).map((each) => `${width} px, ${colorScheme}, ${each}`));
  }
  await page.setViewportSize(size);
  expect.soft(found, page.url()).toEqual([]);
}
