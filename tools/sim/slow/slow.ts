/**
 * A run of honest nodes with default settings on slow machines, links and disks. No call may fail, and
 * views must stop failing once the nodes have met the load.
 */
import { HARD_LIMITS, ISOLATED_EXPIRY_AHEAD_MS } from "../../../chain/constants.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { computeDefaultLifetimeMs } from "../../../src/client/submit/lifetime.ts";
import { NO_FAULTS, NO_WORKLOAD } from "../faultProfiles.ts";
import { encodeCostPayload, RECEIPT } from "../flood/application.ts";
import {
  createSchedulingApplication,
  encodeSchedulePayload,
  type PlannedCall,
  scheduleIgnoringRefusal,
} from "../flood/scheduledCallWorkload.ts";
import { ClientCalls } from "../oracles/clientCalls.ts";
import { InclusionOracle } from "../oracles/guarantees/inclusion.ts";
import { assertNoHonestLinkClosed } from "../oracles/guarantees/noLastingDamage.ts";
import { runAndCollectResult, type SimulationResult } from "../run.ts";
import { Simulation } from "../simulation.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { computePassMs, computeWaitMaxMs, PIECES, SLOW, type SlowClient, type SlowPlan } from "./plan.ts";

export interface SlowResult extends SimulationResult {
  /** `failedViews` has a count for each half of the run. */
  readonly slow: SlowPlan & { lifetimeMs: number; longestMs: number; failedViews: number[] };
}

/** Each half of a run lasts until every client has finished `each` rounds, and all clients together `all` rounds. */
const ROUNDS = { each: 2, all: 12 };
/** The time that any input takes on the nominal machine, ms. */
const INPUT_MS = 0.05;

/** Runs a plan. The result is deterministic. */
export function runSlow(plan: SlowPlan, print?: (line: string) => void): SlowResult {
  const run = new SlowRun(plan, print);
  const result = runAndCollectResult(run.simulation, () => run.runPhases());
  const { lifetimeMs, failedViews, inclusion } = run;
  return { ...result, slow: { ...plan, lifetimeMs, longestMs: Math.round(inclusion.longestMs), failedViews } };
}

class SlowRun {
  readonly simulation: Simulation;
  readonly lifetimeMs: number;
  readonly inclusion: InclusionOracle;
  readonly failedViews: number[] = [];
  readonly #plan: SlowPlan;
  readonly #waitMaxMs: number;
  readonly #calls: ClientCalls;
  /** The number of rounds that each client has finished in this half of the run. */
  readonly #rounds: number[];

