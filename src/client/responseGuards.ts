/**
 * Types and type guards for node responses, as declared in `src/api`. The guards check only the fields that the client
 * and its users rely on. They do not use the schemas, because web pages do not load zod.
 */
import type { BlockAnswer as AnyBlock } from "../api/blocks.ts";
import type { GenesisAnswer } from "../api/chain.ts";
import type { Routes } from "../api/network.ts";
import type { NodeStatus, Peers, Producers } from "../api/node.ts";
import { isReceipt, type Receipt } from "./submit/outcome.ts";
import {
  type Guard,
  isNonNegativeInteger,
  isHexId,
  isNumber,
  isText,
  listOf,
  objectWith,
  orAbsent,
  orNull,
} from "../../base/jsonGuards.ts";
import { describeUnsupportedRelease } from "./request/unsupportedRelease.ts";
import type { TransactionContent } from "./submit/transactionState.ts";

export type { GenesisAnswer, NodeStatus, Peers, Producers, Routes };

export type BlockHeader = AnyBlock["header"];

export interface BlockAnswer extends Omit<AnyBlock, "transactions" | "receipts"> {
  /** Absent unless requested. A stream with a topic includes only the transactions of that topic. */
  readonly transactions?: readonly (TransactionContent & {
    readonly id: string;
    readonly index: number;
    /** In a stream: the version of the application that has executed it, if the node knows that. */
    readonly applicationVersion?: number;
  })[];
  /** Receipts in the order of `transactions`; null if the node does not hold them. */
  readonly receipts?: readonly Receipt[] | null;
}

export interface BlockPage {
  readonly blocks: readonly BlockAnswer[];
  /** Value to pass as `from` to get the next page; null once the newest block is reached. */
  readonly next: number | null;
}

const NAMED_KEY_GUARDS = { name: isText, key: isText };
const REFERENCE_GUARDS = { height: isNonNegativeInteger, id: isHexId, time: isNonNegativeInteger };
const PRODUCER_GUARDS = { key: isHexId, name: isText, address: isText };

const hasStatusMembers: Guard<NodeStatus> = objectWith({
  chainId: isHexId,
  name: isText,
  node: objectWith({ ...NAMED_KEY_GUARDS, role: isText }),
  consensus: objectWith({
    engine: isText,
    engines: listOf(objectWith({ from: isNonNegativeInteger, engine: isText })),
    status: isText,
    view: isNonNegativeInteger,
    producers: listOf(objectWith(NAMED_KEY_GUARDS)),
  }),
  head: objectWith(REFERENCE_GUARDS),
  irreversible: objectWith(REFERENCE_GUARDS),
  sync: objectWith({ state: isText, rate: isNumber }),
  peers: isNonNegativeInteger,
  mempool: objectWith({ count: isNonNegativeInteger }),
});

/** Accepts only the status of a supported release, which has all fields of the type. */
export function isNodeStatus(value: unknown): value is NodeStatus {
  return hasStatusMembers(value) && describeUnsupportedRelease(value) === undefined;
}

export const isPeers: Guard<Peers> = objectWith({
  peers: listOf(objectWith({ ...NAMED_KEY_GUARDS, role: isText, address: isText, direction: isText, phase: isText })),
  off: listOf(objectWith({ key: isHexId, name: orAbsent(isText) })),
});

export const isRoutes: Guard<Routes> = objectWith({
  routes: listOf(
    objectWith({
      producer: isHexId,
      name: isText,
      via: orNull(isHexId),
      metric: orNull(isNumber),
      candidates: listOf(objectWith({ via: isHexId })),
    }),
  ),
});

export const isProducers: Guard<Producers> = objectWith({
  producers: listOf(objectWith({ ...PRODUCER_GUARDS, state: isText })),
  config: isHexId,
  activeFrom: isNonNegativeInteger,
  changes: isNonNegativeInteger,
  versions: objectWith({ rules: isNonNegativeInteger, application: isNonNegativeInteger }),
  terms: objectWith({}),
  limits: objectWith({}),
  approval: objectWith({ rule: isText, needed: isNonNegativeInteger }),
  change: orNull(objectWith({ height: isNonNegativeInteger, producers: listOf(objectWith(PRODUCER_GUARDS)) })),
});

export const isGenesis: Guard<GenesisAnswer> = objectWith({
  name: isText,
  producers: listOf(objectWith(NAMED_KEY_GUARDS)),
  application: objectWith({ name: isText }),
});

const hasBlockMembers: Guard<BlockAnswer> = objectWith({
  height: isNonNegativeInteger,
  id: isHexId,
  header: objectWith({
    height: isNonNegativeInteger,
    parent: isHexId,
    view: isNonNegativeInteger,
    producer: isText,
    time: isNonNegativeInteger,
  }),
  transactionCount: isNonNegativeInteger,
  transactions: orAbsent(
    listOf(
      objectWith({
        id: isHexId,
        index: isNonNegativeInteger,
        bytes: isText,
        applicationVersion: orAbsent(isNonNegativeInteger),
      }),
    ),
  ),
  receipts: orAbsent(orNull(listOf(isReceipt))),
});

export function isBlockResponse(value: unknown): value is BlockAnswer {
  if (!hasBlockMembers(value)) return false;
  const { height, status, header, transactions, receipts } = value;
  if (header.height !== height || (status !== "pending" && status !== "irreversible")) return false;
  return !receipts || receipts.length === transactions?.length;
}

export const isBlockPage: Guard<BlockPage> = objectWith({
  blocks: listOf(isBlockResponse),
  next: orNull(isNonNegativeInteger),
});
