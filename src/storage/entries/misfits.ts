/** Collects and formats the faults that a trial has found in the stored data, for nodes and for commands. */
import type { Misfits } from "../../api/upgrade.ts";
import { toPrintable } from "../../system/displayText.ts";

export const EXAMPLES_MAX = 5;

export class MisfitList {
  readonly found = { count: 0, examples: [] as string[] } satisfies Misfits;
  readonly #listsAll: boolean;

  constructor(listsAll = false) {
    this.#listsAll = listsAll;
  }

  add(text: string, isListed = this.#listsAll): void {
    if (this.found.count++ < EXAMPLES_MAX || isListed) this.found.examples.push(text);
  }
}

/** Returns an indented line for each example, each after a line break. */
export function describeMisfits({ count, examples }: Misfits): string {
  const more = count > examples.length ? [`and ${count - examples.length} more`] : [];
  return [...examples, ...more].map((line) => `\n  ${toPrintable(line)}`).join("");
}
