/** The overview's tables of who uses the chain. */
import { formatShare, formatSteps } from "../../../chain/execution/costText.ts";
import type { Status } from "../answers.ts";
import { authorLink } from "../application/authors.ts";
import { type Child, element, nameText, pageElement, row, table } from "../dom.ts";

export function showUsage({ usage }: Status): void {
  pageElement("usage").hidden = usage === undefined || usage.steps === 0;
  const tables = pageElement("usage-tables");
  // The tables are not replaced while one of their links has the focus.
  if (usage === undefined || tables.contains(document.activeElement)) return;
  const makeRow = (name: Child, steps: number, ...more: readonly number[]): HTMLElement =>
    row(
      name,
      { number: formatShare(steps, usage.steps) },
      ...[steps, ...more].map((each) => ({ number: formatSteps(each) })),
    );
  tables.replaceChildren(
    table(
      ["Member", "#Share", "#Steps", "#Outside blocks"],
      usage.members.map(({ key, name, steps, outsideSteps }) =>
        makeRow(key === undefined ? element("span", "faint", name) : nameText(name), steps, outsideSteps),
      ),
    ),
    table(
      ["Author", "#Share", "#Steps"],
      usage.authors.map(({ key, name, steps }) =>
        makeRow(key === undefined ? element("span", "faint", "unsigned") : authorLink(key, name), steps),
      ),
    ),
    table(
      ["Operation", "#Share", "#Steps"],
      usage.operations.map(({ name, steps }) => makeRow(nameText(name), steps)),
    ),
  );
}
