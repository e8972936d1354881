/** Drafts the proposal for a change that an operator wants. */
import { type ChainLimits, ENGINE_NAMES, type EngineName } from "../../chain/genesis.ts";
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import { EXPIRY_RULES, NEWCOMER_RULES, TERMS_RULES } from "../../chain/versions.ts";
import { describeUpgradeRetry } from "../application/faultMessages.ts";
import type { NodeStatus, Producers } from "../client/responseGuards.ts";
import { getRulesNeeded } from "../runtime/loading/packedFile.ts";
import { Failure } from "../system/failure.ts";
import { toPrintable } from "../system/displayText.ts";
import type { NodeContext } from "./proposalSafetyChecks.ts";
import { readPackedFile } from "./codeConsent.ts";
import { type ClauseChanges, buildProposedClauses } from "./proposedClauses.ts";
import { buildProposedProducerSet, type SetChanges } from "./proposedProducerSet.ts";
import { UNTRIED_HINT } from "./safetyConcern.ts";

export interface RequestedChanges extends SetChanges, ClauseChanges {
  /** Path of the packed application to propose. */
  readonly application?: string;
  readonly upgrade?: boolean;
  readonly engine?: EngineName;
  readonly cancelWaiting?: boolean;
  readonly force?: boolean;
}

/** The proposal fields that change something other than the producer set. */
type NonMembershipFields = Pick<
  ProducerProposal,
  "rulesVersion" | "applicationVersion" | "engine" | "private" | "code"
>;

/** Whether the flags request any change. If not, the change must come from a proposal file. */
export function hasRequestedChange(wanted: RequestedChanges): boolean {
  return wanted.upgrade === true || wanted.cancelWaiting === true || hasNonUpgradeChange(wanted);
}

function hasNonUpgradeChange(wanted: RequestedChanges): boolean {
  const { add, remove, replace, rename, move, limit, governanceKey, bar, unbar, capRate, capBytes, engine } = wanted;
  return (
    [add, remove, replace, rename, move, limit, governanceKey, bar, unbar, capRate, capBytes].some(
      (list = []) => list.length > 0,
    ) || (engine ?? wanted.private ?? wanted.open ?? wanted.application) !== undefined
  );
}

/**
 * Drafts the proposal for the requested changes. Throws a Failure.
 * @param expiresAt ms since the epoch, by the node's clock
 * @param first the limits in the genesis, if it is available
 */
export function buildProposal(
  { now, status }: NodeContext,
  wanted: RequestedChanges,
  expiresAt: number,
  first?: ChainLimits,
): ProducerProposal {
  const { engine, upgrade = false } = wanted;
  if (wanted.cancelWaiting === true && (upgrade || hasNonUpgradeChange(wanted))) {
    const why = "leave it out to propose another change, which replaces the waiting change";
    throw new Failure("invalid", `--cancel-waiting: ${why}`);
  }
  const newer = upgrade ? findNewerVersions(now, status.node) : {};
  if (upgrade && !hasNonUpgradeChange(wanted) && Object.keys(newer).length === 0)
    throw createNothingToUpgradeError(now, status.node);
  const current = now.producers.map(({ key, name, address }) => ({ key, name, address }));
  const set = buildProposedProducerSet(current, wanted);
  const producers = set.map(({ key, name, address }) => ({ key, name, address }));
  const isOtherEngine = engine !== undefined && engine !== now.engine;
  const hasNewcomers = producers.some(({ key }) => !current.some((each) => each.key === key));
  const { rules } = now.versions;
  return {
    base: now.config,
    changesBefore: now.changes,
    producers,
    ...newer,
    ...buildCodeFields(now, wanted, newer.rulesVersion ?? rules),
    ...(isOtherEngine && { engine: ENGINE_NAMES.indexOf(engine) }),
    ...buildPrivateChainField(now, wanted),
    ...(wanted.force === true && hasNewcomers && rules >= NEWCOMER_RULES && { force: true }),
    ...(rules >= EXPIRY_RULES && { expiresAt }),
    ...buildProposedClauses(now, set, wanted, first),
  };
}

/** Returns the field `private` of a proposal, if the requested value differs from the chain's. */
function buildPrivateChainField({ terms }: Producers, wanted: RequestedChanges): Pick<NonMembershipFields, "private"> {
  const isPrivate = wanted.private ?? (wanted.open === true ? false : undefined);
  return isPrivate === undefined || isPrivate === getTermsInForce(terms).private ? {} : { private: isPrivate };
}

