/** Registers other chains, and follows their changes of producers. */
import type { StateOf } from "../../application/index.ts";
import { type ChainParts, failOperation, type RegisteredChain, requireSafeChain } from "./state.ts";
import {
  type ChainAnchor,
  findWeakness,
  getLastChangeHeight,
  getPresentSet,
  readAnchor,
  trustChange,
  verifyChange,
} from "./verifier.ts";

type State = StateOf<ChainParts>;

/** The input of `registerChain`. */
export interface ChainRegistration {
  /** A name for the chain. Another registration under this name replaces the chain, and keeps its accepted facts. */
  readonly chain: string;
  /** The parsed `genesis.json` of the chain. */
  readonly genesis: unknown;
  /** The organisations that run its producers. */
  readonly members: readonly string[];
  /** The last two of its `changes` in `/v1/proofs/producers`, or as many as it has. */
  readonly changes?: readonly unknown[] | undefined;
}

/** Reads the chain that a registration describes, and fails unless it can be registered. */
export function checkRegistration(
  { chain, genesis, members, changes = [] }: ChainRegistration,
  state: State,
): ChainAnchor {
  let anchor =
    readAnchor(genesis as never) ?? failOperation("WRONG_CHAIN", "genesis must be the content of a genesis.json");
  for (const [index, change] of changes.entries()) {
    const moved = index < changes.length - 1 ? trustChange(anchor, change) : verifyChange(anchor, change);
    if (!moved.ok || moved.value === anchor)
      failOperation("WRONG_CHAIN", "changes must be the last two of this chain's changes of producers, oldest first");
    anchor = moved.value;
  }
  const weakness = findWeakness(anchor, members.length);
  if (weakness !== null) failOperation("UNSAFE_CHAIN", `one member could forge the proofs of ${chain}: ${weakness}`);
  for (const key of listNameKeys(anchor, members)) {
    const name = state.chainNames.get(key) ?? chain;
    if (name !== chain) failOperation("CHAIN_EXISTS", `${key[1]} has registered this chain as ${name}; use that name`);
  }
  const { chainId } = anchor;
  const before = state.registeredChains.get(chain);
  // Otherwise a member could use up the name's keys with a stranger, and its partner's true facts would never count.
  if (before !== undefined && before.members.filter((member) => members.includes(member)).length < 2)
    failOperation(
      "CHAIN_EXISTS",
      `${chain} belongs to ${before.members.join(", ")}; keep two of them, or choose another name`,
    );
  const goesBack =
    before?.chainId === chainId
      ? getLastChangeHeight(anchor) < before.changedAt
      : members.some((member) => state.chainNames.has([chainId, member]));
  if (goesBack)
    failOperation("WRONG_CHAIN", `these producers of ${chain} are retired; give its newest genesis and changes`);
  // The requester may have made up the block of the last change. It proves no fact, even if the approvers overlook that.
  return { ...anchor, known: undefined };
}

/** Names are recorded for each member, so that strangers cannot block a chain by registering its genesis first. */
function listNameKeys({ chainId, continues }: ChainAnchor, members: readonly string[]): (readonly [string, string])[] {
  const ids = continues === null ? [chainId] : [chainId, continues];
  return ids.flatMap((id) => members.map((member) => [id, member] as const));
}

export function registerChain(registration: ChainRegistration, state: State): RegisteredChain {
  const { chain, members } = registration;
  const anchor = checkRegistration(registration, state);
  for (const key of listNameKeys(anchor, members)) state.chainNames.set(key, chain);
  return storeChain(state, chain, members, anchor);
}

/** A change to an unsafe set suspends the chain. Refusing the change would leave the retired keys in force. */
export function followChain(state: State, chain: string, changes: readonly unknown[], by: string): RegisteredChain {
  const { members, anchor: known } = requireSafeChain(state, chain);
  if (!members.includes(by)) failOperation("OTHER_ORGANISATION", `only the members of ${chain} report its changes`);
  let anchor = known;
  for (const change of changes) {
    const moved = verifyChange(anchor, change);
    if (!moved.ok)
      failOperation(
        "WRONG_PROOF",
        `a change of ${chain} is invalid or missing; give those of /v1/proofs/producers?above=${getLastChangeHeight(known)}`,
      );
    anchor = moved.value;
    if (findWeakness(anchor, members.length) !== null) break;
  }
  return storeChain(state, chain, members, anchor);
}

function storeChain(state: State, chain: string, members: readonly string[], anchor: ChainAnchor): RegisteredChain {
  const { chainId, application } = anchor;
  const { producers, code = anchor.code } = getPresentSet(anchor);
  const [changedAt, suspended] = [getLastChangeHeight(anchor), findWeakness(anchor, members.length)];
  const changeId = anchor.changes.at(-1)?.id ?? null;
  const registered = { chainId, members, application, code, producers, changedAt, changeId, suspended };
  state.registeredChains.set(chain, registered);
  state.chainAnchors.set(chain, anchor);
  return registered;
}
