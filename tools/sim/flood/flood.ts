/**
 * A run in which one of four producers floods a private BFT chain with transactions, with default settings and a
 * synchronous network. The other three must retain their shares of the throughput, and be able to remove the flooder.
 */
import type { Block } from "../../../chain/block/block.ts";
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import { HARD_LIMITS, ISOLATED_EXPIRY_AHEAD_MS } from "../../../chain/constants.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { findCallByKey } from "../../../chain/execution/schedule.ts";
import { INCLUSION_MAX_MS } from "../../../consensus/bft/guarantees.ts";
import { TIMELY_NETWORK } from "../attack/attack.ts";
import { assertNoHonestLinkClosed } from "../oracles/guarantees/noLastingDamage.ts";
import { InclusionOracle } from "../oracles/guarantees/inclusion.ts";
import { assertThroughputUnderAttack, measureRate } from "../oracles/guarantees/throughput.ts";
import { reexecuteChain } from "../oracles/state.ts";
import { NO_WORKLOAD } from "../faultProfiles.ts";
import { runAndCollectResult, type SimulationResult } from "../run.ts";
import { type Coroutine, Simulation } from "../simulation.ts";
import { RuleBroken } from "../violation.ts";
import { SeededRandom } from "../world/seededRandom.ts";
import { createSchedulingApplication, listScheduledCallKeys } from "./scheduledCallWorkload.ts";
import { Flooder } from "./flooder.ts";
import { beginScheduledCallLoad, beginHonestLoad, publishRemovalProposal } from "./honestMembers.ts";
import { FLOOD, type FloodPlan } from "./plan.ts";

/** The measurements of a flood run. A field is undefined until the run has measured it. */
interface FloodMetrics {
  /**
   * Throughput of the honest members in transactions per second, before the flood (`calmRate`) and during it (`rate`).
   */
  calmRate?: number;
  rate?: number;
  /** Longest time until an honest member's transaction was irreversible, ms. */
  longestMs?: number;
  removalMs?: number;
  /** Longest time for which an honest member's scheduled call was overdue, ms. */
  callDelayMs?: number;
}

export interface FloodResult extends SimulationResult {
  readonly flood: FloodPlan & FloodMetrics;
}

const PRODUCERS = 4;
/** Durations of the phases, ms: node startup, one rotation without a flood, and the flood. */
const START_MS = 2_000;
const BASELINE_MS = 8_500;
const FLOOD_MS = 30_000;
/**
 * Time limit for removing the flooder, ms: the proposal must reach the producer that submits it, and then two commits
 * must follow.
 */
const REMOVAL_MS = 3 * INCLUSION_MAX_MS;
/**
 * Maximum delay of an honest member's scheduled call, ms. A call without priority may wait behind two of the flooder's
 * call queues, and then for an honest leader.
 */
const CALL_DELAY_MS = 3 * INCLUSION_MAX_MS;

/** Runs a flood. The result is deterministic for a given plan. */
export function runFlood(plan: FloodPlan, print?: (line: string) => void): FloodResult {
  const latency = { ...TIMELY_NETWORK.latency, lowMs: plan.latencyMs / 2, highMs: plan.latencyMs };
  const simulation = new Simulation({
    seed: plan.seed,
    engine: "bft",
    producers: PRODUCERS,
    followers: plan.ways.includes("followers") ? 2 : 0,
    private: true,
    costs: true,
    gossip: true,
    changes: "proposed",
    faults: { ...TIMELY_NETWORK, name: FLOOD, latency },
    workload: NO_WORKLOAD,
    application: createSchedulingApplication,
    limits: { ...HARD_LIMITS, expiryAheadMs: ISOLATED_EXPIRY_AHEAD_MS },
    ...(print && { print }),
  });
  simulation.oracles.transactions.allowsCalls = plan.kind === "calls";
  const inclusion = new InclusionOracle(() => simulation.nowMs);
  const figures: FloodMetrics = {};
  const result = runAndCollectResult(simulation, () => simulation.run(runPhases(simulation, plan, inclusion, figures)));
  return { ...result, flood: { ...plan, ...figures, longestMs: Math.round(inclusion.longestMs) } };
}

function* runPhases(
  simulation: Simulation,
  plan: FloodPlan,
  inclusion: InclusionOracle,
  figures: FloodMetrics,
): Coroutine<void> {
  const { nodes, random, admission } = simulation;
  const flooding = simulation.node(random.below(PRODUCERS));
  const honest = nodes.filter((node) => node.isProducer && node !== flooding);
  const indices = honest.map(({ index }) => index);
  const followers = nodes.slice(PRODUCERS).map(({ index }) => index);
  admission?.setAdmission(flooding.index, followers, true);
  simulation.startAll();
  yield* simulation.sleep(START_MS);
  simulation.listeners.push({
    onStep(node, _, effects) {
      if (!honest.includes(node)) return;
      inclusion.onStep(effects);
      if (figures.rate === undefined) assertNoHonestLinkClosed(simulation, node, effects);
    },
  });
  for (const node of honest) beginHonestLoad(simulation, node, plan, inclusion);
  if (plan.kind === "calls")
    for (const node of honest)
      beginScheduledCallLoad(simulation, node, SeededRandom.createNamedStream(plan.seed, `calls ${node.index}`));
  figures.calmRate = yield* measureRate(simulation, BASELINE_MS, () => inclusion.count);

  simulation.logEvent(`node ${flooding.index} floods: ${JSON.stringify(plan)}`);
  const { counts } = new Flooder(simulation, plan, flooding);
  figures.rate = yield* measureRate(simulation, FLOOD_MS, () => inclusion.count);
  assertThroughputUnderAttack(figures.calmRate, figures.rate, indices);
  // A turn counts only the time of work, so on a quiet chain the flooder's first one can come after the measurement.
  if (plan.turns !== "honest")
    yield* simulation.waitUntil("the flooder wastes a turn", () => counts.wastedTurns > 0, PRODUCERS * FLOOD_MS);
  if (plan.ways.length > 0 && counts.offered === 0)
    throw new RuleBroken("conduct", "the planned flood takes place", JSON.stringify(counts), [flooding.index]);

  publishRemovalProposal(simulation, random.pick(honest), flooding);
  const isRemoved = (): boolean =>
    honest.every(({ replica }) => !replica.ledger.irreversible.setsAfter.members.includes(flooding.key));
  figures.removalMs = yield* simulation.waitUntil("the others remove a member that floods", isRemoved, REMOVAL_MS);
  if (plan.kind !== "calls") return;
  figures.callDelayMs = checkScheduledCallsByReplay(simulation, indices);
  if (figures.callDelayMs > CALL_DELAY_MS)
    throw new RuleBroken("liveness", "a backlog holds up no other party's calls", `${figures.callDelayMs} ms`, indices);
}

/**
 * Re-executes the committed chain, checking the invariants of scheduled calls.
 * @returns the longest delay of an honest member's scheduled call, ms
 */
function checkScheduledCallsByReplay(simulation: Simulation, honest: readonly number[]): number {
  const keys = honest.flatMap(listScheduledCallKeys);
  let longestMs = 0;
  const invariant = (state: StateView, { header }: Block): void => {
    for (const { nonce } of keys.flatMap((key) => findCallByKey(state, key) ?? []))
      longestMs = Math.max(longestMs, header.time - readDueTimeFromNonce(nonce));
  };
  const { height } = simulation.node(honest[0] as number).replica.ledger.irreversible;
  const blocks = simulation.oracles.listCommittedBlocks(height);
  reexecuteChain({ application: createSchedulingApplication, invariant }, simulation.genesis, blocks);
  return longestMs;
}
