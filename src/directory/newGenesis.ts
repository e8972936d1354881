/** The genesis of a new chain, as `found`, `init`, `testnet` and `devnet` write it. */
import { err, type Result } from "../../base/result.ts";
import { ISOLATED_EXPIRY_AHEAD_MS } from "../../chain/constants.ts";
import type { ChainLimits, EngineName, StateFile } from "../../chain/genesis.ts";
import { DEEP_LOADING_RULES, ISOLATION_RULES } from "../../chain/versions.ts";
import { type ChosenApplication, toGenesisApplication } from "./genesisApplication.ts";
import {
  DEFAULT_LIMITS,
  type GenesisError,
  type GenesisFile,
  type GenesisProducer,
  parseGenesis,
} from "./genesisFile.ts";

export interface ChainPlan {
  readonly name: string;
  /** Time of the genesis, in ms since the epoch. */
  readonly time: number;
  readonly engine: EngineName;
  readonly producers: readonly GenesisProducer[];
  /** The chain's application. Default: the built-in key-value store. */
  readonly application?: ChosenApplication | undefined;
  /** Replaces the initial state that comes with the application. */
  readonly initialState?: unknown;
  /** Chunk count and root hash of the file `genesis.state`, used in place of an embedded initial state. */
  readonly stateFile?: StateFile | undefined;
  /** Limits that differ from the defaults. They are validated when the genesis is created. */
  readonly limits?: Readonly<Record<string, unknown>> | undefined;
  /** Version of the chain's rules. Default: the first version, so that older releases can take part. */
  readonly rules?: number | undefined;
  readonly isPrivate?: boolean;
}

/** The limits that a new chain gets unless its founders set others. */
export function getNewChainLimits(isIsolated: boolean): ChainLimits {
  return isIsolated ? { ...DEFAULT_LIMITS, expiryAheadMs: ISOLATED_EXPIRY_AHEAD_MS } : DEFAULT_LIMITS;
}

/** Creates a genesis with all limits explicit, so that changed defaults in a later release do not affect the chain. */
export function createGenesisFile(plan: ChainPlan): Result<GenesisFile, GenesisError> {
  const { name, time, engine, producers, stateFile, rules } = plan;
  const needed = plan.application?.packed?.loadsDeeply ? DEEP_LOADING_RULES : ISOLATION_RULES;
  if (plan.application?.packed?.isIsolated === true && (rules ?? 1) < needed) {
    const why = `${plan.application.module} is isolated code, which needs version ${needed} of the rules`;
    const message = `${why}; leave --rules out, or pack the application with: cairn pack --trusted`;
    return err({ code: "GENESIS_INVALID", path: "rules", message });
  }
  // Isolated code brings its own library, so it need not be loaded here.
  const code = plan.application?.packed?.isIsolated === true ? undefined : plan.application?.application;
  const conflict = code?.findRulesConflict?.({ rules: rules ?? 1, application: code.version });
  if (conflict !== undefined)
    return err({ code: "GENESIS_INVALID", path: "rules", message: `${conflict}; leave --rules out` });
  const { initialState: usual, ...application } = toGenesisApplication(plan.application);
  const { initialState = usual } = plan;
  return parseGenesis({
    name,
    time,
    engine,
    producers,
    application: { ...application, ...(stateFile === undefined ? { initialState } : { stateFile }) },
    ...(plan.isPrivate === true && { private: true }),
    limits: { ...getNewChainLimits(plan.application?.packed?.isIsolated === true), ...plan.limits },
    ...(rules !== undefined && { rules }),
  });
}
