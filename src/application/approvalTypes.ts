/**
 * Gives approvals and waiting requests the types of their operations. Accounts cannot do that themselves, because they
 * are added before these operations.
 */

/** The fields that the approvals of all versions of accounts have in common. */
interface AnyApproval {
  readonly request: string;
  readonly approvedBy: readonly string[];
  readonly missing: number;
}

/** Narrows the field `result` to `R`, in those outcomes that have it. Without a `status`, it stays optional. */
type WithResult<Outcome, R> = Outcome extends readonly (infer Each)[]
  ? WithResult<Each, R>[]
  : "result" extends keyof Outcome
    ? Outcome &
        ([Outcome, undefined extends R ? 0 : 1] extends [{ readonly status: string }, 1]
          ? { readonly result: R }
          : { readonly result?: R })
    : Outcome;

/** The result of an operation that returns `R`, behind a guard whose result is `G`. */
export type GuardedResult<G, R> = [G] extends [never] ? R : G extends AnyApproval ? WithResult<G, R> : G;

/** Marks an operation or query of accounts whose result tells of requests for other operations. */
export interface AboutRequests {
  readonly isAboutRequests?: true;
}

type Member<T, F> = T extends unknown ? T[F & keyof T] : never;
type ApprovalOf<Call> = "isAboutRequests" extends keyof Call ? never : Extract<Member<Call, "result">, AnyApproval>;

/** Covers all operations, because an application's own guard can hide from the types that it asks for approvals. */
type AnyRequest<O> = { [N in keyof O]: { readonly operation: N; readonly input: Member<O[N], "input"> } }[keyof O];

type WithRequests<T, O> = T extends { readonly requests: readonly (infer Each)[] }
  ? Omit<T, "requests"> & { readonly requests: readonly (Each & AnyRequest<O>)[] }
  : T extends { readonly input: unknown }
    ? T & AnyRequest<O>
    : WithResult<T, { [N in keyof O]: Member<ApprovalOf<O[N]>, "result"> }[keyof O]>;

/**
 * The result of an operation or query, in an application with the operations `O`. With `infer`, `tsc` compares the named
 * types of a client's methods by `O` alone. So a later version's client, whose inbox has more kinds of requests, serves
 * as an earlier version's.
 */
export type ResultIn<O, Call> = Call extends { readonly result: infer R }
  ? "isAboutRequests" extends keyof Call
    ? O extends infer Known
      ? WithRequests<R, Known>
      : never
    : R
  : unknown;
