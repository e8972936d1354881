/**
 * Simulates the operators of a private chain in a randomized run. They admit most nodes as followers, so a removed
 * producer continues as a follower. They admit neither one designated outsider nor some fault-prone nodes, which
 * therefore have links only while they are current or pending producers. One node may be offline for most of the run,
 * and return with only the genesis.
 */
import { isMember } from "../../chain/producers/producerSets.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import type { Coroutine, Simulation } from "./simulation.ts";
import { RuleBroken } from "./violation.ts";
import { SeededRandom } from "./world/seededRandom.ts";
import type { SimulatedAdmission } from "./world/simulatedAdmission.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

/** Probability that a node that may fail is not admitted as a follower. */
const UNLISTED_SHARE = 0.6;
/**
 * Fraction of the runs in which the outsider (the node meant to stay excluded) is admitted at first, and revoked later.
 */
const REVOKED_SHARE = 0.3;
/** Share of the runs in which one node is offline until the faults end. */
const OFFLINE_SHARE = 0.6;
/**
 * Interval between repeated proposals to make an initially open chain private, ms. Other changes may supersede a
 * proposal.
 */
const CLOSE_EVERY_MS = 700;

export class PrivateChainOperators {
  readonly #simulation: Simulation;
  readonly #admission: SimulatedAdmission;
  readonly #unlisted: readonly SimulatedNode[];

  /**
   * Randomly chooses which nodes are admitted. Must run before any node starts.
   * @param durationMs duration of fault injection in virtual time
   */
  constructor(simulation: Simulation, admission: SimulatedAdmission, durationMs: number) {
    this.#simulation = simulation;
    this.#admission = admission;
    const { nodes, network, queue, seed } = simulation;
    const random = SeededRandom.createNamedStream(seed, "admissions");
    // Exclude nodes only in a full mesh, because in a sparse topology a node without links would isolate other nodes.
    const isMesh = nodes.every((a) => nodes.every((b) => a === b || network.isLinkAllowed(a.index, b.index)));
    const outsider = isMesh ? nodes.find(({ isProducer }) => !isProducer) : undefined;
    simulation.outsider = outsider;
    const failing = nodes.filter((node) => node.mayFail && node !== outsider);
    this.#unlisted = isMesh ? failing.filter(() => random.chance(UNLISTED_SHARE)) : [];
    this.#admitFollowers(nodes.filter((node) => node !== outsider && !this.#unlisted.includes(node)));
    const sometime = (run: () => void): void => queue.schedule(1_000 * random.between(0, durationMs / 2), run);
    const sound = nodes.find((node) => node.isProducer && !node.mayFail);
    if (outsider !== undefined && sound !== undefined && random.chance(REVOKED_SHARE)) {
      admission.setAdmission(sound.index, [outsider.index], true);
      sometime(() => admission.setAdmission(sound.index, [outsider.index], false));
    }
    const absent = failing.filter((node) => node !== simulation.relentless);
    if (absent.length > 0 && random.chance(OFFLINE_SHARE)) {
      const { index } = random.pick(absent);
      queue.schedule(1_000 * random.between(0, durationMs / 8), () => simulation.crash(index));
    }
    if (simulation.genesis.terms?.private !== true) sometime(() => this.#proposePrivacyChange(random));
  }

  /**
   * Waits until the admitted nodes in `nodes` have all currently irreversible blocks, then admits the remaining nodes
   * except the permanently excluded one. Throws RuleBroken if that takes longer than `boundMs`.
   */
  *awaitCatchUpThenAdmitRest(nodes: readonly SimulatedNode[], boundMs: number): Coroutine<void> {
    const simulation = this.#simulation;
    const { finality, producerSets } = simulation.oracles;
    const { height } = finality;
    const isAdmitted = (node: SimulatedNode): boolean =>
      !this.#unlisted.includes(node) ||
      isMember(producerSets.getProducerSets(finality.getBlockId(finality.height) as string).following, node.key);
    const isBehind = (node: SimulatedNode): boolean =>
      (!node.isUp || node.replica.ledger.irreversible.height < height) && isAdmitted(node);
    const haveCaughtUp = (): boolean => {
      const behind = nodes.filter(isBehind);
      for (const node of behind) node.restartWithSnapshotsIfNeeded();
      return behind.length === 0;
    };
    yield* simulation.waitUntil("admitted nodes catch up", haveCaughtUp, boundMs);
    this.#admitFollowers(this.#unlisted);
  }

  /** Throws RuleBroken if the non-admitted node (`outsider`) has a link to any of `nodes`. The network must be idle. */
  assertOutsiderUnlinked(nodes: readonly SimulatedNode[]): void {
    const { outsider, network } = this.#simulation;
    const linked =
      outsider && nodes.find((node) => this.#isPrivate(node) && network.isLinked(node.index, outsider.index));
    if (outsider === undefined || linked === undefined) return;
    const indices = [linked.index, outsider.index];
    throw new RuleBroken("admission", "a revoked follower loses all its links", indices.join(" and "), indices);
  }

  #admitFollowers(followers: readonly SimulatedNode[]): void {
    const indices = followers.map(({ index }) => index);
    for (const { index } of this.#simulation.nodes) this.#admission.setAdmission(index, indices, true);
  }

  #isPrivate({ replica }: SimulatedNode): boolean {
    return getTermsInForce(replica.ledger.irreversible.setsAfter.current, this.#simulation.genesis.terms).private;
  }

  #proposePrivacyChange(random: SeededRandom): void {
    const simulation = this.#simulation;
    const { queue, honest, faults } = simulation;
    const awake = honest.filter((node) => node.isUp && node.pausedUntil <= queue.now);
    if (faults.isOver || awake.some((node) => this.#isPrivate(node))) return;
    if (awake.length > 0) simulation.proposePrivacyChange(random.pick(awake).index, true);
    queue.schedule(queue.now + 1_000 * CLOSE_EVERY_MS, () => this.#proposePrivacyChange(random));
  }
}
