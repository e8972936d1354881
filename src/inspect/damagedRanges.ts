/** Lists all heights at which a directory is damaged. A replay ends at its first fault, so this checks each row alone. */
import { setImmediate as eventLoop } from "node:timers/promises";
import type { Block } from "../../chain/block/block.ts";
import { hasInvalidSignature } from "../../chain/blockValidity.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { StateReader } from "../storage/derived/stateDatabase.ts";
import { StorageError } from "../storage/types.ts";
import { verifySignature } from "../system/signatureThreadPool.ts";
import { verifyBlockRow } from "./chainRowChecks.ts";
import { type DamagedRange, FaultFound, type OnProgress, type VerificationReport } from "./verificationReport.ts";
import { checkReceipts } from "./verifyStoredState.ts";

const RANGES_MAX = 1_000;
/** Number of blocks after which signals are handled. */
const BLOCKS_PER_TURN = 256;
/** The search ends after this many unreadable blocks in a row, if the chain's height is unreadable too. */
const UNREADABLE_RUN_MAX = 10_000;

/** @param dirs a node's archive folders and its directory */
export async function listDamagedRanges(
  dirs: readonly string[],
  chainId: string,
  onProgress: OnProgress,
): Promise<Pick<VerificationReport, "damaged" | "hasMoreDamage">> {
  const damaged: { -readonly [K in keyof DamagedRange]: DamagedRange[K] }[] = [];
  for (const dir of dirs)
    for await (const { what, file, height } of findDamagedRows(dir, chainId, onProgress)) {
      const last = damaged.findLast((each) => each.what === what && each.file === file);
      if (last?.to === height - 1) last.to = height;
      else if (damaged.length === RANGES_MAX) return { damaged, hasMoreDamage: true };
      else damaged.push({ what, file, from: height, to: height });
    }
  return { damaged };
}

async function* findDamagedRows(dir: string, chainId: string, onProgress: OnProgress) {
  using chain = attempt(() => ChainReader.open(dir, chainId, "salvage"));
  if (chain === undefined) return;
  using state = attempt(() => StateReader.open(dir, chainId));
  const readFirstHeight = (): number => attempt(() => chain.readFirstHeight()) ?? 1;
  const top = attempt(() => chain.readMeta().irreversible?.height ?? 0);
  const applied = attempt(() => state?.readAppliedBlock()?.height) ?? 0;
  let parent: Block | undefined;
  let lastRead = readFirstHeight() - 1;
  for (let height = lastRead + 1; height <= (top ?? lastRead + UNREADABLE_RUN_MAX); height++) {
    if (height % BLOCKS_PER_TURN === 0) await eventLoop(onProgress({ scannedHeight: height }));
    const block = attempt(() => readIntactBlock(chain, chainId, height));
    const isLinked = parent === undefined || block?.header.parent === parent.id;
    parent = block;
    // A running node may have pruned the block meanwhile.
    if (block === undefined && height < readFirstHeight()) continue;
    if (block === undefined && top === undefined) continue;
    // Without the chain's height, unreadable blocks count as damaged only once a later one shows that they exist.
    for (let at = lastRead + 1; top === undefined && at < height; at++)
      yield { what: "blocks", file: chain.file, height: at } as const;
    lastRead = height;
    if (block === undefined || !isLinked) yield { what: "blocks", file: chain.file, height } as const;
    if (attempt(() => hasIntactCertificate(chain, height)) !== true)
      yield { what: "certificates", file: chain.file, height } as const;
    if (state !== undefined && block !== undefined && height <= applied && !hasIntactReceipts(state, block))
      yield { what: "receipts", file: state.file, height } as const;
  }
}

function readIntactBlock(chain: ChainReader, chainId: string, height: number): Block | undefined {
  const row = chain.readBlockRow(height);
  const block = row && verifyBlockRow(row, { file: chain.file, chainId, getExpectedId: () => undefined });
  return block?.header.height === height && !hasInvalidSignature(chainId, block, verifySignature) ? block : undefined;
}

/** Not every block has a certificate of its own. */
function hasIntactCertificate(chain: ChainReader, height: number): boolean {
  const [row] = chain.readCertificateRows(height, 1);
  return row?.height !== height || row.isIntact;
}

function hasIntactReceipts(state: StateReader, block: Block): boolean {
  const isIntact = attempt(() => (checkReceipts(state, block, undefined), true)) === true;
  return isIntact || block.header.height < (attempt(() => state.readFirstReceiptHeight()) ?? 0);
}

/** Returns undefined if the read meets damage. */
function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof StorageError || error instanceof FaultFound) return undefined;
    throw error;
  }
}
