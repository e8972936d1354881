/**
 * `cairn sim --faults attack`: searches for attacks on the guarantees of BFT, or replays a given attack, and prints the
 * worst attack for each metric.
 */
import { InvalidArgumentError } from "@commander-js/extra-typings";
import { formatSideBySide } from "../trace.ts";
import { type Attack, runAttack } from "./attack.ts";
import { type Program, parseProgramText, formatAttackProgram } from "./attackProgram.ts";
import { AttackSearch, type AttackTrial } from "./search.ts";

/** The `--faults` value that selects attack runs. The form `attack:PROGRAM` replays a given attack program. */
export const ATTACK = "attack";
/** Default of `--until` for attacks, ms. */
export const ATTACK_MS = 120_000;

interface AttackFlags {
  readonly faults: string;
  readonly firstSeed: number;
  readonly seeds: number;
  readonly durationMs: number;
  readonly json: boolean;
  readonly trace: boolean;
}

export function isAttack(faults: string): boolean {
  return faults === ATTACK || faults.startsWith(`${ATTACK}:`);
}

/** Parses the attack program in a `--faults` value, if there is one. Throws InvalidArgumentError if it is invalid. */
function parseAttackProgram(faults: string): Program | undefined {
  if (faults === ATTACK) return undefined;
  const read = parseProgramText(faults.slice(ATTACK.length + 1));
  if (!read.ok) throw new InvalidArgumentError(`--faults: ${read.error}`);
  return read.value;
}

/** Runs the attacks of `cairn sim`. @returns the exit status: 0 when all guarantees held, 1 when one was broken */
export function runAttacks(flags: AttackFlags, printLine: (line: string) => void): number {
  const { firstSeed, seeds, durationMs, json, trace } = flags;
  const program = parseAttackProgram(flags.faults);
  const search = new AttackSearch(durationMs);
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const tried = search.runNextAttack(seed, (attack) => runAttack(attack, trace ? printLine : undefined), program);
    if (json) printLine(JSON.stringify({ seed, program: formatAttackProgram(tried.attack.program), ...tried.result }));
    if (tried.result.violation === undefined) continue;
    if (!json) printLine(describeViolation(tried));
    return 1;
  }
  if (json) return 0;
  for (const [figure, { attack, result }] of search.worst)
    printLine(`${figure.padEnd(12)}${String(result.figures[figure]).padStart(9)}  ${formatReplayCommand(attack)}`);
  printLine(`${seeds} attacks, all rules held`);
  return 0;
}

function describeViolation({ attack, result: { violation, histories, virtualMs, traceHash } }: AttackTrial): string {
  return [
    `seed ${attack.seed}: the ${violation?.oracle} rule was broken after ${(virtualMs / 1000).toFixed(3)} s`,
    `  rule:  ${violation?.rule}`,
    `  seen:  ${violation?.detail}`,
    ...formatSideBySide(histories).map((line) => `  ${line}`),
    `  replay: ${formatReplayCommand(attack)} --trace`,
    `  trace:  ${traceHash}`,
  ].join("\n");
}

function formatReplayCommand({ seed, program, durationMs }: Attack): string {
  return `cairn sim --seed ${seed} --until ${durationMs}ms --faults ${ATTACK}:${formatAttackProgram(program)}`;
}
