/** Formats step counts and percentages for the status and the explorer. */

export function formatSteps(steps: number): string {
  return steps.toLocaleString("en", { notation: "compact" });
}

export function formatPercentage(steps: number, total: number): string {
  const percent = (100 * steps) / Math.max(1, total);
  return percent > 0 && percent < 1 ? "<1 %" : `${Math.round(percent)} %`;
}

/** Names who is charged for steps. The name `unproven` without a key stands for nodes that no producer has admitted. */
export function describePayer({ key, name }: { readonly key?: string | undefined; readonly name: string }): string {
  return key === undefined && name === "unproven" ? "other followers" : name;
}
