/** Reads what a backup needs from a node over HTTP. */
import { evidenceSchema } from "../../backup/backupFolder.ts";
import type { BackupSource } from "../../backup/backupSource.ts";
import type { OnStale } from "../../client/request/staleResponses.ts";
import { createHttpSource, loadGenesis } from "../../inspect/source/chainSource.ts";
import { SnapshotError } from "../../snapshot/snapshotFile.ts";
import { createCliClient } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { toFailure } from "../error.ts";
import { openHttpDocumentSource } from "./documents.ts";
import { openSnapshotRecords } from "./snapshot.ts";
import { fetchBlocks, fetchFrontier } from "../../inspect/source/historyPages.ts";

export async function openHttpBackupSource(
  url: string,
  token: string | undefined,
  onStale: OnStale,
): Promise<BackupSource> {
  const client = createCliClient({ url, token }, undefined, onStale);
  const node = createHttpSource(client);
  const genesis = await loadGenesis(node);
  const evidence = evidenceSchema.safeParse(await node.listEvidence());
  if (!evidence.success) throw new Failure("refused", "the node's evidence against producers has a wrong form");
  const { irreversible, snapshot, backfill, documents } = await client.status({ current: true });
  return {
    ...node,
    name: url,
    genesis,
    firstState: undefined,
    irreversibleHeight: irreversible.height,
    snapshotHeight: snapshot?.height ?? 0,
    isBackfilling: backfill?.stalled === false,
    evidence: evidence.data,
    ...(documents && { documents: openHttpDocumentSource(client, url, token, documents.organisations) }),
    readBlocks: (range) => fetchBlocks(client, range),
    getFrontier: (height) => fetchFrontier(client, height),
    async *readSnapshot() {
      try {
        yield* await openSnapshotRecords(url, { token });
      } catch (error) {
        const expected = toFailure(error);
        throw expected ? new SnapshotError(expected.message) : error;
      }
    },
  };
}
