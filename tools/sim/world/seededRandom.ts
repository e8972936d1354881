/**
 * The random numbers of a run. All come from one seeded generator, so a seed gives the same run everywhere. The
 * generator is split into independent streams: one more draw in one place changes nothing elsewhere.
 */
import { type Random as RandomSource, createSeededRandom } from "../../../base/random.ts";

export class SeededRandom implements RandomSource {
  readonly #random: RandomSource;

  constructor(seed: number) {
    this.#random = createSeededRandom(seed);
  }

  /** Returns the named random stream of a seed. Streams are independent, so adding one changes no other. */
  static createNamedStream(seed: number, name: string): SeededRandom {
    let random = new SeededRandom(seed);
    for (let i = 0; i < name.length; i++) random = new SeededRandom(random.nextSeed() + name.charCodeAt(i));
    return random;
  }

  /** Returns a number in [0, 1). */
  next(): number {
    return this.#random.next();
  }
  /** Returns an integer in [0, bound). */
  below(bound: number): number {
    return this.#random.below(bound);
  }
  between(low: number, high: number): number {
    return low + (high - low) * this.next();
  }
  integer(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }
  chance(probability: number): boolean {
    return probability > 0 && this.next() < probability;
  }
  pick<T>(list: readonly T[]): T {
    if (list.length === 0) throw new RangeError("nothing to pick from");
    return list[this.below(list.length)] as T;
  }
  /** Picks an element with a probability in proportion to its weight, which is a whole number. */
  pickWeighted<T>(list: readonly T[], weigh: (each: T) => number): T {
    return this.pick(list.flatMap((each) => Array.from({ length: weigh(each) }, () => each)));
  }
  shuffled<T>(list: readonly T[]): T[] {
    const left = [...list];
    const order: T[] = [];
    while (left.length > 0) order.push(...left.splice(this.below(left.length), 1));
    return order;
  }
  /**
   * Returns a value around `typical`, rarely many times that, and never above `cap`. The formula uses 1/u because the
   * last bit of a logarithm differs between machines.
   */
  drawHeavyTailed(typical: number, cap: number): number {
    return Math.min(cap, (typical * 0.5) / (1 - this.next()));
  }
  /** Returns a random time until the next event, when events come every `mean` on average. */
  drawInterval(mean: number): number {
    return mean * this.between(0.1, 1.9);
  }
  nextSeed(): number {
    return this.below(0x1_0000_0000);
  }
  split(): SeededRandom {
    return new SeededRandom(this.nextSeed());
  }
}
