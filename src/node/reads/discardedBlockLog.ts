/**
 * Records lost blocks, which were replaced by another block at their height. chain.db deletes them, so the newest are
 * described in `lost-blocks.json`. The file is only for inspection: no decision of a node depends on it.
 */
import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { toBase64Url } from "../../../base/base64url.ts";
import { toHex } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { GIVEN_UP } from "../../../chain/ledger.ts";
import { type LostBlock, lostBlockSchema } from "../../api/chain.ts";
import { type AnswerOf, base64url, hex, time } from "../../api/schemas.ts";
import { getSystemErrorCode, describeReadError, describeWriteError } from "../../system/systemError.ts";
import { readJsonValue } from "../../system/textFile.ts";

export const LOST_BLOCKS_FILE = "lost-blocks.json";

/** Limits of `lost-blocks.json`. The oldest blocks are dropped first. */
const BLOCKS_MAX = 100;
export const LOST_FILE_MAX_BYTES = 4 * 1024 * 1024;
/** Bytes reserved in the file for everything except the blocks. */
const FILE_OVERHEAD_BYTES = 1024;
/** Limits per block: the number of transaction ids recorded, and the total bytes of the transactions stored in full. */
const TRANSACTIONS_MAX = 1_000;
const CONTENT_MAX_BYTES = 128 * 1024;
const DETAIL_MAX_LENGTH = 500;

const keptSchema = z.object({
  block: lostBlockSchema,
  transactions: z.array(z.object({ id: hex, expiresAt: time, bytes: base64url.optional() })),
});
const fileSchema = z.object({ chainId: hex, blocks: z.array(keptSchema) });

/** An orphaned block with its first transactions. A transaction has no `bytes` if they exceeded CONTENT_MAX_BYTES. */
export type KeptLostBlock = AnswerOf<typeof keptSchema>;

/** Reads the lost blocks of a directory, newest first. The error says what is wrong with the file. */
export function readDiscardedBlocks(dir: string, chainId: string): Result<readonly KeptLostBlock[], string> {
  const file = join(dir, LOST_BLOCKS_FILE);
  try {
    const read = fileSchema.parse(readJsonValue(file, LOST_FILE_MAX_BYTES));
    return read.chainId === chainId ? ok(read.blocks as KeptLostBlock[]) : err(`${file} belongs to another chain`);
  } catch (error) {
    if (getSystemErrorCode(error) === "ENOENT") return ok([]);
    const isDamaged = error instanceof SyntaxError || error instanceof z.ZodError;
    return err(isDamaged ? `${file} is damaged` : describeReadError(file, error));
  }
}

export class DiscardedBlockLog {
  readonly #file: string;
  readonly #chainId: string;
  readonly #warn: (message: string) => void;
  #kept: readonly KeptLostBlock[] = [];
  /** Height of the last irreversible block that was processed. */
  #height: number;
  #written: Promise<void> = Promise.resolve();
  #isWriteDue = false;

  /** @param height the irreversible height at the start */
  constructor(dir: string, chainId: string, height: number, warn: (message: string) => void) {
    this.#file = join(dir, LOST_BLOCKS_FILE);
    this.#chainId = chainId;
    this.#height = height;
    this.#warn = warn;
    const read = readDiscardedBlocks(dir, chainId);
    if (read.ok) this.#kept = read.value;
    else warn(`${read.error}; the list of lost blocks starts empty`);
  }

  /** All recorded lost blocks, newest first. */
  get all(): readonly KeptLostBlock[] {
    return this.#kept;
  }

  /** Resolves when all lost blocks recorded so far are written to the file. Never rejects. */
  get written(): Promise<void> {
    return this.#written;
  }

