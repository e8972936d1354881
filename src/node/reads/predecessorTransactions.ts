/**
 * Outcomes of the last transactions of a chain that another one continues (`cairn recover`). They are in the file of
 * the first state, under a key that no application has. So the genesis vouches for them, and nodes of earlier releases
 * skip them.
 *
 * The value has the length of its head, the head, a record for each transaction in the order of the ids, and the
 * receipts. A signed transaction has a second record under its content id. A record:
 *
 *     id (16 bytes: nobody finds two with the same) | height (6) | index (4) | chain (2) | place of its receipt (4)
 */
import { join } from "node:path";
import { computeContentId, computeTransactionId, decodeTransaction } from "../../../chain/block/transaction.ts";
import type { ContinuedChain, Genesis } from "../../../chain/genesis.ts";
import { isProducerChange } from "../../../chain/producers/producerChange.ts";
import { SNAPSHOT_PART_BYTES } from "../../../chain/snapshot.ts";
import { findPartitionPoint } from "../../../base/binarySearch.ts";
import { BoundedMap } from "../../../base/boundedMap.ts";
import { concatBytes, toHex, utf8 } from "../../../base/bytes.ts";
import { type Decoded, hash, message, repeated, uint } from "../../../base/codec.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
import { readKeyedTransaction } from "../../../chain/outcomes/keyedPayload.ts";
import { FIRST_STATE_FILE } from "../../directory/genesisStateFile.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { readAt, StoredSnapshot } from "../../storage/storedSnapshot.ts";
import { openDescriptor } from "../../system/descriptor.ts";

/**
 * Prefix that marks the value as a table of earlier transactions. A value without it is the chain's producer record,
 * which uses the same key.
 */
const VALUE_PREFIX = utf8("\0cairn/earlier/1");
const LENGTH_BYTES = 4;
const ID_BYTES = 16;
const RECORD_BYTES = 32;
/** Size limit of the encoded outcomes, bytes. They form one snapshot entry, which may have at most 64 MiB. */
const VALUE_MAX_BYTES = 60 * 1024 * 1024;
/** Size limit of a receipt that is kept. Receipts of failed transactions are never longer. */
const RECEIPT_MAX_BYTES = 300;
const CHAINS_MAX = 1_000;
/** Number of records that are read together. */
const RECORDS_PER_READ = 32_768;
/** Number of copies with a new signature whose ids a node remembers for lookups. */
const COPIES_MAX = 10_000;

export const earlierTransactionsMessage = message("EarlierTransactions", {
  /** Block time from which all transactions are recorded, ms; 0 if no transaction is omitted. */
  since: uint(1),
  records: uint(2),
  /** Ids of the predecessor chains, newest first. */
  chains: repeated(hash(3), CHAINS_MAX),
});
type Head = Decoded<typeof earlierTransactionsMessage>;

/** A transaction of a chain before this one. */
export interface EarlierTransaction {
  readonly chainId: string;
  readonly place: TransactionPlace;
  /** The receipt; undefined if it was not retained. */
  readonly receipt: Uint8Array | undefined;
}

/** Collects transaction outcomes, newest block first, until the size limit is reached. */
export class PredecessorOutcomeCollector {
  readonly #chains: string[];
  readonly #records: Uint8Array[] = [];
  readonly #receipts: Uint8Array[] = [];
  /** Offsets of the receipts so far, for deduplication: most receipts of a chain are equal. */
  readonly #receiptOffsets = new Map<string, number>();
  #receiptBytes = 0;
  #count = 0;

  constructor(chainId: string) {
    this.#chains = [chainId];
  }

