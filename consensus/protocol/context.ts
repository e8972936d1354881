/** The context that all components of the replica share: startup data, clocks, effects, ledger and mempool. */
import type { Ledger } from "../../chain/ledger.ts";
import type { EngineAdapter } from "../engines/engineAdapters.ts";
import type { FinalityTracker } from "../finalityTracker.ts";
import type { Mempool } from "../mempool/mempool.ts";
import type { BestChain } from "../sync/bestChain.ts";
import type { SyncLimits } from "../sync/constants.ts";
import type { CommonTime } from "./commonTime.ts";
import type { ReplicaOptions } from "../replica/replicaOptions.ts";
import type { StepEffects } from "./stepEffects.ts";
import type { VerifiedSignatures } from "../replica/inbox/signatureClaims.ts";
import type { StepTimer } from "./stepTimer.ts";

export interface Core {
  readonly start: ReplicaOptions;
  readonly syncLimits: SyncLimits;
  readonly effects: StepEffects;
  /** Monotonic time in ms, which all timers use. */
  readonly now: () => number;
  readonly stepTime: StepTimer;
  readonly verified: VerifiedSignatures;
  readonly commonTime: CommonTime;
  /**
   * Returns the cluster's agreed time, ms, but at least the committed block's timestamp. Timestamps in messages are
   * compared with this time.
   */
  readonly getCommonTime: () => number;
  /** Returns the rules and decoders of the current consensus engine. */
  readonly getEngineAdapter: () => EngineAdapter;
  readonly ledger: Ledger;
  readonly finality: FinalityTracker;
  /** Returns the height of the newest known certified block, stored locally or not; 0 if there is none. */
  readonly getCertifiedHeight: () => number;
  readonly chain: BestChain;
  readonly mempool: Mempool;
}
