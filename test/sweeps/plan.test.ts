/** The mix of a sweep's seeds: what is planned, that it happens in runs, and the report of what never met. */
import { describe, expect, it } from "vitest";
import { LIMIT_RANGES } from "../../chain/constants.ts";
import { ENGINE_NAMES } from "../../chain/genesis.ts";
import { CLAUSE } from "../../chain/producers/clauses.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { listProducedBlocks } from "../../tools/sim/byzantine/blockBehaviours.ts";
import { ByzantineProducer, TURN_BEHAVIOURS } from "../../tools/sim/byzantine/producer.ts";
import { DEFAULT_WORKLOAD } from "../../tools/sim/faultProfiles.ts";
import { runSimulation } from "../../tools/sim/run.ts";
import { Simulation } from "../../tools/sim/simulation.ts";
import { Coverage, describeGaps } from "../../tools/sim/sweep/coverage.ts";
import { drawRunOptions, planSweep, type SweepOptions } from "../../tools/sim/sweep/plan.ts";
import { SWITCHES } from "../../tools/sim/sweep/featureSwitches.ts";

function plan(options: Partial<SweepOptions>) {
  const sizes = { producers: undefined, followers: undefined };
  return [...planSweep({ firstSeed: 1, seeds: 1_000, ...sizes, faults: "default", durationMs: 1, ...options })];
}

describe.each(ENGINE_NAMES)("A sweep of %s", (engine) => {
  const runs = plan({ engine });

  it("begins nine seeds in ten with the newest rules, and the others with all older ones", () => {
    const rules = runs.map((run) => drawRunOptions(run).rules);
    expect(rules.filter((version) => version === RULES_VERSION)).toHaveLength(900);
    expect(new Set(rules).size).toBe(RULES_VERSION);
  });

  it("makes about a quarter of its seeds slow runs, unless it prescribes its nodes", () => {
    const listSlow = (given) => plan({ engine, durationMs: 20_000, ...given }).filter((run) => run.faults === "slow");
    const slow = listSlow({});
    expect(slow.length / runs.length).toBeCloseTo(0.25, 1);
    expect(listSlow({ faults: "slow", firstSeed: slow[0].seed, seeds: 1 })).toEqual([slow[0]]);
    expect(listSlow({ producers: [4, 4] })).toEqual([]);
  });

  it("plans the same run again from the options that it drew", () => {
    for (const run of runs) {
      const { seed, producers, followers } = run;
      const sizes = { producers: [producers, producers], followers: [followers, followers] } as const;
      expect(plan({ ...run, ...sizes, firstSeed: seed, seeds: 1 })).toEqual([run]);
    }
  });
});

it("Half of the BFT seeds have a private chain, step counts, changing terms and a relentless Byzantine member", () => {
  const runs = plan({ engine: "bft" }).filter(
    (run) => run.private && run.costs && run.terms && run.relentless && run.byzantine > 0,
  );
  expect(runs.length).toBeGreaterThanOrEqual(500);
});

it("A tenth of the BFT seeds are floods, unless the sweep prescribes its nodes", () => {
  const listFloods = (given) =>
    plan({ engine: "bft", durationMs: 20_000, ...given }).filter((run) => run.faults === "flood");
  const floods = listFloods({});
  expect(Math.round(floods.length / 50)).toBe(2);
  expect(listFloods({ faults: "flood", firstSeed: floods[0].seed, seeds: 1 })).toEqual([floods[0]]);
  expect(listFloods({ producers: [4, 4] })).toEqual([]);
});

it.each(SWITCHES)("A sweep obeys --$flag, with rules that allow it", ({ name, rules = 1 }) => {
  const given = { engine: "bft", seeds: 50, producers: [4, 4], topology: "mesh" } as const;
  for (const isOn of [false, true])
    for (const run of plan({ ...given, ...(name === "disputes" && { changes: false }), [name]: isOn })) {
      expect(run[name]).toBe(isOn);
      if (isOn) expect(drawRunOptions(run).rules).toBeGreaterThanOrEqual(rules);
    }
});

