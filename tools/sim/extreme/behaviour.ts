/**
 * A Byzantine producer that signs data with extreme (boundary) values. As leader, it puts extreme transactions into a
 * valid block, or replaces its blocks with extreme ones. It also periodically sends extreme messages.
 */
import { toHex } from "../../../base/bytes.ts";
import { decodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { gateFrameMessage } from "../../../consensus/membership/memberAdmission.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { GATE_FRAME_BYTES } from "../../../net/peerAdmission.ts";
import type { Lane } from "../../../net/types.ts";
import { decodeBlockFrame, listProducedBlocks } from "../byzantine/blockBehaviours.ts";
import type { ByzantineBehaviour, BehaviourFactory, ByzantineToolkit, FrameParts } from "../byzantine/toolkit.ts";
import { drawExtremeBranch } from "./blocks.ts";
import { drawExtremeMessage } from "./fields.ts";
import { makeChainFieldSource, type MemberSource } from "./chainFieldSource.ts";
import { EXTREME_MESSAGES, type ExtremeKind, decodeResponseAsTemplate, sendExtremeMessage } from "./messages.ts";
import { drawTransaction } from "./transactions.ts";

/**
 * Message kinds that can prove their signer Byzantine. An accused producer cannot lead, so the producer sends none of
 * these until it has led a few views.
 */
const INCRIMINATING_KINDS: ReadonlySet<ExtremeKind> = new Set([
  "block",
  "blockResponse",
  "votes",
  "viewChange",
  "evidence",
] as const);

/**
 * Usual size limit of a generated field, and the fraction of messages whose fields may instead be 1 MiB, which slows a
 * run.
 */
const USUAL_BYTES = 2_048;
const LARGE_SHARE = 0.004;

export const sendBoundaryValues: BehaviourFactory = (toolkit) => new BoundaryValueProducer(toolkit);

class BoundaryValueProducer implements ByzantineBehaviour {
  readonly #toolkit: ByzantineToolkit;
  /**
   * The random subset of message kinds that this producer sends. Sending all kinds could get it throttled by peers,
   * which would mask the bugs that other kinds trigger.
   */
  readonly #kinds: readonly ExtremeKind[];
  #carefulTurns: number;
  /** The last view in which the member has made a block. */
  #lastLedView = -1;
  /**
   * For each view, the height from which the replica's own blocks are withheld, because extreme blocks replace them.
   */
  readonly #replacedFrom = new Map<number, number>();
  /** Ids of the forged boundary-value blocks, which are hidden from the producer's own replica. */
  readonly #hiddenBlockIds = new Set<string>();

  constructor(toolkit: ByzantineToolkit) {
    const { random } = (this.#toolkit = toolkit);
    const kinds = random.shuffled(Object.keys(EXTREME_MESSAGES) as ExtremeKind[]);
    this.#kinds = kinds.slice(0, random.pick([10, 20, kinds.length]));
    this.#carefulTurns = random.pick([3, Infinity, Infinity]);
  }

  rewriteFrame(lane: Lane, parts: FrameParts, to: number): readonly FrameParts[] {
    const toolkit = this.#toolkit;
    if (lane === "chain" && this.#isReplacedBlockFrame(parts)) return [];
    const answer = toolkit.random.chance(0.1) ? decodeResponseAsTemplate(toolkit, { lane, parts }) : undefined;
    if (answer !== undefined) this.#sendExtremeMessage(answer.kind, to, answer.content);
    return [parts];
  }

  /**
   * Hides the forged boundary-value blocks from the producer's replica until a child of one arrives. A replica that
   * sees a block conflict with its own would stop leading.
   */
  acceptsInput(input: Input): boolean {
    const block =
      input.kind === "received" && input.lane === "chain" ? decodeBlockFrame([input.frame])?.block : undefined;
    if (block === undefined) return true;
    if (this.#hiddenBlockIds.has(block.id)) return false;
    if (this.#hiddenBlockIds.has(block.header.parent)) this.#hiddenBlockIds.clear();
    return true;
  }

  onStep(_: Input, effects: readonly Effect[]): void {
    const { random } = this.#toolkit;
    for (const node of listProducedBlocks(this.#toolkit, effects)) {
      if (node.view < this.#lastLedView || this.#replacedFrom.has(node.view)) continue;
      const isOpening = node.view > this.#lastLedView;
      this.#lastLedView = node.view;
      if (isOpening) this.#carefulTurns--;
      if (random.chance(isOpening ? 0.3 : node.block.header.closing ? 0.6 : 0.02)) this.#replaceBlock(node);
      else if (isOpening) this.#fillMempool();
    }
  }

  tick(): void {
    const toolkit = this.#toolkit;
    const { random, others } = toolkit;
    if (others.length === 0) return;
    for (let i = 0; i < 3; i++) this.#sendExtremeMessage(random.pick(this.#kinds), random.pick(others));
    if (!random.chance(0.05)) return;
    const frame = gateFrameMessage.encode(drawExtremeMessage(this.#makeFieldSource(), gateFrameMessage));
    if (frame.length <= GATE_FRAME_BYTES) toolkit.sendAdmissionFrame(random.pick(others), frame);
  }

  #makeFieldSource(): MemberSource {
    return makeChainFieldSource(this.#toolkit, this.#toolkit.random.chance(LARGE_SHARE) ? 1024 * 1024 : USUAL_BYTES);
  }

  #sendExtremeMessage(kind: ExtremeKind, to: number, content?: unknown): void {
    if (!this.#kinds.includes(kind) || (this.#carefulTurns > 0 && INCRIMINATING_KINDS.has(kind))) return;
    sendExtremeMessage(this.#makeFieldSource(), kind, to, content);
  }

  #replaceBlock(node: BlockNode): void {
    const toolkit = this.#toolkit;
    this.#replacedFrom.set(node.view, node.height);
    const blocks = drawExtremeBranch(this.#makeFieldSource(), node, this.#carefulTurns <= 0);
    for (const { id } of blocks) this.#hiddenBlockIds.add(id);
    // Sometimes send children before their parent, so that the receiver adds and persists the whole branch at once.
    if (toolkit.random.chance(0.5)) blocks.reverse();
    for (const to of toolkit.others)
      for (const block of blocks) toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(block));
  }

  #isReplacedBlockFrame(parts: FrameParts): boolean {
    const header = decodeBlockFrame(parts)?.block.header;
    return header !== undefined && header.height >= (this.#replacedFrom.get(header.view) ?? Infinity);
  }

  /**
   * Adds boundary-value transactions to the replica's mempool without validation. The replica then includes those that
   * are valid in a block.
   */
  #fillMempool(): void {
    const { node, key } = this.#toolkit;
    const { mempool } = node.replica;
    for (let i = 0; i < 8; i++) {
      const bytes = drawTransaction(this.#makeFieldSource());
      const idBytes = computeTransactionId(bytes);
      const id = toHex(idBytes);
      const decoded = decodeTransaction(bytes);
      if (!decoded.ok || mempool.get(id) !== undefined || !mempool.hasCapacity(bytes.length, "local")) continue;
      const { expiresAt } = decoded.value;
      const origin = { source: key, payer: key, flow: "" };
      mempool.add({ id, idBytes, bytes, expiresAt, ...origin, arrivedAt: 0, state: "pending", place: undefined }, 0);
    }
  }
}
