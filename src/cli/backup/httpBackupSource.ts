/** Reads what a backup needs from a node over HTTP. */
import { fromTrustedHex } from "../../../base/bytes.ts";
import { decodeBlock } from "../../../chain/block/block.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import type { HeightRange } from "../../../chain/history/heightRanges.ts";
import type { VerifiedPageEntry } from "../../../chain/history/historyPage.ts";
import { extractFrontier, type Frontier } from "../../../chain/history/merkle.ts";
import { pageRoute } from "../../api/blocks.ts";
import { headProofRoute } from "../../api/proofs.ts";
import { evidenceSchema } from "../../backup/backupFolder.ts";
import type { BackupSource } from "../../backup/backupSource.ts";
import { findCertifiedHeader } from "../../inspect/replay/chainVerifier.ts";
import { callRoute } from "../../client/callRoute.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import type { OnStale } from "../../client/request/staleResponses.ts";
import { parseGenesis } from "../../directory/genesisFile.ts";
import { createHttpSource, type ChainSource } from "../../inspect/source/chainSource.ts";
import { SnapshotError } from "../../snapshot/snapshotFile.ts";
import { createCliClient } from "../client.ts";
import { CliError, EXIT, toCliError } from "../error.ts";
import { openHttpDocumentSource } from "./documents.ts";
import { openSnapshotRecords } from "./snapshot.ts";

export async function openHttpBackupSource(
  url: string,
  token: string | undefined,
  onStale: OnStale,
): Promise<BackupSource> {
  const client = createCliClient({ url, token }, undefined, onStale);
  const node = createHttpSource(client);
  const genesis = parseGenesis(await node.getGenesisJson());
  if (!genesis.ok) throw new CliError(EXIT.no, `the node's genesis is wrong: ${genesis.error.message}`);
  const evidence = evidenceSchema.safeParse(await node.listEvidence());
  if (!evidence.success) throw new CliError(EXIT.no, "the node's evidence against producers has a wrong form");
  const { irreversible, snapshot, backfill, documents } = await client.status({ current: true });
  return {
    name: url,
    genesis: genesis.value,
    firstState: undefined,
    irreversibleHeight: irreversible.height,
    snapshotHeight: snapshot?.height ?? 0,
    isBackfilling: backfill?.stalled === false,
    evidence: evidence.data,
    ...(documents && { documents: openHttpDocumentSource(client, url, token, documents.organisations) }),
    listMissingRanges: () => node.listMissingRanges(),
    async *readBlocks(range) {
      try {
        yield* fetchHistoryPages(client, node, range);
      } catch (error) {
        if (!(error instanceof ClientError && error.details.nodeCode === "BLOCKS_GONE")) throw error;
      }
    },
    getFrontier: (height) => fetchFrontier(client, height),
    async *readSnapshot() {
      try {
        yield* await openSnapshotRecords(url, token === undefined ? {} : { token });
      } catch (error) {
        const expected = toCliError(error);
        throw expected ? new SnapshotError(expected.message) : error;
      }
    },
    findPackedCode: (hash) => node.findPackedCode(hash),
    close: () => node.close(),
  };
}

async function* fetchHistoryPages(
  client: CairnClient,
  node: ChainSource,
  { from, to }: HeightRange,
): AsyncGenerator<VerifiedPageEntry, void, undefined> {
  for (let next = from; next <= to;) {
    const page = await callRoute(client, pageRoute, { query: { from: next, to } }).catch((error: unknown) => {
      if (!(error instanceof ClientError && error.details.httpStatus === 404)) throw error;
    });
    if (page === undefined) return yield* fetchJsonBlocks(node, { from: next, to });
    if (page.entries.length === 0) return;
    for (const entry of page.entries.slice(0, to - next + 1)) {
      const block = decodeBlock(Buffer.from(entry.block, "base64url"));
      if (!block.ok) throw new CliError(EXIT.no, `the node's block ${next} is wrong; back up another node`);
      const [receipts, certificate] = [entry.receipts, entry.certificate].map((text) =>
        text === undefined ? undefined : Buffer.from(text, "base64url"),
      );
      yield { block: block.value, receipts, certificate };
      next++;
    }
  }
}

/**
 * Fetches blocks without receipts from nodes up to release 0.4.0, which lack the route for batches of blocks, and whose
 * receipts cannot be verified by hash.
 */
async function* fetchJsonBlocks(
  node: ChainSource,
  { from, to }: HeightRange,
): AsyncGenerator<VerifiedPageEntry, void, undefined> {
  for await (const { read, isIrreversible } of node.exportBlocks(from, to)) {
    // Stop at an uncommitted block: behind a load balancer, a lagging node may have answered.
    if (!isIrreversible) return;
    yield read();
  }
}

async function fetchFrontier(client: CairnClient, height: number): Promise<Frontier | undefined> {
  const proof = await callRoute(client, headProofRoute, { query: { from: height } }).catch((error: unknown) => {
    const code = error instanceof ClientError ? error.details.nodeCode : undefined;
    if (code !== "NO_PROOF" && code !== "BLOCKS_GONE") throw error;
  });
  if (proof === undefined) return undefined;
  const encoded = findCertifiedHeader(Buffer.from(proof.certificate, "base64url"));
  const header = encoded && headerMessage.decode(encoded);
  if (header?.ok !== true || header.value.height <= height) return undefined;
  return extractFrontier(height, header.value.height, proof.historyPath.map(fromTrustedHex));
}
