/** Durations as people type them: `30s`, `5m`. */

export const UNIT_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 } as const;
export type Unit = keyof typeof UNIT_MS;

/**
 * Reads a whole number with a unit.
 * @param bare the unit of a number that has none. If absent, such a number is not a duration
 * @returns milliseconds; NaN if the text is not a duration
 */
export function parseDuration(text: string, bare?: Unit): number {
  const [, count, unit = bare] = /^(\d{1,16})(ms|[smhd])?$/.exec(text) ?? [];
  return Number(count) * UNIT_MS[unit as Unit];
}
