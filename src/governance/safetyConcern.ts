/** Types of the problems (concerns) that the checks before signing a proposal can report, and their severities. */
import type { EngineName } from "../../chain/genesis.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import type { Versions } from "../../chain/versions.ts";
import type { UpgradeTrial } from "../api/upgrade.ts";
import type { NodeStatus } from "../client/responseGuards.ts";

export type Migration = NonNullable<NodeStatus["migration"]>;

export type Concern =
  | { readonly code: "ENGINE_NEEDS_RULES"; readonly rules: number }
  /** Reports how many failures the proposed producers tolerate under this consensus engine. */
  | { readonly code: "TOLERANCE"; readonly engine: EngineName; readonly producers: readonly ProducerEntry[] }
  | { readonly code: "NO_FAILURE_TOLERATED"; readonly engine: EngineName }
  | { readonly code: "BYZANTINE_TRUSTED"; readonly engine: EngineName; readonly accused: readonly ProducerEntry[] }
  | { readonly code: "VERSIONS_LACKING"; readonly lacking: readonly LackingVersion[] }
  | { readonly code: "CODE_OUTDATED"; readonly version: number; readonly inForce: number }
  | { readonly code: "CODE_NEEDS_RULES"; readonly rules: number; readonly needed: number }
  /** The proposed application file is known to exist only on the signer's computer, and not on a node. */
  | { readonly code: "CODE_NOT_AT_NODE" }
  | { readonly code: "CODE_NOT_INSTALLED"; readonly producers: readonly ProducerEntry[] }
  /** Fewer producers than a quorum would have the proposed code, even after the missing approvals. */
  | { readonly code: "CODE_LACKS_QUORUM"; readonly needed: number; readonly have: number }
  | { readonly code: "MIGRATION_UNFINISHED"; readonly migration: Migration }
  | ({ readonly code: "TRIAL_FAILED" | "TRIED" } & JudgedTrials)
  | { readonly code: "NO_QUORUM"; readonly faults: readonly string[] }
  | { readonly code: "PRODUCERS_ABSENT"; readonly faults: readonly string[] }
  /** New producers were not found, but the check ran at a site that cannot reach every node. */
  | { readonly code: "PRODUCERS_UNSEEN"; readonly faults: readonly string[] }
  /** New producers are running, but do not answer at their proposed addresses. */
  | { readonly code: "PRODUCERS_HIDDEN"; readonly producers: readonly ProducerEntry[] }
  | { readonly code: "PRODUCERS_UNFIT"; readonly faults: readonly string[] }
  | { readonly code: "PRIVATE_NEEDS_RULES"; readonly rules: number }
  | { readonly code: "CUT_OFF"; readonly nodes: readonly UnadmittedNode[] };

/** `fatal`: the change cannot work. `unsafe`: it can harm the chain, and needs `--force`. `notice`: informational. */
const SEVERITIES: Readonly<Record<Concern["code"], "fatal" | "unsafe" | "notice">> = {
  ENGINE_NEEDS_RULES: "fatal",
  TOLERANCE: "notice",
  NO_FAILURE_TOLERATED: "unsafe",
  BYZANTINE_TRUSTED: "unsafe",
  VERSIONS_LACKING: "unsafe",
  CODE_OUTDATED: "fatal",
  CODE_NEEDS_RULES: "fatal",
  CODE_NOT_AT_NODE: "fatal",
  CODE_NOT_INSTALLED: "notice",
  CODE_LACKS_QUORUM: "notice",
  MIGRATION_UNFINISHED: "notice",
  TRIAL_FAILED: "unsafe",
  TRIED: "notice",
  NO_QUORUM: "unsafe",
  PRODUCERS_ABSENT: "unsafe",
  PRODUCERS_UNSEEN: "notice",
  PRODUCERS_HIDDEN: "notice",
  PRODUCERS_UNFIT: "unsafe",
  PRIVATE_NEEDS_RULES: "fatal",
  CUT_OFF: "notice",
};

export const STRICT_HINT = "--strict refuses what was not checked.";

/** Ends a refusal of code that comes before its trial. */
export const UNTRIED_HINT = "The code has not been tried yet, and --force signs whatever its trial finds";

/**
 * Whether a concern forbids signing the proposal.
 * @param force whether the operator overrides unsafe concerns
 */
export function forbidsSigning({ code }: Concern, force: boolean): boolean {
  return SEVERITIES[code] === "fatal" || (SEVERITIES[code] === "unsafe" && !force);
}

/** A proposed version, and the names of the nodes that do not support it and would halt. */
export interface LackingVersion {
  readonly kind: keyof Versions;
  readonly version: number;
  readonly names: readonly string[];
}

/** The result of test-running an upgrade at one node. If no test ran, `untried` gives the reason. */
export interface NodeTrialResult {
  readonly node: string;
  readonly trial?: UpgradeTrial;
  readonly untried?: string;
}

export type TrialFinding =
  | { readonly kind: "harm"; readonly text: string; readonly remedy: string }
  | { readonly kind: "unchecked"; readonly text: string };

interface JudgedTrials {
  /** The tried code, such as "version 2 of the application". */
  readonly subject: string;
  readonly trials: readonly NodeTrialResult[];
  /** The findings that refuse the code for `TRIAL_FAILED`, and the others for `TRIED`. */
  readonly findings: readonly TrialFinding[];
}

/** A connected node that is not admitted, and would be disconnected if the chain became private. */
export interface UnadmittedNode {
  readonly key: string;
  readonly name: string;
}
