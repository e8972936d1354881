/**
 * Replaces stored blocks whose producer signature is wrong (docs/design/protocol.md, section 3, "Valid blocks").
 * Releases up to 0.3.0 store ranges without checking it, and a restored backup may come from such a node. So the blocks
 * that the disk held at the start are checked once, a few at a time, and valid copies are fetched as ranges. The disk
 * records the progress.
 */
import { estimateBlockBytes } from "../../../chain/block/block.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import { toStoredBlock } from "../../../chain/storedRecords.ts";
import { hasInvalidSignature } from "../../../chain/blockValidity.ts";
import type { RawBlock } from "../bestChain.ts";
import type { RangeAnchor } from "../../certificate.ts";
import { RangePull, type RangePullHost } from "../bulk/rangePull.ts";
import { UNAVAILABLE_BACKOFF_MS } from "../constants.ts";
import { getHighestStoredHeight, type SyncContext } from "../context.ts";

/** Blocks that are checked in one step, which takes about 2 ms, and time between two such steps, ms. */
const CHECK_BATCH_BLOCKS = 32;
const CHECK_INTERVAL_MS = 10;
/** Number of verified blocks after which the progress is written to disk. A restart rechecks at most this many. */
export const PROGRESS_INTERVAL_BLOCKS = 1_024;
/** Maximum number of ranges of wrongly signed blocks that wait for repair. At the bound, the check pauses. */
export const BAD_RANGES_MAX = 1_024;

/**
 * A range of consecutive blocks with wrong signatures. Replacement copies are verified against `anchor`, its last
 * block, which is irreversible.
 */
interface BadBlockRange {
  from: number;
  anchor: RangeAnchor;
}

export class SignatureRepair {
  readonly #core: SyncContext;
  /** Fetches valid copies for the first range of wrongly signed blocks. */
  readonly pull: RangePull;
  readonly #runs: BadBlockRange[] = [];
  /** Highest height to check. Later blocks were verified on arrival. */
  readonly #checkUpToHeight: number;
  /** Height up to which signatures have been checked. The field `#recorded` is the progress that is saved on disk. */
  #checked: number;
  #recorded: number;
  #checksAt = 0;
  #pullsAt = 0;

  constructor(core: SyncContext, host: Omit<RangePullHost, "getNewestCertifiedBlock">) {
    this.#core = core;
    this.pull = new RangePull({ ...host, getNewestCertifiedBlock: () => this.#runs[0]?.anchor });
    this.#checkUpToHeight = getHighestStoredHeight(core.options);
    this.#checked = this.#recorded = core.options.signedUpTo ?? Number.POSITIVE_INFINITY;
  }

  /** Number of known ranges of wrongly signed blocks that are not replaced yet. */
  get runs(): number {
    return this.#runs.length;
  }

  get deadline(): number {
    const checksAt = this.#mayCheck ? this.#checksAt : Number.POSITIVE_INFINITY;
    if (this.#runs.length === 0) return checksAt;
    return Math.min(checksAt, this.pull.isPulling ? this.pull.deadline : this.#pullsAt);
  }

  step(): void {
    const { now, ledger, effects } = this.#core;
    if (this.#mayCheck && now() >= this.#checksAt) this.#checkNextBatch();
    const [run] = this.#runs;
    if (run !== undefined) return this.#replaceRange(run);
    const good = this.#checked < this.#checkUpToHeight ? this.#checked : ledger.oldest.height;
    if (good < this.#recorded + PROGRESS_INTERVAL_BLOCKS) return;
    this.#recorded = good;
    effects.persistVerifiedHeight(good);
  }

  /** Height of the last block that can be checked now. Reversible blocks are checked once they become irreversible. */
  get #last(): number {
    return Math.min(this.#checkUpToHeight, this.#core.ledger.oldest.height);
  }

  get #mayCheck(): boolean {
    return this.#checked < this.#last && this.#runs.length + CHECK_BATCH_BLOCKS <= BAD_RANGES_MAX;
  }

  #checkNextBatch(): void {
    const { options, syncLimits, now, effects } = this.#core;
    const last = Math.min(this.#last, this.#checked + CHECK_BATCH_BLOCKS);
    const found: BadBlockRange[] = [];
    for (let bytes = 0; this.#checked < last && bytes < syncLimits.rangeBytes;) {
      // Skip a missing block: it was pruned, or is damaged and already reported.
      const block = options.blockLog.getBlockAt(++this.#checked);
      if (block === undefined) continue;
      bytes += estimateBlockBytes(block);
      const anchor = hasInvalidSignature(options.genesis.chainId, block, options.verify)
        ? toRangeAnchor(block)
        : undefined;
      if (anchor === undefined) continue;
      const before = found.at(-1);
      if (before?.anchor.height === anchor.height - 1) before.anchor = anchor;
      else found.push({ from: anchor.height, anchor });
    }
    for (const { from, anchor } of found) {
      const fields = { from, to: anchor.height };
      effects.log("warn", "storage", "stored blocks have wrong signatures: asks peers for good copies", fields);
    }
    this.#runs.push(...found);
    this.#checksAt = now() + CHECK_INTERVAL_MS;
  }

  #replaceRange(run: BadBlockRange): void {
    const { options, now, effects } = this.#core;
    const { pull } = this;
    const to = run.anchor.height;
    const isKept = (height: number): boolean => options.blockLog.getIdAt(height) !== undefined;
    if (!pull.isPulling) {
      if (now() < this.#pullsAt) return;
      while (run.from <= to && !isKept(run.from)) run.from++;
      if (run.from > to) return void this.#runs.shift();
      pull.begin(run.from - 1);
    }
    for (let blocks = pull.pollBlocks(); blocks !== undefined; blocks = pull.pollBlocks()) {
      for (const block of blocks) if (isKept(block.header.height)) effects.replaceBlock(toStoredBlock(block));
      const { from } = run;
      run.from += blocks.length;
      effects.log("info", "storage", "has replaced blocks with wrong signatures", { from, to: run.from - 1 });
    }
    pull.scheduleRequests();
    if (!pull.isDone && !pull.isStarved && !pull.isStuck) return;
    pull.abort();
    this.#runs.shift();
    if (run.from > to) return;
    // No connected peer has a valid copy, so this range moves to the back of the queue.
    this.#runs.push(run);
    this.#pullsAt = now() + UNAVAILABLE_BACKOFF_MS;
  }
}

function toRangeAnchor({ id, height, headerBytes }: RawBlock): RangeAnchor | undefined {
  const header = headerMessage.decode(headerBytes);
  return header.ok ? { height, id, historyRoot: header.value.historyRoot } : undefined;
}
