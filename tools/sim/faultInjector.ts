/**
 * Injects faults into a run until the network is healed. Faults come from a given schedule, or are drawn at the rates
 * of the fault profile.
 */
import {
  ByzantineProducer,
  CONSTANT_BEHAVIOURS,
  DRAWN_BEHAVIOURS,
  drawLeaderBehaviour,
  OCCASIONAL_BEHAVIOURS,
} from "./byzantine/producer.ts";
import { clearBlockRejections, FAULT_KINDS, type FaultHost, type FaultSource, type FaultTarget } from "./faultKinds.ts";
import { SeededRandom } from "./world/seededRandom.ts";
import { type FaultProfile, NO_FAULTS } from "./faultProfiles.ts";
import { type Fault, getFaultKind, type ScheduledFault } from "./faultSchedule.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

/** `scheduleImminentCrash` crashes a node within this many rounds, each of one message delay and one disk write. */
const SOON_ROUNDS = 4;
/**
 * Delay before a producer that attacks whenever it leads starts other behaviours, ms. The delay lets it lead a few
 * views first.
 */
const TURNS_ONLY_MS = 12_000;

export class FaultInjector {
  readonly #host: FaultTarget;
  readonly #seed: number;
  readonly #profile: FaultProfile;
  readonly #schedule: ScheduledFault[] = [];
  #over = false;
  /** True when the faults come from a given schedule. */
  #isReplaying = false;
  /** Virtual time at which fault injection ended, ms. Infinity until then. */
  healedAtMs = Number.POSITIVE_INFINITY;
  /** Nodes that stay down or isolated after fault injection has ended. */
  broken: readonly SimulatedNode[] = [];
  #isMisbehaviourOver = false;

  constructor(host: FaultHost, seed: number, profile: FaultProfile) {
    this.#host = { ...host, profile, stoppingLives: new Map(), schedule: (ms, act) => this.#scheduleAction(ms, act) };
    this.#seed = seed;
    this.#profile = profile;
  }

  /** All faults so far, in order. Replaying them repeats the run. */
  get schedule(): readonly ScheduledFault[] {
    return this.#schedule;
  }

  /**
   * Starts the faults.
   * @param given the faults to replay; undefined to draw new ones
   */
  begin(given?: readonly ScheduledFault[]): void {
    if (given === undefined) {
      for (const [kind, { sources }] of Object.entries(FAULT_KINDS))
        for (const [name, source] of Object.entries<FaultSource<object>>(sources))
          this.#scheduleRandomFaults(kind, source, SeededRandom.createNamedStream(this.#seed, name));
      for (const node of this.#host.nodes)
        if (node.hostile instanceof ByzantineProducer) this.#scheduleByzantineBehaviours(node.index);
      return;
    }
    this.#isReplaying = true;
    for (const { atUs, fault } of given)
      this.#host.queue.schedule(atUs, () => {
        if (fault.kind === "lie" ? !this.#isMisbehaviourOver : !this.#over) this.#inject(fault);
      });
  }

