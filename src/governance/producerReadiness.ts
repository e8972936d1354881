/**
 * Checks whether the producers of a proposed set are running and could vote, judging by one node's view of the network.
 */
import type { EngineName } from "../../chain/genesis.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import type { ProducerEntry, ProducerProposal } from "../../chain/producers/producerChange.ts";
import { computeQuorumSize } from "../../chain/producers/producerSets.ts";
import { NEWCOMER_RULES } from "../../chain/versions.ts";
import type { EngineStatus } from "../../consensus/engine.ts";
import { isAddress, parseAddress } from "../../net/link/address.ts";
import type { Peers, Producers } from "../client/responseGuards.ts";
import { toPrintable } from "../system/displayText.ts";

/** The network as a node sees it. */
export interface NetworkView {
  readonly engine: EngineName;
  readonly producers: Producers;
  readonly peers: Peers;
  /** Height of the node's head. */
  readonly head: number;
  /**
   * Self-reported engine statuses, by producer key. Needed because only a producer itself knows that it is recovering.
   */
  readonly ownStatuses: ReadonlyMap<string, EngineStatus>;
}

/** A new producer that lags by more blocks than this does not count towards a live quorum. */
const MAX_LAG_BLOCKS = 1_000;

/**
 * Returns the proposed producers to check for liveness. A producer that rotates its key votes with the old key until
 * the change ends, so its old key is checked instead of the new one. This is safe: if its node lacks the new key, the
 * change is never confirmed and never begins [N1].
 */
export function computeSetForLivenessCheck(
  { producers: next, force }: ProducerProposal,
  now: Producers,
): readonly ProducerEntry[] {
  const { producers: current, versions } = now;
  const differing = next.flatMap((entry, index) =>
    entry.key === current[index]?.key ? [] : [{ entry, old: current[index] }],
  );
  const [{ entry, old } = {}] = differing;
  const isAwaited = force !== true && versions.rules >= NEWCOMER_RULES;
  if (!isAwaited || next.length !== current.length || differing.length !== 1 || !entry || !old) return next;
  const isUp = old.state === "self" || old.state === "active";
  if (!isUp || old.name !== entry.name || old.address !== entry.address) return next;
  return next.map((each) => (each === entry ? { ...entry, key: old.key } : each));
}

/**
 * Explains why a change would lack a live quorum. Both the old and the new set need one during the change.
 * @param engine engine of the new set
 */
export function findLiveQuorumProblems(
  next: readonly ProducerEntry[],
  view: NetworkView,
  engine: EngineName = view.engine,
): string[] {
  const present = checkLiveQuorum("of the current set", view.producers.producers, view);
  return [...present, ...checkLiveQuorum("of the new set", next, { ...view, engine })];
}

/** Lists the producers with a new key or address that the queried node has not dialed itself. */
export function listProducersToDial(
  next: readonly ProducerEntry[],
  { producers, peers }: NetworkView,
): ProducerEntry[] {
  return next.filter(({ key, address }) => {
    const isAsBefore = producers.producers.some((each) => each.key === key && each.address === address);
    const isDialed = ({ direction, ...each }: Peers["peers"][number]): boolean =>
      each.key === key && direction === "outbound" && isSameAddress(each.address, address);
    return address !== "" && !isAsBefore && !peers.peers.some(isDialed);
  });
}

function isSameAddress(one: string, other: string): boolean {
  return one === other || (isAddress(one) && isAddress(other) && parseAddress(one).text === parseAddress(other).text);
}

/** Finds the producers that could not be dialed, although the queried node sees them running. */
export function findUndialableProducers(
  { producers, peers }: NetworkView,
  dialed: readonly ProducerEntry[],
  found: ReadonlySet<string>,
): ProducerEntry[] {
  const isHeard = (key: string): boolean =>
    peers.peers.some((each) => each.key === key) ||
    producers.producers.some((each) => each.key === key && each.state === "active");
  return dialed.filter(({ key }) => !found.has(key) && isHeard(key));
}

/**
 * Describes the new producers that appear not to run, judging by the queried node's peers and a dial from this machine.
 */
export function describeOfflineNewProducers(
  next: readonly ProducerEntry[],
  view: NetworkView,
  dialed: readonly ProducerEntry[],
  found: ReadonlySet<string>,
): string[] {
  const { producers, peers } = view;
  const hidden = findUndialableProducers(view, dialed, found);
  return next.flatMap(({ key, name, address }) => {
    if (hidden.some((each) => each.key === key)) return [];
    const isNew = !producers.producers.some((each) => each.key === key);
    const who = `${toPrintable(name) || "the producer"} (${key.slice(0, 12)})`;
    if (dialed.some((each) => each.key === key) && !found.has(key))
      return [
        `${who} does not answer at ${address}, dialed from this machine, and has no link with the node that was asked`,
      ];
    const isKnown = found.has(key) || peers.peers.some((each) => each.key === key);
    return isNew && address === "" && !isKnown ? [`${who} is not a peer of the node that was asked`] : [];
  });
}

/**
 * Describes the proposed producers that report having no vote record (persistent consensus state), and so could not
 * vote.
 * @param problems codes of the problems that nodes report, by key
 */
export function describeMissingVoteRecords(
  next: readonly ProducerEntry[],
  problems: ReadonlyMap<string, readonly string[]>,
): string[] {
  return next
    .filter(({ key }) => problems.get(key)?.includes("NO_VOTE_RECORD"))
    .map(
      ({ key, name }) =>
        `${toPrintable(name) || "the producer"} (${key.slice(0, 12)}) has no vote record, and could not vote`,
    );
}

function checkLiveQuorum(which: string, set: readonly ProducerEntry[], view: NetworkView): string[] {
  const needed = computeQuorumSize(view.engine, makeConfiguration(set.map(({ key }) => key)));
  const missing = set.flatMap(({ key, name }) => {
    const why = findProducerDownReason(key, view);
    return why === undefined ? [] : [`${toPrintable(name || key.slice(0, 12))} ${why}`];
  });
  const up = set.length - missing.length;
  if (up >= needed) return [];
  return [`${up} of ${set.length} producers ${which} are up, ${needed} must be: ${missing.join("; ")}`];
}

function findProducerDownReason(key: string, { producers, peers, head, ownStatuses }: NetworkView): string | undefined {
  const own = ownStatuses.get(key);
  if (own === "recovering" || own === "halted") return `is ${own}, by its own report`;
  const state = producers.producers.find((each) => each.key === key)?.state;
  if (state !== undefined) return state === "self" || state === "active" ? undefined : `is ${state}`;
  const peer = peers.peers.find((each) => each.key === key);
  if (peer === undefined) return "is not a peer of this node";
  const behind = peer.height === undefined ? 0 : head - peer.height;
  return behind > MAX_LAG_BLOCKS ? `is ${behind} blocks behind` : undefined;
}
