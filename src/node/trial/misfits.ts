/** Formats the faults that a trial has found in the stored data, for nodes and for commands. */
import type { Misfits } from "../../api/upgrade.ts";
import { toPrintable } from "../../system/displayText.ts";

/** Returns an indented line for each example, each after a line break. */
export function describeMisfits({ count, examples }: Misfits): string {
  const more = count > examples.length ? [`and ${count - examples.length} more`] : [];
  return [...examples, ...more].map((line) => `\n  ${toPrintable(line)}`).join("");
}
