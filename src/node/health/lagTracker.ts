/** Detects a growing lag, by comparing a node's block rate with that of the chain. */

/** Minimum and maximum period over which block rates are compared, ms. Producers report their heights every 10 s. */
const SPAN_MIN_MS = 15_000;
const SPAN_MAX_MS = 45_000;

interface Heights {
  /** Time of the sample, ms. */
  readonly at: number;
  readonly own: number;
  /** Height of the chain, as far as this node knows it. */
  readonly chain: number;
}

/** The block rates of this node and of the chain, in blocks per second with one decimal. */
export interface BlockRates {
  readonly rate: number;
  readonly chainRate: number;
}

export class LagTracker {
  /**
   * The samples at which the known chain height rose. Other samples are dropped, because their chain height is
   * outdated.
   */
  #samples: Heights[] = [];
  #last: Heights | undefined;

  /**
   * Records a sample.
   * @param heights undefined while the node is not behind, or is in snapshot sync
   */
  sample(heights: Heights | undefined): void {
    const last = this.#last;
    this.#last = heights;
    if (heights === undefined || last === undefined) return void (this.#samples = []);
    this.#samples = this.#samples.filter(({ at }) => at >= heights.at - SPAN_MAX_MS);
    if (heights.chain > last.chain) this.#samples.push(heights);
  }

  /**
   * The node's and the chain's block rate, if the lag grew in both halves of the sampled period. A single jump is
   * ignored, because the node may only have just learned the chain's height.
   */
  get ratesIfFallingBehind(): BlockRates | undefined {
    const news = this.#samples;
    const [first, middle, last] = [news[0], news[Math.floor(news.length / 2)], news.at(-1)];
    if (first === undefined || middle === undefined || last === undefined) return undefined;
    const ms = last.at - first.at;
    const isCurrent = (this.#last?.at ?? 0) - last.at < SPAN_MIN_MS;
    if (
      ms < SPAN_MIN_MS ||
      !isCurrent ||
      computeLag(middle) <= computeLag(first) ||
      computeLag(last) <= computeLag(middle)
    )
      return undefined;
    const computeRate = (of: "own" | "chain"): number => Math.round(((last[of] - first[of]) * 10_000) / ms) / 10;
    return { rate: computeRate("own"), chainRate: computeRate("chain") };
  }
}

function computeLag({ own, chain }: Heights): number {
  return chain - own;
}
