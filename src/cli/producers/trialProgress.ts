/** Shows on standard error how far the trial of an upgrade has come. */
import type { TrialProgress } from "../../api/upgrade.ts";
import { toPrintable } from "../../system/displayText.ts";
import { printError } from "../terminal.ts";

/** Time between two lines where standard error is no terminal, ms. */
const LINE_INTERVAL_MS = 10_000;

let printedAt: number | undefined;

/** @param progress undefined when a node's trial has ended */
export function showTrialProgress(node: string, progress: TrialProgress | undefined): void {
  const { isTTY, columns } = process.stderr;
  if (progress === undefined) {
    if (isTTY && printedAt !== undefined) process.stderr.write("\r\x1b[K");
    return;
  }
  const { phase, collection, done, total } = progress;
  const share = total > 0 ? `, ${Math.min(done, total)} of ${total}` : "";
  const text = toPrintable(
    `${node} tries the code: ${collection === undefined ? phase : `${phase} ${collection}`}${share}`,
  );
  printedAt ??= performance.now();
  if (isTTY) process.stderr.write(`\r${text.slice(0, (columns || 80) - 1)}\x1b[K`);
  else if (performance.now() >= printedAt + LINE_INTERVAL_MS) {
    printedAt = performance.now();
    printError(text);
  }
}
