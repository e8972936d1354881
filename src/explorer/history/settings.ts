/** The chain's settings that the producers decide by proposal: engine, versions and access. */
import type { Producers } from "../../api/node.ts";
import { describeCap, describeRest } from "../../../chain/producers/caps.ts";
import { CLAUSE, clausesIn, governanceKeyOf, subjectsOf } from "../../../chain/producers/clauses.ts";
import type { Status } from "../answers.ts";
import { blockLink, type Child, definitionList, element, nameText } from "../dom.ts";

export function settingsList(set: Producers, { node, consensus, migration }: Status): HTMLElement {
  const { producers, versions, engine, terms, approval, activeFrom, change, waiting } = set;
  const of = `of ${producers.length} producers`;
  const newest = node.understands.rules;
  const more = newest > versions.rules ? ` (this node supports up to version ${newest})` : "";
  const { serving = versions.application } = migration ?? {};
  const meanwhile = serving === versions.application ? "" : `; version ${serving} serves until it is migrated`;
  const { quorum } = consensus;
  const facts: (readonly [string, Child])[] = [
    ["rules", element("span", "", `version ${versions.rules}`, element("span", "faint", more))],
    ["application", `version ${versions.application}${meanwhile}`],
    ["engine", `${engine}: a block needs ${quorum.needed} of ${quorum.producers} producers`],
    ["changes", `a proposal needs the approval of ${approval.needed} ${of}`],
    ["access", terms.private === true ? "private: only admitted nodes can connect" : "open: any node can connect"],
    ...clauseFacts(set),
    ["in force since", activeFrom === 0 ? "the genesis" : blockLink(activeFrom, `block ${activeFrom}`)],
  ];
  const next = change ?? waiting;
  if (next !== undefined) {
    const names = next.producers.map(({ key, name }) => name || key.slice(0, 12)).join(", ");
    facts.push([change === null ? "waiting set" : "next set", nameText(names)]);
  }
  return definitionList(facts);
}

/** Governance keys, changed limits, caps and barred nodes, as far as the chain has any. */
function clauseFacts({ producers, terms, caps = [] }: Producers): (readonly [string, Child])[] {
  const clauses = clausesIn(terms.clauses);
  const line = (...children: readonly Child[]): HTMLElement => element("div", "", ...children);
  const deciders = producers.map(({ key, name }) => {
    const decider = governanceKeyOf(clauses, key);
    const shown = decider === undefined ? element("span", "faint", "its node key") : element("code", "", decider);
    return line(nameText(name || key.slice(0, 12)), ": ", shown);
  });
  const lists = {
    "governance keys": subjectsOf(clauses, CLAUSE.governanceKey).length === 0 ? [] : deciders,
    "changed limits": subjectsOf(clauses, CLAUSE.limit).map(([name, value]) => line(`${name}: ${value}`)),
    caps: caps.map((cap) =>
      line(nameText(cap.name || cap.key.slice(0, 12)), `: ${describeCap(cap)}; ${describeRest(cap)}`),
    ),
    "barred nodes": subjectsOf(clauses, CLAUSE.barred).map(([key]) => line(element("code", "", key))),
  };
  return Object.entries(lists).flatMap(([label, lines]) =>
    lines.length === 0 ? [] : [[label, line(...lines)] as const],
  );
}
