/** Typed requests that are built from a route's declaration, for commands and other Node.js programs. */
import type { JsonBody, Route, RouteAnswer, ClientParams } from "../api/route.ts";
import type { CairnClient } from "./client.ts";
import { ClientError } from "./errors.ts";
import type { ReadOptions } from "./request/failoverReads.ts";

/** A property that is optional if its type accepts `Nothing`. */
type OptionalMember<Name extends string, Value, Nothing> = Nothing extends Value
  ? { readonly [_ in Name]?: Value }
  : { readonly [_ in Name]: Value };

type CallOptions<R extends Route> = ReadOptions &
  OptionalMember<"params", ClientParams<R, "params">, Record<never, never>> &
  OptionalMember<"query", ClientParams<R, "query">, Record<never, never>> &
  OptionalMember<"json", JsonBody<R>, undefined>;

type Parameters = Readonly<Record<string, string | number | boolean | undefined>>;

interface AnyOptions extends ReadOptions {
  readonly params?: Parameters;
  readonly query?: Parameters;
  readonly json?: unknown;
}

/** Calls a JSON route, and validates the response against the route's schema. Throws ClientError. */
export async function callRoute<R extends Route>(
  client: Pick<CairnClient, "get" | "post">,
  route: R,
  options: NoInfer<CallOptions<R>>,
): Promise<RouteAnswer<R>> {
  const { params = {}, query = {}, json, ...how } = options as AnyOptions;
  const path = route.path.replaceAll(/:\w+|\*/g, (name) => encodeURIComponent(params[name.replace(":", "")] ?? ""));
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  const request = given.length === 0 ? path : `${path}?${given.join("&")}`;
  const isAnswer = (value: unknown): value is RouteAnswer<R> => route.isValidResponse(value);
  if (route.method === "GET") return client.get(request, how, isAnswer);
  const answer = await client.post(request, { ...how, json });
  if (isAnswer(answer)) return answer;
  throw new ClientError("ANSWER_INVALID", `POST ${path}: the response is not that of a Cairn node`);
}
