/**
 * Verifies a block's consensus data (such as certificates) that could not be verified on arrival. This happens during a
 * producer change, while the blocks that define the signers are still pending. The signatures are then verified when
 * the ledger validates the block on top of its parent.
 */
import type { Block } from "../../../chain/block/block.ts";
import type { HeaderRule } from "../../../chain/headerRules.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { EngineAdapter } from "../../engines/engineAdapters.ts";

export class DeferredCertificateChecks {
  /** Blocks whose consensus data (certificates) has not been verified yet. */
  readonly #unchecked = new WeakSet<Block>();
  readonly headerRule: HeaderRule;

  constructor(getEngineAdapter: () => EngineAdapter, verify: (claim: SignatureClaim) => boolean) {
    this.headerRule = (block, parent, chain) => {
      const reason = getEngineAdapter().headerRule(block, parent, chain);
      if (reason !== undefined || !this.#unchecked.has(block)) return reason;
      const attached = getEngineAdapter().listAttachmentSignatures(block);
      if (attached.ok && attached.value.every(verify)) return undefined;
      const detail = attached.ok ? "a signature is not valid" : attached.error.detail;
      return { code: "ATTACHMENT_INVALID", detail: `block ${block.header.height} ${block.id}: ${detail}` };
    };
  }

  markUnchecked(block: Block): void {
    this.#unchecked.add(block);
  }
}
