/**
 * The engine has no debugger. So for a user who asks for one, each call runs in the engine, which decides, and then in Node.js,
 * where breakpoints and coverage work.
 */
import inspector from "node:inspector";
import { fromUtf8 } from "../../../base/bytes.ts";
import type { Application, ExecutionContext, StateAccess, StateView } from "../../../chain/execution/application.ts";
import { ISOLATE } from "../isolation/isolatedApplication.ts";
import { STOP_CODES, Stopped } from "../isolation/stops.ts";
import { Tape } from "./tape.ts";

/** Longest result that a warning shows. */
const SHOWN = 200;

/** @param warn is told of the first call that has another result in Node.js */
export function repeatInNode(isolated: Application, trusted: Application, warn: (text: string) => void): Application {
  return new Pair(isolated, trusted, warn).application();
}

type Outcome<T> = { readonly value: T } | { readonly error: unknown };

function outcomeOf<T>(run: () => T): Outcome<T> {
  try {
    return { value: run() };
  } catch (error) {
    return { error };
  }
}

/** The part of an outcome that is the same in every engine. The messages of JavaScript's own errors are not. */
function textOf(outcome: Outcome<unknown>): string {
  if ("value" in outcome)
    return (outcome.value instanceof Uint8Array ? fromUtf8(outcome.value) : JSON.stringify(outcome.value)) ?? "";
  const { name, code, message } = Object(outcome.error) as Readonly<Record<string, string | undefined>>;
  return name === "TransactionFailed" ? `${code}: ${message}` : (name ?? "");
}

/** Whether the engine has ended a call. A check gives that as a refusal. */
function wasStopped(outcome: Outcome<unknown>): boolean {
  if ("error" in outcome) return outcome.error instanceof Stopped;
  const { error } = Object(outcome.value) as { readonly error?: { readonly code: string } };
  return STOP_CODES.some((code) => code === error?.code);
}

class Pair {
  readonly #isolated: Application;
  readonly #trusted: Application;
  readonly #report: (text: string) => void;
  #hasWarned = false;

  constructor(isolated: Application, trusted: Application, report: (text: string) => void) {
    this.#isolated = isolated;
    this.#trusted = trusted;
    this.#report = report;
  }

  application(): Application & { readonly [ISOLATE]: undefined } {
    const isolated = this.#isolated;
    return {
      ...isolated,
      // The debugger sees only this thread.
      [ISOLATE]: undefined,
      initialize: (initialState, state, version, rules) =>
        this.#both(state, (each, taped) => each.initialize(initialState, taped, version, rules)),
      prepare: (...given) => this.#prepare(...given),
      check: (payload, state, version, rules) =>
        this.#both(state, (each, taped) => each.check(payload, taped, version, rules)),
      screen:
        isolated.screen &&
        ((payload, state, context) =>
          this.#both(state, (each, taped) =>
            (each.screen as NonNullable<Application["screen"]>)(payload, taped, context),
          )),
      execute: (payload, state, context) =>
        this.#both(state, (each, taped, tape) => {
          const once = <T>(question: readonly unknown[], ask: () => T): T =>
            each === isolated ? tape.record(question, ask) : tape.replay(question);
          const proposeProducers: ExecutionContext["proposeProducers"] = (keys) =>
            once([keys], () => context.proposeProducers(keys));
          const real = context.scheduler;
          const scheduler: ExecutionContext["scheduler"] = real && {
            schedule: (...call) => once([{ call }], () => real.schedule(...call)),
            cancel: (key) => once([{ key }], () => real.cancel(key)),
          };
          return each.execute(payload, taped, { ...context, proposeProducers, scheduler });
        }),
      ask: (name, input, state, context) =>
        this.#both(state, (each, taped) => (each.ask as NonNullable<Application["ask"]>)(name, input, taped, context)),
    };
  }

  #both<T>(state: StateView, run: (application: Application, state: StateAccess, tape: Tape) => T): T {
    const tape = new Tape();
    return this.#compared(
      tape,
      () => run(this.#isolated, tape.recording(state), tape),
      () => run(this.#trusted, tape.replaying, tape),
    );
  }

  #prepare(...[state, ...facts]: Parameters<NonNullable<Application["prepare"]>>): Iterator<unknown> | undefined {
    const tape = new Tape();
    const first = this.#isolated.prepare?.(tape.recording(state), ...facts);
    let second: Iterator<unknown> | undefined;
    const inNode = () => (second ??= this.#trusted.prepare?.(tape.replaying, ...facts))?.next().done !== false;
    return (
      first && {
        next: () => ({ done: this.#compared(tape, () => first.next().done === true, inNode), value: undefined }),
      }
    );
  }

  #compared<T>(tape: Tape, inEngine: () => T, inNode: () => T): T {
    const first = outcomeOf(inEngine);
    // Node.js may never end what the engine or a budget has stopped.
    const isStopped = tape.hasThrown || wasStopped(first);
    const second = isStopped && inspector.url() === undefined ? first : outcomeOf(inNode);
    const isSame = tape.finish() && textOf(first) === textOf(second);
    if (!isSame && !isStopped) this.#warn(textOf(first), textOf(second));
    if ("value" in first) return first.value;
    throw first.error;
  }

  #warn(isolated: string, trusted: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const what =
      isolated === trusted
        ? "writes other values"
        : `gives ${trusted.slice(0, SHOWN)}, and not ${isolated.slice(0, SHOWN)}`;
    this.#report(`as trusted code, ${this.#trusted.name} ${what}. The results of isolated code count here`);
  }
}
