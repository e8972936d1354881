/**
 * Initializes new tables. A node that joined from a snapshot lacks the receipts of its oldest blocks, and a pruned node
 * lacks those blocks altogether. The tables then start at a later height, and the older `kv` keys are copied from the
 * node's state.
 */
import { randomUUID } from "node:crypto";
import { toBase64Url } from "../../base/base64url.ts";
import type { GenesisAnswer } from "../client/responseGuards.ts";
import { type CairnClient, ClientError, type NodeStatus } from "../client/index.ts";
import type { BytesJson } from "../client/submit/transactionEncoding.ts";
import { toWriteHeight } from "../kv/kvVersion.ts";
import { RowBatch, buildKeyRow, type KeyRow, type Position, type TargetDatabase } from "./tables.ts";

/** Number of keys or blocks in a request. */
const PAGE_SIZE = 1_000;

/** Finds the block after which the node has all blocks and receipts; undefined if it has them from the genesis on. */
export async function findStartPosition(
  client: CairnClient,
  status: NodeStatus,
  signal: AbortSignal,
  giveUpMs: number,
): Promise<Position | undefined> {
  const from = await findOldestHeight(client, status, signal);
  let start: Position | undefined;
  for await (const block of client.stream({ from, chainId: status.chainId, signal, giveUpMs })) {
    const { height, id, header, transactionCount, receipts } = block;
    if (height === from && from > 0) start = { height: from - 1, id: header.parent };
    const hasReceipts = receipts?.length === transactionCount;
    if (transactionCount > 0 && !hasReceipts) start = { height, id };
    // Stop at the first non-archived block with receipts: a node that executed it has also executed all later blocks.
    const isArchived = status.archived?.some(({ to }) => height <= to) === true;
    if ((transactionCount > 0 && hasReceipts && !isArchived) || height >= status.irreversible.height) break;
  }
  return start;
}

/** Returns the lowest height from which the client's nodes have every block; 0 if none is missing. */
async function findOldestHeight(
  client: CairnClient,
  { firstHeight, archived = [] }: NodeStatus,
  signal: AbortSignal,
): Promise<number> {
  if (firstHeight === 0) return 0;
  try {
    // Probe the heights at which missing blocks can begin: block 1, and the block after each archived range.
    for (const from of [1, ...archived.map(({ to }) => to + 1)])
      await client.blocks(from, 1, { signal, transactions: false });
    return 0;
  } catch (error) {
    if (!(error instanceof ClientError) || error.details.nodeCode !== "BLOCKS_GONE") throw error;
    return firstHeight;
  }
}

/** Returns the rows for the initial keys in a key-value chain's genesis, which no transaction contains. */
export function listGenesisKeys({ application }: GenesisAnswer): KeyRow[] {
  const { initialState } = application as { readonly initialState?: Readonly<Record<string, string>> | null };
  return Object.entries(initialState ?? {}).map(([key, value]) => buildKeyRow(key, value, 0));
}

/**
 * Copies the `kv` keys that no copied block will write: keys last written at or before `start`, or in `genesis.state`,
 * as their versions show. Then sets the tables' position to `start`.
 * @returns the height up to which blocks must be copied before the tables match the chain's state
 */
export async function copyPreexistingKeys(
  client: CairnClient,
  into: TargetDatabase,
  { continues, application }: GenesisAnswer,
  start: Position | undefined,
  signal: AbortSignal,
): Promise<number> {
  const hasEarlierKeys = continues !== undefined || "stateFile" in application || start !== undefined;
  if (!hasEarlierKeys && into.position.id === into.chainId) return 0;
  // A random id in the position acts as a fencing token: if a second run takes over, this run's next write fails.
  const claim = { height: -1, id: randomUUID() };
  await into.write(new RowBatch(into.position, true, claim));
  // Delete any keys that an interrupted run copied for a different start height.
  await into.clearKeys(claim);
  const { applicationHeight = 0 } = (continues ?? {}) as { readonly applicationHeight?: number };
  const newest = hasEarlierKeys
    ? await copyKeys(client, into, claim, applicationHeight, start?.height ?? 0, signal)
    : 0;
  await into.write(new RowBatch(claim, true, start ?? getPreGenesisPosition(into)));
  return newest;
}

/** Returns the position before the genesis, at which block 0 is written next. */
export function getPreGenesisPosition({ chainId }: TargetDatabase): Position {
  return { height: -1, id: chainId };
}

async function copyKeys(
  client: CairnClient,
  into: TargetDatabase,
  claim: Position,
  applicationHeight: number,
  startHeight: number,
  signal: AbortSignal,
): Promise<number> {
  let newest = 0;
  for (let after: BytesJson | undefined; ;) {
    const page = await client.kvRange("", { limit: PAGE_SIZE, signal, ...(after !== undefined && { after }) });
    if (page.height < startHeight)
      throw new ClientError(
        "TIMEOUT",
        `the node has the state of block ${page.height}, and not yet that of ${startHeight}`,
      );
    newest = Math.max(newest, page.height);
    const batch = new RowBatch(claim, true);
    for (const { key, value, version } of page.entries)
      if (toWriteHeight(version) <= applicationHeight + startHeight)
        batch.putKey(buildKeyRow(key, { base64url: toBase64Url(value) }, version));
    await into.write(batch);
    after = page.entries.at(-1)?.key;
    if (!page.more || after === undefined) return newest;
  }
}
