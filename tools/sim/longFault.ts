/**
 * The final phase of some runs: one fault that lasts from ten minutes to a day, injected into an idle network, possibly
 * during a producer change. The seed determines everything.
 */
import { UNCOMMITTED_VIEWS_MAX } from "../../consensus/constants.ts";
import type { Coroutine, Simulation } from "./simulation.ts";
import { RuleBroken } from "./violation.ts";
import { SeededRandom } from "./world/seededRandom.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

const SHORTEST_MS = 600_000;
const LONGEST_MS = 24 * 3_600_000;
/**
 * Number of simulator steps after which a fault that has lasted SHORTEST_MS is fast-forwarded: all processes are paused
 * until shortly before the fault ends. This bounds the CPU time of a run.
 */
const STEPS_MAX = 100_000;
/** Final period of a fault that is never fast-forwarded, ms. */
const FINAL_PHASE_MS = 30_000;
/** Interval of the transactions during the fault, ms. */
const WRITE_EVERY_MS = 30_000;
const SETTLED_MS = 120_000;
/** Maximum number of proposals tried to start a producer change, and the timeout for each, ms. */
const PROPOSAL_ATTEMPTS = 6;
const PROPOSAL_TIMEOUT_MS = 2_000;
/** Share of the long faults that start during a producer change, in runs that have such changes. */
const CHANGING_SHARE = 0.75;

/** Injects a long fault. @returns a function that ends the fault */
type FaultInjector = (simulation: Simulation, victims: readonly SimulatedNode[], durationMs: number) => () => void;

const stallBlockDelivery: FaultInjector = ({ network }, victims) => {
  for (const { index } of victims) network.clog(index);
  return () => victims.forEach(({ index }) => network.unclog(index));
};

const FAULT_INJECTORS: Readonly<Record<string, FaultInjector>> = {
  "get only urgent messages": stallBlockDelivery,
  "are down": (simulation, victims) => {
    for (const { index } of victims) simulation.crash(index, true);
    return () => victims.forEach(({ index }) => simulation.start(index));
  },
  "are cut off": (simulation, victims) => cutLinks(simulation, victims, true),
  "are not heard": (simulation, victims) => cutLinks(simulation, victims, false),
  "have full disks": (_, victims, durationMs) => {
    for (const node of victims) node.fillDisk(durationMs);
    return () => undefined;
  },
};
/**
 * Fault kinds to draw from. Views change only while votes are delivered, so the fault that still delivers urgent
 * messages is drawn most often.
 */
const KINDS = [...Object.keys(FAULT_INJECTORS), ...Array<string>(3).fill("get only urgent messages")];

function cutLinks({ network, nodes }: Simulation, victims: readonly SimulatedNode[], isBothWays: boolean): () => void {
  const pairs = victims
    .flatMap((a) => nodes.filter((b) => !victims.includes(b)).map((b) => [a.index, b.index] as const))
    .flatMap(([a, b]) => (isBothWays ? [[a, b] as const, [b, a] as const] : [[a, b] as const]))
    .filter(([from, to]) => network.isLinkAllowed(from, to) && !network.isBlocked(from, to));
  for (const [from, to] of pairs) network.block(from, to);
  return () => pairs.forEach(([from, to]) => network.unblock(from, to));
}

/**
 * Injects a long fault into a random subset of `core`, and then ends it. Throws RuleBroken if uncommitted blocks
 * accumulate during the fault.
 */
