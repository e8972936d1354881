/**
 * The last phase of some runs: one fault lasts from ten minutes to a day, on a network that has come to rest. It may strike
 * while the producers change. All of it follows from the seed.
 */
import { UNCOMMITTED_VIEWS_MAX } from "../../consensus/sync/constants.ts";
import type { Coroutine, Simulation } from "./simulation.ts";
import { RuleBroken } from "./violation.ts";
import { Dice } from "./world/dice.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

const SHORTEST_MS = 600_000;
const LONGEST_MS = 24 * 3_600_000;
/**
 * Number of steps after which a fault that has lasted for the shortest time is hurried: all processes stand still until
 * shortly before its end. This bounds the CPU time of a run.
 */
const STEPS_MAX = 100_000;
/** Time at the end of a fault in which the processes run in any case, ms. */
const LAST_MS = 30_000;
/** Interval of the transactions during the fault, ms. */
const WRITE_EVERY_MS = 30_000;
const SETTLED_MS = 120_000;
/** Number of proposals until one begins a change, and the time for each, ms. */
const PROPOSALS = 6;
const BEGINS_MS = 2_000;
/** Share of the faults in runs with changes of the producers that strike during such a change. */
const CHANGING_SHARE = 0.75;

/** Injects a long fault. @returns a function that ends the fault */
type Strike = (simulation: Simulation, victims: readonly SimulatedNode[], durationMs: number) => () => void;

const deaf: Strike = ({ network }, victims) => {
  for (const { index } of victims) network.clog(index);
  return () => victims.forEach(({ index }) => network.unclog(index));
};

const STRIKES: Readonly<Record<string, Strike>> = {
  "get only urgent messages": deaf,
  "are down": (simulation, victims) => {
    for (const { index } of victims) simulation.crash(index, true);
    return () => victims.forEach(({ index }) => simulation.start(index));
  },
  "are cut off": (simulation, victims) => cut(simulation, victims, true),
  "are not heard": (simulation, victims) => cut(simulation, victims, false),
  "have full disks": (_, victims, durationMs) => {
    for (const node of victims) node.fillDisk(durationMs);
    return () => undefined;
  },
};
/** Views change only while votes travel, so the fault that passes urgent messages is drawn most often. */
const KINDS = [...Object.keys(STRIKES), ...Array<string>(3).fill("get only urgent messages")];

function cut({ network, nodes }: Simulation, victims: readonly SimulatedNode[], isBothWays: boolean): () => void {
  const pairs = victims
    .flatMap((a) => nodes.filter((b) => !victims.includes(b)).map((b) => [a.index, b.index] as const))
    .flatMap(([a, b]) => (isBothWays ? [[a, b] as const, [b, a] as const] : [[a, b] as const]))
    .filter(([from, to]) => network.isWired(from, to) && !network.isBlocked(from, to));
  for (const [from, to] of pairs) network.block(from, to);
  return () => pairs.forEach(([from, to]) => network.unblock(from, to));
}

/**
 * Lets a fault strike any number of these nodes, and ends it much later. Throws RuleBroken when uncommitted blocks pile
 * up meanwhile.
 */
export function* sufferLongFault(simulation: Simulation, core: readonly SimulatedNode[]): Coroutine<void> {
  const dice = Dice.stream(simulation.seed, "long fault");
  const durationMs = Math.round(SHORTEST_MS * (LONGEST_MS / SHORTEST_MS) ** dice.between(0, 1));
  const kind = dice.pick(KINDS);
  const victims = dice.shuffled(core).slice(0, dice.integer(1, Math.max(1, core.length - 1)));
  if (simulation.changes && dice.chance(CHANGING_SHARE)) yield* beginChange(simulation, core, dice);
  simulation.note(`nodes ${victims.map(({ index }) => index).join(",")} ${kind} for ${durationMs} ms`);
  const end = (STRIKES[kind] as Strike)(simulation, victims, durationMs);
  const began = simulation.nowMs;
  const endMs = began + durationMs;
  const lastStep = simulation.oracles.steps + STEPS_MAX;
  // A leader learns only from its neighbours that they lack its blocks (docs/limits.md).
  const isMesh = core.every((a) => core.every((b) => a === b || simulation.network.isWired(a.index, b.index)));
  let settled: readonly number[] | undefined;
  while (simulation.nowMs < endMs - 1) {
    const leftMs = endMs - simulation.nowMs;
    const lastedMs = simulation.nowMs - began;
    if (lastedMs >= SHORTEST_MS && leftMs > 2 * LAST_MS && simulation.oracles.steps >= lastStep) {
      for (const node of simulation.nodes) node.pause(leftMs - LAST_MS);
      yield* simulation.advancing(leftMs - LAST_MS + 1);
      continue;
    }
    const taking = core.filter((node) => node.isUp && node.replica.isTimeKnown);
    if (taking.length > 0) simulation.workload.submitLasting(dice.pick(taking));
    yield* simulation.advancing(Math.min(leftMs, WRITE_EVERY_MS));
    if (isMesh && lastedMs >= SETTLED_MS) assertNoGain(core, (settled ??= core.map(uncommittedAt)));
  }
  simulation.note("the long fault ends");
  end();
}

/** Proposes producer sets until a node has the block that begins a change. */
function* beginChange(simulation: Simulation, core: readonly SimulatedNode[], dice: Dice): Coroutine<void> {
  const hasBegun = (): boolean => core.some(({ replica }) => replica.ledger.head.setsAfter.next !== undefined);
  for (let tries = 0; tries < PROPOSALS && !hasBegun(); tries++) {
    simulation.changeSomehow(dice.pick(core));
    const until = simulation.queue.now + 1000 * BEGINS_MS;
    while (!hasBegun() && (yield until));
  }
}

function uncommittedAt(node: SimulatedNode): number {
  if (!node.isUp) return 0;
  const { ledger } = node.replica;
  // Under BFT each view that commits nothing leaves a branch behind (docs/limits.md).
  if (node.engine === "bft") return ledger.head.height - ledger.committed.height;
  return [...ledger.nodes()].filter(({ height }) => height > ledger.committed.height).length;
}

function assertNoGain(nodes: readonly SimulatedNode[], before: readonly number[]): void {
  // Each leader may still open some views on a branch of its own, and a follower may get all branches.
  const gainMax = (nodes.length + 1) * UNCOMMITTED_VIEWS_MAX;
  for (const [at, node] of nodes.entries()) {
    const [first, now] = [before[at] as number, uncommittedAt(node)];
    if (now <= first + gainMax) continue;
    const detail = `${first} uncommitted blocks have become ${now}`;
    throw new RuleBroken("bounds", "nothing grows for as long as a fault lasts", detail, [node.index]);
  }
}
