/**
 * Finds the approval that has executed a request in the result of one operation, of a list, or of `approveEach`. An approval
 * of version 1 of accounts has no status.
 */
export function findExecution(result: unknown, request: string): Readonly<Record<string, unknown>> | undefined {
  const approvals = [result].flat(2).map((each) => Object(each) as Readonly<Record<string, unknown>>);
  return approvals.find(
    ({ request: id, missing, status = missing === 0 && "executed" }) => id === request && status === "executed",
  );
}
