/**
 * Outcomes of the last transactions of a chain that another one continues (`cairn recover`). They are in the file of
 * the first state, under a key that no application has. So the genesis vouches for them, and nodes of earlier releases
 * skip them.
 *
 * The value has the length of its head, the head, a record for each transaction in the order of the ids, and the
 * receipts. A record:
 *
 *     id (16 bytes: nobody finds two with the same) | height (6) | index (4) | chain (2) | place of its receipt (4)
 */
import { join } from "node:path";
import type { ContinuedChain, Genesis } from "../../../chain/genesis.ts";
import { SNAPSHOT_PART_BYTES } from "../../../chain/snapshot.ts";
import { findPartitionPoint } from "../../../base/binarySearch.ts";
import { concatBytes, utf8 } from "../../../base/bytes.ts";
import { type Decoded, hash, message, repeated, uint } from "../../../base/codec.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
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

/** Which transactions of the chains before this one a node knows. */
export interface PredecessorScope {
  /** After several recoveries, the chains before the one that this chain continues. */
  readonly olderChains?: readonly string[];
  /** The node may not know a transaction of an earlier chain that expires before this time, ms. */
  readonly unrecordedBefore?: number;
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
   * @returns whether all fit
   */
  add(height: number, ids: Uint8Array, receipts: readonly Uint8Array[] | undefined): boolean {
    const count = ids.length / 32;
    if (!this.#hasCapacity(count, receipts?.reduce((sum, { length }) => sum + length, 0) ?? 0)) return false;
    const records = Buffer.alloc(count * RECORD_BYTES);
    for (let index = 0; index < count; index++) {
      const record = records.subarray(index * RECORD_BYTES, (index + 1) * RECORD_BYTES);
      record.set(ids.subarray(32 * index, 32 * index + ID_BYTES));
      writeRecord(record, { height, index }, 0, this.#internReceipt(receipts?.[index]));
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
 * Looks up transactions in the predecessors of this chain. If their records are unavailable, a transaction that they
 * might contain is not reported as absent, unless the time was reset: only the records show that.
 */
export class PredecessorChains {
  readonly #transactions: PredecessorTransactions | undefined;
  /**
   * If a lookup finds nothing and the transaction expires at or after this time (ms), no predecessor chain contains it.
   * 0 covers every expiry time.
   */
  readonly absentFrom: number;
  /** A lookup that finds nothing reports this, because a client may be about to sign the transaction again. */
  readonly scope: PredecessorScope;

  private constructor(
    transactions: PredecessorTransactions | undefined,
    absentFrom: number,
    unrecordedBefore = absentFrom,
  ) {
    this.#transactions = transactions;
    this.absentFrom = absentFrom;
    const olderChains = transactions?.chains.slice(1) ?? [];
    this.scope = { ...(olderChains.length > 0 && { olderChains }), ...(unrecordedBefore > 0 && { unrecordedBefore }) };
  }

  /**
   * Opens the earlier chains; undefined if this chain continues none.
   * @param failed called with the reason why transactions cannot be looked up
   */
  static open(dir: string, genesis: Genesis, failed: (why: string) => void): PredecessorChains | undefined {
    const { continues, limits, time } = genesis;
    if (continues === undefined) return undefined;
    // Fallback for `absentFrom`: a genesis without a table begins after all earlier transactions have expired.
    const unknown = time + 1;
    try {
      const transactions = PredecessorTransactions.open(dir, continues);
      if (transactions === undefined) return new PredecessorChains(undefined, unknown);
      const { since } = transactions;
      return new PredecessorChains(transactions, since === 0 ? 0 : since + limits.expiryAheadMs);
    } catch (error) {
      failed(getErrorMessage(error));
      // A signed transaction in the table can outlive the genesis time, and after a reset of the time by any length.
      return new PredecessorChains(undefined, unknown + limits.expiryAheadMs, Number.MAX_SAFE_INTEGER);
    }
  }

  /** Finds a transaction in the earlier chains. Throws a system error. */
  find(id: Uint8Array): EarlierTransaction | undefined {
    return this.#transactions?.find(id);
  }
}

type ReadBytes = (position: number, length: number) => Buffer;
