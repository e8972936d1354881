/** The worst programs that searches have found, and those that broke a guarantee of release 0.3.0. All guarantees hold. */
import { describe, expect, it } from "vitest";
import { type AttackMetrics, runAttack } from "../../../tools/sim/attack/attack.ts";
import { parseProgramText } from "../../../tools/sim/attack/attackProgram.ts";

/** Start of a program whose producer helps no other leader, and opens its own view. */
const WITHHOLDING = "producer,holdVotes:0,holdViewChanges:0,empty:1,wait:20";

/** Each row has a program's effect, its seed and text, and figures that it must reach, because it would otherwise test nothing. */
const WORST: readonly (readonly [what: string, seed: number, program: string, least: Partial<AttackMetrics>])[] = [
  ["hides behind closing blocks from the future", 1, "producer,decoy:60000,vote:1,wait:450", {}],
  [
    "commits an empty block just before each timeout",
    1,
    "producer,wait:950,empty:1",
    { inclusionMs: 1_500, rateLost: 0.2 },
  ],
  ["delays all its blocks", 1, "producer,holdBlocks:450", { rateLost: 0.1 }],
  ["dates its blocks back", 1, "producer,dated:-1200000,wait:700", { timeOffMs: 1_000 }],
  ["sends bursts of empty blocks", 1, "producer,empty:200,wait:10000", { blocks: 30 }],
  ["makes the others ask for its blocks", 1, "producer,ripening:8,bait:150,wait:10000", { blocks: 100 }],
  ["leaves a tower behind in each turn", 34, "producer,viewRequest:6,ripening:150:1,wait:200", { blocks: 100 }],
  [
    "hides a slow block, and evicts its descendants",
    2,
    `${WITHHOLDING},bury:580:6,reveal:2:1,vote:1,wait:170,orphans:1030:1,wait:10000`,
    { rateLost: 0.35 },
  ],
  ["hides a slow block above large ones", 2, `${WITHHOLDING},buryDeep:500:6,vote:1,wait:10000`, { rateLost: 0.35 }],
  ["accuses made-up producers", 1, "producer,invent:200,wait:3000", {}],
  ["runs its key on two nodes", 1, "producer,twins:20000", {}],
  [
    "sends transactions that are early",
    48,
    "follower,sendExpiring:61010,wait:1450,sendExpiring:-1000:13,wait:1450",
    {},
  ],
  ["tells some producers of transactions that expire", 1, "follower,sendExpiring:40:6,attract:0,wait:200", {}],
];

/** The gate has one attack each on inclusion and throughput, on time, and on resources. */
const IN_GATE = /before each timeout|dates its blocks back|bursts of empty blocks/;

describe("attacks on the guarantees of BFT", () => {
  for (const [what, seed, text, least] of WORST)
    it(`All guarantees hold against an attacker that ${what}`, { tags: IN_GATE.test(what) ? [] : ["release"] }, () => {
      const program = parseProgramText(text);
      if (!program.ok) throw new Error(program.error);
      const { violation, figures } = runAttack({ seed, program: program.value, durationMs: 20_000 });
      expect(violation).toBeUndefined();
      for (const [name, value] of Object.entries(least))
        expect(figures[name as keyof AttackMetrics], name).toBeGreaterThanOrEqual(value);
    });

  it(
    "A leader's successor executes a slow block that was hidden from it while the others do",
    { tags: ["release"] },
    () => {
      const program = parseProgramText("producer,empty:1:14,wait:20,bury:620:14,vote:1,wait:10000");
      const { violation, figures } = runAttack({ seed: 1, program: program.value, durationMs: 15_000 });
      expect(violation).toBeUndefined();
      // The block takes 1,240 ms, and writes do not wait for it twice.
      expect(figures.inclusionMs).toBeGreaterThan(1_240);
      expect(figures.inclusionMs).toBeLessThan(2 * 1_240);
    },
  );
});
