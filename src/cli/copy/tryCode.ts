/** `cairn code try`: runs the trial of an upgrade on a backup, a snapshot file or a node's directory, without any key. */
import type { StateView } from "../../../chain/execution/application.ts";
import { getTermsInForce } from "../../../chain/producers/chainTerms.ts";
import type { TrialStep, UpgradeTrial } from "../../api/upgrade.ts";
import { findActiveVersion, readMigrationProgress } from "../../application/upgrading/migrationRecord.ts";
import { findCode } from "../../directory/codeFiles.ts";
import { openInstalledCode } from "../../directory/findApplication.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { reviewCode } from "../../governance/codeChange.ts";
import type { TrialFinding } from "../../governance/safetyConcern.ts";
import { listTrialConcerns } from "../../governance/upgradeTrials.ts";
import { runTrial, type UpgradeReport } from "../../node/trial/runTrial.ts";
import { TrialState } from "../../node/trial/trialState.ts";
import type { StoredChain } from "../../recovery/chainCopy.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import { loadPackedApplication, reusePackedSource } from "../../runtime/loading/loadApplication.ts";
import { getRulesNeeded, isPackedFile, type Packed, readPacked } from "../../runtime/loading/packedFile.ts";
import { toPrintable } from "../../system/displayText.ts";
import { openProgressLine } from "../backup/progressLine.ts";
import type { Flags } from "../code/commands.ts";
import { findEntryFile, packChecked } from "../code/pack.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { describeRefusingFindings, describeUpgradeTrials } from "../producers/formatUpgradeTrials.ts";
import { print, printError, printJson } from "../terminal.ts";
import { withCopySource } from "./copySource.ts";

export async function codeTryCommand(given: string | undefined, flags: Flags["tryCode"]): Promise<ExitStatus> {
  const isPacked = given !== undefined && isPackedFile(given);
  const made = isPacked ? undefined : await packChecked(given, true);
  const packed = made?.packed ?? unwrapOrFail(readPacked(given as string), "invalid");
  // On a chain of `cairn dev`, the same source file is also the code in force.
  using _reused = made && reusePackedSource(findEntryFile(given), made);
  if (!packed.isIsolated)
    throw new Failure("invalid", `${given} is trusted code, which this command does not run; name its source file`);
  const tried = await withCopySource(flags.from, (chain) => tryOnChain(packed, chain, flags.all));
  const { state, sourceFindings, ...report } = tried;
  const trial: UpgradeTrial = { application: packed.version, works: state === "works", ...report };
  const [subject, trials] = ["the proposed code", [{ node: flags.from, trial }]];
  const concerns = [...listTrialConcerns(subject, trials, flags.strict, sourceFindings)];
  const [refusing = [], others = []] = ["TRIAL_FAILED", "TRIED"].map(
    (code) => concerns.find((each) => each.code === code)?.findings,
  );
  const [refusals, warnings] = [refusing.map(({ text }) => text), others.map(({ text }) => text)];
  const ok = refusing.length === 0;
  const verdict = `${ok ? "ok: the code passes" : "the code fails"} its trial at height ${trial.height}`;
  if (flags.json) printJson({ ok, code: packed.code, refusals, warnings, trial });
  else print([...describeUpgradeTrials(subject, trials), ...warnings, verdict].join("\n"));
  if (!ok) printError(describeRefusingFindings(refusing));
  return ok ? EXIT.ok : EXIT.no;
}

type CodeReport = UpgradeReport & { readonly sourceFindings?: readonly TrialFinding[] };

function tryOnChain(packed: Packed, chain: StoredChain, listsAll: boolean | undefined): CodeReport {
  const { dir, genesis, height, versions: decided } = chain;
  const fail = (because: string) => ({ state: "fails", height, because }) as const;
  const { name } = genesis.application;
  if (packed.name !== name)
    return fail(toPrintable(`it is the application ${packed.name}, and the chain runs ${name}`));
  if (packed.version < decided.application)
    return fail(`it has version ${packed.version}, and version ${decided.application} is in force`);
  const application = unwrapOrFail(loadPackedApplication(packed), "invalid");
  if (application.unfit !== undefined) return fail(application.unfit);
  const { code } = getTermsInForce(chain.sets.current, genesis.terms);
  const stored = code === undefined ? undefined : findCode(dir, code);
  const inForce = stored?.isIsolated
    ? loadPackedApplication(stored)
    : openInstalledCode(name, chain.module, dir).loadByHash(code, decided.application);
  if (!inForce.ok) printError(`cairn: the code in force is missing, so nothing is compared with it: ${inForce.error}`);
  using progress = openProgressLine();
  const reportProgress = ({ phase, collection = "", done, total }: TrialStep): void =>
    progress.show(() =>
      toPrintable(`trying the code: ${phase} ${collection} ${done}${total > 0 ? ` of ${total}` : ""}`),
    );
  using copies = new DisposableStack();
  const plan = {
    packed: packed.code,
    height,
    time: Math.max(Date.now(), chain.time),
    configuration: { ...chain.sets.current, ...(code !== undefined && { code }) },
    decided,
    tried: { application: packed.version, rules: Math.max(decided.rules, getRulesNeeded(packed)) },
    hasRun: chain.codes.includes(packed.code),
    listsAll,
  };
  const loadInForce = () => unwrapOrFail(inForce);
  const makeCopy = () => copies.use(new TrialState(chain.state, height));
  // Only a node knows with which source files it has started.
  const mayBeEdited = () => code === undefined;
  const setting = { genesis: toGenesis(genesis), application, loadInForce, mayBeEdited, makeCopy, reportProgress };
  const difference = {
    code: { from: code ?? null, to: packed.code },
    application: { from: decided.application, to: packed.version },
  };
  const options = {
    serving: findVersionAfterFailure(makeCopy().stored, decided.application),
    rules: decided.rules,
    describeInForce: (version: number) => (inForce.ok ? inForce.value.describe?.(version) : undefined),
  };
  // The standard output belongs to the report.
  return redirectConsole(printError, () => ({
    sourceFindings: listSourceFindings(reviewCode(dir, packed, difference, options)),
    ...runTrial(plan, setting),
  }));
}

/** Returns the version that serves, unless a migration is still on its way to a later one. */
function findVersionAfterFailure(state: StateView, named: number): number | undefined {
  const progress = readMigrationProgress(state);
  return progress && !progress.failure ? undefined : findActiveVersion(state, named);
}

function listSourceFindings({ fatal, mistakes, change }: ReturnType<typeof reviewCode>): TrialFinding[] {
  return [
    ...[fatal ?? [], mistakes]
      .flat()
      .map(({ problem, remedy }) => ({ kind: "harm", text: toPrintable(problem), remedy }) as const),
    ...(change.unchecked ?? []).map((text) => ({ kind: "unchecked", text }) as const),
  ];
}
