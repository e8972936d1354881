/**
 * A simulation in which an attack program tries to break the guarantees of BFT while their assumptions hold: four
 * producers with default settings, and a synchronous network without other faults.
 */
import { HARD_LIMITS } from "../../../chain/constants.ts";
import { checkNoLastingDamage } from "../oracles/guarantees/noLastingDamage.ts";
import { assertThroughputUnderAttack } from "../oracles/guarantees/throughput.ts";
import { type FaultProfile, NO_FAULTS, NO_WORKLOAD } from "../faultProfiles.ts";
import { toViolation } from "../run.ts";
import { type Coroutine, Simulation } from "../simulation.ts";
import type { NodeHistory } from "../trace.ts";
import type { Violation } from "../violation.ts";
import { SeededRandom } from "../world/seededRandom.ts";
import { Attacker } from "./attacker.ts";
import { HonestClients } from "./honestClients.ts";
import { runAttackProgram } from "./interpreter.ts";
import type { Program } from "./attackProgram.ts";
import { getExecutionUs } from "./transactionMoves.ts";
import { GuaranteeMonitor } from "./guaranteeMonitor.ts";

export interface Attack {
  /** Seed of the latencies, clocks and clients. */
  readonly seed: number;
  readonly program: Program;
  /** Virtual time for which the program runs, ms. */
  readonly durationMs: number;
}

/** The worst value of each guaranteed metric during an attack. */
export interface AttackMetrics {
  /** Longest time until a transaction of an honest client was irreversible, ms. */
  readonly inclusionMs: number;
  /** Greatest difference between a block's timestamp and an honest node's clock when the block is committed, ms. */
  readonly timeOffMs: number;
  /** Fraction of their throughput that the honest clients lost. */
  readonly rateLost: number;
  /** Peak number of uncertified blocks that an honest node held, and their peak size in bytes. */
  readonly blocks: number;
  readonly bytes: number;
  /** Time after the attack until the honest nodes passed the recovery checks of `checkNoLastingDamage`, ms. */
  readonly recoveryMs: number;
}

export interface AttackResult {
  readonly violation: Violation | undefined;
  readonly histories: readonly NodeHistory[];
  readonly figures: AttackMetrics;
  readonly virtualMs: number;
  readonly traceHash: string;
}

const PRODUCERS = 4;

/** Models data centres on one continent, with gigabit links and network-synchronized clocks. */
export const TIMELY_NETWORK: FaultProfile = {
  ...NO_FAULTS,
  name: "attack",
  latency: { ...NO_FAULTS.latency, lowMs: 15, highMs: 35 },
  bytesPerMs: 125_000,
  disk: { typicalMs: 1, capMs: 10 },
  clock: { ...NO_FAULTS.clock, offsetMs: 50 },
};

/** Time for the nodes to connect, exchange clock readings and open a view, ms. */
const START_MS = 3_000;
/** Duration of the baseline rate measurement without Byzantine nodes, ms. Long enough for every producer to lead. */
const BASELINE_RATE_MS = 4_500;
/** Duration of the rate measurement under attack, ms. Long enough for every producer to lead several times. */
const ATTACK_RATE_MS = 15_000;
/** Time for which the clients keep writing after the Byzantine nodes have stopped, ms. */
const AFTER_ATTACK_MS = 3_000;

/** Runs an attack. The result is deterministic: it depends only on `attack`. */
export function runAttack(attack: Attack, print?: (line: string) => void): AttackResult {
  let executedMs = 0;
  const simulation = new Simulation({
    seed: attack.seed,
    engine: "bft",
    producers: PRODUCERS,
    followers: attack.program.role === "producer" ? 1 : 2,
    faults: TIMELY_NETWORK,
    workload: NO_WORKLOAD,
    heavy: (payload) => {
      const us = getExecutionUs(payload);
      executedMs += us / 1_000;
      return us;
    },
    limits: HARD_LIMITS,
    ...(print && { print }),
  });
  const monitor = new GuaranteeMonitor(simulation);
  const measured = { rateLost: 0, recoveryMs: 0 };
  let violation: Violation | undefined;
  try {
    simulation.run(runPhases(simulation, attack, monitor, measured, () => executedMs));
  } catch (error) {
    violation = toViolation(error);
  }
  const { trace, nowMs } = simulation;
  const { inclusion, timeOffMs, held } = monitor;
  return {
    violation,
    histories: (violation?.nodes ?? []).map((node) => ({ node, events: [...trace.getRecentNodeEvents(node)] })),
    figures: { inclusionMs: Math.round(inclusion.longestMs), timeOffMs, ...held, ...measured },
    virtualMs: Math.round(nowMs),
    traceHash: trace.digest(),
  };
}

/** @param getExecutedMs returns the time that all nodes together have spent on slow transactions */
function* runPhases(
  simulation: Simulation,
  { seed, program, durationMs }: Attack,
  monitor: GuaranteeMonitor,
  measured: { rateLost: number; recoveryMs: number },
  getExecutedMs: () => number,
): Coroutine<void> {
  const random = SeededRandom.createNamedStream(seed, "attack");
  simulation.startAll();
  yield* simulation.sleep(START_MS);
  simulation.listeners.push(monitor);
  // Make the current leader the Byzantine producer, since it has the best chance of keeping the leadership.
  const producer = program.role === "follower" ? [] : [simulation.node(simulation.findLeader() ?? 0)];
  const byzantineNodes = [...producer, ...simulation.nodes.slice(PRODUCERS + 1)];
  const honest = simulation.nodes.filter((node) => !byzantineNodes.includes(node));
  const clients = new HonestClients(simulation, honest, monitor.inclusion, random);
  monitor.forbidsViewChanges = true;
  const calmRate = yield* clients.writeContinuously(BASELINE_RATE_MS);
  yield* clients.awaitAllWrites();

  simulation.logEvent(`nodes ${byzantineNodes.map(({ index }) => index).join(",")} begin to attack`);
  monitor.forbidsViewChanges = producer.length === 0;
  const attackers = byzantineNodes.map((node) => new Attacker(simulation, node));
  for (const attacker of attackers) runAttackProgram(attacker, program.steps);
  const restMs = Math.max(0, durationMs - ATTACK_RATE_MS);
  const beforeMs = random.pick([0, random.between(0, restMs)]);
  yield* clients.writeOccasionally(beforeMs);
  const rate = yield* clients.writeContinuously(ATTACK_RATE_MS);
  measured.rateLost = Math.max(0, Math.round(1000 * (1 - rate / calmRate)) / 1000);
  assertThroughputUnderAttack(calmRate, rate, [(honest[0] ?? simulation.node(0)).index]);
  yield* clients.writeOccasionally(restMs - beforeMs);

  simulation.logEvent("the attackers fall silent");
  for (const attacker of attackers) attacker.stop();
  yield* clients.writeOccasionally(AFTER_ATTACK_MS);
  yield* clients.awaitAllWrites();
  monitor.isTimely = monitor.forbidsViewChanges = false;
  const leftAtMs = simulation.nowMs;
  yield* checkNoLastingDamage(simulation, getExecutedMs() / honest.length);
  measured.recoveryMs = Math.round(simulation.nowMs - leftAtMs);
}
