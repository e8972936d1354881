/** The chain's settings that the producers decide by proposal: engine, versions and access. */
import type { Producers } from "../../api/node.ts";
import { describeCap, describeRemainingQuota } from "../../../chain/producers/usageCaps.ts";
import { CLAUSE, parseClauses, getGovernanceKey, listClausesByPrefix } from "../../../chain/producers/clauses.ts";
import type { Status } from "../nodeApi.ts";
import { renderBlockLink, type Child, renderDefinitionList, createElement, renderUntrustedName } from "../dom.ts";

export function renderChainSettings(set: Producers, { node, consensus, migration }: Status): HTMLElement {
  const { producers, versions, engine, terms, approval, activeFrom, change, waiting } = set;
  const of = `of ${producers.length} producers`;
  const newest = node.understands.rules;
  const more = newest > versions.rules ? ` (this node supports up to version ${newest})` : "";
  const { serving = versions.application } = migration ?? {};
  const meanwhile = serving === versions.application ? "" : `; version ${serving} serves until it is migrated`;
  const { quorum } = consensus;
  const facts: (readonly [string, Child])[] = [
    ["rules", createElement("span", "", `version ${versions.rules}`, createElement("span", "faint", more))],
    ["application", `version ${versions.application}${meanwhile}`],
    ["engine", `${engine}: a block needs ${quorum.needed} of ${quorum.producers} producers`],
    ["changes", `a proposal needs the approval of ${approval.needed} ${of}`],
    ["access", terms.private === true ? "private: only admitted nodes can connect" : "open: any node can connect"],
    ...renderClauseFields(set),
    ["in force since", activeFrom === 0 ? "the genesis" : renderBlockLink(activeFrom, `block ${activeFrom}`)],
  ];
  const next = change ?? waiting;
  if (next !== undefined) {
    const names = next.producers.map(({ key, name }) => name || key.slice(0, 12)).join(", ");
    facts.push([change === null ? "waiting set" : "next set", renderUntrustedName(names)]);
  }
  return renderDefinitionList(facts);
}

/** Renders the chain's governance keys, changed limits, per-member quotas and banned nodes. Empty lists are omitted. */
function renderClauseFields({ producers, terms, caps = [] }: Producers): (readonly [string, Child])[] {
  const clauses = parseClauses(terms.clauses);
  const line = (...children: readonly Child[]): HTMLElement => createElement("div", "", ...children);
  const deciders = producers.map(({ key, name }) => {
    const decider = getGovernanceKey(clauses, key);
    const shown =
      decider === undefined ? createElement("span", "faint", "its node key") : createElement("code", "", decider);
    return line(renderUntrustedName(name || key.slice(0, 12)), ": ", shown);
  });
  const lists = {
    "governance keys": listClausesByPrefix(clauses, CLAUSE.governanceKey).length === 0 ? [] : deciders,
    "changed limits": listClausesByPrefix(clauses, CLAUSE.limit).map(([name, value]) => line(`${name}: ${value}`)),
    caps: caps.map((cap) =>
      line(
        renderUntrustedName(cap.name || cap.key.slice(0, 12)),
        `: ${describeCap(cap)}; ${describeRemainingQuota(cap)}`,
      ),
    ),
    "barred nodes": listClausesByPrefix(clauses, CLAUSE.barred).map(([key]) => line(createElement("code", "", key))),
  };
  return Object.entries(lists).flatMap(([label, lines]) =>
    lines.length === 0 ? [] : [[label, line(...lines)] as const],
  );
}