it("A sweep reports the features that it never drew, and the pairs that never met", () => {
  const coverage = new Coverage();
  const run = { seed: 1, producers: 3, followers: 0, durationMs: 1 };
  coverage.add({ ...run, faults: "lossy", heavy: true, private: true });
  coverage.add({ ...run, faults: "wild", heavy: true, prunes: true });
  const [never, ...pairs] = describeGaps(coverage.findGaps());
  expect(never).toMatch(/^never drawn: changes, engines, terms, .*crashing/);
  expect(pairs).toEqual(["never drawn together:", "  private with pruning, wild", "  pruning with lossy"]);
});

it("Committed blocks of a run with changing terms have every term, and every limit rises and falls", () => {
  let simulation: Simulation;
  const { violation } = runSimulation({
    seed: 1,
    producers: 1,
    private: true,
    terms: true,
    durationMs: 120_000,
    workload: { ...DEFAULT_WORKLOAD, transactionsPerSecond: 1 },
    prepare: (prepared) => void (simulation = prepared),
  });
  expect(violation).toBeUndefined();
  const { oracles, genesis } = simulation;
  const blocks = oracles.listCommittedBlocks(oracles.finality.height);
  const limits = blocks.map(oracles.findLimits);
  for (const name of Object.keys(LIMIT_RANGES))
    expect(new Set(limits.map((each) => Math.sign(each[name] - genesis.limits[name]))).size, name).toBe(3);
  const terms = JSON.stringify(blocks.map(({ nextConfiguration }) => nextConfiguration));
  for (const name of [...Object.values(CLAUSE), ...Object.keys(genesis.limits), '"code"', '"private":false'])
    expect(terms).toContain(name);
});

const BFT = { engine: "bft", producers: 4, byzantine: 1, rules: RULES_VERSION } as const;

it("A relentless producer has a behaviour for every turn, from the start and for good", () => {
  const simulation = new Simulation({ ...BFT, seed: 1, relentless: true });
  simulation.startAll();
  simulation.faults.begin();
  simulation.advance(0);
  const how = expect.toBeOneOf(TURN_BEHAVIOURS.map(([name]) => name));
  const fault = { kind: "lie", node: simulation.byzantineNodes[0].index, how, durationMs: Infinity };
  expect(simulation.faults.schedule).toEqual([{ atUs: 0, fault }]);
});

it.each(TURN_BEHAVIOURS)(
  "The behaviour %s forges or withholds something in every turn of its producer",
  { tags: ["release"] },
  (how) => {
    const simulation = new Simulation({ ...BFT, seed: 1, settings: { tenureBlocks: 2 } });
    const [node] = simulation.byzantineNodes;
    const toolkit = simulation.createByzantineToolkit(node);
    // Whatever a behaviour does by chance or by its timer does not count.
    toolkit.random.chance = () => false;
    const byzantine = new ByzantineProducer(toolkit, { now: 0, schedule: () => undefined });
    node.hostile = byzantine;
    const [turns, attacked] = [new Set<number>(), new Set<number>()];
    const noteAttack = () => attacked.add(node.replica.ledger.head.view);
    const instead = byzantine.rewriteFrame.bind(byzantine);
    // The attacks are counted and not sent, because evidence would cost the producer its later turns.
    const say = node.sendFrame.bind(node);
    node.sendFrame = noteAttack;
    byzantine.rewriteFrame = (lane, parts, to) => {
      const frames = instead(lane, parts, to);
      if (frames.length !== 1 || frames[0] !== parts) noteAttack();
      say(to, lane, parts);
      return [];
    };
    byzantine.add({
      onStep(_, effects) {
        for (const { view } of listProducedBlocks(toolkit, effects)) turns.add(view);
      },
    });
    byzantine.begin(how, Infinity);
    simulation.startAll();
    const { mempool } = node.replica;
    const add = mempool.add.bind(mempool);
    mempool.add = (entry, ...rest) => (entry.source === node.key ? void noteAttack() : add(entry, ...rest));
    simulation.beginWorkload();
    simulation.runUntil("the producer begins its sixth turn", () => turns.size === 6, 20_000);
    expect([...turns].slice(0, -1).filter((view) => !attacked.has(view))).toEqual([]);
  },
);
