/** Names of present and former producers, as `cairn inspect` prints them. */
import type { ProducerHistoryAnswer } from "../../api/history.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";

export type ProducerNameLookup = (key: string) => string;

/**
 * Creates a lookup from key to producer name. Falls back to a key prefix, or to "genesis" for block 0's all-zero key.
 */
export function createNameLookup({ producers }: Pick<ProducerHistoryAnswer, "producers">): ProducerNameLookup {
  const names = new Map(producers.map(({ key, name }) => [key, toPrintable(name)]));
  return (key) => names.get(key) || (/^0+$/.test(key) ? "genesis" : shortenId(key));
}
