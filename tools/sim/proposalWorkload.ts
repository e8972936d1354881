/**
 * Simulates the producers' operators in a run with gossip. They open governance proposals, and submit approvals and
 * withdrawals to any node. Each proposal only rotates the order of the producers, so the set still tolerates the run's
 * faults. A proposal also references new application code by hash, if the rules version allows that.
 */
import { utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import {
  computeApprovalDigest,
  countRequiredApprovals,
  PRODUCER_SET_KEY,
  type ProducerProposal,
  readProducerSetRecord,
} from "../../chain/producers/producerChange.ts";
import { getProducerSetVersions } from "../../chain/producers/producerSets.ts";
import { EXPIRY_RULES, TERMS_RULES } from "../../chain/versions.ts";
import type { SignedProposal } from "../../consensus/gossip/messages.ts";
import { PROPOSALS_PER_PRODUCER } from "../../consensus/gossip/storedProposals.ts";
import {
  computeProposalId,
  createSignedProposal,
  type Signer,
  withApprovals,
  withWithdrawal,
} from "../../consensus/gossip/signedProposal.ts";
import { ProposalFlood } from "./byzantine/proposalFlood.ts";
import { GossipOracle, describeMissingGossip, getProducerSetTag } from "./oracles/gossip.ts";
import type { Coroutine, Simulation } from "./simulation.ts";
import { RuleBroken } from "./violation.ts";
import { SeededRandom } from "./world/seededRandom.ts";
import type { GossipFiles } from "./world/gossipFiles.ts";
import type { SimulatedNode } from "./world/simulatedNode.ts";

/** Mean interval between operator actions, ms, and the fraction of these actions that open a new proposal. */
const ACT_EVERY_MS = 200;
const OPENING_SHARE = 0.2;
/**
 * Fraction of proposals that are withdrawn, and fraction of the rest whose last approval arrives close to their expiry.
 */
const WITHDRAWN_SHARE = 0.35;
const SHORT_LIVED_SHARE = 0.4;
/**
 * Lifetimes of proposals, and the window around a short-lived proposal's expiry in which its last approval arrives, ms.
 */
const SHORT_LIFETIME_MS = 500;
const LONG_LIFETIME_MS = 3_600_000;
const AROUND_EXPIRY_MS = [-20, 5] as const;
/** Share of runs in which a producer floods its peers with proposals, and share of those runs with large proposals. */
const FLOOD_SHARE = 0.6;
const LARGE_SHARE = 0.3;
/** Time for which large proposals fill the links before the last proposal is opened, ms. */
const FILL_MS = 2_000;
/** Number of open proposals in each proposer's quota that are reserved for the run's final proposal. */
const RESERVED_SLOTS = 2;
/**
 * Extra time after convergence for the final proposal, ms: for resending lost frames, and for each producer in turn to
 * try to submit it.
 */
const TURNS_MS = 45_000;
/**
 * Timeout for health reports and application code to reach all nodes of an idle network, ms. Allows for an earlier
 * report with a timestamp up to a minute ahead.
 */
const ARRIVAL_TIMEOUT_MS = 75_000;

/** A proposal whose approvals are still being submitted to nodes, one at a time. */
interface PendingProposal {
  readonly tag: string;
  readonly position: string;
  /** Irreversible height at which the proposal was opened. */
  readonly height: number;
  readonly file: Uint8Array;
  /**
   * Signed copies of the proposal that are still to be published, in order. Each has one approval or the withdrawal.
   */
  readonly left: SignedProposal[];
  /**
   * The node that stored the proposal's withdrawal, and its gossip store at that time. Only this node receives the last
   * approval.
   */
  witness?: { readonly node: SimulatedNode; readonly files: GossipFiles };
}

export class ProposalWorkload {
  readonly #simulation: Simulation;
  readonly #random: SeededRandom;
  readonly #oracle: GossipOracle;
  readonly #flood: ProposalFlood | undefined;
  readonly #pending = new Set<PendingProposal>();
  /** Number of opened proposals, keyed by the current producer set (`getProducerSetTag`) and the proposer. */
  readonly #usedSlots = new Map<string, number>();
  #count = 0;

  /** Starts the operators' actions, which end when the faults end. */
  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    const random = (this.#random = SeededRandom.createNamedStream(simulation.seed, "proposers"));
    this.#oracle = new GossipOracle(simulation.oracles.transactions);
    simulation.listeners.push(this.#oracle);
    const failing = simulation.byzantineNodes[0] ?? simulation.nodes.find((node) => node.isProducer && node.mayFail);
    this.#flood =
      failing && random.chance(FLOOD_SHARE) ? new ProposalFlood(simulation, failing, random.split()) : undefined;
    this.#scheduleAction();
  }

  /**
   * Opens a final proposal and submits its approvals to nodes of `core` while the flood continues. Opens a replacement
   * if an earlier producer change takes effect first. Throws RuleBroken if no proposal takes effect in time.
   * @param convergenceMs longest time until these nodes agree on one chain
   */
  *awaitProposalApplied(core: readonly SimulatedNode[], convergenceMs: number): Coroutine<void> {
    const simulation = this.#simulation;
    const nodes = core.filter(({ hostile }) => hostile === undefined);
    if (this.#flood !== undefined && this.#random.chance(LARGE_SHARE)) {
      this.#flood.isLarge = true;
      yield* simulation.sleep(FILL_MS);
    }
    const boundMs = convergenceMs + TURNS_MS;
    let last: PendingProposal | undefined;
    for (const end = simulation.nowMs + boundMs; simulation.nowMs < end; yield* simulation.sleep(ACT_EVERY_MS)) {
      const awake = this.#listRunningNodes(nodes);
      const newest = awake.toSorted((a, b) => getIrreversibleHeight(a) - getIrreversibleHeight(b)).at(-1);
      if (newest === undefined) continue;
      const { producers } = readProducerSetRecord(newest.replica.ledger.state.read(PRODUCER_SET_KEY, "irreversible"));
      if (last !== undefined && producers[0]?.name === last.tag) return this.#flood?.end();
      // Stop if the flooder is the only producer, because there are no other producers' proposals that it could
      // displace.
      if (this.#listProposers(newest).length === 0) return this.#flood?.end();
      if (
        last === undefined ||
        (last.position !== getProducerSetTag(newest) && getIrreversibleHeight(newest) > last.height)
      )
        last = this.#openProposal(newest, "last");
      if (last !== undefined) this.#publishNextSignature(last, awake);
    }
    const detail = `${last?.tag ?? "none was opened"}, with ${last?.left.length} approvals left, not within ${boundMs} ms`;
    const indices = nodes.map(({ index }) => index);
    throw new RuleBroken("gossip", "a proposal with enough approvals takes effect", detail, indices);
  }

  /**
   * Waits until the idle nodes of `core` have the current application code and each other's health reports. Throws
   * RuleBroken on timeout.
   */
  *awaitGossipConvergence(core: readonly SimulatedNode[]): Coroutine<void> {
    const simulation = this.#simulation;
    const nodes = core.filter(({ hostile }) => hostile === undefined);
    const end = simulation.nowMs + ARRIVAL_TIMEOUT_MS;
    for (let why = describeMissingGossip(nodes); why !== undefined; why = describeMissingGossip(nodes)) {
      if (simulation.nowMs >= end) throw new RuleBroken("gossip", "reports and code reach every node", why);
      yield* simulation.sleep(ACT_EVERY_MS);
    }
  }

  #scheduleAction(): void {
    const { queue, faults, honest } = this.#simulation;
    queue.schedule(queue.now + 1_000 * this.#random.drawInterval(ACT_EVERY_MS), () => {
      if (faults.isOver) return;
      this.#performRandomAction(this.#listRunningNodes(honest));
      this.#scheduleAction();
    });
  }

  #performRandomAction(awake: readonly SimulatedNode[]): void {
    if (awake.length === 0) return;
    const random = this.#random;
    for (const each of this.#pending)
      if (each.left.length === 0 || !awake.some((node) => getProducerSetTag(node) === each.position))
        this.#pending.delete(each);
    if (this.#pending.size > 0 && !random.chance(OPENING_SHARE))
      return this.#publishNextSignature(random.pick([...this.#pending]), awake);
    const fate = random.chance(WITHDRAWN_SHARE) ? "withdrawn" : random.chance(SHORT_LIVED_SHARE) ? "brief" : "lasting";
    const node = random.pick(awake);
    const pending = this.#openProposal(node, fate);
    if (pending === undefined) return;
    if (fate === "brief") this.#approveAtExpiry(pending, node);
    else this.#pending.add(pending);
  }

  /** Submits the last approval around the proposal's expiry, so that the block with the proposal may come too late. */
  #approveAtExpiry(pending: PendingProposal, node: SimulatedNode): void {
    const { queue, faults } = this.#simulation;
    for (let left = pending.left.length; left > 1; left--)
      this.#publishNextSignature(pending, this.#listRunningNodes([node]));
    const afterMs = SHORT_LIFETIME_MS + this.#random.between(...AROUND_EXPIRY_MS);
    queue.schedule(
      queue.now + 1_000 * afterMs,
      () => faults.isOver || this.#publishNextSignature(pending, this.#listRunningNodes([node])),
    );
  }

  /** Signs a proposal for a node's chain, with its approvals and withdrawal. Undefined if no producer can open one. */
  #openProposal(node: SimulatedNode, fate: "withdrawn" | "brief" | "lasting" | "last"): PendingProposal | undefined {
    const { genesis, keys } = this.#simulation;
    const { chainId } = genesis;
    const random = this.#random;
    const { ledger } = node.replica;
    const { current, next } = ledger.irreversible.setsAfter;
    const position = getProducerSetTag(node);
    const places = PROPOSALS_PER_PRODUCER - (fate === "last" ? 0 : RESERVED_SLOTS);
    const taken = (key: string): number => this.#usedSlots.get(`${position} ${key}`) ?? 0;
    const able = this.#listProposers(node).filter((key) => taken(key) < places);
    if (next !== undefined || able.length === 0) return undefined;
    const proposer = random.pick(able);
    this.#usedSlots.set(`${position} ${proposer}`, taken(proposer) + 1);

    const tag = `proposal ${++this.#count}`;
    const file = utf8(`code of ${tag}`);
    const { rules } = getProducerSetVersions({ current }, genesis.versions);
    const openedAt = Math.floor(node.timeMs);
    const expiresAt = openedAt + (fate === "brief" ? SHORT_LIFETIME_MS : LONG_LIFETIME_MS);
    const order = [...current.producers.slice(1), ...current.producers.slice(0, 1)];
    const proposal: ProducerProposal = {
      base: current.hash,
      changesBefore: readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "irreversible")).changes,
      producers: order.map((key) => ({ key, name: tag, address: "" })),
      ...(rules >= TERMS_RULES ? { code: sha256Hex(file) } : order.length === 1 && { rulesVersion: rules + 1 }),
      // Include `expiresAt` in only half of the proposals. Without it, gossip enforces the expiry, but block validation
      // does not.
      ...(rules >= EXPIRY_RULES && random.chance(0.5) && { expiresAt }),
    };
    const getSigner = (producer: string): Signer => {
      const publicKey = this.#simulation.findGovernanceKey(current, producer);
      return { publicKey, sign: (digest) => keys.sign(publicKey, digest) };
    };
    const signed = createSignedProposal(chainId, proposal, { openedAt, expiresAt }, getSigner(proposer));
    const approvers = random
      .shuffled(current.producers)
      .slice(0, countRequiredApprovals({ ...genesis, configuration: current }));
    const digest = computeApprovalDigest(chainId, proposal);
    const left = approvers
      .map(getSigner)
      .map(({ publicKey: producer }) => withApprovals(signed, [{ producer, signature: keys.sign(producer, digest) }]));
    if (fate === "withdrawn")
      left.splice(
        -1,
        0,
        withWithdrawal(chainId, signed, getSigner(random.chance(0.5) ? proposer : random.pick(approvers))),
      );
    this.#oracle.onProposalOpened({
      id: computeProposalId(chainId, signed),
      tag,
      expiresAt,
      isWithdrawn: fate === "withdrawn",
    });
    this.#simulation.logEvent(`${tag} is opened, ${fate}`);
    return { tag, position, height: getIrreversibleHeight(node), file, left };
  }

  /** Publishes the next approval or withdrawal at a node, as the node's API does. A rejected one is retried later. */
  #publishNextSignature(pending: PendingProposal, awake: readonly SimulatedNode[]): void {
    const { left, witness, tag, file, position } = pending;
    const [signed] = left;
    if (signed === undefined || awake.length === 0) return;
    const node = witness?.node ?? this.#random.pick(awake);
    if (!awake.includes(node) || getProducerSetTag(node) !== position) return;
    // Withhold the last approval if the node has lost its gossip store, and with it the withdrawal.
    if (witness !== undefined && witness.files !== node.gossipFiles) return;
    if (!node.publishProposal(signed)) return;
    left.shift();
    const isWithdrawal = signed.withdrawals.length > 0;
    this.#simulation.logEvent(`node ${node.index} gets ${isWithdrawal ? "a withdrawal" : "an approval"} of ${tag}`);
    if (isWithdrawal) pending.witness = { node, files: node.gossipFiles };
    else node.gossipFiles.code.set(sha256Hex(file), file);
  }

  #listProposers({ replica }: SimulatedNode): string[] {
    return replica.ledger.irreversible.setsAfter.current.producers.filter((key) => key !== this.#flood?.node.key);
  }

  #listRunningNodes(nodes: readonly SimulatedNode[]): SimulatedNode[] {
    return nodes.filter((node) => node.isUp && node.pausedUntil <= this.#simulation.queue.now);
  }
}

function getIrreversibleHeight({ replica }: SimulatedNode): number {
  return replica.ledger.irreversible.height;
}