  /**
   * Schedules a crash of a node within the next few message delays, to hit moments that random faults rarely hit. Does
   * nothing in a replay or in a run without crashes.
   */
  scheduleImminentCrash({ index }: SimulatedNode, random: SeededRandom): void {
    const { crash, latency, disk } = this.#profile;
    if (this.#isReplaying || crash.everyMs === Infinity) return;
    this.#scheduleAction(random.between(0, SOON_ROUNDS * (latency.highMs + disk.typicalMs)), () =>
      this.#inject({
        kind: "crash",
        node: index,
        downMs: random.drawInterval(crash.downMs),
        silent: random.chance(crash.silent),
        midStep: random.chance(crash.midStep),
        aloneMs: 0,
        damage: "none",
      }),
    );
  }

  /** Ends all Byzantine behaviours and crashes the Byzantine producers. */
  endMisbehaviour(): void {
    this.#isMisbehaviourOver = true;
    for (const node of this.#host.nodes) {
      if (!(node.hostile instanceof ByzantineProducer)) continue;
      node.hostile.end();
      this.#host.crash(node, true);
    }
  }

  get isOver(): boolean {
    return this.#over;
  }

  /** Begins the Byzantine behaviours of a producer that was honest until this moment. */
  beginMisbehaviour({ index }: SimulatedNode): void {
    if (!this.#isReplaying) this.#scheduleByzantineBehaviours(index);
  }

  /**
   * Schedules a producer's Byzantine behaviours. One producer in three never changes its behaviours; the rest draw new
   * ones repeatedly.
   */
  #scheduleByzantineBehaviours(node: number): void {
    const random = SeededRandom.createNamedStream(this.#seed, `behaviours of ${node}`);
    const isSettled = random.chance(1 / 3);
    const everyMs = random.between(300, 3_000);
    let constant = random.chance(1 / 4) ? [...CONSTANT_BEHAVIOURS, ...OCCASIONAL_BEHAVIOURS] : CONSTANT_BEHAVIOURS;
    let firstMs = random.between(0, 2_000);
    if (node === this.#host.relentless?.index) {
      const how = drawLeaderBehaviour(random);
      this.#scheduleAction(0, () => this.#inject({ kind: "lie", node, how, durationMs: Infinity }));
      // Usually add no other behaviours, because many leave equivocation evidence, after which the producer cannot
      // lead.
      if (random.chance(2 / 3)) return;
      firstMs += TURNS_ONLY_MS;
    }
    const misbehaveOnce = (): void => {
      if (this.#isMisbehaviourOver) return;
      for (const how of constant) this.#inject({ kind: "lie", node, how, durationMs: Infinity });
      constant = [];
      const durationMs = isSettled ? Infinity : random.drawInterval(4_000);
      for (const how of random.shuffled(DRAWN_BEHAVIOURS).slice(0, random.integer(1, 3)))
        this.#inject({ kind: "lie", node, how, durationMs });
      if (!isSettled)
        this.#host.queue.schedule(this.#host.queue.now + 1000 * random.drawInterval(everyMs), misbehaveOnce);
    };
    this.#host.queue.schedule(this.#host.queue.now + 1000 * firstMs, misbehaveOnce);
  }

  /**
   * Ends all faults and starts every node that is down. The nodes in `broken` stay down or cut off for good. The clocks
   * of the nodes in `untimely` stay wrong.
   */
  heal(broken: readonly SimulatedNode[] = [], untimely: readonly SimulatedNode[] = []): void {
    this.#over = true;
    this.healedAtMs = this.#host.queue.now / 1000;
    this.broken = broken;
    const { network, nodes } = this.#host;
    this.#host.logEvent(broken.length === 0 ? "heals" : `heals, without ${broken.map(({ index }) => index).join(",")}`);
    network.clearAllLinkFaults();
    this.#host.onHeal();
    const latency = { ...this.#profile.latency, tailChance: 0 };
    network.profile = { ...this.#profile, latency, urgent: NO_FAULTS.urgent, corruption: 0 };
    for (const node of nodes) {
      node.heal();
      if (!untimely.includes(node)) node.resetClock();
      clearBlockRejections(this.#host, node);
      // Stop a process that has begun a graceful shutdown, because a shutdown cannot be cancelled.
      if (this.#host.stoppingLives.get(node) === node.life) this.#host.crash(node, false);
      if (broken.includes(node)) this.#disableNodePermanently(node);
      else if (!node.isUp) this.#host.start(node);
    }
  }

  /** Disables a node permanently: it crashes if its index is even, and otherwise runs with all its links blocked. */
  #disableNodePermanently(node: SimulatedNode): void {
    if (node.index % 2 === 0) {
      if (node.isUp) this.#host.crash(node, true);
      return;
    }
    for (const { index } of this.#host.nodes) {
      if (index === node.index) continue;
      this.#host.network.block(index, node.index);
      this.#host.network.block(node.index, index);
    }
    if (!node.isUp) this.#host.start(node);
  }

  #scheduleRandomFaults(kind: string, source: FaultSource<object>, random: SeededRandom): void {
    const meanMs = source.getMeanIntervalMs(this.#profile);
    if (meanMs === Infinity) return;
    this.#scheduleAction(random.drawInterval(meanMs), () => {
      for (const fields of source.draw(this.#host, random)) this.#inject({ kind, ...fields } as Fault);
      this.#scheduleRandomFaults(kind, source, random);
    });
  }

  #scheduleAction(ms: number, act: () => void): void {
    this.#host.queue.schedule(this.#host.queue.now + ms * 1000, () => {
      if (!this.#over) act();
    });
  }

  #inject(fault: Fault): void {
    const { describe, inject } = getFaultKind(fault);
    this.#schedule.push({ atUs: this.#host.queue.now, fault });
    this.#host.logEvent(describe(fault));
    inject(this.#host, fault);
  }
}
