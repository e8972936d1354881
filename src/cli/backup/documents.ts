/** Reads a node's private documents over HTTP for a backup, and tells how a restored node becomes a holder. */
import { documentBackupRoute } from "../../api/documents/routes.ts";
import type { DocumentSource } from "../../backup/documentSource.ts";
import { callRoute } from "../../client/callRoute.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import { formatRegisterNodesHint } from "../../node/documents/storageSetupHints.ts";
import { fetchByteStream } from "./snapshot.ts";

export function openHttpDocumentSource(
  client: CairnClient,
  url: string,
  token: string | undefined,
  organisations: readonly string[],
): DocumentSource {
  return {
    organisations,
    list: (after) =>
      callRoute(client, documentBackupRoute, { query: { after } }).catch((error: unknown) => {
        const status = error instanceof ClientError ? error.details.httpStatus : undefined;
        if (status !== 401 && status !== 403) throw error;
        throw new Error("they need a token that may operate; give it as --token, or back up the node's directory");
      }),
    async *read({ id, root }) {
      yield* await fetchByteStream(url, `/v1/documents/backup/${id}/${root}`, token === undefined ? {} : { token });
    },
  };
}

/** Formats the steps that an operator must take before a restored node serves its private documents. */
export function describeDocumentNodeSetup(
  organisations: readonly string[],
  key: string,
  isPrivate: boolean,
  hasPeers: boolean,
): string {
  const steps = [
    ...(isPrivate ? [`admit it on a producer: cairn followers admit PRODUCER_DIR ${key} --name restored`] : []),
    ...(hasPeers ? [] : ["put a producer's address into p2p.peers of its config.toml"]),
    ...organisations.map((name) => formatRegisterNodesHint(name, [key])),
  ];
  const note = "That call replaces the organisation's list, so add the keys of its other holders.";
  return ["Before it serves its documents:", ...steps.map((step) => `  - ${step}`), note].join("\n");
}
