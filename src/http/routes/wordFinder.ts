/** Finds several words in one pass over a text (Aho and Corasick). A pass for each word would take a hundred times as long. */

/** A beginning of one or more words. */
interface Prefix {
  /** The prefixes that are one code unit longer. */
  readonly longer: Map<number, Prefix>;
  /** The longest other prefix that this one ends with; undefined for the empty one. */
  suffix: Prefix | undefined;
  isWord: boolean;
  /** Number of the last text in which it was found. */
  foundIn: number;
}

/** Returns a function that tells whether a text contains all of these words. */
export function finderOfAll(words: readonly string[]): (text: string) => boolean {
  const [longest = "", ...others] = [...new Set(words)].sort((a, b) => b.length - a.length);
  const root = prefixesOf(others);
  let texts = 0;
  return (text) => {
    // Most texts end here, by the faster search of the engine.
    if (!text.includes(longest)) return false;
    texts++;
    let missing = others.length;
    let prefix = root;
    for (let at = 0; at < text.length && missing > 0; at++) {
      prefix = after(prefix, text.charCodeAt(at)) ?? root;
      for (let end: Prefix | undefined = prefix; end !== undefined && end.foundIn !== texts; end = end.suffix) {
        end.foundIn = texts;
        if (end.isWord) missing--;
      }
    }
    return missing === 0;
  };
}

/** Returns the empty prefix, which leads to all others. */
function prefixesOf(words: readonly string[]): Prefix {
  const make = (): Prefix => ({ longer: new Map(), suffix: undefined, isWord: false, foundIn: 0 });
  const root = make();
  for (const word of words) {
    let prefix = root;
    for (let at = 0; at < word.length; at++) {
      const longer = prefix.longer.get(word.charCodeAt(at)) ?? make();
      prefix.longer.set(word.charCodeAt(at), longer);
      prefix = longer;
    }
    prefix.isWord = true;
  }
  const byLength = [root];
  for (const prefix of byLength)
    for (const [unit, longer] of prefix.longer) {
      longer.suffix = after(prefix.suffix, unit) ?? root;
      byLength.push(longer);
    }
  return root;
}

/** The longest prefix that a text ends with when one more code unit follows; undefined if it is the empty one. */
function after(before: Prefix | undefined, unit: number): Prefix | undefined {
  for (let prefix = before; prefix !== undefined; prefix = prefix.suffix) {
    const longer = prefix.longer.get(unit);
    if (longer !== undefined) return longer;
  }
  return undefined;
}