  /** Records the blocks that competed with newly irreversible blocks, before the ledger drops them. */
  onIrreversible(newest: BlockNode): void {
    const branches: (readonly [first: BlockNode, winner: BlockNode])[] = [];
    for (let node = newest; node.height > this.#height && node.parent !== undefined; node = node.parent) {
      if (node.parent.children.size === 1) continue;
      for (const sibling of node.parent.children) if (sibling !== node) branches.push([sibling, node]);
    }
    this.#height = newest.height;
    if (branches.length === 0) return;
    const before = this.#kept;
    this.#kept = truncateToFileLimits(
      (function* () {
        for (const [first, winner] of branches) yield* listDiscardedBranch(first, winner);
        yield* before;
      })(),
    );
    if (this.#isWriteDue) return;
    this.#isWriteDue = true;
    this.#written = this.#written.then(() => this.#write());
  }

  /** Replaces the file in the background, so that a slow disk delays no vote. */
  async #write(): Promise<void> {
    this.#isWriteDue = false;
    const unfinished = `${this.#file}.new`;
    try {
      await writeFile(unfinished, JSON.stringify({ chainId: this.#chainId, blocks: this.#kept }), { flush: true });
      await rename(unfinished, this.#file);
    } catch (error) {
      await rm(unfinished, { force: true }).catch(() => undefined);
      this.#warn(`${describeWriteError(this.#file, error)}; the newest lost blocks are forgotten at a restart`);
    }
  }
}

/** Returns the first blocks that fit into the file. Skips duplicates, which a node can record again after a crash. */
function truncateToFileLimits(candidates: Iterable<KeptLostBlock>): KeptLostBlock[] {
  const kept = new Map<string, KeptLostBlock>();
  let bytes = FILE_OVERHEAD_BYTES;
  for (const each of candidates) {
    if (kept.has(each.block.id)) continue;
    bytes += Buffer.byteLength(JSON.stringify(each)) + 1;
    if (kept.size === BLOCKS_MAX || bytes > LOST_FILE_MAX_BYTES) break;
    kept.set(each.block.id, each);
  }
  return [...kept.values()];
}

/** Describes an orphaned block and its descendants, highest first. All get the loss reason of the first block. */
function* listDiscardedBranch(first: BlockNode, winner: BlockNode): Generator<KeptLostBlock, void, undefined> {
  const found = [first];
  for (let i = 0; i < found.length && found.length < BLOCKS_MAX; i++) found.push(...(found[i] as BlockNode).children);
  const why = {
    reason: getDiscardReason(first, winner),
    ...(first.invalid && { detail: `${first.invalid.code}: ${first.invalid.detail}`.slice(0, DETAIL_MAX_LENGTH) }),
    winner: { height: winner.height, id: winner.id, view: winner.view, producer: winner.block.header.producer },
  };
  for (const { height, id, view, block } of found.slice(0, BLOCKS_MAX).reverse()) {
    const { parent, producer, time: made } = block.header;
    yield {
      block: { height, id, parent, view, producer, time: made, transactions: block.transactions.count, ...why },
      transactions: listFirstTransactions(block),
    };
  }
}

function getDiscardReason({ invalid, view }: BlockNode, winner: BlockNode): NonNullable<LostBlock["reason"]> {
  if (invalid?.code === "OPERATOR_REJECTED") return "rejected";
  if (invalid !== undefined) return invalid.code === GIVEN_UP ? "refused" : "invalid";
  return winner.view > view ? "laterView" : winner.view < view ? "earlierView" : "sameView";
}

function listFirstTransactions({ transactions, transactionIds }: Block): KeptLostBlock["transactions"] {
  let room = CONTENT_MAX_BYTES;
  return Array.from({ length: Math.min(transactions.count, TRANSACTIONS_MAX) }, (_, index) => {
    const bytes = getElement(transactions, index);
    const decoded = decodeTransaction(bytes);
    const fits = bytes.length <= room;
    if (fits) room -= bytes.length;
    return {
      id: toHex(transactionIds.subarray(HASH_BYTES * index, HASH_BYTES * (index + 1))),
      expiresAt: decoded.ok ? decoded.value.expiresAt : 0,
      ...(fits && { bytes: toBase64Url(bytes) }),
    };
  });
}
