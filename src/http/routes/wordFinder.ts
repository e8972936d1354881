/**
 * Finds several words in one pass over a text (Aho-Corasick). A separate pass for each word would take a hundred times
 * as long.
 */

/** A trie node, which stands for a prefix of one or more words. */
interface TrieNode {
  /** Child nodes, by the next code unit. */
  readonly longer: Map<number, TrieNode>;
  /** Failure link: the node of the longest proper suffix; undefined for the root. */
  suffix: TrieNode | undefined;
  isWord: boolean;
  /** Sequence number of the last text that contained this prefix. */
  foundIn: number;
}

/** Returns a function that tells whether a text contains all of these words. */
export function createAllWordsMatcher(words: readonly string[]): (text: string) => boolean {
  const [longest = "", ...others] = [...new Set(words)].sort((a, b) => b.length - a.length);
  const root = buildTrie(others);
  let texts = 0;
  return (text) => {
    // The native search for the longest word rejects most texts quickly.
    if (!text.includes(longest)) return false;
    texts++;
    let missing = others.length;
    let prefix = root;
    for (let at = 0; at < text.length && missing > 0; at++) {
      prefix = findNextNode(prefix, text.charCodeAt(at)) ?? root;
      for (let end: TrieNode | undefined = prefix; end !== undefined && end.foundIn !== texts; end = end.suffix) {
        end.foundIn = texts;
        if (end.isWord) missing--;
      }
    }
    return missing === 0;
  };
}

/** Builds the trie with its failure links, and returns the root. */
function buildTrie(words: readonly string[]): TrieNode {
  const make = (): TrieNode => ({ longer: new Map(), suffix: undefined, isWord: false, foundIn: 0 });
  const root = make();
  for (const word of words) {
    let prefix = root;
    for (let at = 0; at < word.length; at++) prefix = prefix.longer.getOrInsertComputed(word.charCodeAt(at), make);
    prefix.isWord = true;
  }
  const byLength = [root];
  for (const prefix of byLength)
    for (const [unit, longer] of prefix.longer) {
      longer.suffix = findNextNode(prefix.suffix, unit) ?? root;
      byLength.push(longer);
    }
  return root;
}

/** Returns the automaton's next node for a code unit; undefined stands for the root. */
function findNextNode(before: TrieNode | undefined, unit: number): TrieNode | undefined {
  for (let prefix = before; prefix !== undefined; prefix = prefix.suffix) {
    const longer = prefix.longer.get(unit);
    if (longer !== undefined) return longer;
  }
  return undefined;
}
