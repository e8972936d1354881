import { browserSigner, CairnClient, forgetBrowserSigner } from "cairn-ledger/client";
import { DocumentClient } from "cairn-ledger/client/documents";
import type invoices from "../src/application.ts";

// vite.config.ts defines these constants.
declare const NODES: string[];
declare const TOKEN: string | undefined;

export type Session = Awaited<ReturnType<typeof openSession>>;

/** Signs in with a person's key and the company's encryption key. Both are gone when the page closes. */
export async function openSession(key: File, identity: File) {
  const signer = await browserSigner(key.name, { keyFile: await key.text() });
  await forgetBrowserSigner(key.name);
  const client = new CairnClient(NODES, { token: TOKEN });
  const app = client.for<typeof invoices>("invoices", { signer });
  const account = await app.query.accountOfKey({ key: signer.publicKey });
  if (!account) throw new Error(`${key.name} belongs to no account`);
  const identities = await identity.text();
  return { app, account, documents: new DocumentClient(client, { signer, identities, ownNodes: NODES.slice(0, 1) }) };
}