function createNothingToUpgradeError(
  { skippedVersion, versions, terms }: Producers,
  node: NodeStatus["node"],
): Failure {
  const why = `--upgrade: the chain has the newest versions that ${toPrintable(node.name)} has`;
  if (terms.code !== undefined)
    return new Failure("refused", `${why}\nTo upgrade its code: cairn producers propose DIR --application FILE`);
  if (skippedVersion === undefined || skippedVersion < node.understands.application) return new Failure("refused", why);
  const remedy = describeUpgradeRetry(skippedVersion, versions.application);
  return new Failure("refused", `${why}, and skips ${describeSkippedVersion(skippedVersion)}\n${remedy}`);
}

/** Returns the rules version and application version that a node supports, if they are newer than the chain's. */
function findNewerVersions(
  { versions, skippedVersion = 0, terms }: Producers,
  { understands }: NodeStatus["node"],
): Pick<ProducerProposal, "rulesVersion" | "applicationVersion"> {
  const { rules, application } = understands;
  return {
    ...(rules > versions.rules && { rulesVersion: rules }),
    // If the chain pins its code by hash, a new application version can be proposed only together with its file.
    ...(terms.code === undefined &&
      application > Math.max(versions.application, skippedVersion) && { applicationVersion: application }),
  };
}

/**
 * Throws a Failure if the proposal changes nothing, which the chain would reject only after all approvals were
 * collected.
 */
export function requireNonEmptyProposal(proposal: ProducerProposal, now: Producers, wanted: RequestedChanges): void {
  const { producers, rulesVersion, applicationVersion, engine, code } = proposal;
  const keys = new Set(now.producers.map(({ key }) => key));
  const isSame = producers.length === keys.size && producers.every(({ key }) => keys.has(key));
  if (
    !isSame ||
    (rulesVersion ?? applicationVersion ?? engine ?? proposal.private ?? code ?? proposal.clauses) !== undefined
  )
    return;
  if (now.waiting !== undefined && (wanted.cancelWaiting === true || !hasRequestedChange(wanted))) return;
  if (wanted.cancelWaiting === true) {
    const remedy = "To withdraw a proposal that still needs approvals: cairn producers withdraw ID DIR";
    throw new Failure("refused", `--cancel-waiting: no change waits for new producers\n${remedy}`);
  }
  if (wanted.private === true) throw new Failure("refused", "--private: the chain is private already");
  if (wanted.open === true) throw new Failure("refused", "--open: the chain is open already");
  if (wanted.engine !== undefined) throw new Failure("refused", `--engine: the chain already uses ${wanted.engine}`);
  throw new Failure("refused", "the proposal would change nothing; cairn producers shows what is in force");
}

/**
 * Builds the proposal fields that activate the code passed with `--application`. Throws a Failure.
 * @param proposedRules the rules under which the code would run
 */
function buildCodeFields(
  now: Producers,
  wanted: RequestedChanges,
  proposedRules: number,
): Pick<ProducerProposal, "code" | "applicationVersion"> {
  if (wanted.application === undefined) return {};
  const packed = readPackedFile(wanted.application);
  const { code, version, isIsolated } = packed;
  const refuse = (...lines: string[]): never => {
    throw new Failure("refused", `--application ${wanted.application}: ${lines.join("\n")}`);
  };
  const { rules, application } = now.versions;
  const { skippedVersion = 0, terms } = now;
  if (rules < TERMS_RULES)
    refuse(
      `the chain has version ${rules} of the rules, and names code from version ${TERMS_RULES} on`,
      "When all nodes run this release, upgrade the chain first: cairn producers propose DIR --upgrade",
    );
  // A vote on the rules cannot be undone, and stops nodes of earlier releases, so a file never brings it along.
  if (proposedRules < getRulesNeeded(packed))
    refuse(
      `it needs version ${getRulesNeeded(packed)} of the rules, and the chain has version ${rules}`,
      "When all nodes run this release, add --upgrade. Until then, pack the code with the oldest release that a node runs",
    );
  if (code === terms.code) refuse("this code is in force already");
  if (version < application) refuse(`it has version ${version}, and version ${application} is in force`);
  if (version > Math.max(application, skippedVersion)) return { code, applicationVersion: version };
  if (skippedVersion > application)
    refuse(`the chain has skipped version ${skippedVersion}`, describeUpgradeRetry(skippedVersion, application));
  if (terms.code !== undefined && !isIsolated && wanted.force !== true)
    refuse(
      `it is different code with the same version ${version}, so new nodes would need both files`,
      `Run cairn freeze before you make the change, or override with --force\n${UNTRIED_HINT}`,
    );
  return { code };
}

export function describeSkippedVersion(version: number): string {
  return `version ${version} of the application, permanently: its migration threw`;
}