export function* runLongFault(simulation: Simulation, core: readonly SimulatedNode[]): Coroutine<void> {
  const random = SeededRandom.createNamedStream(simulation.seed, "long fault");
  const durationMs = Math.round(SHORTEST_MS * (LONGEST_MS / SHORTEST_MS) ** random.between(0, 1));
  const kind = random.pick(KINDS);
  const victims = random.shuffled(core).slice(0, random.integer(1, Math.max(1, core.length - 1)));
  if (simulation.changes && random.chance(CHANGING_SHARE)) yield* beginProducerChange(simulation, core, random);
  simulation.logEvent(`nodes ${victims.map(({ index }) => index).join(",")} ${kind} for ${durationMs} ms`);
  const end = (FAULT_INJECTORS[kind] as FaultInjector)(simulation, victims, durationMs);
  const began = simulation.nowMs;
  const endMs = began + durationMs;
  const lastStep = simulation.oracles.steps + STEPS_MAX;
  // Check the backlog only in a full mesh, because a leader learns only from direct neighbours that they lack its
  // blocks (docs/design/guarantees.md).
  const isMesh = core.every((a) => core.every((b) => a === b || simulation.network.isLinkAllowed(a.index, b.index)));
  let settled: readonly number[] | undefined;
  while (simulation.nowMs < endMs - 1) {
    const leftMs = endMs - simulation.nowMs;
    const lastedMs = simulation.nowMs - began;
    if (lastedMs >= SHORTEST_MS && leftMs > 2 * FINAL_PHASE_MS && simulation.oracles.steps >= lastStep) {
      for (const node of simulation.nodes) node.pause(leftMs - FINAL_PHASE_MS);
      yield* simulation.sleep(leftMs - FINAL_PHASE_MS + 1);
      continue;
    }
    const taking = core.filter((node) => node.isUp && node.replica.isTimeKnown);
    if (taking.length > 0) simulation.workload.submitLongLivedTransaction(random.pick(taking));
    yield* simulation.sleep(Math.min(leftMs, WRITE_EVERY_MS));
    if (!isMesh || lastedMs < SETTLED_MS) continue;
    const counts = core.map((node) => countUncommittedBlocks(node, simulation.settings.windowBlocks));
    assertNoBacklogGrowth(core, (settled ??= counts), counts);
  }
  simulation.logEvent("the long fault ends");
  end();
}

/** Proposes producer sets until a node has the block that begins a change. */
function* beginProducerChange(
  simulation: Simulation,
  core: readonly SimulatedNode[],
  random: SeededRandom,
): Coroutine<void> {
  const hasBegun = (): boolean => core.some(({ replica }) => replica.ledger.head.setsAfter.next !== undefined);
  for (let tries = 0; tries < PROPOSAL_ATTEMPTS && !hasBegun(); tries++) {
    simulation.proposeRandomProducerChange(random.pick(core));
    const until = simulation.queue.now + 1000 * PROPOSAL_TIMEOUT_MS;
    while (!hasBegun() && (yield until));
  }
}

function countUncommittedBlocks(node: SimulatedNode, windowBlocks: number): number {
  if (!node.isUp) return 0;
  const { ledger } = node.replica;
  // Under BFT, count only the uncommitted blocks on the head's branch, because each view that commits nothing leaves
  // another branch (docs/design/guarantees.md).
  if (node.engine === "bft") return ledger.head.height - ledger.committed.height;
  // Views last longer and longer, so a leader's window can fill at any time. Count the blocks that it does not bound:
  // the first of each view, and all above it.
  return [...ledger.listNodes()].filter(({ height, view, parent }) => {
    const depth = height - ledger.committed.height;
    return depth > windowBlocks || (depth > 0 && view !== parent?.view);
  }).length;
}

function assertNoBacklogGrowth(
  nodes: readonly SimulatedNode[],
  before: readonly number[],
  counts: readonly number[],
): void {
  // Allow some growth: each leader may still start a few views on its own branch, and a follower may receive all
  // branches.
  const gainMax = (nodes.length + 1) * UNCOMMITTED_VIEWS_MAX;
  for (const [at, node] of nodes.entries()) {
    const [first, now] = [before[at] as number, counts[at] as number];
    if (now <= first + gainMax) continue;
    const detail = `${first} uncommitted blocks have become ${now}`;
    throw new RuleBroken("bounds", "nothing grows for as long as a fault lasts", detail, [node.index]);
  }
}
