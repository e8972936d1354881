/**
 * A run of one to three producers whose disks are lost, or return to an older image. If another producer remembers, the
 * chain must go on under all oracles [S18]. If none does, it may fork, but never in silence [S17]. Before
 * that, all clocks may jump ahead and back, which leaves the chain ahead of them. The last loss may interrupt a change
 * of the producers.
 */
import { RULES_VERSION } from "../../../chain/versions.ts";
import { CLOCK_SKEW_WARN_MS } from "../../../consensus/constants.ts";
import { DEFAULT_WORKLOAD, NO_FAULTS } from "../faultProfiles.ts";
import { TwoHistoriesOracle } from "../oracles/twoHistories.ts";
import { awaitQuiescence, checkCommitAfterIdle, runAndCollectResult, type SimulationResult } from "../run.ts";
import { Cluster } from "../scenarios/cluster.ts";
import { CLOCK_SYNC_MS } from "../simulation.ts";
import { makeSizedPayload } from "../workload.ts";
import { countChargedOperations } from "../world/application.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { ACCIDENT, type AccidentPlan, type ClockJump, type ProducerChange } from "./plan.ts";

export interface AccidentResult extends SimulationResult {
  /** `halted` counts the producers that have found two histories. */
  readonly accident: AccidentPlan & { halted: number };
}

/** Time within which a chain commits again after a restart or a confirmed loss, ms. */
const RESUME_MS = 45_000;
/**
 * The times that docs/guides/recovery.md promises, ms: from the last start of a producer until a small chain continues
 * after a confirmed loss, and from when a VSR producer has caught up until a quorum has restored its record.
 */
const PROMISED_MS = { continues: 60_000, restored: 10_000 };
/** Time for which clients write to a chain that may have forked, before and after a restart of its producers, ms. */
const FORKED_MS = 5_000;
/** A node averages the speed of its machine over about a hundred operations. */
const SLOW_WRITES = { rounds: 10, each: 10 };

/** Runs a plan. The result is deterministic. */
export function runAccident(plan: AccidentPlan, print?: (line: string) => void): AccidentResult {
  const run = new AccidentRun(plan, print);
  const result = runAndCollectResult(run.cluster.simulation, () => run.runPhases());
  const halted = run.cluster.simulation.nodes.filter(({ twoHistories }) => twoHistories !== undefined).length;
  return { ...result, accident: { ...plan, halted } };
}

class AccidentRun {
  readonly cluster: Cluster;
  readonly #plan: AccidentPlan;
  readonly #producers: readonly number[];
  readonly #oracle: TwoHistoriesOracle;

  constructor(plan: AccidentPlan, print?: (line: string) => void) {
    const { seed, engine, producers, followers, latencyMs, transactionsPerSecond } = plan;
    const upgrades = plan.upgrades || plan.upgradesApart;
    this.#plan = plan;
    this.#producers = Array.from({ length: producers }, (_, index) => index);
    this.#oracle = new TwoHistoriesOracle(() => this.cluster.simulation.nowMs);
    this.cluster = Cluster.closed(producers, {
      seed,
      engine,
      followers,
      rules: upgrades ? RULES_VERSION - 1 : RULES_VERSION,
      ...((upgrades || plan.change !== undefined) && { changes: "proposed" }),
      faults: {
        ...NO_FAULTS,
        name: ACCIDENT,
        latency: { ...NO_FAULTS.latency, lowMs: latencyMs / 2, highMs: latencyMs },
      },
      workload: { ...DEFAULT_WORKLOAD, transactionsPerSecond },
      syncLimits: "default",
      backsUp: true,
      costs: plan.slowness > 1,
      listener: this.#oracle,
      ...(print && { print }),
    });
  }

