/** Runs an operation with its schema, its guard and its context. */
import { type ExecutionContext, type ScreenContext, TransactionFailed } from "../../../chain/execution/application.ts";
import type { AdmissionContext, CallContext, Guard, Principal } from "../guard.ts";
import type { Recorder } from "../history/recorder.ts";
import type { NamedValue } from "../json.ts";
import type { Parts } from "../parts.ts";
import { scheduleCall } from "../scheduling.ts";
import { isPromise, type Schema, validate } from "../schema.ts";

export interface Operation {
  readonly schema: Schema;
  readonly run: (input: never, state: never, context: CallContext) => unknown;
  readonly guard?: Guard<Parts, unknown, object, unknown> | undefined;
}

/** The things that all operations of a transaction share. */
export interface Scope {
  /** Name of the application. */
  readonly name: string;
  readonly operations: ReadonlyMap<string, Operation>;
  readonly recorder: Recorder;
  readonly state: unknown;
  readonly context: ExecutionContext;
}

/** The facts that an operation passes on to one that it runs by `context.call`. */
interface Nesting {
  readonly note: unknown;
  readonly principal: Principal | undefined;
}

export function refuse(code: string, message: string): never {
  throw new TransactionFailed(code, message);
}

export function runOperation(scope: Scope, named: NamedValue, isAlone: boolean, nesting?: Nesting): unknown {
  const name = named.name;
  const operation = scope.operations.get(name);
  const read = operation && validate(operation.schema, named.value);
  if (!operation || !read || "problem" in read)
    return refuse("INVALID_INPUT", `not what ${name} takes in this version of ${scope.name}`);
  const input = read.value;
  const outer = nesting?.principal;
  const run = (added?: object, principal = outer): unknown => {
    scope.recorder.runs(name, principal?.author);
    const result = operation.run(
      input as never,
      scope.state as never,
      Object.assign(new KnownContext(scope, principal), added),
    );
    return result && isPromise(result) ? refuseLate(name) : result;
  };
  if (!operation.guard) return run();
  scope.recorder.runs(name, outer?.author);
  const result = operation.guard.run(
    { name, input, sent: named.value, note: nesting?.note, isNested: !!nesting, isAlone, principal: outer },
    scope.state as never,
    new KnownContext(scope, outer),
    run,
  );
  return result && isPromise(result) ? refuseLate(name) : result;
}

function refuseLate(name: string): never {
  return refuse("ASYNCHRONOUS", `${name} answers later; an operation is done when it returns`);
}

function refuseUnsigned(): never {
  return refuse("NOT_SIGNED", "this needs a transaction that its author has signed");
}

export class KnownAuthor implements AdmissionContext {
  readonly #context: ScreenContext;
  constructor(context: ScreenContext) {
    this.#context = context;
  }
  get height(): number {
    return this.#context.height;
  }
  get time(): number {
    return this.#context.time;
  }
  get isSigned(): boolean {
    return this.#context.author !== undefined;
  }
  get author(): string {
    return this.#context.author ?? refuseUnsigned();
  }
}

/** This class does not extend {@link KnownAuthor}, because a second constructor would double its steps. */
class KnownContext implements CallContext {
  readonly #scope: Scope;
  readonly #principal: Principal | undefined;
  #call: CallContext["call"] | undefined;
  constructor(scope: Scope, principal: Principal | undefined) {
    this.#scope = scope;
    this.#principal = principal;
  }
  get height(): number {
    return this.#scope.context.height;
  }
  get time(): number {
    return this.#scope.context.time;
  }
  get isScheduled(): boolean {
    return this.#scope.context.isScheduled === true;
  }
  get schedule(): CallContext["schedule"] {
    const party = this.#principal?.party;
    return (key, at, name, input, { steps } = {}) =>
      scheduleCall(this.#scope.context, this.#scope.operations.get(name)?.schema, {
        key,
        at,
        name,
        input,
        steps,
        party,
      });
  }
  get cancel(): CallContext["cancel"] {
    return (key) => typeof key === "string" && this.#scope.context.scheduler?.cancel(key) === true;
  }
  // Guards that were written before version 6 of the rules may add fields of these names.
  set isScheduled(value) {
    addField(this, "isScheduled", value);
  }
  set schedule(value) {
    addField(this, "schedule", value);
  }
  set cancel(value) {
    addField(this, "cancel", value);
  }
  get isSigned(): boolean {
    return this.#principal !== undefined || this.#scope.context.author !== undefined;
  }
  get author(): string {
    return this.#principal?.author ?? this.#scope.context.author ?? refuseUnsigned();
  }
  get call(): CallContext["call"] {
    return (this.#call ??= (name, value, note) =>
      this.#scope.recorder.nested(() =>
        runOperation(this.#scope, { name, value }, false, { note, principal: this.#principal }),
      ));
  }
  get version(): number {
    return this.#scope.context.version;
  }
  get view(): number {
    return this.#scope.context.view;
  }
  get producers(): ExecutionContext["producers"] {
    return this.#scope.context.producers;
  }
  proposeProducers(keys: readonly string[]): ReturnType<ExecutionContext["proposeProducers"]> {
    return this.#scope.context.proposeProducers(keys);
  }
}

function addField(object: object, name: string, value: unknown): void {
  Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
}
