/** The options, effects and context of gossip. */
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import type { CodeStore } from "./codeExchange.ts";
import type { ProposalBoard } from "./storedProposals.ts";
import type { MempoolContext } from "../mempool/context.ts";
import type { Core } from "../protocol/context.ts";

export interface GossipOptions {
  /** Proposals that this node held before the restart. */
  readonly proposals?: ProposalBoard;
  /** Names and addresses of the producers in the genesis file, used to describe proposals. */
  readonly firstProducers?: readonly ProducerEntry[];
  /** Packed applications on this node's disk; undefined if it neither fetches nor serves them. */
  readonly code?: CodeStore | undefined;
}

export type GossipEffect =
  /** Stores the producer change proposals that this node knows, for the next start. */
  | { readonly kind: "keepProposals"; readonly board: ProposalBoard }
  /**
   * Stores a received application file, whose hash is `code`, as data. The files whose hashes are in `named` must not
   * be deleted.
   */
  | { readonly kind: "keepCode"; readonly code: string; readonly file: Uint8Array; readonly named: readonly string[] };

export type GossipContext = Core<GossipOptions, GossipEffect> & Pick<MempoolContext, "mempool">;
