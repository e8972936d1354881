/** The JSON of queries and their results or errors, for single, batched and live queries. */
import type { FastifyRequest } from "fastify";
import type { z } from "zod";
import type { QueryRefusal } from "../../node/queries/readOnlyCall.ts";
import { createHttpError } from "../errors.ts";
import { detachBody } from "../guards/requestBodies.ts";

/**
 * Validates a request body that lists queries, and removes it from the request so that it can be freed. Throws
 * HttpError.
 */
export function parseQueriesBody<T>(request: FastifyRequest, schema: z.ZodType<T>): T {
  const body = detachBody(request);
  if (body === undefined || Buffer.isBuffer(body))
    throw createHttpError(
      "UNSUPPORTED_MEDIA_TYPE",
      'the body must be application/json, such as {"queries":[{"name":"list"}]}',
    );
  const parsed = schema.safeParse(body);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw createHttpError("INVALID_REQUEST", `${issue?.path.join(".") || "the body"}: ${issue?.message}`);
}

/** Serializes the field `result` of a query's response, with `isUndefined` if there is no value. */
export function serializeQueryResult(json: string | undefined): string {
  return `"result":${json ?? 'null,"isUndefined":true'}`;
}

export function toRefusalJson({ code, message, applicationCode }: QueryRefusal) {
  return { code, message, ...(applicationCode !== undefined && { details: { applicationCode } }) };
}

export function createQueryTooLargeError(name: string) {
  return { code: "QUERY_TOO_LARGE", message: `${name}: the answer is too long; ask for less at a time` };
}
