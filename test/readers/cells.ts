/** The parts of the table of `readers.test.ts`, and the rule by which a cell is judged. */
import { expect } from "vitest";

const ANOTHER_NODE = /another node|a node (that has|with) (all|them all|these)/i;

/** Things that a node may lack, each with the reason and the remedy that a refusal has to name. */
export const REFUSALS = {
  "old blocks": [
    /not kept here|not here yet|no node keeps|lacks blocks|blocks from \d+ on|none below \d+|transactions below \d+/,
    ANOTHER_NODE,
  ],
  "old receipts": [/receipts|transactions below \d+/, ANOTHER_NODE],
  "newest receipts": [/receipts|transactions below \d+/, ANOTHER_NODE],
  "first blocks and a signed snapshot": [/no snapshot that producers have signed/, ANOTHER_NODE],
  "blocks after its archive": [/blocks \d+ to \d+/, /a node that has them/],
  "newest blocks": [/may lack the newest blocks \(NO_PEERS\)/, ANOTHER_NODE],
  certificate: [/no certificate/, /try again when the node has run with its peers/],
  "earlier chain": [/continues/, /directory of that chain|node of that chain/],
} as const satisfies Record<string, readonly [reason: RegExp, remedy: RegExp]>;

export type Lack = keyof typeof REFUSALS;

/** Words that stand in braces in the questions of columns, such as the id of an old transaction. */
export type Facts = Readonly<Record<string, string | number>>;

export type Access = "directory" | "URL";

export interface Column {
  /** The command line or request, with facts in braces. WHERE is the node's directory or URL. */
  readonly question: string;
  readonly accesses: readonly Access[];
  /** A node that lacks any of these refuses. No other node may refuse. */
  readonly needs: readonly Lack[];
  /** Resolves with the part of the answer that is the same on all nodes. Rejects with a {@link Refusal}. */
  readonly ask: (where: string, facts: Facts) => Promise<unknown>;
}

/** A reader has said that it cannot give the whole answer. The message is everything that it has printed. */
export class Refusal extends Error {}

export async function outcomeOf(column: Column, where: string, facts: Facts): Promise<unknown> {
  return column.ask(where, facts).catch((error: unknown) => {
    if (error instanceof Refusal) return error;
    throw error;
  });
}

/** Requires the answer of the node with all blocks, or a refusal if the node lacks something that the column needs. */
export function judge(
  cell: string,
  outcome: unknown,
  expected: unknown,
  { needs }: Column,
  lacks: readonly Lack[],
): void {
  const reasons = needs.filter((each) => lacks.includes(each));
  const said = outcome instanceof Refusal ? outcome.message : undefined;
  if (reasons.length === 0) {
    expect.soft(said, `${cell}: the node refuses although it lacks nothing`).toBeUndefined();
    return expect.soft(outcome, cell).toEqual(expected);
  }
  expect.soft(said, `${cell}: the node answers although it lacks the ${reasons.join(" and the ")}`).toBeDefined();
  const isExplained = reasons.some((reason) => REFUSALS[reason].every((words) => words.test(said ?? "")));
  expect.soft(isExplained, `${cell}: the refusal does not name a reason and a remedy: ${said?.slice(-400)}`).toBe(true);
}
