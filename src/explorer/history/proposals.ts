/** Open proposals of the producers, and the changes that the chain has made, each with its difference. */
import type { ProducerHistoryAnswer } from "../../api/history.ts";
import type { ProposalView } from "../../api/proposals.ts";
import {
  differenceLines,
  differenceSummary,
  type ProducerDifference,
  shortName,
} from "../../../chain/producers/producerDifference.ts";
import { addressOf } from "../address.ts";
import { ask, type Status } from "../answers.ts";
import {
  blockLink,
  type Child,
  countText,
  definitionList,
  element,
  fullTime,
  link,
  nameText,
  shortId,
} from "../dom.ts";

/** Number of proposals that are listed after they ended without a change. */
const ENDED_SHOWN = 5;

/** Makes the sections of the view of the producers. They are drawn again only when their data changes, so text can be selected. */
export function changesSection(): { readonly shown: HTMLElement; refresh(): Promise<void> } {
  const shown = element("div", "");
  let known = "";
  const refresh = async (): Promise<void> => {
    const [{ proposals }, history] = await Promise.all([ask("/v1/proposals"), ask("/v1/producers/history")]);
    const data = JSON.stringify([proposals, history]);
    if (data !== known) shown.replaceChildren(...proposalList(proposals), ...historyList(history));
    known = data;
  };
  return { shown, refresh };
}

function proposalList(proposals: readonly ProposalView[]): HTMLElement[] {
  const open = proposals.filter(({ state }) => state === "open" || state === "approved");
  const ended = proposals.filter((each) => !open.includes(each) && each.state !== "accepted").slice(-ENDED_SHOWN);
  return [
    element("h3", "", "Open proposals"),
    ...(open.length === 0 ? [element("p", "faint", "No proposal is waiting for approval.")] : open.map(proposalCard)),
    ...ended.map(({ id, difference, state, because }) => {
      const why = because === undefined ? "" : `: ${because}`;
      return element("p", "faint", shortId(id), " (", nameText(differenceSummary(difference)), `) ${state}${why}`);
    }),
  ];
}

function proposalCard(view: ProposalView): HTMLElement {
  const { id, proposer, missing, approvedBy, withdrawnBy, undecided, expiresAt, difference } = view;
  const lists = [
    ["approved by", approvedBy],
    ["withdrawn by", withdrawnBy],
    ["no answer from", undecided],
  ] as const;
  const facts: (readonly [string, Child])[] = [
    ...differenceFacts(difference),
    ...lists.flatMap(([label, list]) =>
      list.length === 0 ? [] : [[label, nameText(list.map(shortName).join(", "))] as const],
    ),
    ["expires", fullTime(expiresAt)],
    ["to approve", element("code", "", `cairn producers approve ${id.slice(0, 12)} DIR`)],
  ];
  const title = element(
    "p",
    "",
    shortId(id),
    " by ",
    nameText(shortName(proposer)),
    " ",
    element("strong", "", needsText(missing)),
  );
  return element("div", "change", title, definitionList(facts));
}

/** Lists the sets of producers, newest first. A change appears as a joint set, which the new set follows. */
function historyList({ sets, producers }: ProducerHistoryAnswer): HTMLElement[] {
  const namesOf = (keys: readonly string[]): Child =>
    nameText(keys.map((key) => shortName(producers.find((each) => each.key === key) ?? { key, name: "" })).join(", "));
  const at = (height: number): Child => blockLink(height, `block ${height}`);
  const cards = sets.flatMap(({ from, changing, difference, members, engine }, index) => {
    if (index === 0 && !changing) {
      const facts = definitionList([
        ["producers", namesOf(members)],
        ["engine", engine],
      ]);
      return element("div", "change", element("p", "", element("strong", "", "Genesis")), facts);
    }
    if (!changing) return [];
    const next = sets[index + 1];
    const state = next === undefined ? ["In progress"] : ["From ", at(next.from)];
    const title = element(
      "p",
      "",
      element("strong", "", ...state),
      element("span", "faint", ", begun in ", at(from - 1)),
    );
    const facts = difference === undefined ? [] : differenceFacts(difference);
    if (next !== undefined) facts.unshift(["producers", namesOf(next.members)]);
    return element("div", "change", title, definitionList(facts));
  });
  return [element("h3", "", "History of the producer set"), ...cards.toReversed()];
}

function differenceFacts(difference: ProducerDifference): [string, Child][] {
  return differenceLines(difference).map(([label, text]) => [label, nameText(text)]);
}

function needsText(missing: number): string {
  return missing === 0 ? "is being submitted" : `needs ${countText(missing, "more approval")}`;
}

/** Lines of the overview, one for each open proposal. */
export function proposalItems({ proposals = [] }: Status): HTMLElement[] {
  return proposals.map(({ id, summary, missing }) =>
    element(
      "li",
      "",
      element("strong", "", "proposal: ", nameText(summary)),
      " ",
      link(addressOf("producers"), id.slice(0, 12)),
      ` ${needsText(missing)}.`,
    ),
  );
}
