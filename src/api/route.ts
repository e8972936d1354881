/**
 * Declares an HTTP route. The server's validation (`src/http/serve.ts`), `/openapi.json` and the client types
 * (`paths.ts`, `src/client/callRoute.ts`) are derived from the declaration.
 */
import type { z } from "zod";
import { conformsToSchema } from "./responseValidation.ts";
import { BODY_ERRORS, COMMON_ERRORS, type ErrorCode, WRITE_ERRORS } from "./errorCodes.ts";
import type { AnswerOf } from "./schemas.ts";

/** Rights of a token, weakest first. Each right includes all weaker rights. */
export const RIGHTS = ["read", "write", "operate"] as const;
export type Right = (typeof RIGHTS)[number];

/** Tags group the routes in `/openapi.json`. */
export const TAGS = {
  chain: "blocks",
  transactions: "submit and look up transactions",
  kv: "state of the key-value application",
  application: "queries and collections of your own application",
  documents: "private documents",
  node: "the node itself",
} as const;

export interface Body {
  readonly schema: z.ZodType;
  /** Examples by name. */
  readonly examples?: Readonly<Record<string, unknown>>;
}

/** The fields of a route's declaration that do not affect the types of handlers and clients. */
interface RouteDescription {
  /** The permission that a request needs. A POST that needs only `read` is subject to the limits of a GET. */
  readonly right: Right | "none";
  /** Unique name of the route, for generated clients. */
  readonly operationId: string;
  readonly tag: keyof typeof TAGS;
  readonly summary: string;
  readonly description?: string;
  /** True: `/openapi.json` of a chain with the built-in application leaves the route out. */
  readonly notForKv?: boolean;
  /** Size limit of the body. Default: that of a single transaction. */
  readonly bodyBytes?: number;
  /** If true, a content type that is not listed in `bodies` is rejected before the body is read. */
  readonly checksContentType?: boolean;
  /** True if the handler streams the request body while it responds, and reserves the memory itself. */
  readonly readsWhileAnswering?: boolean;
  /** True for a long-lived stream, which is closed when its client loses the required right. */
  readonly isLasting?: boolean;
  /** Content type of the answer. Default: JSON. */
  readonly answerType?: string;
  /** Describes the raw response for clients that accept `application/octet-stream`. */
  readonly bytes?: string;
  /** Errors of the handler. {@link listRouteErrors} adds those of the server's common checks. */
  readonly errors?: readonly ErrorCode[];
}

interface RouteDeclaration<Method, Path, Answer, Params, Query, Headers, Bodies> extends RouteDescription {
  readonly method: Method;
  /** The path, in which `:name` stands for one segment and a final `*` for the rest. */
  readonly path: Path;
  /**
   * Schema of the path parameters. Each parameter in `params`, `query` and `headers` has an example: `meta({ example:
   * "..." })`.
   */
  readonly params?: Params;
  /** Schema of the query parameters. By default the route refuses all of them. */
  readonly query?: Query;
  readonly headers?: Headers;
  /**
   * Request body schemas by content type. The handler validates the body itself, which gives better messages and is
   * faster for batches.
   */
  readonly bodies?: Bodies;
  /** Schema of the answer with status 200. The server does not check answers at run time. */
  readonly answer: Answer;
}

type AnyBodies = Readonly<Record<string, Body>>;
type Nothing = z.ZodType<Record<never, never>, Record<never, never>>;

export interface Route<
  Method = "GET" | "POST",
  Path = string,
  Answer extends z.ZodType = z.ZodType,
  Params = z.ZodType,
  Query = z.ZodType,
  Headers = z.ZodType,
  Bodies = AnyBodies,
> extends RouteDeclaration<Method, Path, Answer, Params, Query, Headers, Bodies> {
  /** Example of the answer with status 200. */
  readonly example: unknown;
  /** Whether a JSON value is this route's answer, from a node of any supported release. */
  readonly isValidResponse: (value: unknown) => boolean;
}

export function route<
  Method extends Route["method"],
  Path extends string,
  Answer extends z.ZodType,
  Params extends z.ZodType = Nothing,
  Query extends z.ZodType = Nothing,
  Headers extends z.ZodType = Nothing,
  Bodies extends AnyBodies = Record<never, never>,
>(
  declaration: RouteDeclaration<Method, Path, Answer, Params, Query, Headers, Bodies> & {
    readonly example: NoInfer<AnswerOf<Answer>>;
  },
): Route<Method, Path, Answer, Params, Query, Headers, Bodies> {
  return { ...declaration, isValidResponse: (value) => conformsToSchema(value, declaration.answer) };
}

/** All errors that a route may answer with. */
export function listRouteErrors({ method, right, errors = [] }: Route): ErrorCode[] {
  const ofPost = method === "GET" ? [] : [...BODY_ERRORS, ...(right === "read" ? [] : WRITE_ERRORS)];
  return [...new Set([...COMMON_ERRORS, ...ofPost, ...errors])];
}

export type RouteAnswer<R extends Route> = AnswerOf<R["answer"]>;

/** A request's path parameters, query or headers as the handler receives them: parsed, and with defaults applied. */
export type ParsedRequestPart<R extends Route, Part extends "params" | "query" | "headers"> = z.output<
  NonNullable<R[Part]>
>;

/** Parameters as a client gives them: parsed or as text, and optional where they have a default. */
export type ClientParams<R extends Route, Part extends "params" | "query"> = TextOrParsed<
  z.input<NonNullable<R[Part]>>,
  ParsedRequestPart<R, Part>
>;

type TextOrParsed<Text, Parsed> = { readonly [Name in keyof Text]: Text[Name] | Parsed[Name & keyof Parsed] };

/** The JSON body that a client sends; undefined if the route takes none. */
export type JsonBody<R extends Route> =
  NonNullable<R["bodies"]> extends { readonly "application/json": { readonly schema: infer Schema extends z.ZodType } }
    ? AnswerOf<Schema>
    : undefined;
