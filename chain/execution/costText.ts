/** Steps and their shares, as the status and the explorer write them. */

export function formatSteps(steps: number): string {
  return steps.toLocaleString("en", { notation: "compact" });
}

/** Sampled steps can exceed the total a little. */
export function formatShare(steps: number, total: number): string {
  const percent = Math.min(100, (100 * steps) / Math.max(1, total));
  return percent > 0 && percent < 1 ? "<1 %" : `${Math.round(percent)} %`;
}
