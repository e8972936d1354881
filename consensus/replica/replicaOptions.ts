/** A replica's startup options: those of its protocols, and what it needs to construct them. */
import type { ExecutionEnvironment } from "../../chain/execution/execution.ts";
import type { DocumentStartOptions } from "../documents/context.ts";
import type { GossipOptions } from "../gossip/context.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { SyncOptions } from "../sync/context.ts";

export interface ReplicaOptions extends CoreOptions, SyncOptions, GossipOptions, DocumentStartOptions {
  /**
   * Largest batch of a message's signatures that is checked in the step that receives the message; default 0. Other batches
   * are checked by the effect `checkSignatures`.
   */
  readonly checkedInStep?: number;
  /** State database and duplicate window, both as of `oldest`. */
  readonly execution: ExecutionEnvironment;
  readonly certificate: Uint8Array;
  /** Evidence against producers on this node's disk. */
  readonly evidence?: readonly Uint8Array[];
  /** Floods broadcasts over all connections, to measure how much traffic the broadcast tree saves. Default false. */
  readonly floods?: boolean;
}
