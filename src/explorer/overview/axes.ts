/** Scales of a chart: the ticks of both axes, and the range of values that is drawn. */

/** Maximum number of tick intervals on an axis. More labels would overlap on a phone. */
const STEPS_MAX = 4;

/** Returns evenly spaced round values from 0 to the first round value at or above `max`. */
export function computeValueTicks(max: number, smallestStep: number): number[] {
  const least = Math.max(max / STEPS_MAX, smallestStep);
  const power = 10 ** Math.floor(Math.log10(least));
  const step = power * ([1, 2, 5].find((each) => each * power >= least) ?? 10);
  return Array.from({ length: Math.max(2, Math.ceil(max / step)) + 1 }, (_, at) => at * step);
}

const TIME_STEPS_MS = [5, 15, 30, 60, 120, 300, 600, 900].map((seconds) => seconds * 1_000);

/** Returns round clock times after `from` and before `to`, ms. */
export function computeTimeTicks(from: number, to: number): number[] {
  const step = TIME_STEPS_MS.find((each) => each * STEPS_MAX >= to - from) ?? Math.max(...TIME_STEPS_MS);
  const ticks: number[] = [];
  for (let time = (Math.floor(from / step) + 1) * step; time < to; time += step) ticks.push(time);
  return ticks;
}

/** A value above this multiple of the upper quartile counts as an outlier, and does not affect the chart's scale. */
const PEAK_FACTOR = 10;

/** Returns the largest value that is not an outlier, so that one block delayed by an outage does not set the scale. */
export function findMaxIgnoringOutliers(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const quartile = sorted[Math.floor(0.75 * (sorted.length - 1))] ?? 0;
  return sorted.findLast((value) => value <= PEAK_FACTOR * Math.max(1, quartile)) ?? 0;
}
