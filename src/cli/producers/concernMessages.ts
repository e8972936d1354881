/** Messages for the results of a proposal's safety checks. */
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { ENGINE_RULES, TERMS_RULES } from "../../../chain/versions.ts";
import type { Concern } from "../../governance/safetyConcern.ts";
import { computeEngineFaultTolerance, describeFaultTolerance } from "../../governance/faultTolerance.ts";
import { formatNameOrKey, toPrintable, shortenId } from "../../system/displayText.ts";
import { describeRefusingFindings, describeUpgradeTrials } from "./formatUpgradeTrials.ts";

export interface ConcernMessages {
  /** The error message if the check rejects the proposal. */
  readonly refusal?: string;
  /** The output of `--json` if the check rejects the proposal. */
  readonly refusedJson?: object;
  /** Lines for standard error if the command continues. */
  readonly warnings?: readonly string[];
  /** An informational line for standard error. */
  readonly note?: string;
  /** Text for standard output, which `--json` leaves out. */
  readonly report?: string;
}

/** The fields of a proposal that the messages mention. */
export type ProposalSubject = Pick<ProducerProposal, "producers">;

const FORCE_HINT = "or override with --force";
const UPGRADE_FIRST_HINT =
  "When all nodes run this release, upgrade the chain first: cairn producers propose DIR --upgrade";
const VERSION_TEXTS = {
  rules: { of: "the rules of the chain", remedy: "Install the new release of Cairn there first" },
  application: { of: "the application", remedy: "Restart them with the new application first" },
} as const;

