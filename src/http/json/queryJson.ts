/** The JSON of a query's result or error, for single and for live queries. */
import type { QueryRefusal } from "../../node/api.ts";

/** Members of an answer. */
export function resultText(result: unknown): string {
  return `"result":${JSON.stringify(result) ?? 'null,"isUndefined":true'}`;
}

export function refusalOf({ code, message, applicationCode }: QueryRefusal) {
  return { code, message, ...(applicationCode !== undefined && { details: { applicationCode } }) };
}

export function tooLong(name: string) {
  return { code: "QUERY_TOO_LARGE", message: `${name}: the answer is too long; ask for less at a time` };
}
