/**
 * Memoizes calls into the QuickJS runtime for tests and `cairn dev`. A call's result and step count depend only on its
 * input and on what host functions return. So the recorded host calls are replayed, and QuickJS runs only if a return
 * value differs.
 */
import { equalBytes } from "../../../base/bytes.ts";
import type { Host, Machine } from "./machine.ts";
import { createStepLimitError } from "./runtimeErrors.ts";

/** Total size at which the cache is cleared, and size beyond which a call is not recorded. */
const MEMO_MAX_BYTES = 64 * 1024 * 1024;
const CALL_MAX_BYTES = 1024 * 1024;
/** Estimated memory of a recorded call or host call, besides its strings. */
const OVERHEAD_BYTES = 200;

/** The step-metering methods of a {@link Machine} that host functions use. */
export type Meter = Pick<Machine, "charge" | "stepsSoFar">;
type CallArguments = Parameters<Machine["call"]>[0];
type HostResult = ReturnType<Host>;

interface RecordedHostCall {
  readonly question: Parameters<Host>;
  readonly stepsBefore: number;
  readonly stepsAfter: number;
  readonly answer: HostResult;
  readonly thrown?: { readonly error: unknown };
}

interface Recording {
  readonly exchanges: readonly RecordedHostCall[];
  readonly result: string;
  readonly usedSteps: number;
}

/** The cache of recorded calls for one packed application. */
export class RuntimeCallCache {
  readonly #recordings = new Map<string, Recording>();
  #bytes = 0;

  /**
   * Memoized {@link Machine.call} for a freshly reset runtime. Each host function call happens exactly once, as without
   * the cache.
   */
  call(machine: Machine, texts: CallArguments, steps: number, makeHost: (meter: Meter) => Host): string {
    const key = `${steps} ${texts[0]} ${texts[2]}\n${texts[1]}`;
    const ask = createMeteredHost(makeHost, steps);
    const known = this.#recordings.get(key);
    const exchanges: RecordedHostCall[] = [];
    const isRepeated = (recorded: RecordedHostCall): boolean => {
      const exchange = ask(recorded.question, recorded.stepsBefore);
      exchanges.push(exchange);
      return matchesRecording(exchange, recorded);
    };
    if (known?.exchanges.every(isRepeated) === true) {
      machine.usedSteps = known.usedSteps;
      return known.result;
    }
    let [count, bytes] = [0, OVERHEAD_BYTES + key.length];
    const result = machine.call(texts, steps, (...question) => {
      const exchange = exchanges[count] ?? ask(question, machine.stepsSoFar);
      const { stepsBefore, stepsAfter, answer, thrown } = exchange;
      machine.charge(stepsAfter - stepsBefore);
      if (thrown !== undefined) throw thrown.error;
      bytes += OVERHEAD_BYTES + question[1].length + question[2].length + (answer?.length ?? 0);
      if (bytes <= CALL_MAX_BYTES) exchanges[count] = exchange;
      count++;
      return answer;
    });
    if (bytes <= CALL_MAX_BYTES)
      this.#storeRecording(key, { exchanges, result, usedSteps: machine.usedSteps }, bytes + result.length);
    return result;
  }

  #storeRecording(key: string, recording: Recording, bytes: number): void {
    if ((this.#bytes += bytes) > MEMO_MAX_BYTES) {
      this.#recordings.clear();
      this.#bytes = bytes;
    }
    this.#recordings.set(key, recording);
  }
}

/** Creates host functions that count their steps without a QuickJS instance, for replaying recorded calls. */
function createMeteredHost(makeHost: (meter: Meter) => Host, stepsMax: number) {
  const meter = {
    stepsSoFar: 0,
    charge: (steps: number): void => {
      if ((meter.stepsSoFar += steps) > stepsMax) throw createStepLimitError(stepsMax);
    },
  };
  const host = makeHost(meter);
  return (question: Parameters<Host>, stepsBefore: number): RecordedHostCall => {
    meter.stepsSoFar = stepsBefore;
    try {
      const answer = host(...question);
      return { question, stepsBefore, stepsAfter: meter.stepsSoFar, answer };
    } catch (error) {
      return { question, stepsBefore, stepsAfter: meter.stepsSoFar, answer: undefined, thrown: { error } };
    }
  };
}

function matchesRecording({ answer, stepsAfter, thrown }: RecordedHostCall, recorded: RecordedHostCall): boolean {
  if (thrown !== undefined || stepsAfter !== recorded.stepsAfter) return false;
  return typeof answer === "object" && typeof recorded.answer === "object"
    ? equalBytes(answer, recorded.answer)
    : answer === recorded.answer;
}
