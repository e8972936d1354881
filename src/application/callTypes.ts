/** The types by which `schedule` and `call` check the inputs of the operations that are defined so far. */
import type { CallContext } from "./guard.ts";
import type { IfNamesKnown } from "./parts.ts";
import type { InputOf, Schema } from "./schema.ts";

/** Marks operations that a version inherits. It may yet replace them, so their inputs are not final. */
export type InheritedOperations<O> = { readonly [N in keyof O]: O[N] & { readonly isInherited?: true } };

/** The inputs by name, without those of inherited operations and of computed names. */
type FinalInputs<O> = {
  [N in keyof O as {} extends Record<N, 0> ? never : "isInherited" extends keyof O[N] ? never : N]: O[N]["input" &
    keyof O[N]];
};

type InputNamed<Inputs, N> = N extends keyof Inputs ? Inputs[N] : unknown;

/** `unknown` for a name that is any text or a type parameter, for which `InputNamed` would stay undecided. */
type AnyIfComputed<N> = [never, unknown][N extends unknown ? (string extends N ? 1 : 0) : never];

/** Whether an object type hides its fields, as `object` and a `Record` do, but not the literal `{}`. */
type IsOpaque<T> = string extends keyof T ? true : [keyof T] extends [never] ? (0 extends T ? false : true) : false;

/** `Wanted`, read-only, and as wide as `Given` where that says too little, such as `string` for an enumeration. */
type Widened<Wanted, Given> = unknown extends Given
  ? unknown
  : Wanted extends readonly (infer Element)[]
    ? readonly Widened<Element, Given extends readonly (infer Each)[] ? Each : never>[]
    : Wanted extends object
      ? Given extends object
        ? IsOpaque<Given> extends true
          ? Given
          : { readonly [F in keyof Wanted]: Widened<Wanted[F], Given[F & keyof Given]> }
        : never
      : Wanted extends Given
        ? Given
        : Wanted;

/** `Given`, if only the schema can tell whether it is a `Wanted`. Otherwise `never`, so that errors name `Wanted` alone. */
type Undecided<Wanted, Given> = [Given] extends [Wanted] ? never : Given extends Widened<Wanted, Given> ? Given : never;

interface CheckedContext<Inputs> extends Omit<CallContext, "schedule" | "call"> {
  /** Schedules an operation to run at a time, in ms since the epoch. See {@link CallContext}. */
  readonly schedule: <N extends (keyof Inputs & string) | (string & {}), const Given>(
    key: string,
    at: number,
    name: N,
    input: InputNamed<Inputs, N> | Undecided<InputNamed<Inputs, N>, Given> | AnyIfComputed<N>,
    options?: Parameters<CallContext["schedule"]>[4],
  ) => void;
  /** Runs another operation within this transaction, with its schema and its guard, and returns its result. */
  readonly call: <N extends (keyof Inputs & string) | (string & {}), const Given>(
    name: N,
    input: InputNamed<Inputs, N> | Undecided<InputNamed<Inputs, N>, Given> | AnyIfComputed<N>,
    note?: unknown,
  ) => unknown;
}

/**
 * The {@link CallContext} of the operation or job `N` with the schema `S`, which follows the operations `O`. It takes any
 * name, because later operations have no type yet. Where a parameter is generic, it checks nothing.
 * @template Callable the name by which the operation calls itself; `never` for a job
 */
export type ContextAfter<O, N extends string, S extends Schema, Callable extends string = N> = N extends unknown
  ? string extends N
    ? CallContext
    : S extends unknown
      ? IfNamesKnown<
          O,
          CheckedContext<FinalInputs<O> & FinalInputs<Record<Callable, { readonly input: InputOf<S> }>>>,
          CallContext
        >
      : never
  : never;
