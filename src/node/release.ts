/** The version of the program. The build replaces this module with constants (scripts/build.mjs). */
import { readFileSync } from "node:fs";

/** The release, such as `1.2.3`. Only package.json states it. */
export const RELEASE: string = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")).version;

/**
 * The release with semver build metadata, which is a digest of the sources in a build, and `source` otherwise. Nodes of
 * 0.3.0 accept at most 32 characters in a report.
 */
export const VERSION: string = `${RELEASE}+source`;
