/** A React hook for live queries. docs/guides/web.md is the guide. */
import { useEffect, useMemo, useRef, useState } from "react";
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

/** Number of answers in a row that no render could show, after which the hook tests for restless arguments. */
const UNSEEN_ANSWERS_MAX = 3;
/**
 * Answers can coincide with changes of the input. So the test is a render that nothing else has caused, after this
 * time, in which `Date.now()` changes.
 */
const TEST_RENDER_DELAY_MS = 5;
/** A query with restless arguments waits this long before it starts, so that it spares the node but can recover. */
const RESTLESS_PAUSE_MS = 5_000;
const RESTLESS_FAULT = {
  code: "INVALID_ARGUMENT",
  message:
    "useLiveQuery gets another app or input in each render; move calls such as client.for() and Date.now() out of the component, or into useState",
} as const;
const RESTLESS: LiveQueryState<never> = {
  data: undefined,
  // This module loads no code of the client. The symbol of `shareErrorClass` makes this error a `ClientError`.
  error: Object.assign(new Error(RESTLESS_FAULT.message), RESTLESS_FAULT, {
    name: "ClientError",
    details: {},
    toJSON: () => RESTLESS_FAULT,
    [Symbol.for("cairn-ledger.ClientError")]: true,
  } as const),
  isLoading: false,
};

/**
 * Renders a component again whenever the answer of a query changes. Inputs are compared by value, and the answer for an
 * earlier input is never returned. On a server, and while `app` is undefined, nothing is requested and `isLoading` stays
 * true. If `app` or the input differs in every render, `error` has the code `INVALID_ARGUMENT`.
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
  const unseenAnswers = useRef(0);
  // An effect would miss an answer whose render is discarded, because the component sets its state while it renders.
  if (latest.query === query || query.subscribe === undefined) unseenAnswers.current = 0;
  useEffect(() => {
    let state = LOADING;
    const update = (change: Partial<typeof state>): void => {
      if (state === LOADING) unseenAnswers.current++;
      state = { ...state, ...change, isLoading: false };
      setLatest({ query, state });
    };
    const onError = (error: ClientError): void => update({ error });
    let stop: (() => void) | undefined;
    const start = (): void => {
      try {
        stop = query.subscribe?.(query.input, (data) => update({ data, error: undefined }), {
          ...query.options,
          onError,
        });
      } catch (error) {
        // The client refuses an input that JSON would change, such as the NaN of an empty field.
        onError(error as ClientError);
      }
    };
    const testAndStart = (): void => {
      unseenAnswers.current++;
      setLatest({ query, state });
      start();
    };
    const delayMs = unseenAnswers.current > UNSEEN_ANSWERS_MAX ? RESTLESS_PAUSE_MS : TEST_RENDER_DELAY_MS;
    const timer = unseenAnswers.current < UNSEEN_ANSWERS_MAX ? undefined : setTimeout(testAndStart, delayMs);
    if (timer === undefined) start();
    return () => {
      clearTimeout(timer);
      stop?.();
    };
  }, [query]);
  if (latest.query === query) return latest.state;
  return unseenAnswers.current > UNSEEN_ANSWERS_MAX ? RESTLESS : LOADING;
}

/** Returns the same text for equal inputs. Unlike JSON, it ignores the order of members, and tells NaN from null. */
function toComparableText(value: unknown): string {
  if (typeof value !== "object" || value === null) return typeof value + JSON.stringify(String(value));
  const members = Object.entries(value)
    .filter(([, member]) => member !== undefined)
    .map(([name, member]) => JSON.stringify(name) + toComparableText(member));
  return `${Array.isArray(value) ? value.length : Object.prototype.toString.call(value)}(${members.sort().join()})`;
}
