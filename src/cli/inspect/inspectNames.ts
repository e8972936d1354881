/** Names of present and former producers, as `cairn inspect` prints them. */
import type { ProducerHistoryAnswer } from "../../api/history.ts";
import { printable, shortId } from "../../system/shownText.ts";

export type NameOf = (key: string) => string;

/** A producer without a known name goes by the first digits of its key. Block 0 has no producer. */
export function namesIn({ producers }: Pick<ProducerHistoryAnswer, "producers">): NameOf {
  const names = new Map(producers.map(({ key, name }) => [key, printable(name)]));
  return (key) => names.get(key) || (/^0+$/.test(key) ? "genesis" : shortId(key));
}
