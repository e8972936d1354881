/** Counts the pending approval requests that an upgrade would end, and those that it would preserve. */

export const FORECAST_QUERY = "cairn.requests";

/** Records which pending requests the upgrade to a version preserves. */
export interface KeptRequests {
  /** The application version before the upgrade. */
  readonly from: number;
  /** The operations whose requests are kept; absent if all are. */
  readonly operations?: readonly string[];
}

export function survivesUpgrade(
  { operation }: { readonly operation: string },
  kept: KeptRequests | undefined,
): kept is KeptRequests {
  return kept?.from !== undefined && kept.operations?.includes(operation) !== false;
}

/** Whether every upgrade up to a version has preserved a request. */
export function isKeptUpTo(
  request: { readonly operation: string; readonly version: number },
  newest: number,
  keptRequests: { get(version: number): KeptRequests | undefined } | undefined,
): boolean {
  for (let version = newest; version > request.version;) {
    const kept = keptRequests?.get(version);
    if (!survivesUpgrade(request, kept)) return false;
    version = kept.from;
  }
  return true;
}

export interface ForecastRequest {
  /** The version that is in force before the upgrade. */
  readonly from: number;
  readonly after: ForecastPage["next"];
}

export interface ForecastPage {
  readonly requests: readonly { readonly operation: string; readonly outlasts: boolean }[];
  /**
   * False if the requests' required approvers were not checked, because the new policies cannot read the unmigrated
   * state.
   */
  readonly arePartiesChecked: boolean;
  readonly next: readonly [requester: string, id: string] | undefined;
}

/** Numbers of pending requests that an upgrade ends or preserves, by operation name. */
export interface RequestCounts extends Pick<ForecastPage, "arePartiesChecked"> {
  readonly ending: Readonly<Record<string, number>>;
  readonly outlasting: Readonly<Record<string, number>>;
}

/**
 * Counts the pending requests that an upgrade ends, and those that it preserves.
 * @param ask queries the new code, on the state after the migration's first step and before any call
 * @returns undefined if the new code does not support the query
 */
export function countRequestsByUpgradeOutcome(
  ask: (name: string, input: ForecastRequest) => { readonly ok: boolean; readonly value?: unknown } | undefined,
  from: number,
): RequestCounts | undefined {
  const [ending, outlasting] = [new Map<string, number>(), new Map<string, number>()];
  let page: ForecastPage | undefined;
  do {
    const answer = ask(FORECAST_QUERY, { from, after: page?.next });
    if (!answer?.ok) return undefined;
    page = answer.value as ForecastPage;
    for (const { operation, outlasts } of page.requests) {
      const counts = outlasts ? outlasting : ending;
      counts.set(operation, (counts.get(operation) ?? 0) + 1);
    }
  } while (page.next !== undefined);
  const { arePartiesChecked } = page;
  return { ending: Object.fromEntries(ending), outlasting: Object.fromEntries(outlasting), arePartiesChecked };
}
