/** Shows proposed code, and asks the user to confirm its approval. */
import type { ProducerDifference } from "../../../chain/producers/producerDifference.ts";
import { type CodeChange, NAME_KINDS } from "../../governance/codeChange.ts";
import type { ConsentSteps, NewConsent } from "../../governance/codeConsent.ts";
import { shortenId, toPrintable } from "../../system/displayText.ts";
import { formatDifferenceSummary } from "../code/formatDifference.ts";
import { type ConfirmFlags, confirm, printBeforeConfirm } from "../confirm.ts";
import { colourize, printError } from "../terminal.ts";
import { formatIndentedFields } from "./formatProposals.ts";

const TRUSTED_CODE_NOTE = "trusted code: it runs with all rights of the node";

const NO_CALLS_NOTE = "With several producers it has no scheduled calls, and those that wait will fail";

/** @param diffCommand the command that shows the changed lines */
function formatCodeChange(change: CodeChange, diffCommand: string): string {
  const reach = change.changesProducers
    ? "the chain's state, and CAN REPLACE THE PRODUCERS without their approval"
    : "only the chain's state";
  const kind = change.isolated ? `is isolated: it reaches ${reach}` : `is ${TRUSTED_CODE_NOTE}`;
  const lines = [...NAME_KINDS, "events" as const]
    .flatMap((name): [string, string][] => {
      const { added = [], removed = [], changed = [] } = change[name] ?? {};
      return [
        [`new ${name}`, added.join(", ")],
        [`removed ${name}`, removed.join(", ")],
        [`${name} with ${name === "events" ? "other data" : "another input"}`, changed.join(", ")],
      ];
    })
    .filter(([, names]) => names !== "");
  const otherwise = change.operations && "  it adds and removes no operation, query or collection";
  const { files, packages = [], frozen = [], overridden = [], warnings = [], notCompared = [] } = change;
  const isChanged = files !== undefined && files.length + packages.length > 0;
  return [
    `The proposed code ${kind}`,
    (lines.length > 0 ? formatIndentedFields(lines) : otherwise) ?? [],
    files ? formatDifferenceSummary({ files, packages, runtime: change.runtime }) : [],
    frozen.flatMap(({ version, verified }) =>
      verified ? `The files in frozen/${version} equal the chain's version ${version}, so they need no review` : [],
    ),
    isChanged ? `Read the changes with: ${diffCommand}` : [],
    notCompared.map((gap) => `not compared: ${toPrintable(gap)}`),
    change.unchecked ?? [],
    [...overridden, ...warnings].map((problem) => colourize("yellow", `warning: ${toPrintable(problem)}`)),
    "",
  ]
    .flat()
    .join("\n");
}

/** Creates the callbacks by which `withOperatorConsent` shows the proposed code, and asks for confirmation. */
export function createConfirmationCallbacks(
  dirs: readonly string[],
  flags: ConfirmFlags & {
    readonly application?: string;
    readonly key?: string;
    readonly force?: boolean;
    readonly strict?: boolean;
  },
  difference: ProducerDifference | undefined,
): Omit<ConsentSteps<unknown>, "check"> {
  const ask = (consent: NewConsent | undefined): Promise<void> => {
    if (consent !== undefined && flags.json !== true)
      printError(
        `cairn: this allows ${consent.dirs.join(", ")} to run the code in ${consent.file}, which is ${TRUSTED_CODE_NOTE}\n${NO_CALLS_NOTE}`,
      );
    const whose = flags.key ?? `of ${dirs.join(", ")}`;
    return confirm(`Approve this with the key ${whose}?`, "nothing was signed", flags);
  };
  const { from, to } = difference?.code ?? {};
  const diffCommand = `cairn code diff ${shortenId(from ?? "")} ${flags.application ?? shortenId(to ?? "")} --dir ${dirs[0]}`;
  const show = (change: CodeChange): void => printBeforeConfirm(formatCodeChange(change, diffCommand), flags);
  const { application, force, strict } = flags;
  return { application, difference, force, strict, showCodeChange: show, confirm: ask };
}
