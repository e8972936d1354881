type Approval = Readonly<Record<string, unknown>>;

/** Finds the approval that has executed a request. */
export function findExecution(result: unknown, request: string): Approval | undefined {
  return indexExecutions(result).get(request);
}

/**
 * Maps each request to the first approval that has executed it, in the result of one operation, of a list, or of
 * `approveEach`. An approval of version 1 of accounts has no status.
 */
export function indexExecutions(result: unknown): ReadonlyMap<unknown, Approval> {
  const executions = new Map<unknown, Approval>();
  for (const each of [result].flat(2)) {
    const approval = Object(each) as Approval;
    const { request, missing, status = missing === 0 && "executed" } = approval;
    if (status === "executed" && !executions.has(request)) executions.set(request, approval);
  }
  return executions;
}
