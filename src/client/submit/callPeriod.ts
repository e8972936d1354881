/**
 * Tells whether a block was made during a submit call. A node that catches up answers resent bytes like new ones, so only
 * the time tells a first submission from a repetition. If the clocks disagree, the block counts as older, and the client
 * asks for the present state of its requests.
 */
import { isObject } from "../../../base/jsonGuards.ts";
import { createResponseParser, readWithFailover } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import type { Patience } from "../request/retryUntil.ts";

export class CallPeriod {
  /** Start of the call, ms since the epoch. */
  readonly calledAt: number;
  readonly #caller: HttpCaller;
  /** The answers by height, which the transactions of a batch share. */
  #blocks: Map<number, Promise<boolean>> | undefined;

  constructor(caller: HttpCaller) {
    this.#caller = caller;
    this.calledAt = caller.platform.now();
  }

  hasTime(time: number): boolean {
    return this.calledAt <= time && time <= this.#caller.platform.now();
  }

  /** Resolves to false also if no node shows the block. */
  hasBlock(height: number, patience: Patience): Promise<boolean> {
    const blocks = (this.#blocks ??= new Map<number, Promise<boolean>>());
    if (!blocks.has(height))
      blocks.set(
        height,
        this.#fetchBlockTime(height, patience).then(
          (time) => this.hasTime(time),
          () => false,
        ),
      );
    return blocks.get(height) as Promise<boolean>;
  }

  async #fetchBlockTime(height: number, patience: Patience): Promise<number> {
    const path = `/v1/blocks?from=${height}&limit=1&transactions=false`;
    const how = { ...patience, onStale: () => undefined };
    const { blocks } = await readWithFailover(path, how, this.#caller, createResponseParser(isObject));
    return (blocks as [{ readonly header: { readonly time: number } }])[0].header.time;
  }
}
