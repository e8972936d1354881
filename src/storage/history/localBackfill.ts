/**
 * Backfills old blocks from the archive and from `.pages` files in a node's directory, and verifies them like blocks
 * from peers.
 */
import { setImmediate as eventLoop } from "node:timers/promises";
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { toBlockSignatureClaim } from "../../../chain/block/block.ts";
import { type VerifiedHistoryPage, verifyHistoryPageInSteps } from "../../../chain/history/historyPage.ts";
import { verifySignatures } from "../../system/signatureThreadPool.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import type { Archive, LocalHistorySource } from "../archive.ts";
import { LocalHistorySources } from "./localHistorySources.ts";
import type { MissingBlock, BackfillWriter } from "./backfillWriter.ts";

/** Maximum time to work before yielding to the event loop, ms. */
const YIELD_INTERVAL_MS = 3;

export interface LocalBackfillOptions {
  readonly dir: string;
  readonly chainId: string;
  readonly archive: Archive;
  /**
   * Whether to store blocks with an invalid producer signature. False in a running node, which replaces only the bad
   * copies that it finds at startup.
   */
  readonly takesSpoiled: boolean;
  /** Called once for each page (batch of old blocks) that is damaged or fails verification. */
  readonly onFault: (message: string) => void;
}

interface CheckedPage {
  readonly page: VerifiedHistoryPage;
  readonly spoiledFrom: number | undefined;
}

export class LocalBackfill {
  readonly #writer: BackfillWriter;
  readonly #options: LocalBackfillOptions;
  readonly pages: LocalHistorySources;
  /**
   * The height at which each source last failed to supply receipts or blocks. The source is not read again for that
   * height.
   */
  readonly #failedAt = {
    receipts: new WeakMap<LocalHistorySource, number>(),
    blocks: new WeakMap<LocalHistorySource, number>(),
  };

  constructor(writer: BackfillWriter, options: LocalBackfillOptions) {
    this.#writer = writer;
    this.#options = options;
    this.pages = new LocalHistorySources(options.dir, options.archive, (error) =>
      options.onFault(getErrorMessage(error)),
    );
  }

  /**
   * Copies the next page (batch of old blocks) from a local source. If no source has the next receipts, copies the
   * blocks without them. Rejects with a StorageError of the node's databases.
   * @returns false if no source has the next wanted data
   */
  async copyPage(wants: (block: MissingBlock) => boolean): Promise<boolean> {
    const writer = this.#writer;
    for (const need of ["receipts", "blocks"] as const) {
      const missing = writer.findMissingBlockBelow(need === "receipts" ? writer.firstWithReceipts : writer.firstBlock);
      if (missing === undefined || !wants(missing)) continue;
      const { height } = missing;
      for (const source of this.pages.sources) {
        if (height < source.from || height > source.to || this.#failedAt[need].get(source) === height) continue;
        const checked = await this.#readVerifiedPage(source, missing).catch((error: unknown) => {
          this.#failedAt.blocks.set(source, height);
          this.#options.onFault(getErrorMessage(error));
        });
        if (checked !== undefined && (need === "blocks" || checked.page.entries.at(-1)?.receipts !== undefined)) {
          await writer.add(checked.page, checked.spoiledFrom);
          return true;
        }
        this.#failedAt[need].set(source, height);
      }
    }
    return false;
  }

  /**
   * Deletes the local files and archive folders whose blocks and receipts have all been copied. Sets an archive folder
   * aside as soon as the chain contradicts its last block, so that no reader calls its blocks irreversible.
   * @param height height of the newest irreversible block
   */
  async removeCopiedSources(height: number): Promise<void> {
    const { firstBlock, firstWithReceipts } = this.#writer;
    const reached = this.pages.sources.filter(({ to }) => to >= firstBlock && to <= height);
    if (reached.some(({ from }) => from >= firstWithReceipts)) await this.#writer.makeDurable();
    for (const source of reached) {
      const id = this.#writer.findBlockId(source.to);
      if (id === undefined) continue;
      const kept = await source.preserveIfForked?.(id);
      if (kept !== undefined)
        this.#options.onFault(
          `${kept} has irreversible blocks of another fork; keep it, and compare it with other nodes`,
        );
      else if (source.from >= firstWithReceipts) await source.remove();
    }
  }

  /** Reads and verifies a page that ends at the given block. Rejects if it is damaged or does not match the chain. */
  async #readVerifiedPage(source: LocalHistorySource, { height, id }: MissingBlock): Promise<CheckedPage | undefined> {
    const read = await source.readPage(height);
    if (read === undefined) return undefined;
    const steps = verifyHistoryPageInSteps({
      ...read,
      entries: read.entries.slice(0, height + 1 - read.frontier.size),
    });
    let step = steps.next();
    for (let turnAt = 0; step.done !== true; step = steps.next()) {
      if (performance.now() < turnAt) continue;
      await eventLoop();
      turnAt = performance.now() + YIELD_INTERVAL_MS;
    }
    if (!step.value.ok) throw new Error(`${source.path} is damaged: ${step.value.error}`);
    const { frontier, entries } = step.value.value;
    if (entries.at(-1)?.block.id !== id)
      throw new Error(`${source.path} is of another chain: block ${height} is not ${id}`);
    const { chainId, takesSpoiled } = this.#options;
    const { firstBlock } = this.#writer;
    const news = entries.filter(({ block }) => block.header.height < firstBlock);
    const spoiled = (await verifySignatures(news.map(({ block }) => toBlockSignatureClaim(chainId, block)))).indexOf(
      false,
    );
    const spoiledFrom = spoiled === -1 ? undefined : frontier.size + spoiled;
    if (spoiledFrom !== undefined) {
      const what = `${source.path} has block ${spoiledFrom} with a wrong signature`;
      if (!takesSpoiled)
        throw new Error(`${what}; if no peer has a good copy, run cairn backup fill on the stopped node`);
      this.#options.onFault(`${what}; the node asks its peers for a good copy`);
    }
    const completed = entries.map((entry) =>
      entry.block.transactions.count === 0 ? { ...entry, receipts: EMPTY_BYTES } : entry,
    );
    return { page: { frontier, entries: completed }, spoiledFrom };
  }
}
