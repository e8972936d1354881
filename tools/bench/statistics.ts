/** Statistics of samples. */

/** Returns the value below which this share of the samples lies. NaN without samples. */
export function quantile(samples: readonly number[], share: number): number {
  const sorted = [...samples].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}

export function medianBy<T>(samples: readonly T[], of: (sample: T) => number): number {
  return quantile(samples.map(of), 0.5);
}

export function sumBy<T>(samples: readonly T[], of: (sample: T) => number): number {
  return samples.reduce((sum, sample) => sum + of(sample), 0);
}

export function round(value: number, digits = 2): number {
  return Number(value.toFixed(digits));
}
