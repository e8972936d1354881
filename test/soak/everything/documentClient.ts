import { readFileSync } from "node:fs";
import { DocumentClient } from "../../../src/client/documents/index.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { readAdminKey } from "../../../tools/consortium/consortium.ts";
import { getKeyPath } from "../../../tools/consortium/documents.ts";
import type { NodeProcess } from "../../../tools/network/processes.ts";

/** Creates a client that signs as a member's first administrator, and opens documents with the member's key. */
export function createDocumentClient(member: NodeProcess): DocumentClient {
  const identities = readFileSync(getKeyPath(member, "secret.agekey"), "utf8").trim();
  return new DocumentClient(new CairnClient(member.url), { signer: readAdminKey(member.node.dir), identities });
}
