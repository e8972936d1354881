/** The proposal that the flags of `cairn producers propose` ask for. */
import { ENGINE_NAMES, type EngineName } from "../../../chain/genesis.ts";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { termsOf } from "../../../chain/producers/terms.ts";
import { EXPIRY_RULES, NEWCOMER_RULES } from "../../../chain/versions.ts";
import { nextAttempt } from "../../application/faultMessages.ts";
import type { NodeStatus, Producers } from "../../client/answers.ts";
import type { Asked } from "../../governance/checks.ts";
import { LIFETIME_MAX_MS } from "../../../consensus/replica/gossip/signedProposal.ts";
import { printable } from "../../system/shownText.ts";
import { CliError, EXIT } from "../error.ts";
import { durationMs } from "../input.ts";
import { skippedText } from "./producers.ts";
import { proposedSet, type SetFlags } from "./proposedSet.ts";
import { type CodeFlags, codeFields } from "../code/proposedCode.ts";

export interface DraftFlags extends SetFlags, CodeFlags {
  readonly upgrade?: boolean;
  readonly engine?: EngineName;
  readonly private?: boolean;
  readonly open?: boolean;
  readonly cancelWaiting?: boolean;
  readonly expires?: string;
  readonly force?: boolean;
}

/** Fields of a proposal besides its set that change something. */
type Decisions = Pick<ProducerProposal, "rulesVersion" | "applicationVersion" | "engine" | "private" | "code">;

/** Time for which a proposal is open, ms. Throws CliError 2. */
export function lifetimeOf({ expires = "14d" }: Pick<DraftFlags, "expires">): number {
  return durationMs("--expires", expires, { minMs: 1_000, maxMs: LIFETIME_MAX_MS });
}

/** Whether the flags name a change. Otherwise only files can. */
export function namesChange(flags: DraftFlags): boolean {
  return flags.upgrade === true || flags.cancelWaiting === true || namesMoreThanUpgrade(flags);
}

function namesMoreThanUpgrade(flags: DraftFlags): boolean {
  const { add = [], remove = [], replace = [], engine } = flags;
  return (
    add.length + remove.length + replace.length > 0 ||
    (engine ?? flags.private ?? flags.open ?? flags.application) !== undefined
  );
}

/**
 * The proposal that flags make. Throws CliError.
 * @param time of the node, ms since the epoch
 */
export function draftOf({ now, status }: Asked, flags: DraftFlags, time: number): ProducerProposal {
  const { engine, upgrade = false } = flags;
  if (flags.cancelWaiting === true && (upgrade || namesMoreThanUpgrade(flags))) {
    const why = "leave it out to propose another change, which replaces the waiting change";
    throw new CliError(EXIT.usage, `--cancel-waiting: ${why}`);
  }
  const newer = upgrade ? newerVersions(now, status.node) : {};
  if (upgrade && !namesMoreThanUpgrade(flags) && Object.keys(newer).length === 0) throw nothingNewer(now, status.node);
  const current = now.producers.map(({ key, name, address }) => ({ key, name, address }));
  const producers = proposedSet(current, flags);
  const isOtherEngine = engine !== undefined && engine !== (now.engine ?? status.consensus.engine);
  const hasNewcomers = producers.some(({ key }) => !current.some((each) => each.key === key));
  const { rules = 1 } = now.versions ?? {};
  return {
    base: now.config,
    changesBefore: now.changes,
    producers,
    ...newer,
    ...codeFields(now, flags),
    ...(isOtherEngine && { engine: ENGINE_NAMES.indexOf(engine) }),
    ...accessOf(now, flags),
    ...(flags.force === true && hasNewcomers && rules >= NEWCOMER_RULES && { force: true }),
    ...(rules >= EXPIRY_RULES && { expiresAt: time + lifetimeOf(flags) }),
  };
}

/** The field `private` of a proposal, if the flags ask for another value than the chain has. */
function accessOf({ terms = {} }: Producers, flags: DraftFlags): Pick<Decisions, "private"> {
  const wanted = flags.private ?? (flags.open === true ? false : undefined);
  return wanted === undefined || wanted === termsOf(terms).private ? {} : { private: wanted };
}

function nothingNewer({ skippedVersion, versions, terms }: Producers, node: NodeStatus["node"]): CliError {
  const why = `--upgrade: the chain has the newest versions that ${printable(node.name)} has`;
  if (terms?.code !== undefined)
    return new CliError(EXIT.no, `${why}\nTo upgrade its code: cairn producers propose DIR --application FILE`);
  if (skippedVersion === undefined || skippedVersion < (node.understands?.application ?? 0))
    return new CliError(EXIT.no, why);
  const remedy = nextAttempt(skippedVersion, versions?.application ?? 1);
  return new CliError(EXIT.no, `${why}, and skips ${skippedText(skippedVersion)}\n${remedy}`);
}

/** Versions that a node has, and the chain does not use yet. */
function newerVersions(
  { versions, skippedVersion = 0, terms }: Producers,
  { name, understands }: NodeStatus["node"],
): Pick<ProducerProposal, "rulesVersion" | "applicationVersion"> {
  if (versions === undefined || understands === undefined)
    throw new CliError(EXIT.no, `--upgrade: ${printable(name)} runs a release that has no versions of the rules`);
  const { rules, application } = understands;
  return {
    ...(rules > versions.rules && { rulesVersion: rules }),
    // Where the chain names its code, a version comes only together with its file.
    ...(terms?.code === undefined &&
      application > Math.max(versions.application, skippedVersion) && { applicationVersion: application }),
  };
}

/** Throws CliError 1 if nothing changes: the chain refuses that, after all approvals were collected. */
export function requireChange(proposal: ProducerProposal, now: Producers, flags: DraftFlags): void {
  const { producers, rulesVersion, applicationVersion, engine, code } = proposal;
  const keys = new Set(now.producers.map(({ key }) => key));
  const isSame = producers.length === keys.size && producers.every(({ key }) => keys.has(key));
  if (!isSame || (rulesVersion ?? applicationVersion ?? engine ?? proposal.private ?? code) !== undefined) return;
  if (now.waiting !== undefined && (flags.cancelWaiting === true || !namesChange(flags))) return;
  if (flags.cancelWaiting === true) {
    const remedy = "To withdraw a proposal that still needs approvals: cairn producers withdraw ID DIR";
    throw new CliError(EXIT.no, `--cancel-waiting: no change waits for new producers\n${remedy}`);
  }
  if (flags.private === true) throw new CliError(EXIT.no, "--private: the chain is private already");
  if (flags.open === true) throw new CliError(EXIT.no, "--open: the chain is open already");
  if (flags.engine !== undefined) throw new CliError(EXIT.no, `--engine: the chain already uses ${flags.engine}`);
  const why = "the producers would have the same keys, and a name or an address changes only together with a key";
  const remedy =
    "A producer that moves needs no proposal: start it with its new --listen address, and it tells the others";
  throw new CliError(EXIT.no, `${why}\n${remedy}`);
}
