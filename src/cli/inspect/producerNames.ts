/** Names of present and former producers, as `cairn inspect` prints them. */
import type { ProducerHistoryAnswer } from "../../api/history.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";

export type ProducerNameLookup = (key: string) => string;

/** A producer without a known name goes by the first digits of its key. Block 0 has no producer. */
export function createNameLookup({ producers }: Pick<ProducerHistoryAnswer, "producers">): ProducerNameLookup {
  const names = new Map(producers.map(({ key, name }) => [key, toPrintable(name)]));
  return (key) => names.get(key) || (/^0+$/.test(key) ? "genesis" : shortenId(key));
}
