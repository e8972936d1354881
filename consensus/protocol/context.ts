/** The context that all components of the replica share: startup data, clocks, effects and ledger. */
import type { Ledger } from "../../chain/ledger.ts";
import type { EngineAdapter } from "../engines/engineAdapters.ts";
import type { FinalityTracker } from "../finalityTracker.ts";
import type { VerifiedSignatures } from "./verifiedSignatures.ts";
import type { CommonTime } from "./commonTime.ts";
import type { StepEffects, AnyEffect } from "./stepEffects.ts";
import type { StepTimer } from "./stepTimer.ts";
import type { CoreOptions } from "./options.ts";
import type { PeerKey } from "../../base/key.ts";
import type { Feature } from "../messages/declaration.ts";

/** `Options` and `Own` are the startup options and the effects that a protocol adds to the shared ones. */
export interface Core<Options = unknown, Own extends AnyEffect = never> {
  readonly options: CoreOptions & Options;
  readonly effects: Omit<StepEffects<Own>, `finish${string}`>;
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
  /** Whether a neighbour has announced a feature. It penalizes the messages of other features. */
  readonly hasFeature: (peer: PeerKey, feature: Pick<Feature, "name">) => boolean;
  readonly ledger: Ledger;
  readonly finality: FinalityTracker;
  /** Returns the height of the newest known certified block, stored locally or not; 0 if there is none. */
  readonly getCertifiedHeight: () => number;
}
