/**
 * Checks what the engine attached to a block (certificates, say) if that was impossible when the block came. This is
 * rare: while the producer set changes, the blocks that tell who may sign can still wait for their own signatures or
 * for their time. The signatures are then checked when the ledger validates the block on top of its parent.
 */
import type { Block } from "../../../chain/block/block.ts";
import type { HeaderRule } from "../../../chain/headerRules.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { EngineKit } from "../../engines.ts";

export class DeferredAttachmentChecks {
  /** Blocks whose attachments are unchecked. */
  readonly #unchecked = new WeakSet<Block>();
  readonly headerRule: HeaderRule;

  constructor(kit: () => EngineKit, verify: (claim: SignatureClaim) => boolean) {
    this.headerRule = (block, parent, chain) => {
      const reason = kit().headerRule(block, parent, chain);
      if (reason !== undefined || !this.#unchecked.has(block)) return reason;
      const attached = kit().listAttachmentClaims(block);
      if (attached.ok && attached.value.every(verify)) return undefined;
      const detail = attached.ok ? "a signature is not valid" : attached.error.detail;
      return { code: "ATTACHMENT_INVALID", detail: `block ${block.header.height} ${block.id}: ${detail}` };
    };
  }

  markUnchecked(block: Block): void {
    this.#unchecked.add(block);
  }
}
