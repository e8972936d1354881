/**
 * Models a chain that continues an earlier chain, as after `cairn recover`. Such a chain starts with an inherited
 * state.
 */
import { fromBinaryString, toBinaryString, utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { ContinuedChain } from "../../../chain/genesis.ts";
import { encodeKvValue } from "../../../src/kv/kvPayload.ts";
import { SeededRandom } from "./seededRandom.ts";
import { StateDisk } from "./disk.ts";
import type { Entries } from "../oracles/state.ts";

/** The data that a simulated chain inherits from the one before it. */
export interface PreviousChain {
  /** Height of the previous chain's last block, as applications see it. */
  readonly height: number;
  /** Entries of the previous chain's final state, in key order. */
  readonly entries: Entries;
}

/** Share of the runs in which the chain continues another one. */
const CONTINUED_CHAIN_SHARE = 0.15;

/**
 * Draws the previous chain's height and final state, whose keys overlap with the workload's. Undefined: the chain is
 * new.
 */
export function drawPreviousChain(seed: number): PreviousChain | undefined {
  const random = SeededRandom.createNamedStream(seed, "past");
  if (!random.chance(CONTINUED_CHAIN_SHARE)) return undefined;
  const height = random.integer(1, 1_000);
  const keys = Array.from({ length: random.integer(1, 60) }, (_, index) => `key ${index * random.integer(1, 3)}`);
  const entries = [...new Set(keys)].sort().map((key, index) => {
    return { key: toBinaryString(utf8(key)), value: encodeKvValue(random.integer(0, height), utf8(`before ${index}`)) };
  });
  return { height, entries };
}

/** Makes the genesis field that references the previous chain. Its ids are made up, because no run looks them up. */
export function toGenesisContinuesField({ height }: PreviousChain, rules: number): ContinuedChain {
  const [chainId, id, root] = ["chain", "block", "state"].map((what) => sha256Hex(utf8(`earlier ${what}`))) as [
    string,
    string,
    string,
  ];
  return { chainId, height, id, applicationHeight: height, rules, state: { parts: 1, root } };
}

/** The state database of a node that has no blocks yet. */
export function createInitialState(past: PreviousChain | undefined): StateDisk {
  if (past === undefined) return new StateDisk();
  return StateDisk.fromSnapshot(
    0,
    past.entries.map(({ key, value }) => ({ key: fromBinaryString(key), value })),
  );
}
