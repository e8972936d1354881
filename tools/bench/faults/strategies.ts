/** The ways in which a faulty BFT producer of `cairn bench faults` changes its blocks and messages. */
import type { NextBlock } from "../../../consensus/engine.ts";
import type { Payload } from "../../../consensus/replica/protocols.ts";

export interface Strategy {
  /**
   * Behaviour of the faulty producer while it leads. `none`: produces no block. `open`: produces only the first block.
   * `empty`: produces empty blocks, and never closes its view. `late`: produces empty blocks, and closes its view at
   * the last moment. `slow`: like `empty`, but each block after the first contains a slow transaction.
   */
  readonly leads: "honestly" | "none" | "open" | "empty" | "late" | "slow";
  /** The kind of worthless transactions with which the faulty producer floods the others. */
  readonly forwards?: "expiring" | "forged";
  /** Whether the faulty producer votes while another producer leads. */
  readonly votes: boolean;
  readonly about: string;
}

export const STRATEGIES = {
  silent: { leads: "none", votes: false, about: "is linked and sends summaries, but no blocks and no votes" },
  "no-votes": { leads: "honestly", votes: false, about: "leads well, and withholds its votes in other turns" },
  "no-blocks": { leads: "none", votes: true, about: "votes, and never opens its view" },
  open: { leads: "open", votes: true, about: "opens its view, and makes no further block" },
  empty: { leads: "empty", votes: true, about: "makes only empty blocks, and never closes its view" },
  late: { leads: "late", votes: true, about: "makes only empty blocks, and closes its view at the last moment" },
  "open-no-votes": { leads: "open", votes: false, about: "as open, and withholds its votes in other turns" },
  "empty-no-votes": { leads: "empty", votes: false, about: "as empty, and withholds its votes in other turns" },
  "late-no-votes": { leads: "late", votes: false, about: "as late, and withholds its votes in other turns" },
  "slow-blocks": { leads: "slow", votes: true, about: "fills its blocks with transactions of 1,000 operations" },
  expiring: {
    leads: "honestly",
    votes: true,
    forwards: "expiring",
    about: "forwards slow transactions that expire at once",
  },
  forged: {
    leads: "honestly",
    votes: true,
    forwards: "forged",
    about: "forwards batches whose last signature is false",
  },
} as const satisfies Record<string, Strategy>;

export type StrategyName = keyof typeof STRATEGIES;

/**
 * Interval between the faulty leader's empty blocks, ms. It is well below the view timeout, so the other producers
 * always see progress.
 */
export const EMPTY_EVERY_MS = 200;

/** Follows a strategy by changing what an honest engine decides. All times are in ms. */
export class FaultyProducer {
  readonly #strategy: Strategy;
  readonly #closeAfterMs: number;
  /** The newest view in which the engine allowed a block, with the times of the view's start and of its last block. */
  #turn: { readonly view: number; readonly begunAt: number; madeAt: number | undefined } | undefined;

  /** @param closeAfterMs time after which a `late` strategy closes its view */
  constructor(strategy: Strategy, closeAfterMs: number) {
    this.#strategy = strategy;
    this.#closeAfterMs = closeAfterMs;
  }

  /** Time at which the faulty leader's next block in its view is due; Infinity if the strategy schedules no block. */
  get dueAt(): number {
    const { leads } = this.#strategy;
    if (this.#turn === undefined || leads === "honestly" || leads === "none") return Number.POSITIVE_INFINITY;
    const { begunAt, madeAt } = this.#turn;
    if (madeAt === undefined) return begunAt;
    return leads === "open" ? Number.POSITIVE_INFINITY : Math.min(madeAt + EMPTY_EVERY_MS, this.#closesAt);
  }

  get #closesAt(): number {
    if (this.#strategy.leads !== "late" || this.#turn === undefined) return Number.POSITIVE_INFINITY;
    return this.#turn.begunAt + this.#closeAfterMs;
  }

  /** Returns the block to produce in place of the engine's `permit`, or undefined if the strategy has no block due. */
  nextBlock(permit: NextBlock | undefined, now: number): NextBlock | undefined {
    if (permit === undefined) return undefined;
    if (permit.view !== this.#turn?.view) this.#turn = { view: permit.view, begunAt: now, madeAt: undefined };
    if (this.#strategy.leads === "honestly") return permit;
    return now < this.dueAt ? undefined : { ...permit, opening: true, closing: now >= this.#closesAt };
  }

  onBlockProduced(now: number): void {
    if (this.#turn !== undefined) this.#turn.madeAt = now;
  }

  /** Whether to drop an incoming message. Dropping forwarded transactions keeps this producer's blocks empty. */
  shouldDropIncoming({ kind }: Payload): boolean {
    return kind === "transactionForward" && this.#strategy.leads !== "honestly";
  }

  /**
   * Whether to drop an outgoing message. Drops all view changes and, if the strategy withholds votes, the votes in
   * views that other producers lead.
   */
  shouldDropOutgoing(payload: Payload): boolean {
    if (payload.kind === "signed") return payload.message.kind === "viewChange";
    if (payload.kind !== "votes" || this.#strategy.votes) return false;
    return !payload.votes.votes.some(({ vote }) => vote.view === this.#turn?.view);
  }
}
