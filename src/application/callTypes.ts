/** The types by which `schedule` and `call` check the inputs of the operations that are defined so far. */
import type { CallContext } from "./guard.ts";
import type { IfPassed } from "./parts.ts";
import type { InputOf, Schema } from "./schema.ts";

/** Marks operations that a version inherits. It may yet replace them, so their inputs are not final. */
export type InheritedOperations<O> = { readonly [N in keyof O]: O[N] & { readonly isInherited?: true } };

/** The inputs by name, without those of inherited operations and of computed names. */
type FinalInputs<O> = {
  [N in keyof O as {} extends Record<N, 0> ? never : "isInherited" extends keyof O[N] ? never : N]: O[N]["input" &
    keyof O[N]];
};

type InputNamed<Inputs, N> = N extends keyof Inputs ? Inputs[N] : unknown;

/** Whether an object type hides its fields, as `object` and a `Record` do, but not the literal `{}`. */
type IsOpaque<T> = string extends keyof T ? true : [keyof T] extends [never] ? (0 extends T ? false : true) : false;

/** `Wanted`, read-only, and as wide as `Given` where that says too little, such as `string` for an enumeration. */
type Widened<Wanted, Given> = unknown extends Given
  ? unknown
  : Wanted extends readonly (infer Element)[]
    ? readonly Widened<Element, Given extends readonly (infer Each)[] ? Each : never>[]
    : Wanted extends object
      ? Given extends object
        ? true extends IsOpaque<Given> | IsOpaque<Wanted>
          ? Given
          : object & { readonly [F in keyof Wanted as F extends keyof Given ? never : F]: Wanted[F] } & {
              readonly [F in keyof Given & keyof Wanted]?: Widened<Wanted[F], Given[F]>;
            }
        : never
      : Wanted extends Given
        ? Given
        : Wanted;

type CheckInput<Wanted, Given> = Given extends Wanted
  ? "passed"
  : Given extends Widened<Wanted, Given>
    ? "passed"
    : never;

/** Takes anything if `Given` may be a `Wanted`. The last member only lets `tsc` infer `Given`, so errors name `Wanted`. */
type CheckedInput<Wanted, Given> =
  | Wanted
  | IfPassed<CheckInput<Wanted, Given>>
  | ([Given] extends [never] ? Given : never);

interface CheckedContext<Inputs> extends Omit<CallContext, "schedule" | "call"> {
  /** Schedules an operation to run at a time, in ms since the epoch. See {@link CallContext}. */
  readonly schedule: <N extends (keyof Inputs & string) | (string & {}), const Given>(
    key: string,
    at: number,
    name: N,
    input: CheckedInput<InputNamed<Inputs, N>, Given>,
    options?: Parameters<CallContext["schedule"]>[4],
  ) => void;
  /** Runs another operation within this transaction, with its schema and its guard, and returns its result. */
  readonly call: <N extends (keyof Inputs & string) | (string & {}), const Given>(
    name: N,
    input: CheckedInput<InputNamed<Inputs, N>, Given>,
    note?: unknown,
  ) => unknown;
}

/**
 * The {@link CallContext} of an operation `N` with the schema `S`, or of a job, that follows the operations `O`. It takes
 * any name, because later operations have no type yet.
 */
export type ContextAfter<O, N extends string = never, S extends Schema = Schema> = CheckedContext<
  FinalInputs<O> & FinalInputs<Record<N, { readonly input: InputOf<S> }>>
>;
