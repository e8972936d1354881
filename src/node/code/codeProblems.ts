/** Problems with the application's code: the chain names code that this node lacks, or producers run different code. */
import { installAdvice, supplyAdvice } from "../../directory/codeFiles.ts";

interface Code {
  readonly version: number;
  readonly code: string;
}

/** Code that the chain names, and why it does not run: it is on its way, no peer has sent it, or it lacks the operator's consent. */
export interface Wanted {
  readonly code: string;
  readonly state: "fetching" | "notGiven" | "notInstalled";
}

export interface CodeFacts {
  readonly dir: string;
  /** Code that this node runs. */
  readonly own: Code;
  /** Code of the other producers, as they report it. */
  readonly producers: readonly (Code & { readonly name: string })[];
  /** Hash of the code that the chain names for the next block. */
  readonly inForce: string | undefined;
  /** The missing code because of which the node has halted. */
  readonly awaited: Wanted | undefined;
  /** Code that the producers have decided on, and that cannot run here. */
  readonly lacking: Wanted | undefined;
}

export interface CodeProblem {
  readonly code: "CODE_MISSING" | "CODE_NOT_INSTALLED" | "CODE_DIFFERS" | "CODE_VERSIONS_DIFFER";
  readonly message: string;
  readonly action: string;
}

const WHY = {
  fetching: "it fetches from its peers",
  notGiven: "no peer has sent",
  notInstalled: "its operator has not installed",
} as const;
export const NO_ACTION = "No action is needed: the node continues when the file has arrived.";

/**
 * Finds the most urgent code problem.
 * @param isSynced false while the node executes old blocks, which later code can do
 */
export function codeProblem(facts: CodeFacts, isSynced: boolean): CodeProblem | undefined {
  const { dir, inForce, awaited, lacking } = facts;
  const adviceFor = ({ code, state }: Wanted): string =>
    (state === "notGiven" ? supplyAdvice : installAdvice)(dir, code);
  if (awaited !== undefined) {
    const message = `this node is waiting for the application code ${short(awaited.code)}, which ${WHY[awaited.state]}`;
    const action =
      awaited.state === "fetching" ? NO_ACTION : `${adviceFor(awaited)}. The node then continues automatically.`;
    return { code: "CODE_MISSING", message, action };
  }
  if (lacking !== undefined && lacking.state !== "fetching" && isSynced) {
    const why = lacking.state === "notGiven" ? WHY.notGiven : "is not installed here";
    const message = `the producers have approved the application code ${short(lacking.code)}, which ${why}`;
    return { code: "CODE_NOT_INSTALLED", message, action: `${adviceFor(lacking)}.` };
  }
  return inForce === undefined ? difference(facts) : undefined;
}

/** Compares the code of the nodes where the chain names none. Files of one version must be the same. */
function difference({ own, producers }: CodeFacts): CodeProblem | undefined {
  const all = [{ ...own, name: "this node" }, ...producers];
  const rivals = all.filter((one) => all.some((other) => other.version === one.version && other.code !== one.code));
  if (rivals.length > 0)
    return {
      code: "CODE_DIFFERS",
      message: `nodes run different application code under one version number: ${groups(rivals, ({ code }) => short(code))}`,
      action:
        "Give all nodes the same files and packages, or a node halts at the first transaction with a different " +
        "result. cairn pack creates one file on which the chain agrees.",
    };
  if (all.every(({ version }) => version === own.version)) return undefined;
  return {
    code: "CODE_VERSIONS_DIFFER",
    message: `nodes have different versions of the application: ${groups(all, ({ version }) => `version ${version}`)}`,
    action: "This is normal during an upgrade. Give every node the newest files before the producers approve them.",
  };
}

/** Maximum number of node names that a message lists for one group. */
const NAMED_MAX = 4;

/** Formats node names grouped by a label, such as `version 1 on a, b; version 2 on c`. */
function groups<T extends { readonly name: string }>(nodes: readonly T[], labelOf: (node: T) => string): string {
  const texts = [...new Set(nodes.map(labelOf))].map((label) => {
    const names = nodes.filter((node) => labelOf(node) === label).map(({ name }) => name);
    const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : "";
    return `${label} on ${names.slice(0, NAMED_MAX).join(", ")}${more}`;
  });
  return texts.join("; ");
}

function short(code: string): string {
  return code.slice(0, 12);
}