  constructor(plan: SlowPlan, print?: (line: string) => void) {
    const { seed, engine, producers, slowness, latencyMs, diskMs, bytesPerMs } = plan;
    this.#plan = plan;
    this.#rounds = plan.clients.map(() => 0);
    this.#waitMaxMs = computeWaitMaxMs(plan);
    // The slowest runs outlast the default lifetime, so their callers allow more, on a chain with a higher limit.
    this.lifetimeMs = Math.max(computeDefaultLifetimeMs(ISOLATED_EXPIRY_AHEAD_MS), this.#waitMaxMs);
    const latency = { ...NO_FAULTS.latency, lowMs: latencyMs / 2, highMs: latencyMs };
    const disk = { typicalMs: diskMs / 3, capMs: diskMs };
    this.simulation = new Simulation({
      seed,
      engine,
      producers,
      followers: slowness.length - producers,
      private: plan.isPrivate,
      costs: true,
      changes: "proposed",
      faults: { ...NO_FAULTS, name: SLOW, latency, disk, bytesPerMs, lanesShareLine: true },
      workload: { ...NO_WORKLOAD, proposalExpiryMs: this.lifetimeMs },
      syncLimits: "default",
      limits: { ...HARD_LIMITS, expiryAheadMs: Math.max(ISOLATED_EXPIRY_AHEAD_MS, 2 * this.#waitMaxMs) },
      application: () => createMigratingApplication(plan.migrationSteps),
      ...(print && { print }),
    });
    this.inclusion = new InclusionOracle(() => this.simulation.nowMs, this.#waitMaxMs);
    this.#calls = new ClientCalls(this.simulation, this.lifetimeMs);
    for (const [index, factor] of slowness.entries()) {
      this.simulation.node(index).slowness = factor;
      this.simulation.node(index).slowDown(factor * INPUT_MS, Infinity);
    }
  }

  runPhases(): void {
    const { simulation, inclusion } = this;
    const waitMaxMs = this.#waitMaxMs;
    const { nodes, oracles, random, queue } = simulation;
    const { producers, clients, jobSteps, migrationSteps } = this.#plan;
    const early = nodes.slice(0, -1);
    oracles.transactions.allowsCalls = true;
    simulation.listeners.push({
      onStep(node, _, effects) {
        inclusion.onStep(effects);
        assertNoHonestLinkClosed(simulation, node, effects);
      },
    });
    simulation.admission?.setAdmission(random.below(producers), [producers, producers + 1], true);
    for (const { index } of early) simulation.start(index);
    const isReady = ({ replica }: SimulatedNode): boolean => replica.isTimeKnown && replica.ledger.committed.height > 0;
    simulation.runUntil("a slow chain begins", () => early.every(isReady), waitMaxMs);

    const operator = random.pick(early);
    if (migrationSteps > 0)
      queue.schedule(queue.now, () => simulation.proposeVersions(operator.index, { application: 2 }), operator);
    const job = listPieces("job", jobSteps).map((piece) => ({ ...piece, party: "member" }));
    this.#submit(operator, encodeSchedulePayload({ schedule: job }), clients.length, () => undefined);
    for (const [author, client] of clients.entries()) this.#beginRound(client, author);
    this.#runHalf();
    simulation.startAll();
    // One view of each producer may still fail, because a leader that is silent for longer than before looks dead.
    if (this.#runHalf() > producers)
      throw new RuleBroken(
        "liveness",
        "honest producers do not keep changing views",
        `${this.failedViews.join(" and then ")} views failed`,
        early.map(({ index }) => index),
      );

    const calls = job.length + listPieces("migration", migrationSteps).length;
    simulation.runUntil("jobs and migrations end", () => oracles.transactions.calls === calls, PIECES * waitMaxMs);
    const { height } = oracles.finality;
    const hasCaughtUp = ({ replica }: SimulatedNode): boolean => replica.ledger.irreversible.height >= height;
    simulation.runUntil("every node catches up", () => this.#calls.isIdle && nodes.every(hasCaughtUp), 2 * waitMaxMs);

    if (simulation.countToleratedFaults(producers) === 0) return;
    simulation.crash(simulation.findLeader() ?? 0);
    let isReplaced = false;
    this.#submit(simulation.node(producers), encodeSchedulePayload({}), 0, () => (isReplaced = true));
    simulation.runUntil("a leader that has crashed is replaced", () => isReplaced, waitMaxMs);
  }

  /** Lets the clients work. @returns the number of views that have ended meanwhile without a committed closing block */
  #runHalf(): number {
    const { oracles } = this.simulation;
    const { height } = oracles.finality;
    const rounds = this.#rounds.fill(0);
    while (Math.min(...rounds) < ROUNDS.each || rounds.reduce((sum, count) => sum + count) < ROUNDS.all)
      this.simulation.advance(100);
    let failed = 0;
    for (const { header } of oracles.listCommittedBlocks(oracles.finality.height).slice(height)) {
      const parent = oracles.getBlock(header.parent).header;
      failed += Math.max(0, header.view - parent.view - Number(parent.closing));
    }
    this.failedViews.push(failed);
    return failed;
  }

  /** Submits a client's next transactions, at once or after a pause, until both halves of the run are over. */
  #beginRound(client: SlowClient, author: number, height = this.simulation.oracles.finality.height): void {
    const { queue, random, nodes } = this.simulation;
    let left = client.count;
    const done = (): void => {
      if (--left > 0) return;
      this.#rounds[author] = (this.#rounds[author] ?? 0) + 1;
      this.#beginRound(client, author);
    };
    const pauseMs = random.pick([0, random.between(0, computePassMs(this.#plan))]);
    queue.schedule(queue.now + 1_000 * pauseMs, () => {
      // Large transactions cost the simulator much CPU, so their client does no spare rounds.
      const isSpare = client.bytes !== undefined && this.#rounds[author] === ROUNDS.each;
      // A fast quorum could take a load that leaves a slow node ever further behind, and that no lifetime fits.
      const isEarly = nodes.slice(0, -1).some((node) => node.isUp && node.replica.ledger.head.height < height);
      if (isSpare || isEarly) return this.#beginRound(client, author, height);
      for (let i = 0; i < client.count && this.failedViews.length < 2; i++)
        this.#submit(this.simulation.node(client.node), encodeCostPayload(client), author, done);
    });
  }

  /** Makes a call, and runs `done` when it is irreversible at its node. */
  #submit(node: SimulatedNode, payload: Uint8Array, author: number, done: () => void): void {
    const onAccepted = (id: string, bytes: number): void => this.inclusion.onSubmit(node.index, id, bytes, done);
    this.#calls.begin(node, payload, author, { onAccepted });
  }
}

function listPieces(name: string, steps: number): PlannedCall[] {
  return Array.from({ length: steps > 0 ? PIECES : 0 }, (_, i) => ({ key: `${name}/${i}`, kind: "background", steps }));
}

/** Creates the application of floods with a version 2, whose migration has pieces of this many steps. */
function createMigratingApplication(pieceSteps: number): Application {
  const application = createSchedulingApplication();
  let steps = 0;
  const migrate: Application["prepare"] = function* (state, _version, _rules, place) {
    state.put("migrated", RECEIPT);
    for (const piece of listPieces("migration", pieceSteps)) {
      steps += piece.steps;
      scheduleIgnoringRefusal(place?.scheduler, place?.time ?? 0, piece);
      yield;
    }
  };
  return {
    ...application,
    version: 2,
    usedSteps: () => steps + (application.usedSteps?.() ?? 0),
    prepare: (state, version, ...rest) =>
      version === 2 && state.get("migrated") === undefined ? migrate(state, version, ...rest) : undefined,
  };
}
