/**
 * Detects that this producer has signed two histories, as it does after a start from an older copy of its disk [S17]
 * (docs/design/protocol.md, section 4, "Two histories").
 */
import type { PeerKey } from "../../base/key.ts";
import { type Header, headerMessage } from "../../chain/block/header.ts";
import { findAncestorAt } from "../../chain/blockNode.ts";
import type { Genesis } from "../../chain/genesis.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { countToleratedByzantine, listConfigurations } from "../../chain/producers/producerSets.ts";
import type { Certificate } from "../certificate.ts";
import type { Core } from "../protocol/context.ts";
import type { TwoHistories } from "../reasonCodes.ts";

export type Place = Pick<Header, "height" | "view" | "time">;

/** This node's key and chain. `blockLog` has the irreversible blocks that have left the memory. */
export interface OwnHistory extends Pick<Core, "ledger"> {
  readonly options: {
    readonly self: string;
    readonly genesis: Pick<Genesis, "engine">;
    readonly listRestartBlocks?: () => readonly Place[];
    readonly blockLog: {
      getIdAt(height: number): string | undefined;
      getBlockAt(height: number): { readonly headerBytes: Uint8Array } | undefined;
    };
  };
}

/** Whether two blocks cannot be on one chain, along which the time rises and the view never falls. */
export function areOutOfOrder(a: Place, b: Place): boolean {
  if (a.height === b.height) return a.view !== b.view || a.time !== b.time;
  const [lower, higher] = a.height < b.height ? [a, b] : [b, a];
  return higher.view < lower.view || higher.time <= lower.time;
}

/**
 * Whether a block is out of order with this node's newest block, or with the first one after a restart. A producer that
 * has started from an older disk made that block after all that it forgot, and still knows it when it has pruned.
 */
function isOutOfOrderWithChain({ ledger, options }: OwnHistory, block: Place): boolean {
  const known = [ledger.committed.block.header, ...(options.listRestartBlocks?.() ?? [])];
  return known.some((each) => areOutOfOrder(block, each));
}

/** The blocks with which other nodes say that they have begun after their last starts. */
export type ReportedRestarts = readonly (readonly [
  PeerKey,
  { readonly restarts?: { readonly blocks: readonly Place[] } },
])[];

/**
 * Whether producers, at least one of them honest, have restarted on a history that fits a newer block, and lacks this
 * node's committed one. Their reports also reach a node whose peers have pruned every block that could prove it.
 * @param set the producers of the newer block. This node's own set can have keys that were stolen since, or tolerate
 * fewer faults than the chain does by now
 */
export function haveProducersForgotten(
  { ledger, options }: OwnHistory,
  reports: ReportedRestarts,
  newer: Place,
  set: Configuration,
): boolean {
  const { block } = ledger.committed;
  const contradicts = (each: Place): boolean => areOutOfOrder(each, block.header) && !areOutOfOrder(each, newer);
  const witnesses = reports.filter(
    ([key, { restarts }]) => set.producers.includes(key) && restarts?.blocks.some(contradicts) === true,
  );
  if (witnesses.length === 0 || block.header.height === 0) return false;
  return witnesses.length > countToleratedByzantine(options.genesis.engine, set);
}

/**
 * Whether this producer is among the signers of a commit that contradicts its committed chain. The caller verifies the
 * signatures.
 */
export function showsOtherOwnHistory(own: OwnHistory, certificate: Certificate): boolean {
  const { isFinal, claims, header, id } = certificate;
  const { ledger, options } = own;
  if (!isFinal || !claims.some(({ key }) => key === options.self)) return false;
  const mine = header.height > ledger.committed.height ? undefined : findCommittedId(own, header.height);
  const contradicts = mine === undefined ? isOutOfOrderWithChain(own, header) : mine !== id;
  return contradicts && provesCommit(own, certificate);
}

/**
 * Former producers could complete a certificate around an honest vote for a block that lost [P2]. So a certificate of a
 * former set proves a commit only if that set tolerates all its signers that may be Byzantine by now.
 */
function provesCommit({ ledger, options }: OwnHistory, { claims, header }: Certificate): boolean {
  const sets = ledger.producerSets.findKnownProducerSets(header.configuration);
  if (sets === undefined || !ledger.isFormerProducerSet(sets.hash)) return true;
  const { engine } = options.genesis;
  const { current } = ledger.committed.setsAfter;
  const others = claims.filter(({ key }) => key !== options.self);
  const staying = others.filter(({ key }) => current.producers.includes(key)).length;
  const suspects = others.length - staying + Math.min(staying, countToleratedByzantine(engine, current));
  return listConfigurations(sets).every((set) => suspects <= countToleratedByzantine(engine, set));
}

/** Builds the reason to halt for a certificate for which {@link showsOtherOwnHistory} holds. */
export function toTwoHistories(own: OwnHistory, { height, id, header }: Certificate): TwoHistories {
  const { committed } = own.ledger;
  // The blocks that this node has made since it forgot are dated after the forgotten ones, unless a clock went back.
  let [low, high] = [1, Math.min(height, committed.height)];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if ((findCommittedTime(own, middle) ?? 0) > header.time) high = middle;
    else low = middle + 1;
  }
  return {
    code: "SIGNED_TWO_HISTORIES",
    own: { height: committed.height, id: committed.id },
    other: { height, id },
    ownFrom: high,
  };
}

function findCommittedId({ ledger, options }: OwnHistory, height: number): string | undefined {
  return findAncestorAt(ledger.committed, height)?.id ?? options.blockLog.getIdAt(height);
}

function findCommittedTime({ ledger, options }: OwnHistory, height: number): number | undefined {
  const block = findAncestorAt(ledger.committed, height)?.block ?? options.blockLog.getBlockAt(height);
  const header = block && headerMessage.decode(block.headerBytes);
  return header?.ok === true ? header.value.time : undefined;
}
