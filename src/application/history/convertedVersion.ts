/** Combines a stored history version with its converted value, for applications and clients. */
import type { Conversion } from "./versionConversion.ts";
import type { Version, VersionRange } from "./entryVersions.ts";

export function applyConversion(stored: Version, { converted, unconverted }: Conversion): Version {
  if (converted === undefined && unconverted === undefined) return stored;
  const { value, ...facts } = stored;
  const original = { applicationVersion: stored.applicationVersion ?? 1, value };
  return { ...facts, ...(converted ?? { unconverted: unconverted as string }), original };
}

/** Describes why an argument names no moment; undefined if it has a height or a time. */
export function findMomentFault(method: string, moment: VersionRange): string | undefined {
  const { height, applicationHeight, time } = Object(moment) as VersionRange;
  if ((height ?? applicationHeight ?? time ?? null) !== null) return undefined;
  return `${method} takes { height } or { time }, such as { time: date.getTime() }`;
}

export function describeUnconvertedValue(collection: string, { original, unconverted }: Version): string {
  return `this value of ${collection} has the form of version ${original?.applicationVersion}: ${unconverted}`;
}
