/** Worker thread for an upgrade trial: loads the code, opens the state, and persists nothing. `UpgradeTrials` starts it. */
import { parentPort, workerData } from "node:worker_threads";
import type { Application } from "../../../chain/execution/application.ts";
import type { TrialStep } from "../../api/upgrade.ts";
import { openInstalledCode } from "../../directory/findApplication.ts";
import { getApplicationFileHashes } from "../../runtime/packing/sourceFiles.ts";
import { type GenesisFile, toGenesis } from "../../directory/genesisFile.ts";
import { markOpen } from "../../storage/fileCheck.ts";
import { getStateDbPath, SCAN_CACHE_BYTES, StateReader } from "../../storage/derived/stateDatabase.ts";
import { runTrial, type TrialPlan, type UpgradeReport } from "./runTrial.ts";
import { TrialState } from "./trialState.ts";

export interface UpgradeTask extends TrialPlan {
  readonly dir: string;
  readonly genesis: GenesisFile;
  /** The setting `application.module`. */
  readonly module: string | undefined;
  /** Hashes of the application's files that the node runs. */
  readonly code: ReadonlyMap<string, string>;
}

/** Least time between two messages about the progress, ms. */
const PROGRESS_INTERVAL_MS = 100;

let reportedAt = 0;

function reportProgress(step: TrialStep): void {
  if (performance.now() < reportedAt + PROGRESS_INTERVAL_MS) return;
  reportedAt = performance.now();
  parentPort?.postMessage(step);
}

function tryUpgrade(task: UpgradeTask): UpgradeReport {
  const { dir, genesis: file, module, code, packed, height, tried } = task;
  const installed = openInstalledCode(file.application.name, module, dir);
  const application = installed.loadByHash(packed, tried.application);
  if (!application.ok) return { state: "fails", because: application.error };
  const findEditedFile = () => [...getApplicationFileHashes()].find(([path, hash]) => code.get(path) !== hash)?.[0];
  const edited = findEditedFile();
  if (edited !== undefined)
    return {
      state: "fails",
      because: `${edited} has changed since the node started: restart the node, then try again`,
    };
  const { unfit } = application.value;
  if (unfit !== undefined) return { state: "fails", because: unfit, unfit: true };
  const conflict = application.value.findRulesConflict?.(tried);
  if (conflict !== undefined)
    return {
      state: "fails",
      because: `${conflict}; once all nodes are upgraded, propose it with --upgrade`,
      corrupts: true,
    };
  // Mark state.db as open, so that this thread does not read the file outside SQLite (see `fileCheck`).
  markOpen(getStateDbPath(dir));
  using database = StateReader.open(dir, file.chainId, SCAN_CACHE_BYTES);
  using copies = new DisposableStack();
  const applied = beginReadAtHeight(database, height);
  const loadInForce = (): Application => {
    const inForce = installed.loadByHash(task.configuration.code, task.decided.application);
    if (!inForce.ok) throw new Error(inForce.error);
    return inForce.value;
  };
  const makeCopy = (): TrialState => copies.use(new TrialState(database, applied));
  const setting = { genesis: toGenesis(file), application: application.value, loadInForce, makeCopy, reportProgress };
  return runTrial({ ...task, height: applied }, { ...setting, mayBeEdited: () => findEditedFile() !== undefined });
}

/** Opens a read transaction once state.db has reached a height. @returns the height of the state */
function beginReadAtHeight(database: StateReader, height: number): number {
  for (;;) {
    const applied = database.beginRead()?.height ?? 0;
    if (applied >= height) return applied;
    database.endRead();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
  }
}

if (parentPort === null) throw new Error("this module runs only as a worker thread");
parentPort.postMessage(tryUpgrade(workerData as UpgradeTask));
