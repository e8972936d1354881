/** A consortium whose members exchange private documents in addition to placing orders. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CairnClient } from "../../src/client/index.ts";
import { newEncryptionKey } from "../../src/client/sealed/index.ts";
import { CONFIG_FILE, withSettings } from "../../src/directory/config.ts";
import { ORDERS_WITH_ACCOUNTS } from "../bench/orders.ts";
import { signOperations } from "../bench/project.ts";
import { type NodeProcess, poll } from "../network/processes.ts";
import { type Consortium, fetchDefaultLifetimeMs, readKey } from "./consortium.ts";

/** Timeout of a request to a node, ms. It is long enough for a busy machine. */
const timeoutMs = 120_000;

export const ORDERS_WITH_DOCUMENTS = `
import { attachDocument, documents, eraseDocument, isDocument } from "cairn-ledger/documents/v1";
${ORDERS_WITH_ACCOUNTS.trimEnd().slice(0, -1)}
  .use(documents())
  .operation("attach", z.object({ document: z.custom(isDocument) }), allow(), ({ document }, state, { caller }) => {
    attachDocument(state, document, { by: caller.organisation, about: document.about, to: document.to });
  })
  .operation("erase", z.object({ id: z.string() }), allow(), ({ id }, state, { caller }) => {
    eraseDocument(state, id, { by: caller.organisation });
  });
`;

/** Returns the path of a member's key file: `ann.key`, `bob.key`, or its secret encryption key `secret.agekey`. */
export function getKeyPath({ node }: NodeProcess, name: string): string {
  return join(node.dir, "..", name);
}

/** Starts the nodes, and configures each to store its own organisation's private documents. */
export async function startNodesWithDocumentStorage(
  consortium: Consortium,
  chooseFlags: (index: number) => readonly string[] = () => [],
): Promise<void> {
  for (const { node } of consortium.nodes) {
    const file = join(node.dir, CONFIG_FILE);
    writeFileSync(file, withSettings(readFileSync(file, "utf8"), { "documents.organisations": [node.name] }));
  }
  await Promise.all(consortium.nodes.map((node, index) => node.start(chooseFlags(index))));
  await consortium.awaitLeader(timeoutMs);
  for (const member of consortium.nodes) {
    const { identity, encryptionKey } = await newEncryptionKey();
    writeFileSync(getKeyPath(member, "secret.agekey"), `${identity}\n`, { mode: 0o600 });
    await submitWithAdminApproval(member, { setEncryptionKey: { encryptionKey } });
    await submitWithAdminApproval(member, { setDocumentNodes: { nodes: [member.node.key] } });
    await poll("a holder", timeoutMs, async () => (await member.fetchStatus()).documents?.current || undefined);
  }
  await consortium.awaitConvergence(timeoutMs);
}

/**
 * Submits an operation as a member's first administrator. If it needs approval, the second administrator approves it.
 */
export async function submitWithAdminApproval(
  member: NodeProcess,
  operation: object,
  signer = "ann.key",
): Promise<void> {
  const { chainId } = await member.fetchStatus();
  const lifetimeMs = await fetchDefaultLifetimeMs(member);
  const transaction = signOperations(chainId, readKey(getKeyPath(member, signer)), operation, lifetimeMs);
  const outcome = await new CairnClient(member.url).submit(transaction);
  if (outcome.status !== "irreversible") throw new Error(`an operation has failed: ${JSON.stringify(outcome)}`);
  const { result } = outcome.receipt as { readonly result?: { readonly status?: string; readonly request?: string } };
  if (result?.status === "waiting")
    await submitWithAdminApproval(member, { approve: { request: result.request } }, "bob.key");
}
