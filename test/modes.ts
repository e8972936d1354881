/**
 * The modes of vitest, which divide the tests between the gate and the release check. Without a mode, all tests run.
 *
 * Vitest loads a file even if a filter leaves none of its tests, and loading can start nodes. So a mode also selects files,
 * by their text. `.ci/count-tests.mjs` fails if a test is lost that way.
 */

export interface Mode {
  /** The expression by which vitest selects tests. */
  readonly tags: string;
  readonly loads: (source: string) => boolean;
}

const isAllForRelease = (source: string): boolean => /^\/\/ @module-tag release$/m.test(source);

export const MODES: Readonly<Record<string, Mode>> = {
  /** This is `npm test`. With the mode `slow`, it is the gate of the tiers `unit` and `smoke`. */
  quick: { tags: "!slow && !release", loads: (source) => !isAllForRelease(source) },
  slow: { tags: "slow && !release", loads: (source) => source.includes('"slow"') && !isAllForRelease(source) },
  gate: { tags: "!release", loads: (source) => !isAllForRelease(source) },
  release: { tags: "release", loads: (source) => source.includes('"release"') || isAllForRelease(source) },
};
