/** The settings that producers govern: those in force, and the changes that a block has accepted. */
import { toHex } from "../../base/bytes.ts";
import { type ByteList, getElement } from "../block/byteList.ts";
import { decodeTransaction, computeTransactionId } from "../block/transaction.ts";
import type { Genesis } from "../genesis.ts";
import { getLimitsInForce } from "./clauses.ts";
import type { Configuration } from "./configuration.ts";
import {
  decodeChangeReceipt,
  decodeProducerChange,
  type ProducerChange,
  type ProducerEntry,
  type ProducerSetRecord,
} from "./producerChange.ts";
import type { GovernedSettings } from "./producerDifference.ts";
import { getProducerSetVersions } from "./producerSets.ts";
import { getTermsInForce } from "./chainTerms.ts";

/** Finds a producer's name and address in the last change or the genesis. Unknown values are empty. */
export function findProducerEntry(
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
export function getGovernedSettings(
  configuration: Configuration,
  genesis: Pick<Genesis, "engine" | "versions" | "terms" | "limits">,
  entryOf: (key: string) => ProducerEntry,
): GovernedSettings {
  return {
    producers: configuration.producers.map(entryOf),
    engine: configuration.engine ?? genesis.engine,
    versions: getProducerSetVersions({ current: configuration }, genesis.versions),
    terms: getTermsInForce(configuration, genesis.terms),
    limits: getLimitsInForce(configuration, genesis),
  };
}

/** A change that the chain has accepted, with id and nonce of its transaction. */
interface AcceptedProducerChange extends ProducerChange {
  readonly id: string;
  readonly nonce: Uint8Array;
}

/** Lists the producer changes that a block's transactions proposed successfully. Confirmations are left out. */
export function listAcceptedChanges(transactions: ByteList, receipts: readonly Uint8Array[]): AcceptedProducerChange[] {
  return receipts.flatMap((receipt, index) => {
    if (decodeChangeReceipt(receipt)?.ok !== true) return [];
    const bytes = getElement(transactions, index);
    const decoded = decodeTransaction(bytes);
    const change = decoded.ok ? decodeProducerChange(decoded.value.payload) : undefined;
    if (!decoded.ok || change === undefined || change.confirms === true) return [];
    return [{ ...change, nonce: decoded.value.nonce, id: toHex(computeTransactionId(bytes)) }];
  });
}
