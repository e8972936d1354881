/** The JSON of a query's result or error, for single and for live queries. */
import type { QueryRefusal } from "../../node/queries/readerCall.ts";

/** Members of an answer. */
export function resultText(json: string | undefined): string {
  return `"result":${json ?? 'null,"isUndefined":true'}`;
}

export function refusalOf({ code, message, applicationCode }: QueryRefusal) {
  return { code, message, ...(applicationCode !== undefined && { details: { applicationCode } }) };
}

export function tooLong(name: string) {
  return { code: "QUERY_TOO_LARGE", message: `${name}: the answer is too long; ask for less at a time` };
}
