/**
 * The clock of the node of `cairn dev`, which `cairn clock` moves ahead of the machine's. The two talk through a file in the
 * node's directory, so no request from the network can move a clock.
 */
import { join } from "node:path";
import { z } from "zod";
import type { Ledger } from "../../chain/ledger.ts";
import { readJsonValue } from "../system/textFile.ts";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";

/** The folder in the directory of `cairn dev` that holds a directory for each further chain of the project. */
export const DEV_CHAINS_FOLDER = "chains";
/** The folder there for the copy of a real chain, and its folder with the keys of accounts. */
export const DEV_COPY_FOLDER = "copy";
export const DEV_COPY_KEYS_FOLDER = "keys";
/**
 * Maximum number of blocks that one clock change or replay produces to run scheduled calls at their due times. A limit
 * is needed because calls may repeat every second.
 */
export const CALL_BLOCKS_MAX = 2_000;

const CLOCK_FILE = "dev-clock.json";
const POLL_INTERVAL_MS = 100;
/** A scheduled call that is due within this many ms runs before the clock advances further. */
const DUE_WITHIN_MS = 5;

const clockFileSchema = z.object({
  /** Process id of the node. */
  pid: z.int().positive(),
  aheadMs: z.int().nonnegative(),
  /** `jumped`: the clock has reached the target time, but did not stop at every scheduled call's due time. */
  status: z.enum(["moving", "arrived", "jumped"]),
});
type ClockFile = z.infer<typeof clockFileSchema>;

/** Reads the clock file; undefined if it is missing or damaged. */
export function readClockFile(dir: string): ClockFile | undefined {
  try {
    return clockFileSchema.parse(readJsonValue(join(dir, CLOCK_FILE)));
  } catch {
    return undefined;
  }
}

export function writeClockFile(dir: string, content: ClockFile): void {
  writeAtomically(join(dir, CLOCK_FILE), formatJsonFile(content));
}

/** The running clocks of this process. The first one moves the others, so that all producers have the same time. */
const runningClocks = new Set<DevClock>();

export class DevClock {
  aheadMs = 0;
  readonly #dir: string;
  readonly #findLedger: () => Ledger;
  readonly #onMoved: () => void;
  /** The head height at which the clock began to advance. */
  #firstHeight: number | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(dir: string, findLedger: () => Ledger, onMoved: () => void) {
    this.#dir = dir;
    this.#findLedger = findLedger;
    this.#onMoved = onMoved;
  }

  /** Starts the clock at the time of the newest block, and advances it to the offset of the previous run. */
  start(): void {
    const [first] = runningClocks;
    runningClocks.add(this);
    if (first !== undefined) return void (this.aheadMs = first.aheadMs);
    this.aheadMs = Math.max(0, this.#findLedger().head.block.header.time - Date.now());
    const aheadMs = Math.max(this.aheadMs, readClockFile(this.#dir)?.aheadMs ?? 0);
    writeClockFile(this.#dir, { pid: process.pid, aheadMs, status: "moving" });
    this.#poll();
  }

  stop(): void {
    runningClocks.delete(this);
    clearTimeout(this.#timer);
  }

  #poll(): void {
    const wanted = readClockFile(this.#dir);
    const isMoving = wanted?.status === "moving";
    this.#timer = setTimeout(() => this.#poll(), isMoving ? 1 : POLL_INTERVAL_MS);
    if (!isMoving) return;
    this.#advance(wanted);
    // Notifies the replica on every poll: it reads the clock at most once per millisecond, so it could miss a single
    // notification.
    for (const clock of runningClocks) {
      clock.aheadMs = this.aheadMs;
      clock.#onMoved();
    }
  }

  /** Advances the clock to the next scheduled call, once the earlier calls have run. */
  #advance(wanted: ClockFile): void {
    const { head, irreversible, blockBuilder, state } = this.#findLedger();
    this.#firstHeight ??= head.height;
    const jumps = head.height >= this.#firstHeight + CALL_BLOCKS_MAX;
    const callAheadMs = jumps ? Number.POSITIVE_INFINITY : state.findNextCallTime() - Date.now();
    const isBusy = !jumps && (blockBuilder !== undefined || head !== irreversible);
    if (isBusy || callAheadMs <= this.aheadMs + DUE_WITHIN_MS) return;
    if (this.aheadMs < wanted.aheadMs) {
      this.aheadMs = Math.min(callAheadMs, wanted.aheadMs);
      return;
    }
    this.#firstHeight = undefined;
    writeClockFile(this.#dir, { ...wanted, status: jumps ? "jumped" : "arrived" });
  }
}