  /**
   * Adds the transactions of a block.
   * @param ids 32 bytes each
   * @param receipts undefined if unavailable
   * @param contentIds by index; undefined for an unsigned transaction
   * @returns whether all fit
   */
  add(
    height: number,
    ids: Uint8Array,
    receipts: readonly Uint8Array[] | undefined,
    contentIds: readonly (Uint8Array | undefined)[] = [],
  ): boolean {
    const count = ids.length / 32 + contentIds.filter((id) => id !== undefined).length;
    if (!this.#hasCapacity(count, receipts?.reduce((sum, { length }) => sum + length, 0) ?? 0)) return false;
    const records = Buffer.alloc(count * RECORD_BYTES);
    for (let index = 0, at = 0; at < records.length; index++) {
      const receipt = this.#internReceipt(receipts?.[index]);
      for (const id of [ids.subarray(32 * index), contentIds[index]]) {
        if (id === undefined) continue;
        const record = records.subarray(at, (at += RECORD_BYTES));
        record.set(id.subarray(0, ID_BYTES));
        writeRecord(record, { height, index }, 0, receipt);
      }
    }
    this.#records.push(records);
    this.#count += count;
    return true;
  }

  /** Adds the outcomes that the ending chain inherited from its own predecessors. @returns whether they fit */
  addInheritedOutcomes(predecessors: PredecessorTransactions): boolean {
    const { chains, count } = predecessors;
    if (!this.#hasCapacity(count, predecessors.receiptBytes) || this.#chains.length + chains.length > CHAINS_MAX)
      return false;
    const first = this.#chains.length;
    this.#chains.push(...chains);
    const records = Buffer.alloc(count * RECORD_BYTES);
    predecessors.visitAll((id, transaction, index) => {
      const record = records.subarray(index * RECORD_BYTES, (index + 1) * RECORD_BYTES);
      record.set(id);
      const chain = first + chains.indexOf(transaction.chainId);
      writeRecord(record, transaction.place, chain, this.#internReceipt(transaction.receipt));
    });
    this.#records.push(records);
    this.#count += count;
    return true;
  }

  /** Encodes the collected outcomes. @param since see {@link earlierTransactionsMessage} */
  encode(since: number): Uint8Array {
    const head = earlierTransactionsMessage.encode({ since, records: this.#count, chains: this.#chains });
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(head.length);
    return concatBytes(VALUE_PREFIX, length, head, sortRecords(Buffer.concat(this.#records)), ...this.#receipts);
  }

  #hasCapacity(records: number, receiptBytes: number): boolean {
    const headBytes = 40 * CHAINS_MAX;
    const bytes = headBytes + (this.#count + records) * RECORD_BYTES + this.#receiptBytes;
    return bytes + receiptBytes + records * LENGTH_BYTES <= VALUE_MAX_BYTES;
  }

  /** Adds a receipt unless an equal one exists. @returns its offset plus 1, or 0 if the receipt is not kept */
  #internReceipt(receipt: Uint8Array | undefined): number {
    if (receipt === undefined || receipt.length > RECEIPT_MAX_BYTES) return 0;
    const text = Buffer.from(receipt).toString("latin1");
    const known = this.#receiptOffsets.get(text);
    if (known !== undefined) return known;
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(receipt.length);
    this.#receipts.push(length, receipt);
    const place = this.#receiptBytes + 1;
    this.#receiptOffsets.set(text, place);
    this.#receiptBytes += LENGTH_BYTES + receipt.length;
    return place;
  }
}

function writeRecord(record: Buffer, { height, index }: TransactionPlace, chain: number, receipt: number): void {
  record.writeUIntBE(height, 16, 6);
  record.writeUInt32BE(index, 22);
  record.writeUInt16BE(chain, 26);
  record.writeUInt32BE(receipt, 28);
}

function sortRecords(records: Buffer): Uint8Array {
  const count = records.length / RECORD_BYTES;
  const begins = Float64Array.from({ length: count }, (_, i) => records.readUIntBE(i * RECORD_BYTES, 6));
  const idAt = (i: number): Buffer => records.subarray(i * RECORD_BYTES, i * RECORD_BYTES + ID_BYTES);
  const order = Uint32Array.from({ length: count }, (_, i) => i).sort(
    (a, b) => (begins[a] as number) - (begins[b] as number) || idAt(a).compare(idAt(b)),
  );
  const sorted = Buffer.alloc(records.length);
  order.forEach((from, to) => {
    records.copy(sorted, to * RECORD_BYTES, from * RECORD_BYTES, (from + 1) * RECORD_BYTES);
  });
  return sorted;
}

/**
 * Looks up a predecessor chain's transaction outcomes. There may be many, and most lookups find none. So only the first
 * four bytes of each id are in memory, and the outcomes are read from disk on demand.
 */
export class PredecessorTransactions {
  readonly #file: string;
  readonly #head: Head;
  readonly #recordsAt: number;
  readonly #receiptsAt: number;
  readonly #idPrefixes: Uint32Array;
  readonly receiptBytes: number;

  private constructor(file: string, head: Head, recordsAt: number, end: number) {
    this.#file = file;
    this.#head = head;
    this.#recordsAt = recordsAt;
    this.#receiptsAt = recordsAt + head.records * RECORD_BYTES;
    this.receiptBytes = end - this.#receiptsAt;
    this.#idPrefixes = this.#read((at) => {
      const prefixes = new Uint32Array(head.records);
      for (let first = 0; first < head.records; first += RECORDS_PER_READ) {
        const count = Math.min(RECORDS_PER_READ, head.records - first);
        const records = at(recordsAt + first * RECORD_BYTES, count * RECORD_BYTES);
        for (let i = 0; i < count; i++) prefixes[first + i] = records.readUInt32BE(i * RECORD_BYTES);
      }
      return prefixes;
    });
  }

  /**
   * Opens the outcomes; undefined if an older release created the chain and stored none. Throws if the file is missing,
   * is damaged or does not match the genesis.
   */
  static open(dir: string, { state }: ContinuedChain): PredecessorTransactions | undefined {
    const path = join(dir, FIRST_STATE_FILE);
    using file = StoredSnapshot.open(path);
    if (file.root.root !== state.root) throw new Error("it is not the state that genesis.json names");
    // The first chunk holds a length-prefixed header (the anchor), then the lengths of the first key and of its
    // value, then that key, which is empty.
    const part = Buffer.from(file.readPart(0) ?? []);
    const lengthsAt = LENGTH_BYTES + part.readUInt32BE(0);
    const [keyLength, valueLength] = [part.readUInt32BE(lengthsAt), part.readUInt32BE(lengthsAt + LENGTH_BYTES)];
    const valueAt = lengthsAt + 2 * LENGTH_BYTES;
    const headAt = valueAt + VALUE_PREFIX.length + LENGTH_BYTES;
    if (keyLength > 0 || !part.subarray(valueAt, headAt - LENGTH_BYTES).equals(VALUE_PREFIX)) return undefined;
    const recordsAt = headAt + part.readUInt32BE(headAt - LENGTH_BYTES);
    const head = earlierTransactionsMessage.decode(part.subarray(headAt, recordsAt));
    if (!head.ok) throw new Error(head.error.detail);
    const end = valueAt + valueLength;
    for (let index = 1; index * SNAPSHOT_PART_BYTES < end; index++)
      if (file.readPart(index) === undefined) throw new Error(`part ${index} is damaged`);
    return new PredecessorTransactions(path, head.value, recordsAt, end);
  }

  get since(): number {
    return this.#head.since;
  }

  get chains(): readonly string[] {
    return this.#head.chains;
  }

  get count(): number {
    return this.#head.records;
  }

  /** Finds a transaction by binary search. Throws a system error. */
  find(id: Uint8Array): EarlierTransaction | undefined {
    const wanted = Buffer.from(id.subarray(0, ID_BYTES));
    const [prefix, prefixes] = [wanted.readUInt32BE(0), this.#idPrefixes];
    const low = findPartitionPoint(0, prefixes.length, (i) => prefixes[i]! < prefix);
    if (prefixes[low] !== prefix) return undefined;
    return this.#read((at) => {
      for (let index = low; prefixes[index] === prefix; index++) {
        const record = at(this.#recordsAt + index * RECORD_BYTES, RECORD_BYTES);
        if (record.subarray(0, ID_BYTES).equals(wanted)) return this.#decodeRecord(record, at);
      }
      return undefined;
    });
  }

  /** Decodes one transaction at a time, because the objects of all can take a gigabyte. */
  visitAll(visit: (id: Uint8Array, transaction: EarlierTransaction, index: number) => void): void {
    this.#read((at) => {
      const records = at(this.#recordsAt, this.count * RECORD_BYTES);
      for (let i = 0; i < this.count; i++) {
        const record = records.subarray(i * RECORD_BYTES, (i + 1) * RECORD_BYTES);
        visit(record.subarray(0, ID_BYTES), this.#decodeRecord(record, at), i);
      }
    });
  }

  #decodeRecord(record: Buffer, at: ReadBytes): EarlierTransaction {
    const place = { height: record.readUIntBE(16, 6), index: record.readUInt32BE(22) };
    const receiptAt = this.#receiptsAt + record.readUInt32BE(28) - 1;
    const receipt =
      receiptAt < this.#receiptsAt
        ? undefined
        : at(receiptAt + LENGTH_BYTES, at(receiptAt, LENGTH_BYTES).readUInt32BE(0));
    return { chainId: this.chains[record.readUInt16BE(26)] as string, place, receipt };
  }

  #read<T>(work: (at: ReadBytes) => T): T {
    using opened = openDescriptor(this.#file, "r");
    return work((position, length) => Buffer.from(readAt(opened.fd, position, length)));
  }
}

/**
 * Returns the latest expiry of a transaction of an earlier chain, ms; 0 if the chain continues none. For a genesis that
 * does not record it, this assumes that the time was not reset.
 */
export function getLatestOldExpiry({
  continues,
  time,
  limits,
}: Pick<Genesis, "continues" | "time" | "limits">): number {
  return continues === undefined ? 0 : (continues.latestExpiry ?? time + limits.expiryAheadMs);
}

/**
 * Looks up transactions in the predecessors of this chain. If their records are unavailable, a transaction that they
 * might contain is neither reported as absent nor accepted.
 */
export class PredecessorChains {
  readonly #transactions: PredecessorTransactions | undefined;
  /** The outcomes of submitted copies, by the id that their new signature gives them. No chain contains such an id. */
  readonly #copies = new BoundedMap<string, EarlierTransaction>(COPIES_MAX);
  /** A transaction that expires up to this time (ms) may have run although {@link findCopy} finds nothing. */
  readonly #uncertainThrough: number;
  /**
   * If a lookup finds nothing and the transaction expires at or after this time (ms), no predecessor chain contains it.
   * 0 covers every expiry time.
   */
  readonly absentFrom: number;

  private constructor(genesis: Genesis, transactions: PredecessorTransactions | undefined, absentFrom: number) {
    this.#transactions = transactions;
    this.absentFrom = absentFrom;
    // The records have content ids if the genesis has the latest expiry.
    const knowsCopies = transactions !== undefined && genesis.continues?.latestExpiry !== undefined;
    this.#uncertainThrough = knowsCopies ? 0 : getLatestOldExpiry(genesis);
  }

  /**
   * Opens the earlier chains; undefined if this chain continues none.
   * @param failed called with the reason why transactions cannot be looked up
   */
  static open(dir: string, genesis: Genesis, failed: (why: string) => void): PredecessorChains | undefined {
    const { continues, limits, time } = genesis;
    if (continues === undefined) return undefined;
    try {
      const transactions = PredecessorTransactions.open(dir, continues);
      // A genesis without a table begins after all earlier transactions have expired.
      if (transactions === undefined) return new PredecessorChains(genesis, undefined, time + 1);
      const { since } = transactions;
      return new PredecessorChains(genesis, transactions, since === 0 ? 0 : since + limits.expiryAheadMs);
    } catch (error) {
      failed(getErrorMessage(error));
      return new PredecessorChains(genesis, undefined, getLatestOldExpiry(genesis) + 1);
    }
  }

  /** Finds a transaction in the earlier chains. Throws a system error. */
  find(id: Uint8Array): EarlierTransaction | undefined {
    return this.#transactions?.find(id) ?? this.#copies.get(toHex(id));
  }

  /**
   * Finds an encoded transaction in the earlier chains, with any signature. The copy of a call with an idempotency key is left
   * to the key's record, which has the first id. Throws a system error.
   */
  findCopy(bytes: Uint8Array): EarlierTransaction | undefined {
    const id = computeTransactionId(bytes);
    const same = this.find(id);
    const contentId = same === undefined ? computeContentId(bytes) : undefined;
    const copied = contentId && this.#transactions?.find(contentId);
    if (copied === undefined || readKeyedTransaction(bytes) !== undefined) return same;
    this.#copies.set(toHex(id), copied);
    return copied;
  }

  /** Whether an encoded transaction may have run unknown to this node, and nothing would keep it from running again. */
  mayRunAgain(bytes: Uint8Array): boolean {
    const decoded = decodeTransaction(bytes);
    if (!decoded.ok || decoded.value.expiresAt > this.#uncertainThrough) return false;
    return !isProducerChange(decoded.value.payload) && readKeyedTransaction(bytes) === undefined;
  }
}

type ReadBytes = (position: number, length: number) => Buffer;
