/**
 * Adapts an application in the QuickJS runtime to the chain's `Application` interface. `src/runtime/guest/serve.ts`
 * is the guest side.
 */
import { fromUtf8KeepingBom, utf8 } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import {
  type Application,
  type ApplicationDescription,
  type Checked,
  type OperationWatcher,
  type StateAccess,
  type StateView,
  TransactionFailed,
} from "../../../chain/execution/application.ts";
import { CALL_STEPS_MAX, LOAD_STEPS_MAX, MIGRATION_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { INHERITANCE_RULES, NAMED_RUNTIME_RULES } from "../../../chain/versions.ts";
import { addDocumentIdHint } from "../../application/documents/documentIdHint.ts";
import { writeSlabs } from "../../application/indexes.ts";
import { decodeJson, PLAIN_SUCCESS, readOperations } from "../../application/json.ts";
import { findLossyJson } from "../../application/parseJson.ts";
import { guardLegacyPackedFile } from "../../application/legacy/packedFiles.ts";
import { toPrintable } from "../../system/displayText.ts";
import { createHostFunctions, type CallCapabilities, offerExamination } from "./hostFunctions.ts";
import type { RuntimeCallCache, Meter } from "./runtimeCallCache.ts";
import { loadProgram } from "./largeStackLoading.ts";
import { initializeWithoutClock } from "./genesisClockCheck.ts";
import { findReplacedNumber } from "./replacedFiles.ts";
import { parseGuestResponse, requireSuccessReceipt, unwrapGuestResponse } from "./guestResponses.ts";
import { memoizeOnDisk, type IsolatedCode, getMachine } from "./loadMachine.ts";
import type { Host, Machine } from "./machine.ts";
import { createRuntimeFaultError, Stopped, createStepLimitError } from "./runtimeErrors.ts";
import { FOUNDER_RESOURCES } from "./wasmMetering.ts";

/**
 * Step limit for stripping unknown fields from a payload. If exceeded, the payload stays unchanged, and the next check
 * warns of the fields.
 */
const TRIM_STEPS_MAX = CALL_STEPS_MAX / 10;

/** Place of the fact which tells the library that the node examines the payload on request. */
const EXAMINATION_FACT = 9;

export interface IsolationOptions {
  /** Receives the lines that the application writes to `console`. */
  readonly print?: (line: string) => void;
  /** Whether to attach the application's stack trace to the error of an aborted call. This takes unmetered time. */
  readonly tracesStops?: boolean;
  /** Is called with the error of a call before it is thrown. */
  readonly onError?: (error: Error) => void;
  /**
   * Whether to use the larger limits for building the genesis state, {@link FOUNDER_RESOURCES}. Never set for executing
   * blocks.
   */
  readonly isFounding?: boolean;
  /** Memoizes repeated calls, in tests and in `cairn dev`. */
  readonly callCache?: RuntimeCallCache | undefined;
}

/** Output of a call: a line of `console`, or the error with which the runtime aborted the call. */
export type Output = string | Pick<Stopped, "code" | "message" | "stack">;

/** Makes the options that collect the output of calls, for {@link IsolatedCallHandle.emit}. */
export function createOutputRecordingOptions(output: Output[]): IsolationOptions {
  return {
    print: (line) => output.push(line),
    onError: (error) => {
      if (error instanceof Stopped) output.push({ code: error.code, message: error.message, stack: error.stack ?? "" });
    },
  };
}

/** A handle to a loaded isolated application, used to move its queries and dry runs to another thread. */
export interface IsolatedCallHandle {
  readonly code: IsolatedCode;
  readonly tracesStops: boolean;
  /**
   * Runs work within a budget. Returns undefined, and prints nothing, if its steps or the bytes that it reads exceed
   * `steps`.
   */
  tryWithin<T>(
    steps: number,
    state: StateView,
    work: (state: StateView, output: readonly Output[]) => T,
  ): T | undefined;
  /** Prints the recorded console lines of a call, and passes its abort errors to `onError`. */
  emit(output: readonly Output[]): void;
}

/** The property under which an application exposes its {@link IsolatedCallHandle}. */
export const ISOLATE = Symbol("isolate");

export function findIsolatedCallHandle(application: Application): IsolatedCallHandle | undefined {
  return (application as { readonly [ISOLATE]?: IsolatedCallHandle })[ISOLATE];
}

/** Thrown to abort {@link IsolatedCallHandle.tryWithin} when its reads exceed the budget. */
const READ_LIMIT_EXCEEDED = new NodeFault("the call is too long for this thread");

/**
 * Loads isolated code as an application. Code that cannot be loaded fails alike on every node: the result has `unfit`
 * set and fails every transaction, so that the chain continues and its producers can approve other code. Throws a
 * NodeFault.
 */
export function loadIsolatedApplication(isolated: IsolatedCode, options: IsolationOptions = {}): Application {
  const { name, version, code } = isolated;
  try {
    return new IsolatedApplication(isolated, options).application();
  } catch (error) {
    if (error instanceof NodeFault) throw error;
    const unfit = `the isolated application cannot be loaded: ${(error as Error).message}`;
    const refusal = createRuntimeFaultError("the application cannot be loaded");
    const fail = (): never => {
      throw refusal;
    };
    const initialize = (): never => {
      throw new Error(unfit);
    };
    const refuse = () => err({ code: refusal.code, message: unfit });
    return {
      name,
      version,
      code,
      unfit,
      usedSteps: () => 0,
      initialize,
      check: refuse,
      ask: refuse,
      execute: fail,
      prepare: fail,
    };
  }
}

class IsolatedApplication implements IsolatedCallHandle {
  readonly #isolated: IsolatedCode;
  #options: IsolationOptions;
  readonly #descriptions = new Map<number, ApplicationDescription>();
  #watcher: OperationWatcher | undefined;
  #usedSteps = 0;
  #foundingMachine: Machine | undefined;
  /** The value of the step counter at which {@link tryWithin} aborts its work. */
  #trialStepLimit = Number.POSITIVE_INFINITY;

  constructor(isolated: IsolatedCode, options: IsolationOptions) {
    this.#isolated = isolated;
    this.#options = options;
  }

  get code(): IsolatedCode {
    const { name, version, code, changesProducers, runtime, loadsDeeply, entry, modules } = this.#isolated;
    return { name, version, code, changesProducers, runtime, loadsDeeply, entry, modules };
  }

  /** The node does work for the library only in files of format 4, because older ones must keep their steps. */
  get #hasFormat4(): boolean {
    return this.#isolated.runtime !== undefined;
  }

  get tracesStops(): boolean {
    return this.#options.tracesStops === true;
  }

  tryWithin<T>(
    steps: number,
    state: StateView,
    work: (state: StateView, output: readonly Output[]) => T,
  ): T | undefined {
    const [options, output] = [this.#options, [] as Output[]];
    let bytes = 0;
    // Limit the bytes read too, because a dry run reads the values that it overwrites without being charged steps.
    const get: StateView["get"] = (key) => {
      const value = state.get(key);
      if ((bytes += value?.length ?? 0) > steps) throw READ_LIMIT_EXCEEDED;
      return value;
    };
    const isTooLong = (): boolean => bytes > steps || this.#usedSteps >= this.#trialStepLimit;
    this.#options = { ...options, ...createOutputRecordingOptions(output) };
    this.#trialStepLimit = this.#usedSteps + steps;
    try {
      const result = work({ get, range: (...bounds) => state.range(...bounds) }, output);
      return isTooLong() ? undefined : result;
    } catch (error) {
      if (isTooLong()) return undefined;
      throw error;
    } finally {
      this.#options = options;
      if (!isTooLong()) this.emit(output);
      this.#trialStepLimit = Number.POSITIVE_INFINITY;
    }
  }

  emit(output: readonly Output[]): void {
    for (const each of output) {
      if (typeof each === "string") this.#options.print?.(each);
      else this.#options.onError?.(Object.assign(new Stopped(each.code, each.message), each));
    }
  }

  application(): Application & { readonly [ISOLATE]: IsolatedCallHandle } {
    const { name, version, code } = this.#isolated;
    const outline = parseGuestResponse("outline", this.#callGuest("outline", "", [], {}));
    if (outline.name !== name || outline.version !== version)
      throw createRuntimeFaultError(
        `it has another name or version than its first line, which says ${version} of ${name}`,
      );
    const application: Application & { readonly [ISOLATE]: IsolatedCallHandle } = {
      name,
      version,
      code,
      [ISOLATE]: this,
      usedSteps: () => this.#usedSteps,
      guardMistakes: outline.guardMistakes && toPrintable(outline.guardMistakes),
      initialize: (initialState, state, inForce, rules) => {
        // Earlier files take no rules here, and a further fact would cost them steps.
        const given = this.#hasFormat4 ? [inForce, rules] : [inForce];
        const input = JSON.stringify({ initialState });
        initializeWithoutClock(state, (traced, time) => {
          const facts = time === undefined ? given : [inForce, given[1] ?? null, 0, time];
          return (
            this.#callGuest("initialize", input, facts, { read: traced, write: traced }, LOAD_STEPS_MAX) === "clock"
          );
        });
      },
      prepare: (state, inForce, rules, place) =>
        this.#runMigration(
          state,
          [
            inForce,
            rules,
            ...(place ? [place.height, place.time] : []),
            ...(place?.code ? [place.code] : []),
            ...(place?.code && findReplacedNumber(place.code, code) === true ? [true] : []),
          ],
          {
            rules,
            scheduler: place?.scheduler,
          },
        ),
      check: (payload, read, inForce, _, now = 0) => this.#checkTransaction("check", payload, [inForce], { read, now }),
      ...(outline.screens && {
        screen: (payload, read, { version: inForce, height, time, author, stepsMax }) =>
          this.#checkTransaction(
            "screen",
            payload,
            [inForce, height, time, author],
            { read, recovery: this.#tellRecovery({}) },
            stepsMax,
          ),
      }),
      trim: (payload, inForce, now = 0) => {
        const trimmed = this.#trimTransaction(payload, inForce, now);
        return trimmed.ok ? trimmed.value : undefined;
      },
      execute: (payload, state, context) => this.#executeTransaction(payload, state, context),
      ask: (query, input, read, context) => {
        const given = JSON.stringify({ query, input });
        const facts = [context.version, context.rules];
        const reach = { read, query: context, hasPages: this.#hasFormat4, recovery: this.#tellRecovery(context) };
        const answer = parseGuestResponse("answered", this.#callGuest("ask", given, facts, reach));
        return answer.ok ? ok(answer.value) : answer;
      },
      describe: (inForce = version) => this.#getDescription(inForce),
      watch: (watcher) => (this.#watcher = watcher),
    };
    return outline.migratesInBackground ? application : guardLegacyPackedFile(application);
  }

  #callGuest(
    kind: string,
    input: string,
    facts: readonly unknown[],
    reach: CallCapabilities,
    steps = CALL_STEPS_MAX,
  ): string {
    const machine = this.#options.isFounding === true ? this.#getGenesisMachine() : getMachine(this.#isolated);
    // `describe` always gets the full step limit: its result is cached, so must not depend on the budget of
    // `tryWithin`.
    const allowed = kind === "describe" ? steps : Math.max(0, Math.min(steps, this.#trialStepLimit - this.#usedSteps));
    const allFacts = reach.examined ? Object.assign([...facts], { [EXAMINATION_FACT]: true }) : facts;
    const texts = [kind, input, JSON.stringify(allFacts)] as const;
    const { callCache } = this.#options;
    try {
      return this.#runInMachine(machine, () =>
        callCache === undefined
          ? machine.call(texts, allowed, this.#createHostFunctions(machine, reach))
          : callCache.call(machine, texts, allowed, (meter) => this.#createHostFunctions(meter, reach)),
      );
    } finally {
      machine.reset();
    }
  }

  #getGenesisMachine(): Machine {
    return (this.#foundingMachine ??= loadProgram(this.#isolated, FOUNDER_RESOURCES));
  }

  #createHostFunctions(machine: Meter, reach: CallCapabilities): Host {
    return createHostFunctions(
      reach,
      (steps) => machine.charge(steps),
      this.#options.print,
      () => machine.stepsSoFar,
    );
  }

  #runInMachine(machine: Machine, call: () => string): string {
    let answer: string | undefined;
    try {
      answer = call();
      this.#usedSteps += machine.usedSteps;
      return unwrapGuestResponse(answer);
    } catch (error) {
      if (answer === undefined) this.#usedSteps += machine.usedSteps;
      if (error instanceof Stopped && this.#options.tracesStops === true)
        error.stack = `${error.code}: ${error.message}\n${machine.stoppedAt()}`.trimEnd();
      if (error instanceof Error) this.#options.onError?.(error);
      throw error;
    }
  }

  /** Files of earlier formats must get the answers that they always got. */
  #tellRecovery({ recovery }: Pick<CallCapabilities, "recovery">): CallCapabilities["recovery"] {
    return this.#hasFormat4 ? (recovery ?? null) : undefined;
  }

  #executeTransaction(...[payload, state, context]: Parameters<Application["execute"]>): Uint8Array {
    const { version, height, time, author, view, rules, isScheduled = false, scheduler, transactionId } = context;
    const operations = this.#watcher && readOperations(decodeJson(payload));
    const watcher = operations?.ok === true ? this.#watcher : undefined;
    let isDone = false;
    if (operations?.ok === true) watcher?.begins(operations.value);
    try {
      const facts = [version, height, time, author, view, rules, isScheduled];
      // A further fact takes steps, which old blocks must keep.
      if (context.isCodeUnnamed && rules >= INHERITANCE_RULES) facts.push(true);
      const replaced = findReplacedNumber(context.producers.code, this.#isolated.code);
      if (replaced !== undefined) facts[8] = replaced;
      const proposeProducers = this.#isolated.changesProducers ? context.proposeProducers.bind(context) : undefined;
      const text = fromUtf8KeepingBom(payload) ?? "";
      const reach = {
        read: state,
        write: state,
        producers: context.producers,
        proposeProducers,
        scheduler,
        transactionId,
        rules,
        runningCall: context.runningCall,
        piece: context.piece,
        savepoint: context.savepoint,
        isDryRun: context.isDryRun,
        recovery: this.#tellRecovery(context),
        examined: this.#hasFormat4 && rules >= NAMED_RUNTIME_RULES ? offerExamination(payload, text) : undefined,
      };
      const receipt = this.#callGuest("execute", text, facts, reach, context.stepsMax);
      requireSuccessReceipt(receipt);
      isDone = true;
      return writeSlabs.encodeUtf8(receipt);
    } finally {
      watcher?.ends(isDone);
    }
  }

  #checkTransaction(
    kind: "check" | "screen",
    payload: Uint8Array,
    facts: readonly unknown[],
    reach: CallCapabilities,
    steps?: number,
  ): Checked {
    return catchAsRefusal(() => {
      const text = decodeSubmittedPayload(payload);
      const examined = this.#hasFormat4 ? offerExamination(payload, text) : undefined;
      const answer = this.#callGuest(kind, text, facts, { ...reach, examined }, steps);
      if (answer === PLAIN_SUCCESS) return ok(undefined);
      const checked = parseGuestResponse("checked", answer);
      return checked.ok ? ok(checked.value) : addDocumentIdHint(checked, payload);
    });
  }

  #trimTransaction(payload: Uint8Array, version: number, now: number) {
    return catchAsRefusal(() => {
      const trimmed = parseGuestResponse(
        "trimmed",
        this.#callGuest("trim", decodeSubmittedPayload(payload), [version], { now }, TRIM_STEPS_MAX),
      );
      const shorter = trimmed === null ? payload : utf8(trimmed.payload);
      return ok(trimmed !== null && shorter.length < payload.length ? { ...trimmed, payload: shorter } : undefined);
    });
  }

  /**
   * Runs a migration in its own QuickJS instance, because its variables must survive queries that run while it is
   * paused.
   */
  #runMigration(state: StateAccess, facts: readonly unknown[], reach: CallCapabilities): Iterator<unknown> | undefined {
    // Version 1 has no migration, but a file of format 4 may schedule a call when it follows another.
    if (facts[0] === 1 && !(this.#hasFormat4 && reach.scheduler && facts[2] !== 1)) return undefined;
    const machine = getMachine(this.#isolated).copy();
    const host = this.#createHostFunctions(machine, { ...reach, read: state, write: state });
    const texts = ["migrate", "", JSON.stringify(facts)] as const;
    let steps = 0;
    return {
      next: () => {
        const isDone = this.#runInMachine(machine, () => machine.call(texts, CALL_STEPS_MAX, host)) === "true";
        steps += machine.usedSteps;
        if (steps > MIGRATION_STEPS_MAX) throw createStepLimitError(MIGRATION_STEPS_MAX);
        return { done: isDone, value: undefined };
      },
    };
  }

  #fetchDescription(version: number): string {
    const before = this.#usedSteps;
    const call = () => ({ text: this.#callGuest("describe", "", [version], {}), steps: this.#usedSteps - before });
    const { text, steps } =
      this.#options.isFounding === true ? call() : memoizeOnDisk(this.#isolated, `description ${version}`, call);
    this.#usedSteps = before + steps;
    return text;
  }

  /** Returns the cached description, which is empty if the call fails. No block result depends on it. */
  #getDescription(version: number): ApplicationDescription {
    const known = this.#descriptions.get(version);
    if (known !== undefined) return known;
    const read = catchAsRefusal(() => ok(parseGuestResponse("described", this.#fetchDescription(version))));
    const description = read.ok ? read.value : { operations: {}, queries: {} };
    this.#descriptions.set(version, description);
    return description;
  }
}

/** Decodes a payload, and refuses inexact numbers and deep nesting. That check would be slow in the runtime. */
function decodeSubmittedPayload(payload: Uint8Array): string {
  const text = fromUtf8KeepingBom(payload) ?? "";
  const loss = findLossyJson(text);
  if (loss === undefined) return text;
  throw new TransactionFailed("NOT_AN_OPERATION", `the transaction's JSON ${loss}`);
}

/** Runs a function, and converts any exception except a NodeFault into an error result. */
function catchAsRefusal<T>(
  run: () => Result<T, { readonly code: string; readonly message: string }>,
): ReturnType<typeof run> {
  try {
    return run();
  } catch (error) {
    if (error instanceof NodeFault) throw error;
    const { name, message } = error as Error;
    if (error instanceof TransactionFailed && /^\w{1,64}$/.test(error.code)) return err({ code: error.code, message });
    return err({ code: "INVALID_INPUT", message: `checking it threw ${name}: ${message}` });
  }
}
