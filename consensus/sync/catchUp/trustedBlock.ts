/**
 * A checkpoint that the operator trusts. Only chains that contain it count, which defeats a long-range attack with the
 * keys of former producers.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { RangeAnchor } from "../../certificate.ts";
import type { SyncContext } from "../context.ts";
import type { AncestorLookup } from "./ancestorLookup.ts";

export class TrustedBlock {
  readonly #core: SyncContext;
  readonly #ancestors: AncestorLookup;

  constructor(core: SyncContext, ancestors: AncestorLookup) {
    this.#core = core;
    this.#ancestors = ancestors;
  }

  /** Whether the trusted block is above this node's committed block. */
  get isAwaited(): boolean {
    const { options, ledger } = this.#core;
    return options.trusted !== undefined && options.trusted.height > ledger.committed.height;
  }

  /** Whether a chain contains the trusted block; undefined if that is not proven yet, or the chain is too short. */
  isInChain(newest: RangeAnchor): boolean | undefined {
    const { trusted } = this.#core.options;
    if (trusted === undefined || !this.isAwaited) return true;
    const id = trusted.height > newest.height ? undefined : this.#ancestors.findAncestorId(trusted.height, newest);
    return id === undefined ? undefined : id === trusted.id;
  }

  /** Halts the node if another block becomes irreversible at the height of the trusted one. */
  onIrreversible(nodes: readonly BlockNode[]): void {
    const { options, effects } = this.#core;
    const { trusted } = options;
    const node = trusted && nodes.find(({ height }) => height === trusted.height);
    if (trusted !== undefined && node !== undefined && node.id !== trusted.id)
      effects.halt({ code: "TRUSTED_BLOCK_DIFFERS", height: trusted.height, own: node.id, other: trusted.id });
  }
}
