/** Maps the paths of GET requests to their types, for web pages, which load neither the route declarations nor Zod. */
import type * as blocks from "./blocks.ts";
import type * as chain from "./chain.ts";
import type * as collections from "./collections.ts";
import type * as documents from "./documents/routes.ts";
import type * as evidence from "./evidence.ts";
import type * as history from "./history.ts";
import type * as kv from "./kv.ts";
import type * as monitoring from "./monitoring.ts";
import type * as network from "./network.ts";
import type * as node from "./node.ts";
import type * as operator from "./operator.ts";
import type * as proofs from "./proofs.ts";
import type * as proposals from "./proposals.ts";
import type * as query from "./query.ts";
import type { Route, RouteAnswer, ClientParams } from "./route.ts";
import type * as transactions from "./transactions.ts";
import type * as upgrade from "./upgrade.ts";
import type * as versions from "./entryVersions.ts";

type GetRoute = GetRoutesOf<
  | typeof blocks
  | typeof chain
  | typeof collections
  | typeof documents
  | typeof evidence
  | typeof history
  | typeof kv
  | typeof monitoring
  | typeof network
  | typeof node
  | typeof operator
  | typeof proofs
  | typeof proposals
  | typeof query
  | typeof transactions
  | typeof upgrade
  | typeof versions
>;

type GetRoutesOf<Module> = Module extends unknown ? Extract<Module[keyof Module], Route<"GET">> : never;

/** The type of a template literal that fills in the parameters of a declared path. */
type FilledPath<Path> = Path extends `${infer Start}:${string}/${infer Rest}`
  ? `${Start}${string}/${FilledPath<Rest>}`
  : Path extends `${infer Start}${":" | "*"}${string}`
    ? `${Start}${string}`
    : Path;

type WithoutQuery<Request> = Request extends `${infer Path}?${string}` ? Path : Request;

/**
 * Finds the route of a path. The match must hold in both directions, because `/v1/blocks/${string}` also matches the
 * paths of other routes.
 */
type RouteAt<Path, R extends Route = GetRoute> = R extends unknown
  ? [Path, FilledPath<R["path"]>] extends [FilledPath<R["path"]>, Path]
    ? R
    : never
  : never;

/** The answer to a request such as `/v1/status` or `/v1/blocks/${string}`; unknown if no route has that path. */
export type AnswerAt<Request extends string> = [RouteAt<WithoutQuery<Request>>] extends [never]
  ? unknown
  : RouteAnswer<RouteAt<WithoutQuery<Request>>>;

/** The query parameters of a path. Their values can come from a user, so the node checks them. */
export type QueryAt<Path extends string> = {
  readonly [Name in keyof ClientParams<RouteAt<Path>, "query">]: string | number | undefined;
};
