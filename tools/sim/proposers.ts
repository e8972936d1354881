/**
 * The operators of producers in a run with gossip. They open proposals, and hand approvals and withdrawals to any node.
 * Each proposal rotates the order of the producers, which keeps the faults within what the set tolerates, and names new
 * code where the rules allow that.
 */
import { utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import {
  approvalDigest,
  approvalsNeeded,
  PRODUCER_SET_KEY,
  type ProducerProposal,
  readProducerSetRecord,
} from "../../chain/producers/producerChange.ts";
import { versionsOf } from "../../chain/producers/producerSets.ts";
import { EXPIRY_RULES, TERMS_RULES } from "../../chain/versions.ts";
import type { SignedProposal } from "../../consensus/replica/gossip/messages.ts";
import { PLACES_PER_PRODUCER } from "../../consensus/replica/gossip/proposalBoard.ts";
import {
  idOf,
  opened,
  type Signer,
  withApprovals,
  withWithdrawal,
} from "../../consensus/replica/gossip/signedProposal.ts";
import { ProposalFlood } from "./byzantine/proposalFlood.ts";
import { GossipOracle, lackingGossip, positionAt } from "./oracles/gossip.ts";
import type { Coroutine, Simulation } from "./simulation.ts";
import { RuleBroken } from "./violation.ts";
import { Dice } from "./world/dice.ts";
import type { GossipFiles } from "./world/gossipFiles.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

/** Mean interval at which an operator does something, ms, and the share of these acts that open a proposal. */
const ACT_EVERY_MS = 200;
const OPENING_SHARE = 0.2;
/** Shares of the proposals that are withdrawn, and of those whose last approval comes as they expire. */
const WITHDRAWN_SHARE = 0.35;
const BRIEF_SHARE = 0.4;
/** Lifetimes of proposals, ms, and the range around the end of a brief one in which its last approval comes. */
const BRIEF_MS = 500;
const LASTING_MS = 3_600_000;
const AROUND_EXPIRY_MS = [-20, 5] as const;
/** Share of the runs in which a producer floods the others with proposals, and share of these in which they become large. */
const FLOOD_SHARE = 0.6;
const LARGE_SHARE = 0.3;
/** Time for which large proposals fill the links before the last proposal is opened, ms. */
const FILL_MS = 2_000;
/** Number of proposal slots that each proposer leaves free for the run's last proposal. */
const PLACES_LEFT = 2;
/** Longest time for a repeat of lost frames and for the turns of the producers, beyond the time to converge, ms. */
const TURNS_MS = 45_000;
/** Longest time until reports and code have arrived in a network at rest, ms. An older report may be a minute ahead. */
const ARRIVED_MS = 75_000;

/** A proposal whose signatures are handed to nodes one by one. */
interface Pending {
  readonly tag: string;
  readonly position: string;
  /** Irreversible height at which the proposal was opened. */
  readonly height: number;
  readonly file: Uint8Array;
  /** Proposals that are still to be published, in order. */
  readonly left: SignedProposal[];
  /** The node that has stored the withdrawal, and its files at that time. It alone gets the last approval. */
  witness?: { readonly node: SimulatedNode; readonly files: GossipFiles };
}

export class Proposers {
  readonly #simulation: Simulation;
  readonly #dice: Dice;
  readonly #oracle: GossipOracle;
  readonly #flood: ProposalFlood | undefined;
  readonly #pending = new Set<Pending>();
  /** Number of opened proposals, by position and proposer. */
  readonly #places = new Map<string, number>();
  #count = 0;

  /** Starts the operators' actions, which end when the faults end. */
  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    const dice = (this.#dice = Dice.stream(simulation.seed, "proposers"));
    this.#oracle = new GossipOracle(simulation.oracles.transactions);
    simulation.listeners.push(this.#oracle);
    const failing = simulation.byzantineNodes[0] ?? simulation.nodes.find((node) => node.isProducer && node.mayFail);
    this.#flood =
      failing && dice.chance(FLOOD_SHARE) ? new ProposalFlood(simulation, failing, dice.split()) : undefined;
    this.#actLater();
  }

  /**
   * Hands the approvals of one more proposal to several of these nodes, while the flood goes on. Another proposal is opened
   * if an earlier change overtakes it. Throws RuleBroken when none takes effect in time.
   * @param convergenceMs longest time until these nodes hold one chain
   */
  *awaitEffect(core: readonly SimulatedNode[], convergenceMs: number): Coroutine<void> {
    const simulation = this.#simulation;
    const nodes = core.filter(({ hostile }) => hostile === undefined);
    if (this.#flood !== undefined && this.#dice.chance(LARGE_SHARE)) {
      this.#flood.isLarge = true;
      yield* simulation.advancing(FILL_MS);
    }
    const boundMs = convergenceMs + TURNS_MS;
    let last: Pending | undefined;
    for (const end = simulation.nowMs + boundMs; simulation.nowMs < end; yield* simulation.advancing(ACT_EVERY_MS)) {
      const awake = this.#awake(nodes);
      const newest = awake.toSorted((a, b) => heightOf(a) - heightOf(b)).at(-1);
      if (newest === undefined) continue;
      const { producers } = readProducerSetRecord(newest.replica.ledger.read(PRODUCER_SET_KEY, "irreversible"));
      if (last !== undefined && producers[0]?.name === last.tag) return this.#flood?.end();
      // If the flooder is the only producer, there are no other proposals to crowd out.
      if (this.#proposersAt(newest).length === 0) return this.#flood?.end();
      if (last === undefined || (last.position !== positionAt(newest) && heightOf(newest) > last.height))
        last = this.#open(newest, "last");
      if (last !== undefined) this.#publishNext(last, awake);
    }
    const detail = `${last?.tag ?? "none was opened"}, with ${last?.left.length} approvals left, not within ${boundMs} ms`;
    const indices = nodes.map(({ index }) => index);
    throw new RuleBroken("gossip", "a proposal with enough approvals takes effect", detail, indices);
  }

  /** Waits until these nodes, which are at rest, have the code in force and each other's reports. Throws RuleBroken. */
  *awaitArrival(core: readonly SimulatedNode[]): Coroutine<void> {
    const simulation = this.#simulation;
    const nodes = core.filter(({ hostile }) => hostile === undefined);
    const end = simulation.nowMs + ARRIVED_MS;
    for (let why = lackingGossip(nodes); why !== undefined; why = lackingGossip(nodes)) {
      if (simulation.nowMs >= end) throw new RuleBroken("gossip", "reports and code reach every node", why);
      yield* simulation.advancing(ACT_EVERY_MS);
    }
  }

  #actLater(): void {
    const { queue, faults, honest } = this.#simulation;
    queue.schedule(queue.now + 1_000 * this.#dice.interval(ACT_EVERY_MS), () => {
      if (faults.isOver) return;
      this.#act(this.#awake(honest));
      this.#actLater();
    });
  }

  #act(awake: readonly SimulatedNode[]): void {
    if (awake.length === 0) return;
    const dice = this.#dice;
    for (const each of this.#pending)
      if (each.left.length === 0 || !awake.some((node) => positionAt(node) === each.position))
        this.#pending.delete(each);
    if (this.#pending.size > 0 && !dice.chance(OPENING_SHARE))
      return this.#publishNext(dice.pick([...this.#pending]), awake);
    const fate = dice.chance(WITHDRAWN_SHARE) ? "withdrawn" : dice.chance(BRIEF_SHARE) ? "brief" : "lasting";
    const node = dice.pick(awake);
    const pending = this.#open(node, fate);
    if (pending === undefined) return;
    if (fate === "brief") this.#approveAtExpiry(pending, node);
    else this.#pending.add(pending);
  }

  /** Hands a node the last approval about when the proposal expires, so that a block may come too late for it. */
  #approveAtExpiry(pending: Pending, node: SimulatedNode): void {
    const { queue, faults } = this.#simulation;
    for (let left = pending.left.length; left > 1; left--) this.#publishNext(pending, this.#awake([node]));
    const afterMs = BRIEF_MS + this.#dice.between(...AROUND_EXPIRY_MS);
    queue.schedule(queue.now + 1_000 * afterMs, () => faults.isOver || this.#publishNext(pending, this.#awake([node])));
  }

  /** Signs a proposal for a node's chain, with its approvals and withdrawal. Undefined if no producer can open one. */
  #open(node: SimulatedNode, fate: "withdrawn" | "brief" | "lasting" | "last"): Pending | undefined {
    const { genesis, keys } = this.#simulation;
    const { chainId } = genesis;
    const dice = this.#dice;
    const { ledger } = node.replica;
    const { current, next } = ledger.irreversible.setsAfter;
    const position = positionAt(node);
    const places = PLACES_PER_PRODUCER - (fate === "last" ? 0 : PLACES_LEFT);
    const taken = (key: string): number => this.#places.get(`${position} ${key}`) ?? 0;
    const able = this.#proposersAt(node).filter((key) => taken(key) < places);
    if (next !== undefined || able.length === 0) return undefined;
    const proposer = dice.pick(able);
    this.#places.set(`${position} ${proposer}`, taken(proposer) + 1);

    const tag = `proposal ${++this.#count}`;
    const file = utf8(`code of ${tag}`);
    const { rules } = versionsOf({ current }, genesis.versions);
    const openedAt = Math.floor(node.timeMs);
    const expiresAt = openedAt + (fate === "brief" ? BRIEF_MS : LASTING_MS);
    const order = [...current.producers.slice(1), ...current.producers.slice(0, 1)];
    const proposal: ProducerProposal = {
      base: current.hash,
      changesBefore: readProducerSetRecord(ledger.read(PRODUCER_SET_KEY, "irreversible")).changes,
      producers: order.map((key) => ({ key, name: tag, address: "" })),
      ...(rules >= TERMS_RULES ? { code: sha256Hex(file) } : order.length === 1 && { rulesVersion: rules + 1 }),
      // Without this field only the nodes know of the expiry.
      ...(rules >= EXPIRY_RULES && dice.chance(0.5) && { expiresAt }),
    };
    const signerOf = (producer: string): Signer => {
      const publicKey = this.#simulation.findDecider(current, producer);
      return { publicKey, sign: (digest) => keys.sign(publicKey, digest) };
    };
    const signed = opened(chainId, proposal, { openedAt, expiresAt }, signerOf(proposer));
    const approvers = dice
      .shuffled(current.producers)
      .slice(0, approvalsNeeded({ ...genesis, configuration: current }));
    const digest = approvalDigest(chainId, proposal);
    const left = approvers
      .map(signerOf)
      .map(({ publicKey: producer }) => withApprovals(signed, [{ producer, signature: keys.sign(producer, digest) }]));
    if (fate === "withdrawn")
      left.splice(-1, 0, withWithdrawal(chainId, signed, signerOf(dice.chance(0.5) ? proposer : dice.pick(approvers))));
    this.#oracle.opened({ id: idOf(chainId, signed), tag, expiresAt, isWithdrawn: fate === "withdrawn" });
    this.#simulation.note(`${tag} is opened, ${fate}`);
    return { tag, position, height: heightOf(node), file, left };
  }

  /** Hands the next signature to a node, as the node's API does. One that is refused is tried again later. */
  #publishNext(pending: Pending, awake: readonly SimulatedNode[]): void {
    const { left, witness, tag, file, position } = pending;
    const [signed] = left;
    if (signed === undefined || awake.length === 0) return;
    const node = witness?.node ?? this.#dice.pick(awake);
    if (!awake.includes(node) || positionAt(node) !== position) return;
    // A node that has lost its files knows of no withdrawal.
    if (witness !== undefined && witness.files !== node.gossipFiles) return;
    if (!node.publish(signed)) return;
    left.shift();
    const isWithdrawal = signed.withdrawals.length > 0;
    this.#simulation.note(`node ${node.index} gets ${isWithdrawal ? "a withdrawal" : "an approval"} of ${tag}`);
    if (isWithdrawal) pending.witness = { node, files: node.gossipFiles };
    else node.gossipFiles.code.set(sha256Hex(file), file);
  }

  #proposersAt({ replica }: SimulatedNode): string[] {
    return replica.ledger.irreversible.setsAfter.current.producers.filter((key) => key !== this.#flood?.node.key);
  }

  #awake(nodes: readonly SimulatedNode[]): SimulatedNode[] {
    return nodes.filter((node) => node.isUp && node.pausedUntil <= this.#simulation.queue.now);
  }
}

function heightOf({ replica }: SimulatedNode): number {
  return replica.ledger.irreversible.height;
}
