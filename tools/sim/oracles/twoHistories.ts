/**
 * The oracle for runs in which a quorum forgets its votes, so that the chain can fork [S17]. Once a producer has been
 * shown a commit certificate with its own signature, it calls no block irreversible that conflicts with it, also after
 * a restart. It halts for two histories only if there are two.
 */
import { sha256Hex } from "../../../base/hash.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import type { Listener } from "./oracles.ts";
import { decodeWireCertificate, decodeWireFrame } from "./wireDecoders.ts";

/** Time in which a producer fetches the proof of a certificate whose producers it does not know, ms. */
const PROOF_MS = 500;

export class TwoHistoriesOracle implements Listener {
  readonly #getNowMs: () => number;
  readonly #blocks = new Map<string, { readonly parent: string; readonly height: number }>();
  /** For each producer, the blocks whose certificates with its signature it has received, and when, ms. */
  readonly #shown = new Map<number, Map<string, number>>();

  constructor(getNowMs: () => number) {
    this.#getNowMs = getNowMs;
  }

  /** Forgets what a node was shown, because its disk is replaced. */
  onDiskReplaced(node: number): void {
    this.#shown.delete(node);
  }

  onStep(node: SimulatedNode, input: Input, effects: readonly Effect[]): void {
    const nowMs = this.#getNowMs();
    const shown = this.#shown.get(node.index) ?? new Map<string, number>();
    this.#shown.set(node.index, shown);
    const signed = findOwnCommit(node, input);
    if (signed !== undefined && !shown.has(signed)) shown.set(signed, nowMs);
    for (const effect of effects) {
      if (effect.kind === "persist") this.#recordBlocks(node, effect.blocks);
      if (effect.kind === "halt" && effect.reason.code === "SIGNED_TWO_HISTORIES") {
        const { own, other } = effect.reason;
        if (this.#areInConflict(own.id, other.id)) continue;
        const rule = "a producer halts for two histories only if there are two";
        throw new RuleBroken("conduct", rule, `blocks ${own.height} and ${other.height}`, [node.index]);
      }
      if (effect.kind !== "irreversible") continue;
      for (const [id, atMs] of shown) {
        if (nowMs < atMs + PROOF_MS || !this.#areInConflict(id, effect.block.id)) continue;
        const rule = "a producer confirms nothing against a commit of its own that it was shown [S17]";
        const detail = `block ${effect.block.height}, ${Math.round(nowMs - atMs)} ms after it was shown ${id}`;
        throw new RuleBroken("finality", rule, detail, [node.index]);
      }
    }
  }

  #recordBlocks({ replica }: SimulatedNode, blocks: readonly { readonly id: string }[]): void {
    for (const { id } of blocks) {
      const header = replica.ledger.get(id)?.block.header;
      if (header !== undefined) this.#blocks.set(id, header);
    }
  }

  #areInConflict(a: string, b: string): boolean {
    const getHeight = (id: string): number => this.#blocks.get(id)?.height ?? 0;
    const [lower, higher] = getHeight(a) <= getHeight(b) ? [a, b] : [b, a];
    let at = higher;
    while (getHeight(at) > getHeight(lower)) at = this.#blocks.get(at)?.parent as string;
    return at !== lower;
  }
}

/** Returns the block of a received commit certificate that the node has signed. Its index is its place in the set. */
function findOwnCommit({ key, index }: SimulatedNode, input: Input): string | undefined {
  if (input.kind !== "received" || input.lane === "bulk") return undefined;
  const frame = decodeWireFrame(input.lane, [input.frame]);
  const message = frame.kind === "hello" && frame.certificate ? decodeWireCertificate(frame.certificate) : frame;
  if (message.kind === "quorum")
    return message.certificate.commit && message.certificate.signers.includes(index)
      ? message.certificate.id
      : undefined;
  if (message.kind !== "certificate" || !message.acks.some(({ signer }) => signer === key)) return undefined;
  return sha256Hex(message.path[0] as Uint8Array);
}
