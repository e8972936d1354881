/** Collects the calls that a program prepares one by one, and submits together. */
import type { PreparedTransaction } from "../../../src/client/index.ts";

/** All calls have to join within one tick. */
export class Batch<Outcome> {
  readonly #members: Promise<PreparedTransaction>[] = [];
  #outcomes: Promise<Outcome[]> | undefined;

  /**
   * Resolves with the outcome of one call. A call that cannot be prepared rejects, and stays out.
   * @param onSubmit called when all calls are prepared
   */
  async join(
    preparing: Promise<PreparedTransaction>,
    submitMany: (all: PreparedTransaction[]) => Promise<Outcome[]>,
    onSubmit: () => void,
  ): Promise<Outcome> {
    const place = this.#members.push(preparing) - 1;
    await preparing;
    const settled = await Promise.allSettled(this.#members);
    const listPrepared = (end?: number) =>
      settled.slice(0, end).flatMap((each) => (each.status === "fulfilled" ? each.value : []));
    onSubmit();
    return (await (this.#outcomes ??= submitMany(listPrepared())))[listPrepared(place).length];
  }

  get size(): number {
    return this.#members.length;
  }
}
