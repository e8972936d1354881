/** The producers of a chain by height, with the names of former producers, and the signers of a certificate. */
import { EMPTY_BYTES, fromTrustedHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import {
  decodeChangeReceipt,
  type ProducerSetRecord,
  readProducerSetRecord,
} from "../../../chain/producers/producerChange.ts";
import type { SetsFrom } from "../../../chain/producers/producerSets.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import { quorumCertificateMessage } from "../../../consensus/bft/certificates.ts";
import { certificateMessage } from "../../../consensus/certificate.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
import type { ProducerHistoryAnswer, SignersAnswer } from "../../api/history.ts";
import { toProducerChangeJson } from "../../application/producerChangeJson.ts";
import type { NodeApi } from "../../node/apiTypes.ts";
import type { ProducerDifference } from "../../../chain/producers/producerDifference.ts";
import { computePastSettingChanges } from "../../node/proposals/settingChangeHistory.ts";
import { findProducerEntry } from "../../../chain/producers/governedSettings.ts";
import { type SearchSource, TransactionSearch } from "../routes/transactionSearch.ts";

export type HistorySource = SearchSource &
  Pick<NodeApi, "genesis" | "producerSets" | "block"> & {
    read(key: Uint8Array, at: "irreversible"): Uint8Array | undefined;
  };

/**
 * Maximum number of searches for the proposal that contains a producer's name. The proposal is in the block that began
 * the producer change, or shortly before.
 */
const SEARCHES_MAX = 20;

export class ProducerHistory {
  readonly #source: HistorySource;
  readonly #search: TransactionSearch;
  /** Cache of producer names looked up in blocks, by public key. */
  readonly #namesByKey = new Map<string, Promise<string>>();
  /** The cached history, and the node's lowest stored height when it was computed. */
  #cached: { readonly firstHeight: number; readonly answer: ProducerHistoryAnswer } | undefined;

  constructor(source: HistorySource) {
    this.#source = source;
    this.#search = new TransactionSearch(source);
  }

  async getHistory(): Promise<ProducerHistoryAnswer> {
    const history = this.#source.producerSets();
    const [known, firstHeight] = [this.#cached, this.#source.firstHeight()];
    // Clears the name cache after a backfill, because the older blocks may contain further producer names.
    if (firstHeight < (known?.firstHeight ?? 0)) this.#namesByKey.clear();
    else if (known?.answer.sets.length === history.length) return known.answer;
    const answer = await this.#buildHistory(history);
    this.#cached = { answer, firstHeight };
    return answer;
  }

  async #buildHistory(history: readonly SetsFrom[]): Promise<ProducerHistoryAnswer> {
    const { genesis } = this.#source;
    const sets = history.map(({ from, sets: { current, next, members } }) => {
      return { from, engine: current.engine ?? genesis.engine, members: [...members], changing: next !== undefined };
    });
    const record = readProducerSetRecord(this.#source.read(EMPTY_BYTES, "irreversible"));
    const producers = [];
    const joinedAt = new Map<string, number>();
    for (const { from, members } of sets) for (const key of members) joinedAt.getOrInsert(key, from);
    for (const [key, joined] of joinedAt) {
      producers.push({
        key,
        name: findProducerEntry(key, record, genesis).name || (await this.#findNameInBlocks(key, joined)),
      });
    }
    const differences = this.#computeSettingChanges(history, record, producers);
    const withDifference = (set: (typeof sets)[number]): ProducerHistoryAnswer["sets"][number] => {
      const difference = differences.get(set.from);
      return difference === undefined ? set : { ...set, difference };
    };
    return { sets: sets.map(withDifference), producers };
  }

  #computeSettingChanges(
    history: readonly SetsFrom[],
    record: ProducerSetRecord,
    named: ProducerHistoryAnswer["producers"],
  ): ReadonlyMap<number, ProducerDifference> {
    const source = this.#source;
    return computePastSettingChanges(
      history,
      source.genesis,
      (key) => ({ ...findProducerEntry(key, record, source.genesis), ...named.find((each) => each.key === key) }),
      (at) => {
        const view = source.block(String(at));
        return typeof view === "object" ? view : undefined;
      },
    );
  }

  /**
   * Looks up a producer's name in the transaction that proposed it, because the state stores only the names from the
   * latest producer change.
   */
  #findNameInBlocks(key: string, joined: number): Promise<string> {
    const name = this.#namesByKey.getOrInsertComputed(key, () => this.#scanBlocksForName(key, joined));
    name.catch(() => this.#namesByKey.delete(key));
    return name;
  }

  async #scanBlocksForName(key: string, joined: number): Promise<string> {
    const nameIn = (payload: Uint8Array): string => {
      const change = toProducerChangeJson(payload);
      return change?.confirms === true ? "" : (change?.producers.find((each) => each.key === key)?.name ?? "");
    };
    const wanted = {
      has: fromTrustedHex(key),
      matches: ({ payload }: { payload: Uint8Array }) => nameIn(payload) !== "",
    };
    let before: TransactionPlace | undefined = { height: joined, index: 0 };
    for (let searches = 0; before !== undefined && searches < SEARCHES_MAX; searches++) {
      const { found, next } = await this.#search.search(wanted, before, 1);
      for (const { transaction, receipt } of found) {
        const decoded = decodeTransaction(transaction);
        // Trusts only accepted proposals, because anybody can submit a rejected proposal with a false name.
        if (decoded.ok && receipt && decodeChangeReceipt(receipt)?.ok === true) return nameIn(decoded.value.payload);
      }
      before = next;
    }
    return "";
  }
}

/** Content of a certificate. Its signatures are not checked. */
export interface CertificateContent {
  readonly height: number;
  readonly id: string;
  readonly view: number;
  /** Public keys of the signers. A signer of an unknown set appears as "producer N", by its index. */
  readonly signers: readonly string[];
  readonly headers: number;
  readonly bytes: number;
}

/**
 * Decodes a certificate of any engine, since their encodings cannot be confused. Returns undefined if it is malformed.
 */
export function decodeCertificateContent(
  encoded: Uint8Array,
  history: ProducerHistoryAnswer,
): CertificateContent | undefined {
  const { length: bytes } = encoded;
  const acks = certificateMessage.decode(encoded);
  const [first] = acks.ok ? acks.value.path : [];
  const lowest = first && headerMessage.decode(first);
  if (acks.ok && first !== undefined && lowest?.ok === true) {
    const { view, path } = acks.value;
    const signers = acks.value.acks.map(({ signer }) => signer);
    return { height: lowest.value.height, id: sha256Hex(first), view, signers, headers: path.length, bytes };
  }
  const quorum = quorumCertificateMessage.decode(encoded);
  if (!quorum.ok || !quorum.value.commit) return undefined;
  const { header: signed, below, signatures } = quorum.value;
  const [certified = signed] = below;
  const header = headerMessage.decode(certified);
  if (!header.ok) return undefined;
  const { height: at, view } = header.value;
  const { members = [] } = history.sets.findLast(({ from }) => from <= at) ?? {};
  const signers = signatures.map(({ signer }) => members[signer] ?? `producer ${signer}`);
  return { height: at, id: sha256Hex(certified), view, signers, headers: 1 + below.length, bytes };
}

/**
 * Returns a block's producer and the signers of its certificate, with their names.
 * @param certificate the first certificate at or above the block's height
 */
export function describeBlockSigners(
  header: { readonly height: number; readonly producer: string },
  certificate: Uint8Array | undefined,
  history: ProducerHistoryAnswer,
): SignersAnswer {
  if (header.height === 0) return { producer: null, certifiedHeight: null, signers: [] };
  const withName = (key: string) => history.producers.find((each) => each.key === key) ?? { key, name: "" };
  const content = certificate && decodeCertificateContent(certificate, history);
  return {
    producer: withName(header.producer),
    certifiedHeight: content?.height ?? null,
    signers: content?.signers.map(withName) ?? [],
  };
}
