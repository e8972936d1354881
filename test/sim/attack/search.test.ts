/** Programs of attackers, the search among them, and `cairn sim --faults attack`. */
import { afterEach, describe, expect, it, vi } from "vitest";
import type { Attack, AttackResult } from "../../../tools/sim/attack/attack.ts";
import {
  drawAttackProgram,
  mutateProgram,
  parseProgramText,
  formatAttackProgram,
} from "../../../tools/sim/attack/attackProgram.ts";
import { AttackSearch } from "../../../tools/sim/attack/search.ts";
import { run } from "../../../tools/sim/command.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";

afterEach(() => vi.restoreAllMocks());

describe("the search for attacks", () => {
  it("Every drawn or mutated program reads back from its text", () => {
    const dice = new SeededRandom(1);
    let program = drawAttackProgram(dice);
    for (let i = 0; i < 2_000; i++) {
      program = i % 20 === 0 ? drawAttackProgram(dice) : mutateProgram(program, dice);
      expect(parseProgramText(formatAttackProgram(program))).toEqual({ ok: true, value: program });
    }
  });

  it("Mutations of the worst program find one that no draw gives", () => {
    const figures = { inclusionMs: 0, timeOffMs: 0, rateLost: 0, blocks: 0, bytes: 0, recoveryMs: 0 };
    const countSteps = ({ program }: Attack): AttackResult =>
      ({ figures: { ...figures, blocks: 100 * program.steps.length } }) as AttackResult;
    const search = new AttackSearch(1_000);
    for (let seed = 1; seed <= 100; seed++) search.runNextAttack(seed, countSteps);
    expect([...search.worst.keys()]).toEqual(["blocks"]);
    expect(search.worst.get("blocks")?.attack.program.steps).toHaveLength(10);
  });

  it.each([
    [["--faults", "attack:leader,wait:10"], "begins with one of producer"],
    [["--faults", "attack:producer,dance:1"], "the moves are wait"],
    [["--faults", "attack:producer,empty:99999"], "from 1 to 200"],
    [["--faults", "attack:producer,empty:1:16"], "from 1 to 15"],
    [["--faults", "attack", "--engine", "raft"], "--engine does not go with"],
    [["--faults", "attack", "--producers", "7"], "--producers does not go with"],
  ])("The command refuses %j", async (words, why) => {
    await expect(run(words)).rejects.toThrow(why);
  });

  it("The command that a search prints repeats its run byte for byte", { tags: ["release"] }, async () => {
    const printed = async (...words: string[]): Promise<{ program: string }> => {
      const write = vi.spyOn(process.stdout, "write").mockImplementation(() => true);
      expect(await run(["--seed", "1", "--until", "15s", "--json", ...words])).toBe(0);
      return JSON.parse(String(write.mock.lastCall?.[0])) as { program: string };
    };
    const drawn = await printed("--faults", "attack");
    expect(await printed("--faults", `attack:${drawn.program}`)).toEqual(drawn);
  });
});
