/** A React hook for live queries. docs/guides/web.md is the guide. */
import { useEffect, useMemo, useState } from "react";
import type { ClientError } from "../errors.ts";
import type { LiveOptions } from "../typedApplication.ts";

/** The result of {@link useLiveQuery} for a query with its present input. */
export interface LiveQueryState<Answer> {
  /** The newest answer; undefined before the first. It stays during an error, and may then be out of date. */
  readonly data: Answer | undefined;
  /** The reason why the query fails at present. The next answer clears it. */
  readonly error: ClientError | undefined;
  /** True until the first answer or error. */
  readonly isLoading: boolean;
}

type Subscribe<Input, Answer> = (input: Input, onAnswer: (answer: Answer) => void, options?: LiveOptions) => () => void;

const LOADING: LiveQueryState<never> = { data: undefined, error: undefined, isLoading: true };

/**
 * Renders a component again whenever the answer of a query changes. Inputs are compared by value, and the answer for an
 * earlier input is never returned. On a server, and while `app` is undefined, nothing is requested and `isLoading` stays
 * true.
 * @param app the result of `client.for`. Another object starts the query again, so do not make it anew in each render.
 * @example
 * import { CairnClient } from "cairn-ledger/client";
 * import { useLiveQuery } from "cairn-ledger/client/react";
 * import type tickets from "./tickets.ts"; // the example of `application`
 *
 * const app = new CairnClient("http://127.0.0.1:26601").for<typeof tickets>("tickets");
 *
 * export function TicketCount() {
 *   const { data, error } = useLiveQuery(app, "list", {});
 *   return error?.message ?? data?.length ?? "Loading";
 * }
 */
export function useLiveQuery<Queries, Name extends keyof Queries>(
  app: { readonly live: Queries } | undefined,
  name: Name,
  input: Queries[Name] extends Subscribe<infer Input, unknown> ? Input : never,
  options: Pick<LiveOptions, "refreshMs"> = {},
): LiveQueryState<Queries[Name] extends Subscribe<never, infer Answer> ? Answer : never> {
  const query = useMemo(
    () => ({ subscribe: app?.live[name] as Subscribe<unknown, never> | undefined, input, options }),
    [app, name, toComparableText(input), options.refreshMs],
  );
  const [latest, setLatest] = useState({ query, state: LOADING });
  useEffect(() => {
    let state = LOADING;
    const update = (change: Partial<typeof state>): void => {
      state = { ...state, ...change, isLoading: false };
      setLatest({ query, state });
    };
    const onError = (error: ClientError): void => update({ error });
    try {
      return query.subscribe?.(query.input, (data) => update({ data, error: undefined }), {
        ...query.options,
        onError,
      });
    } catch (error) {
      // The client refuses an input that JSON would change, such as the NaN of an empty field.
      onError(error as ClientError);
      return undefined;
    }
  }, [query]);
  return latest.query === query ? latest.state : LOADING;
}

/** Returns the same text for equal inputs. Unlike JSON, it ignores the order of members, and tells NaN from null. */
function toComparableText(value: unknown): string {
  if (typeof value !== "object" || value === null) return typeof value + JSON.stringify(String(value));
  const members = Object.entries(value)
    .filter(([, member]) => member !== undefined)
    .map(([name, member]) => JSON.stringify(name) + toComparableText(member));
  return `${Array.isArray(value) ? value.length : Object.prototype.toString.call(value)}(${members.sort().join()})`;
}