  runPhases(): void {
    const { cluster } = this;
    const { simulation } = cluster;
    const { kind, forgottenMs, restarts, upgrades, clockJump, change } = this.#plan;
    cluster.startAll();
    simulation.beginWorkload();
    this.#awaitCommit();
    if (clockJump?.isForgotten === false) this.#jumpClocks(clockJump);
    cluster.advance(simulation.random.between(0, 2_000));
    const images = this.#producers.map((index) => makeImage(cluster.node(index)));
    const restore = (index: number): void => {
      Object.assign(cluster.node(index), images[index]);
      simulation.oracles.onDiskDamage(cluster.node(index), "backup");
      this.#oracle.onDiskReplaced(index);
    };
    if (clockJump?.isForgotten === true) this.#jumpClocks(clockJump);
    for (let i = 0; i < restarts; i++) {
      simulation.restart(simulation.random.pick(this.#producers));
      this.#awaitCommit();
    }
    if (upgrades) cluster.upgrade(0, { rules: RULES_VERSION }, RESUME_MS);
    cluster.advance(forgottenMs);
    this.#awaitCommit();
    if (kind === "oldImages") return this.#restoreAll(restore);
    this.#loseOne(simulation.random.pick(this.#producers), kind === "oldImage" ? restore : undefined);
    // The producer that has returned must be the witness for the next loss.
    this.#loseOne(change?.loser ?? simulation.random.pick(this.#producers), undefined, change);
    simulation.endWorkload();
    simulation.run(awaitQuiescence(simulation));
    simulation.run(checkCommitAfterIdle(simulation, simulation.nodes));
  }

  #jumpClocks({ aheadMs, lastsMs, staggerMs, restarts, includesFollowers }: ClockJump): void {
    const { cluster } = this;
    const { simulation } = cluster;
    const jumping = includesFollowers ? cluster.up : this.#producers;
    const setClocks = (byMs: number): void => {
      for (const index of simulation.random.shuffled(jumping)) {
        if (restarts) cluster.crash(index);
        cluster.node(index).jumpClock(byMs);
        if (restarts) cluster.start(index);
        cluster.advance(staggerMs);
      }
    };
    setClocks(aheadMs);
    const { clockMs } = cluster.node(0);
    const hasFollowed = (index: number): boolean => getChainTime(cluster.node(index)) >= clockMs;
    cluster.runUntil("the chain follows the producers' clocks", () => cluster.up.every(hasFollowed), RESUME_MS);
    cluster.advance(lastsMs);
    setClocks(-aheadMs);
    // The oracles of block times apply once the nodes have heard the true clocks.
    simulation.faults.heal();
    cluster.advance(CLOCK_SYNC_MS);
    const areAware = (): boolean => simulation.nodes.every(reportsLead);
    cluster.runUntil("every node reports how far its chain is ahead of the clocks", areAware, CLOCK_SYNC_MS);
    const { irreversible } = simulation.workload.counts;
    const commits = (): boolean => simulation.workload.counts.irreversible > irreversible;
    cluster.runUntil("a chain that is ahead of the clocks commits transactions", commits, RESUME_MS);
  }

  #restoreAll(restore: (index: number) => void): void {
    const { cluster } = this;
    cluster.simulation.hasForgetfulQuorum = true;
    for (const index of this.#producers) cluster.crash(index);
    cluster.advance(1_000);
    cluster.part(this.#producers, cluster.listOtherNodes(...this.#producers));
    for (const index of this.#producers) restore(index);
    cluster.startAll();
    if (this.#plan.upgradesApart) this.#upgradeProducers();
    cluster.advance(this.#plan.apartMs);
    cluster.heal();
    cluster.advance(FORKED_MS);
    // Nobody shows the other history a second time.
    for (const index of cluster.up) cluster.crash(index);
    for (const index of this.#producers) cluster.start(index);
    cluster.advance(FORKED_MS);
  }

  /** Upgrades the rules, without waiting for the followers. */
  #upgradeProducers(): void {
    const { cluster } = this;
    const getLedger = (index: number) => cluster.node(index).replica.ledger;
    const { height } = getLedger(0).head;
    cluster.runUntil("the chain goes on", () => cluster.height(0) > height, RESUME_MS);
    cluster.simulation.proposeVersions(0, { rules: RULES_VERSION });
    const isUpgraded = (index: number): boolean =>
      getLedger(index).irreversible.sets.current.versions?.rules === RULES_VERSION;
    cluster.runUntil("newer rules are in force", () => this.#producers.every(isUpgraded), RESUME_MS);
  }

  /** Lets a producer forget, and follows docs/guides/recovery.md until it votes again. */
  #loseOne(index: number, restore?: (index: number) => void, change?: ProducerChange): void {
    const { cluster } = this;
    const { simulation } = cluster;
    const { producers, engine, confirmsAtOnce, mishaps } = this.#plan;
    if (this.#plan.slowness > 1) this.#runSlowly();
    // The blocks of an only producer survive only if a follower has them.
    if (producers === 1) {
      simulation.endWorkload();
      simulation.run(awaitQuiescence(simulation));
    }
    this.#setLoss(mishaps.loss);
    cluster.advance(simulation.random.between(0, 1_000));
    if (change !== undefined) {
      cluster.beginProducerChange(simulation.random.pick(this.#producers), change.producers);
      cluster.advance(change.hops * this.#plan.latencyMs);
    }
    cluster.crash(index, simulation.random.chance(0.5));
    if (restore !== undefined) restore(index);
    else cluster.damageDisk(index, confirmsAtOnce ? "replaced" : "disk");
    this.#oracle.onDiskReplaced(index);
    cluster.advance(simulation.random.between(3_000, 10_000));
    const survivors = this.#producers.filter((each) => each !== index);
    if (survivors.length > 0) cluster.node(simulation.random.pick(survivors)).pause(mishaps.pauseMs);
    cluster.advance(mishaps.pauseMs + mishaps.longerMs);
    cluster.start(index);
    if (engine === "vsr" && producers === 3 && change === undefined) {
      this.#awaitCatchUp(index);
      const isRestored = (): boolean => cluster.status(index).knowsPromises;
      cluster.runUntil("a quorum restores a record as soon as the guide promises", isRestored, PROMISED_MS.restored);
    } else this.#confirmLoss(index);
    this.#restartDuringRejoin(index);
    if (producers === 1) simulation.beginWorkload();
    const promisedAt = simulation.nowMs + PROMISED_MS.continues;
    const votes = (each: number): boolean => cluster.engineStatus(each).status !== "recovering";
    cluster.runUntil("a producer that has forgotten votes again", () => this.#producers.every(votes), RESUME_MS);
    this.#awaitCommit(Math.min(RESUME_MS, promisedAt - simulation.nowMs));
    this.#setLoss(0);
    if (this.#plan.slowness > 1) this.#restartProducers();
  }

  /** Lets the producers measure a slow speed of their machines, by writes of one operation each. */
  #runSlowly(): void {
    const { cluster } = this;
    const { simulation } = cluster;
    const { workload } = simulation;
    const node = cluster.node(0);
    let bytes = 0;
    while (countChargedOperations(makeSizedPayload(bytes)) > 1) bytes++;
    simulation.endWorkload();
    simulation.run(awaitQuiescence(simulation));
    for (const index of this.#producers) cluster.node(index).slowness = this.#plan.slowness;
    for (let round = 0; round < SLOW_WRITES.rounds; round++) {
      const make = (): Uint8Array => workload.makeSignedTransaction(node, makeSizedPayload(bytes), 0);
      const ids = workload.submit(node, Array.from({ length: SLOW_WRITES.each }, make));
      const isDone = (): boolean => ids.every((id) => cluster.findTransactionPosition(id) !== undefined);
      cluster.runUntil("slow machines commit transactions", isDone, RESUME_MS);
    }
    for (const index of this.#producers) cluster.node(index).slowness = 1;
    simulation.beginWorkload();
  }

  /** Lets the producers forget the slow time, which also stretches the intervals at which they resend transactions. */
  #restartProducers(): void {
    for (const index of this.#producers) this.cluster.simulation.restart(index);
    this.#awaitCommit();
  }

  #setLoss(loss: number): void {
    const { network, profile } = this.cluster.simulation;
    network.profile = { ...profile, urgent: { ...NO_FAULTS.urgent, loss } };
  }

  #confirmLoss(index: number): void {
    const { cluster } = this;
    // A record that was confirmed in the empty directory lets the rejoin begin at once.
    if (cluster.status(index).abstention?.code === "AWAITS_PRODUCERS") return;
    cluster.advance(5_000);
    if (cluster.status(index).abstention?.code !== "RECORD_LOST") return;
    this.#awaitCatchUp(index);
    cluster.crash(index);
    cluster.damageDisk(index, "confirmed");
    cluster.start(index);
  }

  #awaitCatchUp(index: number): void {
    this.cluster.runUntil("it catches up", () => this.cluster.status(index).sync.state === "synced", RESUME_MS);
  }

  #restartDuringRejoin(index: number): void {
    const { cluster } = this;
    const { simulation } = cluster;
    const { mishaps, latencyMs } = this.#plan;
    const restartWithin = (ms: number): void => {
      cluster.advance(simulation.random.between(0, ms));
      simulation.restart(simulation.random.pick([index, ...this.#producers]));
    };
    for (let i = 0; i < mishaps.restarts; i++) restartWithin(simulation.random.pick([500, 8_000]));
    if (!mishaps.restartsAtRejoin) return;
    const isRemoved = (): boolean => !cluster.node(index).replica.ledger.isVoter(cluster.node(index).key);
    const isDone = (): boolean => cluster.status(index).knowsPromises || isRemoved();
    cluster.runUntil("the new record becomes complete", isDone, RESUME_MS);
    restartWithin(2 * latencyMs);
  }

  /** Waits until every node has a new irreversible block. */
  #awaitCommit(boundMs = RESUME_MS): void {
    const { cluster } = this;
    const { height } = cluster.simulation.oracles.finality;
    cluster.runUntil("the chain goes on", () => cluster.up.every((index) => cluster.height(index) > height), boundMs);
  }
}

function getChainTime({ replica }: SimulatedNode): number {
  return replica.ledger.irreversible.block.header.time;
}

/** Whether a node with a true clock reports by how much its chain is ahead of that clock. */
function reportsLead(node: SimulatedNode): boolean {
  const leadMs = Math.max(0, getChainTime(node) - node.clockMs);
  return Math.abs(node.replica.getStatus().chainAheadMs - leadMs) < CLOCK_SKEW_WARN_MS;
}

export function makeImage({ disk, stateDisk }: SimulatedNode): Pick<SimulatedNode, "disk" | "stateDisk"> {
  return { disk: disk.copy(), stateDisk: stateDisk.copy() };
}
