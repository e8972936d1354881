/** Worker thread that runs queries and dry runs of sandboxed code, one at a time, on its own connection to state.db. */
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from "node:worker_threads";
import type { Application } from "../../../chain/execution/application.ts";
import {
  loadIsolatedApplication,
  type Output,
  createOutputRecordingOptions,
} from "../../runtime/isolation/isolatedApplication.ts";
import { evictMachines, type IsolatedCode } from "../../runtime/isolation/loadMachine.ts";
import { getStateDbPath, StateReader, toCoreStateReader } from "../../storage/derived/stateDatabase.ts";
import { markOpen } from "../../storage/fileCheck.ts";
import { type CallWithContext, type ReaderOutcome, runReadOnlyCall } from "./readOnlyCall.ts";
import { overlayValues } from "./pinnedStateOverlay.ts";

export interface ReaderTask {
  readonly call: CallWithContext;
  /** The code to load; undefined to reuse the code of the previous task. */
  readonly code: IsolatedCode | undefined;
  readonly tracesStops: boolean;
  /** The port that delivers the values in which the pinned state differs from state.db. */
  readonly values: MessagePort;
}

export interface ReaderReport {
  readonly outcome: ReaderOutcome;
  readonly output: readonly Output[];
  readonly steps: number;
}

const port = parentPort as MessagePort;
const dir = workerData as string;
// Mark state.db as open, so that this thread does not read the file outside SQLite (see `fileCheck`).
markOpen(getStateDbPath(dir));
const database = StateReader.open(dir);
const output: Output[] = [];
let application: Application;

function runTask({ call, code, tracesStops, values }: ReaderTask): ReaderReport {
  if (code !== undefined) {
    evictMachines((hash) => hash !== code.code);
    application = loadIsolatedApplication(code, { tracesStops, ...createOutputRecordingOptions(output) });
  }
  const state = overlayValues(toCoreStateReader(database), () => receiveMessageOnPort(values)?.message as ArrayBuffer);
  const countSteps = application.usedSteps as () => number;
  const before = countSteps();
  const outcome = runReadOnlyCall(application, state, call);
  values.close();
  return { outcome, output: output.splice(0), steps: countSteps() - before };
}

port.on("message", (task: ReaderTask | "end") => {
  if (task !== "end") return port.postMessage(runTask(task));
  database.close();
  port.close();
});
