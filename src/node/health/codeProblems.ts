/**
 * Detects application code problems: this node lacks code that the chain references, or producers run different code.
 */
import { formatInstallAdvice, formatManualInstallAdvice } from "../../directory/installAdvice.ts";

interface Code {
  readonly version: number;
  readonly code: string;
}

/**
 * Code that the chain references by hash but that cannot run: it is being fetched, no peer has sent it, or the operator
 * has not installed it.
 */
export interface MissingCode {
  readonly code: string;
  readonly state: "fetching" | "notGiven" | "notInstalled";
}

export interface CodeFacts {
  readonly dir: string;
  /** Code that this node runs. */
  readonly own: Code;
  /** Code of the other producers, as they report it. */
  readonly producers: readonly (Code & { readonly name: string })[];
  /** Hash of the code that the chain specifies for the next block. */
  readonly inForce: string | undefined;
  /** The missing code because of which the node has halted. */
  readonly awaited: MissingCode | undefined;
  /** Code that the producers have approved but that this node cannot run. */
  readonly lacking: MissingCode | undefined;
}

export interface CodeProblem {
  readonly code: "CODE_MISSING" | "CODE_NOT_INSTALLED" | "CODE_DIFFERS" | "CODE_VERSIONS_DIFFER";
  readonly message: string;
  readonly action: string;
}

const REASON_TEXTS = {
  fetching: "it fetches from its peers",
  notGiven: "no peer has sent",
  notInstalled: "its operator has not installed",
} as const;
export const NO_ACTION = "No action is needed: the node continues when the file has arrived.";

/**
 * Finds the most urgent code problem.
 * @param isSynced false while the node catches up. Approved code that this node cannot run is then not reported, since
 * newer code can execute old blocks.
 */
export function findCodeProblem(facts: CodeFacts, isSynced: boolean): CodeProblem | undefined {
  const { dir, inForce, awaited, lacking } = facts;
  const adviceFor = ({ code, state }: MissingCode): string =>
    (state === "notGiven" ? formatManualInstallAdvice : formatInstallAdvice)(dir, code);
  if (awaited !== undefined) {
    const message = `this node is waiting for the application code ${shortenHash(awaited.code)}, which ${REASON_TEXTS[awaited.state]}`;
    const action =
      awaited.state === "fetching" ? NO_ACTION : `${adviceFor(awaited)}. The node then continues automatically.`;
    return { code: "CODE_MISSING", message, action };
  }
  if (lacking !== undefined && lacking.state !== "fetching" && isSynced) {
    const why = lacking.state === "notGiven" ? REASON_TEXTS.notGiven : "is not installed here";
    const message = `the producers have approved the application code ${shortenHash(lacking.code)}, which ${why}`;
    return { code: "CODE_NOT_INSTALLED", message, action: `${adviceFor(lacking)}.` };
  }
  return inForce === undefined ? findCodeMismatch(facts) : undefined;
}

/**
 * Compares the nodes' code on a chain that specifies no code hash. Nodes with the same version must run the same code.
 */
function findCodeMismatch({ own, producers }: CodeFacts): CodeProblem | undefined {
  const all = [{ ...own, name: "this node" }, ...producers];
  const rivals = all.filter((one) => all.some((other) => other.version === one.version && other.code !== one.code));
  if (rivals.length > 0)
    return {
      code: "CODE_DIFFERS",
      message: `nodes run different application code under one version number: ${formatNodeGroups(rivals, ({ code }) => shortenHash(code))}`,
      action:
        "Give all nodes the same files and packages, or a node halts at the first transaction with a different " +
        "result. cairn pack creates one file on which the chain agrees.",
    };
  if (all.every(({ version }) => version === own.version)) return undefined;
  return {
    code: "CODE_VERSIONS_DIFFER",
    message: `nodes have different versions of the application: ${formatNodeGroups(all, ({ version }) => `version ${version}`)}`,
    action: "This is normal during an upgrade. Give every node the newest files before the producers approve them.",
  };
}

/** Maximum number of node names that a message lists for one group. */
const LISTED_NAMES_MAX = 4;

/** Formats node names grouped by a label, such as `version 1 on a, b; version 2 on c`. */
function formatNodeGroups<T extends { readonly name: string }>(
  nodes: readonly T[],
  labelOf: (node: T) => string,
): string {
  const texts = [...new Set(nodes.map(labelOf))].map((label) => {
    const names = nodes.filter((node) => labelOf(node) === label).map(({ name }) => name);
    const more = names.length > LISTED_NAMES_MAX ? ` and ${names.length - LISTED_NAMES_MAX} more` : "";
    return `${label} on ${names.slice(0, LISTED_NAMES_MAX).join(", ")}${more}`;
  });
  return texts.join("; ");
}

function shortenHash(code: string): string {
  return code.slice(0, 12);
}
