/** Registers a server route from its declaration in `src/api`. */
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from "fastify";
import { serializerCompiler, validatorCompiler } from "fastify-type-provider-zod";
import type { z } from "zod";
import type { ParsedRequestPart, Route } from "../api/route.ts";
import { noQuery } from "../api/schemas.ts";
import { requireContentType } from "./contentNegotiation.ts";

declare module "fastify" {
  interface FastifyContextConfig {
    /** The route's declaration, used by the guards and `/openapi.json`. Undefined for web pages. */
    readonly declared?: Route;
  }
}

type Request<R extends Route> = FastifyRequest<{
  Params: ParsedRequestPart<R, "params">;
  Querystring: ParsedRequestPart<R, "query">;
  Headers: ParsedRequestPart<R, "headers">;
}>;

/** A handler returns the declared answer, or the reply if it has sent the answer itself. */
type HandlerResult<R extends Route> = DeepReadonly<z.output<R["answer"]>> | FastifyReply;
type DeepReadonly<T> = T extends object ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> } : T;

type Handler<R extends Route> = (
  request: Request<R>,
  reply: FastifyReply,
) => HandlerResult<R> | Promise<HandlerResult<R>>;

/** Validates paths, queries and headers with zod. Providing both compilers keeps Fastify from loading its own. */
export const SCHEMA_COMPILERS = {
  buildValidator: () => validatorCompiler,
  buildSerializer: () => serializerCompiler,
};

/**
 * Registers a declared route with its handler.
 * @param head a separate handler for HEAD requests, if `handler` is too expensive for them
 */
export function serveRoute<R extends Route>(
  app: FastifyInstance,
  declared: R,
  handler: NoInfer<Handler<R>>,
  head?: NoInfer<Handler<R>>,
): void {
  const { method, path: url, params, query = noQuery, headers, bodies = {}, bodyBytes } = declared;
  const options = {
    url,
    config: { declared },
    schema: { querystring: query, ...(params && { params }), ...(headers && { headers }) },
    ...(bodyBytes !== undefined && { bodyLimit: bodyBytes }),
    ...(declared.checksContentType && { onRequest: requireContentType(...Object.keys(bodies)) }),
  };
  if (head !== undefined) app.route({ ...options, method: "HEAD", handler: head } as RouteOptions);
  app.route({ ...options, method, handler, exposeHeadRoute: head === undefined } as RouteOptions);
}