export function describeConcern(concern: Concern, proposal: ProposalSubject): ConcernMessages {
  switch (concern.code) {
    case "ENGINE_NEEDS_RULES": {
      const why = `the chain has version ${concern.rules} of the rules, and another engine needs version ${ENGINE_RULES}`;
      return { refusal: `--engine: ${why}\n${UPGRADE_FIRST_HINT}` };
    }
    case "TOLERANCE":
      return { note: `cairn: ${describeFaultTolerance(concern.producers, concern.engine)}` };
    case "NO_FAILURE_TOLERATED": {
      const remedy = `Add producers, so that there are at least ${concern.engine === "bft" ? 4 : 3},`;
      const refusedJson = {
        status: "not proposed",
        ...computeEngineFaultTolerance(proposal.producers, concern.engine),
      };
      return { ...buildUnsafeChangeMessages(["the chain would stop at the first failure"], remedy), refusedJson };
    }
    case "BYZANTINE_TRUSTED": {
      const { engine, accused } = concern;
      const names = accused.map(({ key, name }) => `${toPrintable(name) || "-"} (${shortenId(key)})`).join(", ");
      const why = `there is evidence that these producers are Byzantine, and ${engine} trusts every producer: ${names}`;
      const accusedKeys = accused.map(({ key }) => key);
      const refusedJson = {
        status: "not proposed",
        ...computeEngineFaultTolerance(proposal.producers, engine),
        liars: accusedKeys,
      };
      return { ...buildUnsafeChangeMessages([why], "Add --remove or --replace for them,"), refusedJson };
    }
    case "VERSIONS_LACKING": {
      const each = concern.lacking.map(({ kind, version, names }) => {
        const why = `these nodes lack version ${version} of ${VERSION_TEXTS[kind].of}, and would stop`;
        return buildUnsafeChangeMessages(
          [`${why}: ${names.map(toPrintable).join(", ")}`],
          `${VERSION_TEXTS[kind].remedy},`,
        );
      });
      return {
        refusal: each.map(({ refusal }) => refusal).join("\n"),
        warnings: each.flatMap(({ warnings }) => warnings),
      };
    }
    case "CODE_OUTDATED":
      return {
        refusal:
          `the proposed code has version ${concern.version}, and version ${concern.inForce} is in force\n` +
          'A further version can undo it (docs/guides/repair.md, "Undo a version")',
      };
    case "CODE_NEEDS_RULES": {
      const why = `the code needs version ${concern.needed} of the rules, and the proposal has version ${concern.rules}`;
      return {
        refusal: `${why}\nWhen all nodes run this release, propose it again: cairn producers propose DIR --application FILE --upgrade`,
      };
    }
    case "CODE_NOT_AT_NODE":
      return {
        refusal:
          "the node lacks the proposed code, and the chain would stop if no node has it\n" +
          "Copy the file to the node's machine, and run there: cairn code install DIR FILE",
      };
    case "CODE_NOT_INSTALLED": {
      const names = concern.producers.map(formatNameOrKey).join(", ");
      return buildWarning(
        `these producers stop at the change unless they approve or run cairn code install first: ${names}`,
      );
    }
    case "CODE_LACKS_QUORUM":
      return buildWarning(
        `the chain would stop until they do: ${concern.needed} producers must have the code, and ${concern.have} have it`,
      );
    case "MIGRATION_UNFINISHED": {
      const { version, serving, phase } = concern.migration;
      const state = phase === "failed" ? "has failed" : "is not finished";
      const effect = serving < version ? "begins again" : "goes on";
      return buildWarning(`the migration to version ${version} ${state}; it ${effect} with the proposed code`);
    }
    case "TRIAL_FAILED":
      return {
        refusal: `${describeRefusingFindings(concern.findings)}\nIn an emergency, --force signs all the same`,
        warnings: concern.findings.map(({ text }) => `cairn: ${text}`),
        refusedJson: { status: "trial failed", trials: concern.trials },
      };
    case "TRIED": {
      const lines = [
        ...describeUpgradeTrials(concern.subject, concern.trials),
        ...concern.findings.map(({ text }) => text),
      ];
      return lines.length > 0 ? { report: `${lines.join("\n")}\n` } : {};
    }
    case "NO_QUORUM": {
      const faults = concern.faults.map((fault) => `no quorum would be left: ${fault}`);
      const warnings = concern.faults.map((fault) => `cairn: no quorum, as this node sees it: ${fault}`);
      return {
        ...buildUnsafeChangeMessages(faults, "The chain could stop. Start the missing producers first,"),
        warnings,
      };
    }
    case "PRODUCERS_ABSENT":
      return buildUnsafeChangeMessages(
        concern.faults,
        "It must run as a follower first, admitted if the chain is private. Check that, its key and its address;",
      );
    case "PRODUCERS_UNSEEN":
      return {
        warnings: concern.faults.map(
          (fault) => `cairn: ${fault}. This site may be unable to reach it, so ask another member whether it runs`,
        ),
      };
    case "PRODUCERS_HIDDEN":
      return {
        warnings: concern.producers.map(
          (each) =>
            `cairn: ${formatNameOrKey(each)} runs, but does not answer at ${each.address}, dialed from this machine. ` +
            "That works if it only dials out, as long as it reaches other producers; otherwise correct the address",
        ),
      };
    case "PRODUCERS_UNFIT":
      return buildUnsafeChangeMessages(
        concern.faults,
        "Create the node again with a new key (cairn join), and propose that key;",
      );
    case "PRIVATE_NEEDS_RULES": {
      const why = `the chain has version ${concern.rules} of the rules, and a private chain needs version ${TERMS_RULES}`;
      return { refusal: `--private: ${why}\n${UPGRADE_FIRST_HINT}` };
    }
    case "CUT_OFF": {
      const warnings = [
        "cairn: no producer has admitted these nodes, so they are disconnected when the chain becomes private:",
        ...concern.nodes.map(({ key, name }) => `  ${toPrintable(name) || "-"}  ${key}`),
        "Admit a node, before or afterwards, with: cairn followers admit DIR KEY --name NAME",
      ];
      return concern.nodes.length === 0 ? {} : { warnings };
    }
  }
}

/** Builds the messages for faults that are errors by default, and warnings with `--force`. */
function buildUnsafeChangeMessages(
  faults: readonly string[],
  remedy: string,
): { readonly refusal: string; readonly warnings: readonly string[] } {
  return {
    refusal: `${faults.join("\n")}\n${remedy} ${FORCE_HINT}`,
    warnings: faults.map((fault) => `cairn: ${fault}`),
  };
}

function buildWarning(text: string): ConcernMessages {
  return { warnings: [`cairn: ${text}`] };
}
