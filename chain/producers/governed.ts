/** The settings that producers govern: those in force, and the changes that a block has accepted. */
import { toHex } from "../../base/bytes.ts";
import { type ByteList, elementAt } from "../block/byteList.ts";
import { decodeTransaction, transactionId } from "../block/transaction.ts";
import type { Genesis } from "../genesis.ts";
import { limitsUnder } from "./clauses.ts";
import type { Configuration } from "./configuration.ts";
import {
  decodeChangeReceipt,
  decodeProducerChange,
  type ProducerChange,
  type ProducerEntry,
  type ProducerSetRecord,
} from "./producerChange.ts";
import type { Governed } from "./producerDifference.ts";
import { versionsOf } from "./producerSets.ts";
import { termsOf } from "./terms.ts";

/** Finds a producer's name and address in the last change or the genesis. Unknown values are empty. */
export function producerEntryOf(
  key: string,
  { producers, left }: ProducerSetRecord,
  genesis: { readonly producers: readonly ProducerEntry[] },
): ProducerEntry {
  const irreversible = producers.find((each) => each.key === key) ?? left.find((each) => each.key === key);
  const first = genesis.producers.find((each) => each.key === key);
  return {
    key,
    name: irreversible?.name || (first?.name ?? ""),
    address: irreversible?.address || (first?.address ?? ""),
  };
}

/** The settings that are in force under a configuration. */
export function governedUnder(
  configuration: Configuration,
  genesis: Pick<Genesis, "engine" | "versions" | "terms" | "limits">,
  entryOf: (key: string) => ProducerEntry,
): Governed {
  return {
    producers: configuration.producers.map(entryOf),
    engine: configuration.engine ?? genesis.engine,
    versions: versionsOf({ current: configuration }, genesis.versions),
    terms: termsOf(configuration, genesis.terms),
    limits: limitsUnder(configuration, genesis),
  };
}

/** A change that the chain has accepted, with id and nonce of its transaction. */
interface Accepted extends ProducerChange {
  readonly id: string;
  readonly nonce: Uint8Array;
}

/** Proposals that the transactions of a block have brought into the chain. */
export function acceptedIn(transactions: ByteList, receipts: readonly Uint8Array[]): Accepted[] {
  return receipts.flatMap((receipt, index) => {
    if (decodeChangeReceipt(receipt)?.ok !== true) return [];
    const bytes = elementAt(transactions, index);
    const decoded = decodeTransaction(bytes);
    const change = decoded.ok ? decodeProducerChange(decoded.value.payload) : undefined;
    if (!decoded.ok || change === undefined || change.confirms === true) return [];
    return [{ ...change, nonce: decoded.value.nonce, id: toHex(transactionId(bytes)) }];
  });
}
