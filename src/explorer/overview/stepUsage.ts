/** Updates the overview's tables of steps used, by member, author and operation. */
import { describePayer, formatPercentage, formatSteps } from "../../../chain/execution/costText.ts";
import type { Status } from "../nodeApi.ts";
import { renderAuthorLink } from "../application/authors.ts";
import { type Child, createElement, renderUntrustedName, getPageElement, renderRow, renderTable } from "../dom.ts";

export function showStepUsage({ usage }: Status): void {
  getPageElement("usage").hidden = usage.steps === 0;
  const tables = getPageElement("usage-tables");
  // The tables are not replaced while one of their links has the focus.
  if (tables.contains(document.activeElement)) return;
  const makeRow = (name: Child, steps: number, ...more: readonly number[]): HTMLElement =>
    renderRow(
      name,
      { number: formatPercentage(steps, usage.steps) },
      ...[steps, ...more].map((each) => ({ number: formatSteps(each) })),
    );
  tables.replaceChildren(
    renderTable(
      ["Member", "#Share", "#Steps", "#Steps for its messages"],
      usage.members.map(({ key, name, steps, outsideSteps }) =>
        makeRow(
          key === undefined ? createElement("span", "faint", describePayer({ name })) : renderUntrustedName(name),
          steps,
          outsideSteps,
        ),
      ),
    ),
    renderTable(
      ["Author", "#Share", "#Steps"],
      usage.authors.map(({ key, name, steps }) =>
        makeRow(
          key === undefined ? createElement("span", "faint", name ?? "unsigned") : renderAuthorLink(key, name),
          steps,
        ),
      ),
    ),
    renderTable(
      ["Operation", "#Share", "#Steps"],
      usage.operations.map(({ name, steps }) => makeRow(renderUntrustedName(name), steps)),
    ),
  );
}
