/**
 * Remembers the first block that a producer has committed after each start. If it has started from an older disk, that
 * block contradicts those that it forgot, also after pruning has deleted it [S17].
 */
import { join } from "node:path";
import { z } from "zod";
import type { BlockNode } from "../../chain/blockNode.ts";
import type { Place } from "../../consensus/peers/twoHistories.ts";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";
import { getErrorMessage, getSystemErrorCode } from "../system/systemError.ts";
import { readJsonValue } from "../system/textFile.ts";

const RESTART_BLOCKS_FILE = "restart-blocks.json";
/** Maximum number of remembered starts. The oldest is forgotten first. */
const BLOCKS_MAX = 1_000;

const count = z.int().min(0);
const fileSchema = z.object({
  chainId: z.string(),
  blocks: z.array(z.object({ height: count, view: count, time: count })),
});

export class RestartBlocks {
  readonly #file: string;
  readonly #chainId: string;
  readonly #warn: (message: string) => void;
  #blocks: readonly Place[] = [];
  /** The irreversible height and the time of the start, until the first later block is recorded. */
  #start: Pick<Place, "height" | "time"> | undefined;

  constructor(dir: string, chainId: string, start: Pick<Place, "height" | "time">, warn: (message: string) => void) {
    this.#file = join(dir, RESTART_BLOCKS_FILE);
    this.#chainId = chainId;
    this.#start = start;
    this.#warn = warn;
    try {
      const read = fileSchema.parse(readJsonValue(this.#file));
      if (read.chainId === chainId) this.#blocks = read.blocks;
    } catch (error) {
      if (getSystemErrorCode(error) !== "ENOENT") warn(`${this.#file} cannot be read, and begins anew`);
    }
  }

  get blocks(): readonly Place[] {
    return this.#blocks;
  }

  onIrreversible(newest: BlockNode): void {
    const start = this.#start;
    if (start === undefined) return;
    let first: Place | undefined;
    for (let at: BlockNode | undefined = newest; at !== undefined; at = at.parent) {
      const { height, view, time } = at.block.header;
      if (height <= start.height || time < start.time) break;
      first = { height, view, time };
    }
    if (first === undefined) return;
    this.#start = undefined;
    this.#blocks = [...this.#blocks, first].slice(-BLOCKS_MAX);
    try {
      writeAtomically(this.#file, formatJsonFile({ chainId: this.#chainId, blocks: this.#blocks }));
    } catch (error) {
      this.#warn(`cannot write ${this.#file}: ${getErrorMessage(error)}`);
    }
  }
}
