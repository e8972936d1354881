/**
 * Builds the operator's advice for a damaged state.db. Deleting the file fixes it, unless the chain cannot be replayed.
 */

/** Newest rules under which release 0.2.0 could commit a wrong state hash. No release can replay a chain past such a block. */
const WRONG_HASH_RULES = 4;

const GUIDE_REFERENCE = '"Check for a wrong state hash" in docs/reference/earlier-releases.md';

/**
 * Advises a rebuild of state.db, with a check before it if the chain may have a wrong state hash.
 * @param rulesOfGenesis undefined if the caller does not know the chain
 */
export function formatRebuildAdvice(rulesOfGenesis?: number): string {
  const rebuild = "delete state.db, it is rebuilt";
  if (rulesOfGenesis === undefined) {
    return `if the chain began with rules ${WRONG_HASH_RULES} or earlier, keep state.db, and see ${GUIDE_REFERENCE}. Otherwise stop the node and ${rebuild}`;
  }
  if (rulesOfGenesis > WRONG_HASH_RULES) return rebuild;
  return (
    'keep state.db, and run cairn inspect DIR verify. If that says "wrong: state hash", stop no other node, and see ' +
    `${GUIDE_REFERENCE}. Otherwise ${rebuild}`
  );
}
