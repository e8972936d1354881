/**
 * A producer that continuously gossips valid governance proposals to displace those of other producers. This does not
 * affect consensus votes, so it runs under every engine. If the producer is also Byzantine, it forges proposals and
 * health reports, and serves wrong application code.
 */
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { PRODUCERS_MAX } from "../../../chain/constants.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../../chain/producers/producerChange.ts";
import { TERMS_RULES } from "../../../chain/versions.ts";
import { encodeGossip, type GossipMessage, type SignedProposal } from "../../../consensus/gossip/messages.ts";
import { LIFETIME_MAX_MS, createSignedProposal } from "../../../consensus/gossip/signedProposal.ts";
import type { Simulation } from "../simulation.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";

/** Interval between proposals, ms. At this rate, large proposals exceed the per-link byte rate limit. */
const FLOOD_EVERY_MS = 400;
/**
 * Fraction of a Byzantine producer's gossip frames that are forged. After a forged frame, the receiver ignores the link
 * for a while.
 */
const FORGED_SHARE = 0.02;

export class ProposalFlood {
  readonly node: SimulatedNode;
  /** If true, each proposal is large enough to use up one second of a link's byte rate limit. */
  isLarge = false;
  readonly #simulation: Simulation;
  readonly #random: SeededRandom;
  /** Timestamp of the next proposal. It starts either far before or far after those of all genuine proposals. */
  #openedAt: number;
  #isOver = false;

  constructor(simulation: Simulation, node: SimulatedNode, random: SeededRandom) {
    this.#simulation = simulation;
    this.node = node;
    this.#random = random;
    this.#openedAt = random.chance(0.5) ? 0 : 2 ** 50;
    this.#scheduleFlood();
  }

  end(): void {
    this.#isOver = true;
  }

  #scheduleFlood(): void {
    const { queue } = this.#simulation;
    queue.schedule(queue.now + 1_000 * FLOOD_EVERY_MS, () => {
      if (this.#isOver) return;
      if (this.node.isUp) this.#flood();
      this.#scheduleFlood();
    });
  }

  #flood(): void {
    const { node } = this;
    const { nodes, byzantineNodes } = this.#simulation;
    const isByzantine = byzantineNodes.includes(node);
    node.gossipFiles.givesFalseCode = isByzantine;
    if (!node.replica.ledger.irreversible.setsAfter.current.producers.includes(node.key)) return;
    const signed = this.#makeProposal();
    const valid = encodeGossip({ kind: "proposal", signed });
    for (const { index } of nodes) {
      const isForged = isByzantine && this.#random.chance(FORGED_SHARE);
      const { lane, frame } = isForged ? encodeGossip(this.#forgeMessage(signed)) : valid;
      node.sendFrame(index, lane, [frame]);
    }
  }

  #makeProposal(): SignedProposal {
    const { genesis, keys } = this.#simulation;
    const { ledger } = this.node.replica;
    const key = this.#simulation.findGovernanceKey(ledger.irreversible.setsAfter.current, this.node.key);
    const openedAt = this.#openedAt++;
    const producers = Array.from({ length: this.isLarge ? PRODUCERS_MAX : 1 }, (_, index) => ({
      key: (index + 1).toString(16).padStart(64, "0"),
      name: "",
      address: this.isLarge ? "a".repeat(256) : "",
    }));
    const proposal = {
      base: ledger.irreversible.setsAfter.current.hash,
      changesBefore: readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "irreversible")).changes,
      producers,
      // Reference application code by a made-up hash, so that all requests for that code fail.
      ...(ledger.state.getVersionsAt("irreversible").rules >= TERMS_RULES && { code: sha256Hex(utf8(`${openedAt}`)) }),
    };
    const signer = { publicKey: key, sign: (digest: Uint8Array) => keys.sign(key, digest) };
    return createSignedProposal(genesis.chainId, proposal, { openedAt, expiresAt: openedAt + LIFETIME_MAX_MS }, signer);
  }

  /** Returns a random gossip message that impersonates a node, with an invalid signature. */
  #forgeMessage(signed: SignedProposal): GossipMessage {
    const { key } = this.#random.pick(this.#simulation.nodes);
    const forged = [{ producer: key, signature: signed.signature }];
    const report = { at: this.node.timeMs + 2_000, name: "", version: "", height: 2 ** 40, problems: [] };
    return this.#random.pick<GossipMessage>([
      { kind: "proposal", signed: { ...signed, proposer: key } },
      { kind: "proposal", signed: { ...signed, approvals: forged } },
      { kind: "proposal", signed: { ...signed, withdrawals: forged } },
      { kind: "report", signer: key, content: utf8(JSON.stringify(report)), signature: new Uint8Array(64) },
    ]);
  }
}
