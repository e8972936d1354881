/**
 * Attack programs: short lists of moves that are repeated for minutes. A program is generated from a seed, can be
 * mutated, and has a text form for replaying a run, such as `producer,empty:1,wait:450,holdVotes:0:3`.
 */
import { err, ok, type Result } from "../../../base/result.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import { FULL_AUDIENCE } from "./attacker.ts";
import { MOVES, type MoveName } from "./moves.ts";

/** The nodes that run the program: one of the four producers, one follower, or both. */
const ROLES = ["producer", "follower", "both"] as const;
export type Role = (typeof ROLES)[number];

export interface Step {
  readonly move: MoveName;
  /** A time, a size or a count, as the move defines it. */
  readonly amount: number;
  /** Bit mask of the nodes that the move targets (see {@link FULL_AUDIENCE}). */
  readonly audience: number;
}

export interface Program {
  readonly role: Role;
  readonly steps: readonly Step[];
}

const STEPS_MAX = 10;
const MOVE_NAMES = Object.keys(MOVES) as MoveName[];

export function drawAttackProgram(random: SeededRandom): Program {
  const role = random.pick(["producer", "producer", "producer", "producer", "follower", "both"] as const);
  return { role, steps: Array.from({ length: random.integer(2, 6) }, () => drawStep(random, role)) };
}

function drawStep(random: SeededRandom, role: Role): Step {
  const possible = MOVE_NAMES.filter((name) => role !== "follower" || MOVES[name].needs === "nothing");
  // Waits are drawn often, because most strategies depend on timing.
  if (random.chance(0.25)) return drawStepParameters(random, "wait");
  const leading = possible.filter((name) => MOVES[name].needs === "turn");
  return drawStepParameters(random, random.pick(leading.length > 0 && random.chance(0.2) ? leading : possible));
}

function drawStepParameters(random: SeededRandom, move: MoveName): Step {
  const audience = move === "wait" || random.chance(0.5) ? FULL_AUDIENCE : random.integer(1, FULL_AUDIENCE);
  return { move, amount: random.pick(MOVES[move].amounts), audience };
}

/** Returns the program with one step added, removed, moved, replaced, or given a new amount or audience. */
export function mutateProgram({ role, steps: before }: Program, random: SeededRandom): Program {
  const steps = [...before];
  const [step] = steps.splice(random.below(steps.length), 1) as [Step];
  const at = before.indexOf(step);
  const kind = random.below(6);
  if (kind === 0 && steps.length > 0) return { role, steps };
  if (kind === 1) steps.splice(random.below(steps.length + 1), 0, step);
  else if (kind === 2) steps.splice(at, 0, drawStepParameters(random, step.move));
  else if (kind === 3) steps.splice(at, 0, { ...step, amount: perturbAmount(step, random) });
  else if (before.length < STEPS_MAX) steps.splice(at, 0, ...random.shuffled([step, drawStep(random, role)]));
  else steps.splice(at, 0, drawStep(random, role));
  return { role, steps };
}

function perturbAmount({ move, amount }: Step, random: SeededRandom): number {
  const { amounts } = MOVES[move];
  const changed = Math.round(amount * random.between(0.7, 1.3));
  return Math.max(Math.min(...amounts), Math.min(Math.max(...amounts), changed));
}

export function formatAttackProgram({ role, steps }: Program): string {
  const words = steps.map(({ move, amount, audience }) =>
    [move, amount, ...(audience === FULL_AUDIENCE ? [] : [audience])].join(":"),
  );
  return [role, ...words].join(",");
}

export function parseProgramText(text: string): Result<Program, string> {
  const [first, ...words] = text.split(",");
  const role = ROLES.find((each) => each === first);
  if (role === undefined || words.length === 0)
    return err(`a program begins with one of ${ROLES.join(", ")}, and has moves`);
  const steps: Step[] = [];
  for (const word of words) {
    const [, name, amount, audience = FULL_AUDIENCE] = /^(\w+):(-?\d{1,9})(?::(\d{1,2}))?$/.exec(word) ?? [];
    const move = MOVE_NAMES.find((each) => each === name);
    if (move === undefined) return err(`${word} is not MOVE:AMOUNT[:AUDIENCE]; the moves are ${MOVE_NAMES.join(", ")}`);
    const step = { move, amount: Number(amount), audience: Number(audience) };
    const [least, most] = [Math.min(...MOVES[move].amounts), Math.max(...MOVES[move].amounts)];
    if (step.amount < least || step.amount > most) return err(`${word}: the amount must be from ${least} to ${most}`);
    if (step.audience < 1 || step.audience > FULL_AUDIENCE)
      return err(`${word}: the audience must be from 1 to ${FULL_AUDIENCE}`);
    steps.push(step);
  }
  return ok({ role, steps });
}
