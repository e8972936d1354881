/** Merges the reports of several nodes about their cluster. */
import type { Nodes, NodeView } from "../api/node.ts";

/**
 * Merges cluster reports, using the newest report about each node. During a partition, the quorum status comes from the
 * side that sees more producers.
 */
export function mergeNodeReports(answers: readonly Nodes[]): Nodes {
  const nodes = new Map<string, NodeView>();
  for (const node of answers.flatMap((answer) => answer.nodes)) {
    const known = nodes.get(node.key);
    if (known === undefined || isBetterReport(node, known)) nodes.set(node.key, node);
  }
  const quorums = answers.map(({ quorum }) => quorum).sort((a, b) => b.spare - a.spare);
  // Compute lag only among the directly queried nodes: they answered at the same time, so their heights are comparable.
  const highest = Math.max(0, ...[...nodes.values()].map(({ state, height = 0 }) => (state === "self" ? height : 0)));
  const withLag = (node: NodeView): NodeView =>
    node.state === "self" && node.height !== undefined
      ? { ...node, lag: Math.max(node.lag ?? 0, highest - node.height) }
      : node;
  return { nodes: [...nodes.values()].map(withLag), quorum: quorums[0] as Nodes["quorum"] };
}

/** Prefers a node's report about itself, and otherwise the newer report. */
function isBetterReport(node: NodeView, known: NodeView): boolean {
  if ((node.state === "self") !== (known.state === "self")) return node.state === "self";
  return (node.heardAt ?? 0) > (known.heardAt ?? 0);
}
