/** Decides which blocks an export has, and reads exactly those, or throws a Failure. */
import type { Block } from "../../../chain/block/block.ts";
import { describeGap } from "../../../chain/history/heightRanges.ts";
import type { ExportFormat, ExportedBlock } from "../exportChain.ts";
import type { ChainSource } from "./chainSource.ts";
import { explainMissingReceipts } from "./missingHistoryMessages.ts";
import { Failure } from "../../system/failure.ts";

export interface ExportRequest {
  readonly from: number;
  readonly to: number | "head" | "irreversible";
  readonly limit: number;
  readonly isProtobuf: boolean;
}

interface ExportRange {
  readonly from: number;
  /** Height of the last block; below `from` if the range is empty. */
  readonly to: number;
  /** Height up to which the blocks must be irreversible. */
  readonly committed: number;
  /** Whether the limit has ended the range early. */
  readonly isCut: boolean;
}

export async function resolveExportRange(source: ChainSource, request: ExportRequest): Promise<ExportRange> {
  const { from, to: end, limit, isProtobuf } = request;
  const named = typeof end === "number" ? end : undefined;
  // With a fixed `--to`, avoid reading the head, so that the export works even if the newest blocks are damaged.
  if (named !== undefined && from >= (await source.getFirstHeight()) && (await isIrreversible(source, named)))
    return { from, to: Math.min(named, from + limit - 1), committed: named, isCut: from + limit <= named };
  const { head, irreversible, firstReceiptHeight = 0 } = await source.getSummary();
  // An incremental export may start right after the head. Any greater height is a mistake.
  if (from > head.height + 1) {
    const message = `--from ${from}: the head is at height ${head.height}; the next block will be --from ${head.height + 1}`;
    throw new Failure("invalid", message);
  }
  if (named !== undefined && named > irreversible.height) {
    const why = named > head.height ? `the head is at height ${head.height}` : "that block is not irreversible yet";
    throw new Failure("refused", `--to ${named}: ${why}; --to irreversible ends with block ${irreversible.height}`);
  }
  const last = named ?? (end === "head" ? head : irreversible).height;
  const to = Math.min(last, from + limit - 1);
  const gap = (await source.listMissingRanges()).find((each) => from <= each.to && each.from <= Math.max(1, to));
  const later = gap && (await source.describePendingBackfill());
  if (later) throw new Failure("refused", `blocks ${gap.from} to ${gap.to} are ${later}`);
  if (gap !== undefined && gap.from > 1) {
    const parts = `--to ${gap.from - 1}, and --from ${gap.to + 1}`;
    throw new Failure("refused", `${describeGap(from, gap)}. Ask another node, or export in parts: ${parts}`);
  }
  if (gap !== undefined) {
    const first = gap.to + 1;
    const why = `this node has only the blocks from ${first} on: it has pruned the others, or began with a snapshot`;
    const whole = isProtobuf ? first : Math.max(first, firstReceiptHeight);
    throw new Failure("refused", `${why}. Ask another node, or export what it has in full with --from ${whole}`);
  }
  return { from, to, committed: irreversible.height, isCut: to < last };
}

async function isIrreversible(source: ChainSource, height: number): Promise<boolean> {
  for await (const each of source.exportBlocks(height, height)) return each.isIrreversible;
  return false;
}

/** Yields the blocks of a range. Throws a Failure if a block is missing or does not extend the previous one. */
export async function* readContiguousBlocks(
  source: ChainSource,
  { from, to, committed }: ExportRange,
  format: ExportFormat,
  onBlock: (block: Block) => void,
): AsyncGenerator<ExportedBlock, void, undefined> {
  if (to < from) return;
  let next = from;
  let parent: string | undefined;
  for await (const each of source.exportBlocks(from, to)) {
    const read = each.read();
    const { id, header } = read.block;
    if (header.height !== next || (next <= committed && !each.isIrreversible)) break;
    if (parent !== undefined && header.parent !== parent)
      throw createIncompleteError(`block ${next} does not follow block ${next - 1}; try again`);
    if (format === "jsonl" && next <= committed && each.lacksReceipts()) {
      const otherwise = "Or export later blocks with --from, or all blocks without receipts with --format protobuf";
      throw createIncompleteError(`${await explainMissingReceipts(source, next)}\n${otherwise}`);
    }
    onBlock(read.block);
    yield { ...each, read: () => read };
    if (++next > to) return;
    parent = id;
  }
  const remedy = "cairn inspect WHERE verify looks for damage; another node may have the block";
  throw createIncompleteError(`block ${next} is missing; ${remedy}`);
}

const createIncompleteError = (why: string): Failure => new Failure("refused", `the export is incomplete: ${why}`);
