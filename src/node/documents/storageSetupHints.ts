/** Instructions for setting up the nodes that store an organisation's private documents. */

export function formatConfigSetupHint(organisation: string): string {
  return `add "${organisation}" to documents.organisations in this node's config.toml, and restart it`;
}

/** @param nodes the keys of all nodes that are to store the organisation's documents */
export function formatRegisterNodesHint(organisation: string, nodes: readonly string[]): string {
  return `have the administrators of ${organisation} approve: cairn call setDocumentNodes '${JSON.stringify({ nodes })}' --key ADMIN.key`;
}

export const LOAD_BALANCER_HINT =
  "If several nodes answer at this address, as behind a load balancer, use the address of one node, or sticky sessions";
