/** Runs the parts of an upgrade's trial in the test's thread, on a state in memory. */
import { onTestFinished, vi } from "vitest";
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { State } from "../../../chain/state/state.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import type { UpgradeTrial } from "../../../src/api/upgrade.ts";
import type { Collection, DefinedApplication } from "../../../src/application/index.ts";
import { listTrialFindings } from "../../../src/governance/trialFindings.ts";
import { runTrial, type TrialPlan } from "../../../src/node/trial/runTrial.ts";
import { TrialChain } from "../../../src/node/trial/trialChain.ts";
import { TrialState } from "../../../src/node/trial/trialState.ts";

export const LIMITS = {
  ...GENESIS_DEFAULTS,
  blockBytes: 2 ** 20,
  blockTransactions: 1_000,
  transactionBytes: 2 ** 16,
  signaturesRequired: false,
};
/** Writes leave the memory so early that every background migration uses the temporary database. */
const FLUSH_BYTES = 50_000;

export function foundState(first: Application, initialState: unknown = null): State {
  const state = new State({ get: () => undefined, range: () => [] }, 0);
  state.beginBlock(1);
  first.initialize(initialState, state, 1);
  return state;
}

let codes = 0;

function copyState(stored: StateView): TrialState {
  const range = (start: Uint8Array, end: Uint8Array | undefined, limit: number, reverse?: boolean) =>
    stored
      .range(toBinaryString(start), end && toBinaryString(end), limit, reverse)
      .map(({ key, value }) => ({ key: Buffer.from(fromBinaryString(key)), value }));
  const countKeys = (start: Uint8Array, end: Uint8Array) => range(start, end, 1e9).length;
  const copy = new TrialState({ get: (key) => stored.get(toBinaryString(key)), range, countKeys }, 1, FLUSH_BYTES);
  onTestFinished(() => copy.close());
  return copy;
}

/** `code` is the hash of the code in force. */
type TrialOptions = Partial<
  Pick<TrialPlan, "hasRun" | "listsAll" | "packed" | "time"> & { code: string; lacksCode: true }
>;

/** Runs a whole trial on a state, or on that of a test chain of the code in force. */
export function tryCode(
  inForce: Application,
  application: Application,
  source: StateView | { readonly time: number; readonly state: object },
  { code = "1".repeat(64), lacksCode, ...options }: TrialOptions = {},
): UpgradeTrial {
  const opened = "time" in source ? vi.spyOn(inForce as DefinedApplication<{}, {}, {}>, "openState") : undefined;
  if ("time" in source) (Object.values(source.state).find((part) => "has" in part) as Collection<unknown>).has("");
  const stored = "time" in source ? (opened?.mock.lastCall?.[0] as StateView) : source;
  const [decided, tried] = [inForce, application].map(({ version }) => ({
    rules: RULES_VERSION,
    application: version,
  }));
  const configuration = makeConfiguration(["ab".repeat(32)], decided, undefined, { code });
  const time = "time" in source ? source.time : 1_000;
  const { state, ...report } = runTrial(
    { packed: "2".repeat(64), height: 1, time, configuration, decided: decided!, tried: tried!, ...options },
    {
      genesis: { engine: "raft", limits: LIMITS, versions: decided! },
      application,
      loadInForce: () => {
        if (lacksCode) throw new Error("the code in force is missing");
        return inForce;
      },
      makeCopy: () => copyState(stored),
      reportProgress: () => undefined,
    },
  );
  return { application: application.version, works: state === "works", ...report };
}

/** Lists the texts of the findings of some trials. */
export function listFindings(kind: "harm" | "unchecked", ...trials: UpgradeTrial[]): string[] {
  const results = trials.map((trial) => ({ node: "a", trial }));
  return listTrialFindings("it", results).flatMap((each) => (each.kind === kind ? each.text : []));
}

/** Runs the upgrade's block on a copy of a state, with code of a new hash. */
export function beginTrial(tried: Application, stored: StateView, rules = RULES_VERSION): TrialChain {
  const copy = copyState(stored);
  const versions = { rules, application: 1 };
  const makeSets = (version: number) =>
    makeSingleSet(
      makeConfiguration(["ab".repeat(32)], { application: version }, undefined, {
        code: `${++codes}`.padStart(64, "0"),
      }),
    );
  const chain = new TrialChain(
    { application: tried, engine: "raft", limits: LIMITS, versions, terms: undefined },
    copy,
    {
      height: 1_000 * (codes + 1),
      time: 1_000 * (codes + 1),
      sets: makeSets(tried.version),
      setsBefore: makeSets(1),
    },
  );
  chain.runUpgrade();
  return chain;
}
