/** The version of the program. The build replaces this module with constants (scripts/build.mjs). */
import { readFileSync } from "node:fs";

/** The release, such as `1.2.3`. Only package.json states it. */
export const RELEASE: string = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")).version;

/**
 * The release with semver build metadata: a digest of the sources in a build, and `source` otherwise. Must fit in 32
 * characters, the most that nodes accept in a health report.
 */
export const VERSION: string = `${RELEASE}+source`;
