/** Records which consensus engine committed which blocks of a chain. */
import type { EngineName } from "./engineName.ts";
import type { SetsFrom } from "./producerSets.ts";

/** `engine` commits the blocks from height `from` on, until the next entry. */
export interface EngineHistoryEntry {
  readonly from: number;
  readonly engine: EngineName;
}

/**
 * Lists the heights at which the consensus engine changes.
 * @param first engine of the genesis
 * @param history producer sets of the irreversible chain, from block 0 on
 */
export function buildEngineHistory(first: EngineName, history: readonly SetsFrom[]): readonly EngineHistoryEntry[] {
  const engines = history.map(({ from, sets }) => ({ from, engine: sets.current.engine ?? first }));
  return engines.filter(({ engine }, index) => engine !== engines[index - 1]?.engine);
}

/** Engine that commits the block at a height. */
export function getEngineAt(history: readonly EngineHistoryEntry[], height: number): EngineName {
  const found = history.findLast(({ from }) => from <= height);
  if (found === undefined) throw new RangeError(`no engine is known at height ${height}`);
  return found.engine;
}
