/** Instructions for the two steps that let a node store an organisation's private documents. */

export function formatConfigSetupHint(organisation: string): string {
  return `add "${organisation}" to documents.organisations in this node's config.toml, and restart it`;
}

/** @param nodes the keys of all nodes that are to store the organisation's documents */
export function formatRegisterNodesHint(organisation: string, nodes: readonly string[]): string {
  return `have the administrators of ${organisation} approve: cairn call setDocumentNodes '${JSON.stringify({ nodes })}' --key ADMIN.key`;
}
