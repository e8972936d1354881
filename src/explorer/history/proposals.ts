/** Shows the open proposals and the history of the producer set, each with what it changes. */
import type { ProducerHistoryAnswer } from "../../api/history.ts";
import type { ProposalView } from "../../api/proposals.ts";
import {
  formatDifferenceLines,
  summarizeDifference,
  type ProducerDifference,
  formatShortName,
} from "../../../chain/producers/producerDifference.ts";
import { buildPageRoute } from "../pageRoutes.ts";
import { fetchJson, type Status } from "../nodeApi.ts";
import {
  renderBlockLink,
  type Child,
  formatCount,
  renderDefinitionList,
  createElement,
  renderFullTime,
  renderLink,
  renderUntrustedName,
  renderShortId,
} from "../dom.ts";

/** Maximum number of listed proposals that ended without being accepted. */
const CLOSED_SHOWN_MAX = 5;

/**
 * Creates the proposal and history sections. They are redrawn only when their data changes, so that a text selection
 * survives.
 */
export function createProducerChangesSection(): { readonly shown: HTMLElement; refresh(): Promise<void> } {
  const shown = createElement("div", "");
  let known = "";
  const refresh = async (): Promise<void> => {
    const [{ proposals }, history] = await Promise.all([
      fetchJson("/v1/proposals"),
      fetchJson("/v1/producers/history"),
    ]);
    const data = JSON.stringify([proposals, history]);
    if (data !== known) shown.replaceChildren(...renderProposalList(proposals), ...renderProducerSetHistory(history));
    known = data;
  };
  return { shown, refresh };
}

function renderProposalList(proposals: readonly ProposalView[]): HTMLElement[] {
  const open = proposals.filter(({ state }) => state === "open" || state === "approved");
  const ended = proposals.filter((each) => !open.includes(each) && each.state !== "accepted").slice(-CLOSED_SHOWN_MAX);
  return [
    createElement("h3", "", "Open proposals"),
    ...(open.length === 0
      ? [createElement("p", "faint", "No proposal is waiting for approval.")]
      : open.map(renderProposalCard)),
    ...ended.map(({ id, difference, state, because }) => {
      const why = because === undefined ? "" : `: ${because}`;
      return createElement(
        "p",
        "faint",
        renderShortId(id),
        " (",
        renderUntrustedName(summarizeDifference(difference)),
        `) ${state}${why}`,
      );
    }),
  ];
}

function renderProposalCard(view: ProposalView): HTMLElement {
  const { id, proposer, missing, approvedBy, withdrawnBy, undecided, expiresAt, difference } = view;
  const lists = [
    ["approved by", approvedBy],
    ["withdrawn by", withdrawnBy],
    ["no answer from", undecided],
  ] as const;
  const facts: (readonly [string, Child])[] = [
    ...renderProposalDiffFields(difference),
    ...lists.flatMap(([label, list]) =>
      list.length === 0 ? [] : [[label, renderUntrustedName(list.map(formatShortName).join(", "))] as const],
    ),
    ["expires", renderFullTime(expiresAt)],
    ["to approve", createElement("code", "", `cairn producers approve ${id.slice(0, 12)} DIR`)],
  ];
  const title = createElement(
    "p",
    "",
    renderShortId(id),
    " by ",
    renderUntrustedName(formatShortName(proposer)),
    " ",
    createElement("strong", "", formatMissingApprovals(missing)),
  );
  return createElement("div", "change", title, renderDefinitionList(facts));
}

/**
 * Lists the producer sets, newest first. In `sets`, each change is a joint (transitional) set followed by the new set.
 */
function renderProducerSetHistory({ sets, producers }: ProducerHistoryAnswer): HTMLElement[] {
  const renderNames = (keys: readonly string[]): Child =>
    renderUntrustedName(
      keys.map((key) => formatShortName(producers.find((each) => each.key === key) ?? { key, name: "" })).join(", "),
    );
  const at = (height: number): Child => renderBlockLink(height, `block ${height}`);
  const cards = sets.flatMap(({ from, changing, difference, members, engine }, index) => {
    if (index === 0 && !changing) {
      const facts = renderDefinitionList([
        ["producers", renderNames(members)],
        ["engine", engine],
      ]);
      return createElement("div", "change", createElement("p", "", createElement("strong", "", "Genesis")), facts);
    }
    if (!changing) return [];
    const next = sets[index + 1];
    const state = next === undefined ? ["In progress"] : ["From ", at(next.from)];
    const title = createElement(
      "p",
      "",
      createElement("strong", "", ...state),
      createElement("span", "faint", ", begun in ", at(from - 1)),
    );
    const facts = difference === undefined ? [] : renderProposalDiffFields(difference);
    if (next !== undefined) facts.unshift(["producers", renderNames(next.members)]);
    return createElement("div", "change", title, renderDefinitionList(facts));
  });
  return [createElement("h3", "", "History of the producer set"), ...cards.toReversed()];
}

function renderProposalDiffFields(difference: ProducerDifference): [string, Child][] {
  return formatDifferenceLines(difference).map(([label, text]) => [label, renderUntrustedName(text)]);
}

function formatMissingApprovals(missing: number): string {
  return missing === 0 ? "is being submitted" : `needs ${formatCount(missing, "more approval")}`;
}

/** Renders one list item for each open proposal, for the overview page. */
export function renderOpenProposalLines({ proposals = [] }: Status): HTMLElement[] {
  return proposals.map(({ id, summary, missing }) =>
    createElement(
      "li",
      "",
      createElement("strong", "", "proposal: ", renderUntrustedName(summary)),
      " ",
      renderLink(buildPageRoute("producers"), id.slice(0, 12)),
      ` ${formatMissingApprovals(missing)}.`,
    ),
  );
}
