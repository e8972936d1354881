/**
 * Tells whether a block was made during a submit call. A node that catches up answers resent bytes like new ones, so only
 * the time tells a first submission from a repetition.
 */
import { isObject } from "../../../base/jsonGuards.ts";
import type { ClientError } from "../errors.ts";
import { createResponseParser, readWithFailover } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import type { Patience } from "../request/retryUntil.ts";

/** The real clock is kept, because fake timers replace it by one that stands still while the nodes' time goes on. */
const readMonotonicClock = typeof performance === "object" ? performance.now.bind(performance) : Date.now;

interface BlockPage {
  readonly blocks?: readonly { readonly header?: { readonly time?: number } }[];
}

export class CallPeriod {
  /** Start of the call by this machine's clock, ms since the epoch. */
  readonly calledAt: number;
  readonly #caller: HttpCaller;
  /** Start of the call by a clock that nobody sets, ms. */
  readonly #monotonicStart = readMonotonicClock();
  /** The answers by height, which the transactions of a batch share. */
  #blocks: Map<number, Promise<boolean | undefined>> | undefined;

  constructor(caller: HttpCaller) {
    this.#caller = caller;
    this.calledAt = caller.platform.now();
  }

  /**
   * Whether a block's time is after the start of the call, by the nodes' clocks. A time that stands still would make every
   * block look new, so none counts then.
   */
  hasTime(time: number): boolean {
    const { aheadMs, isChainAhead, platform } = this.#caller;
    const elapsedMs = readMonotonicClock() - this.#monotonicStart;
    return !isChainAhead && Math.floor(platform.now() + aheadMs - elapsedMs) <= time;
  }

  /** Resolves to false also if a node lacks the block, and to undefined if none answers. */
  hasBlock(height: number, patience: Patience): Promise<boolean | undefined> {
    const answer = this.#blocks?.get(height) ?? this.#readBlock(height, patience);
    (this.#blocks ??= new Map()).set(height, answer);
    return answer;
  }

  #readBlock(height: number, patience: Patience): Promise<boolean | undefined> {
    const path = `/v1/blocks?from=${height}&limit=1&transactions=false`;
    const how = { ...patience, onStale: () => undefined };
    return readWithFailover(path, how, this.#caller, createResponseParser(isObject)).then(
      ({ blocks }: BlockPage) => this.hasTime(blocks?.[0]?.header?.time ?? 0),
      ({ details }: ClientError) => (details.nodeCode === "BLOCKS_GONE" ? false : undefined),
    );
  }
}
