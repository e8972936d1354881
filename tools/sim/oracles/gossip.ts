/**
 * Oracle 11: a withdrawn or expired proposal never reaches the chain, no producer's proposals evict those of others,
 * nodes store only code that matches the requested hash, and health reports arrive. `proposalWorkload.ts` checks that an
 * approved proposal takes effect.
 */
import { toHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { Block } from "../../../chain/block/block.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { decodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import {
  decodeProducerChange,
  PRODUCER_SET_KEY,
  readProducerSetRecord,
} from "../../../chain/producers/producerChange.ts";
import type { ProposalBoard } from "../../../consensus/gossip/storedProposals.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import type { Listener } from "./oracles.ts";
import type { TransactionOracle } from "./transactions.ts";

/** A proposal of an honest operator. */
export interface OpenedProposal {
  readonly id: string;
  /**
   * Unique label that the proposal uses as every producer's name, so that the oracle can recognize the proposal in a
   * block.
   */
  readonly tag: string;
  readonly expiresAt: number;
  /**
   * True if the proposal must not take effect: its last approval is sent only to a node that has stored a withdrawal,
   * so too few approvals remain.
   */
  readonly isWithdrawn: boolean;
}

export class GossipOracle implements Listener {
  readonly #transactions: TransactionOracle;
  readonly #opened = new Map<string, OpenedProposal>();

  constructor(transactions: TransactionOracle) {
    this.#transactions = transactions;
  }

  onProposalOpened(proposal: OpenedProposal): void {
    this.#opened.set(proposal.tag, proposal);
  }

  onCommit({ transactions, header }: Block, node: number): void {
    for (let i = 0; i < transactions.count; i++) {
      const bytes = getElement(transactions, i);
      const decoded = decodeTransaction(bytes);
      const change = decoded.ok ? decodeProducerChange(decoded.value.payload) : undefined;
      const opened = this.#opened.get(change?.proposal.producers[0]?.name ?? "");
      if (opened === undefined) continue;
      // Nodes submit approved proposals themselves, so register this transaction with the transaction oracle.
      this.#transactions.onSubmit(toHex(computeTransactionId(bytes)));
      const where = `${opened.tag} at height ${header.height}`;
      if (opened.isWithdrawn) fail("a withdrawn proposal never takes effect", where, node);
      const lateMs = header.time - opened.expiresAt;
      if (lateMs > 0) fail("an expired proposal never takes effect", `${where}, ${lateMs} ms late`, node);
    }
  }

  onStep(node: SimulatedNode, _: Input, effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === "keepProposals") this.#assertNoProposalEvicted(node, effect.board);
      else if (effect.kind === "keepCode" && sha256Hex(effect.file) !== effect.code)
        fail("a node stores only a file that has the hash which it asked for", effect.code, node.index);
    }
  }

  /**
   * Checks that storing a new list of proposals evicts no honest operator's proposal, since honest operators stay
   * within their quota.
   */
  #assertNoProposalEvicted(node: SimulatedNode, board: ProposalBoard): void {
    const ids = new Set(board.map(({ id }) => id));
    const position = getProducerSetTag(node);
    const gone = node.gossipFiles.board.filter(
      (held) => held.position === position && !held.isPast && !ids.has(held.id),
    );
    const lost = [...this.#opened.values()].find(({ id }) => gone.some((held) => held.id === id));
    if (lost !== undefined) fail("no producer crowds out the proposals of others", `${lost.tag} is gone`, node.index);
  }
}

/**
 * Returns "hash/changes": the producer set's hash and the number of producer changes, as of a node's irreversible
 * block.
 */
export function getProducerSetTag({ replica: { ledger } }: SimulatedNode): string {
  const { changes } = readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "irreversible"));
  return `${ledger.irreversible.setsAfter.current.hash}/${changes}`;
}

/**
 * Describes a health report or code file that one of these nodes lacks. The nodes must be idle and have the same chain.
 */
export function describeMissingGossip(nodes: readonly SimulatedNode[]): string | undefined {
  for (const { index, key, replica, gossipFiles } of nodes) {
    const { height, setsAfter } = replica.ledger.irreversible;
    const { code } = setsAfter.current;
    if (code !== undefined && !gossipFiles.has(code)) return `node ${index} lacks the code in force`;
    const reports = new Map(replica.reports.current);
    const others = nodes.filter((each) => each.key !== key && setsAfter.members.includes(each.key));
    const unheard = others.find((each) => reports.get(each.key)?.height !== height);
    if (unheard !== undefined) return `node ${index} has no current report of node ${unheard.index}`;
  }
  return undefined;
}

function fail(rule: string, detail: string, node: number): never {
  throw new RuleBroken("gossip", rule, detail, [node]);
}
