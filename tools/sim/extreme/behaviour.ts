/**
 * A Byzantine member that signs extreme data. In each of its turns it puts extreme transactions into a valid block, or sends
 * extreme blocks in place of its own. Between its turns it sends extreme messages.
 */
import { toHex } from "../../../base/bytes.ts";
import { decodeTransaction, transactionId } from "../../../chain/block/transaction.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import { gateFrameMessage } from "../../../consensus/replica/membership/memberGate.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { GATE_FRAME_BYTES } from "../../../net/gate.ts";
import type { Lane } from "../../../net/types.ts";
import { blockIn, produced } from "../byzantine/blocks.ts";
import type { Behaviour, BehaviourMaker, ByzantineToolkit, Parts } from "../byzantine/toolkit.ts";
import { drawBranch } from "./blocks.ts";
import { drawExtreme } from "./fields.ts";
import { makeMemberSource, type MemberSource } from "./memberSource.ts";
import { EXTREME_MESSAGES, type ExtremeKind, readAnswer, sendExtreme } from "./messages.ts";
import { drawTransaction } from "./transactions.ts";

/** Messages that can be evidence against their signer. They cost it its turns, so it sends them only after some turns. */
const INCRIMINATING: ReadonlySet<ExtremeKind> = new Set([
  "block",
  "blockResponse",
  "votes",
  "viewChange",
  "evidence",
] as const);

/** Size of most extreme fields, and share of the messages whose fields have their full size. Large ones slow a run. */
const USUAL_BYTES = 2_048;
const LARGE_SHARE = 0.004;

export const extreme: BehaviourMaker = (toolkit) => new ExtremeMember(toolkit);

class ExtremeMember implements Behaviour {
  readonly #toolkit: ByzantineToolkit;
  /** Each member sends only some kinds, because a kind that gets it throttled would hide the faults of others. */
  readonly #kinds: readonly ExtremeKind[];
  #carefulTurns: number;
  /** The last view in which the member has made a block. */
  #ledView = -1;
  /** Height from which the blocks of the member's replica in each view are kept from others. */
  readonly #replacedFrom = new Map<number, number>();
  /** Ids of the extreme blocks that the member's own replica must not receive. */
  readonly #unheard = new Set<string>();

  constructor(toolkit: ByzantineToolkit) {
    const { dice } = (this.#toolkit = toolkit);
    const kinds = dice.shuffled(Object.keys(EXTREME_MESSAGES) as ExtremeKind[]);
    this.#kinds = kinds.slice(0, dice.pick([10, 20, kinds.length]));
    this.#carefulTurns = dice.pick([3, Infinity, Infinity]);
  }

  instead(lane: Lane, parts: Parts, to: number): readonly Parts[] {
    const toolkit = this.#toolkit;
    if (lane === "chain" && this.#isReplaced(parts)) return [];
    const answer = toolkit.dice.chance(0.1) ? readAnswer(toolkit, { lane, parts }) : undefined;
    if (answer !== undefined) this.#send(answer.kind, to, answer.content);
    return [parts];
  }

  /** A replica that sees an extreme block beside its own gives up its turns, so it gets one only if others build on it. */
  hears(input: Input): boolean {
    const block = input.kind === "received" && input.lane === "chain" ? blockIn([input.frame])?.block : undefined;
    if (block === undefined) return true;
    if (this.#unheard.has(block.id)) return false;
    if (this.#unheard.has(block.header.parent)) this.#unheard.clear();
    return true;
  }

  stepped(_: Input, effects: readonly Effect[]): void {
    const { dice } = this.#toolkit;
    for (const node of produced(this.#toolkit, effects)) {
      if (node.view < this.#ledView || this.#replacedFrom.has(node.view)) continue;
      const isOpening = node.view > this.#ledView;
      this.#ledView = node.view;
      if (isOpening) this.#carefulTurns--;
      if (dice.chance(isOpening ? 0.3 : node.block.header.closing ? 0.6 : 0.02)) this.#replace(node);
      else if (isOpening) this.#fillMempool();
    }
  }

  tick(): void {
    const toolkit = this.#toolkit;
    const { dice, others } = toolkit;
    if (others.length === 0) return;
    for (let i = 0; i < 3; i++) this.#send(dice.pick(this.#kinds), dice.pick(others));
    if (!dice.chance(0.05)) return;
    const frame = gateFrameMessage.encode(drawExtreme(this.#makeSource(), gateFrameMessage));
    if (frame.length <= GATE_FRAME_BYTES) toolkit.tellGate(dice.pick(others), frame);
  }

  #makeSource(): MemberSource {
    return makeMemberSource(this.#toolkit, this.#toolkit.dice.chance(LARGE_SHARE) ? 1024 * 1024 : USUAL_BYTES);
  }

  #send(kind: ExtremeKind, to: number, content?: unknown): void {
    if (!this.#kinds.includes(kind) || (this.#carefulTurns > 0 && INCRIMINATING.has(kind))) return;
    sendExtreme(this.#makeSource(), kind, to, content);
  }

  #replace(node: BlockNode): void {
    const toolkit = this.#toolkit;
    this.#replacedFrom.set(node.view, node.height);
    const blocks = drawBranch(this.#makeSource(), node, this.#carefulTurns <= 0);
    for (const { id } of blocks) this.#unheard.add(id);
    // Blocks that come before their parent enter a ledger, and reach a disk, together.
    if (toolkit.dice.chance(0.5)) blocks.reverse();
    for (const to of toolkit.others)
      for (const block of blocks) toolkit.node.say(to, "chain", toolkit.blockFrame(block));
  }

  #isReplaced(parts: Parts): boolean {
    const header = blockIn(parts)?.block.header;
    return header !== undefined && header.height >= (this.#replacedFrom.get(header.view) ?? Infinity);
  }

  /** Gives the member's replica transactions without any check. It includes all that a valid block can hold. */
  #fillMempool(): void {
    const { node, key } = this.#toolkit;
    const { mempool } = node.replica;
    for (let i = 0; i < 8; i++) {
      const bytes = drawTransaction(this.#makeSource());
      const idBytes = transactionId(bytes);
      const id = toHex(idBytes);
      const decoded = decodeTransaction(bytes);
      if (!decoded.ok || mempool.get(id) !== undefined || !mempool.hasRoomFor(bytes.length, "local")) continue;
      const { expiresAt } = decoded.value;
      const origin = { source: key, payer: key, flow: "" };
      mempool.add({ id, idBytes, bytes, expiresAt, ...origin, arrivedAt: 0, state: "pending", place: undefined }, 0);
    }
  }
}
