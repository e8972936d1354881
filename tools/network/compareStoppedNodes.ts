/**
 * Compares the files of stopped nodes. The nodes were idle and in sync, but do not stop at the same instant: a stopping
 * leader transfers leadership, and the new leader may commit an empty block with the remaining nodes. So one chain may
 * be longer than another by empty blocks.
 */
import { createHash } from "node:crypto";
import { assembleBlock, type Block } from "../../chain/block/block.ts";
import { fromTrustedHex } from "../../base/bytes.ts";
import { findPartitionPoint } from "../../base/binarySearch.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { replayJournalIfPossible } from "../../src/storage/chain/journalReplay.ts";
import { StateReader } from "../../src/storage/derived/stateDatabase.ts";

export interface StoppedNode {
  readonly name: string;
  /** Ids of the irreversible blocks, from height 1. */
  readonly blockIds: readonly string[];
  readonly transactions: { readonly size: number };
  /** Height of the newest block in `state.db`, and a digest of all its rows. */
  readonly state: { readonly height: number; readonly digest: string };
}

/** Reads the files of a stopped node. Throws StorageError when they are damaged. */
export function readStoppedNode(name: string, dir: string): StoppedNode & { readonly transactions: TransactionIds } {
  const blockIds: string[] = [];
  const transactionIds: Uint8Array[] = [];
  for (const block of readIrreversibleBlocks(dir)) {
    blockIds.push(block.id);
    transactionIds.push(block.transactionIds);
  }
  return { name, blockIds, transactions: new TransactionIds(transactionIds), state: hashState(dir) };
}

const ID_BYTES = 32;

/** The ids of all transactions of a chain, which may be many millions. Only the first 8 bytes of each are kept. */
export class TransactionIds {
  /** Number of different transactions. */
  readonly size: number;
  /** Number of transactions that occur in the chain more than once. */
  readonly repeated: number;
  readonly #sorted: BigUint64Array;

  /** @param blocks the concatenated transaction ids of each block */
  constructor(blocks: readonly Uint8Array[]) {
    const count = blocks.reduce((sum, ids) => sum + ids.length / ID_BYTES, 0);
    const sorted = new BigUint64Array(count);
    const bytes = new Uint8Array(sorted.buffer);
    let at = 0;
    for (const ids of blocks)
      for (let i = 0; i < ids.length; i += ID_BYTES, at += 8) bytes.set(ids.subarray(i, i + 8), at);
    sorted.sort();
    const isRepetition = (i: number): boolean => i > 0 && sorted[i] === sorted[i - 1];
    let repetitions = 0;
    let repeated = 0;
    for (let i = 0; i < count; i++) {
      if (!isRepetition(i)) continue;
      repetitions++;
      if (!isRepetition(i - 1)) repeated++;
    }
    this.size = count - repetitions;
    this.repeated = repeated;
    this.#sorted = sorted;
  }

  has(id: string): boolean {
    const wanted = new BigUint64Array(Uint8Array.from(fromTrustedHex(id.slice(0, 16))).buffer)[0] as bigint;
    const at = findPartitionPoint(0, this.#sorted.length, (i) => this.#sorted[i]! < wanted);
    return this.#sorted[at] === wanted;
  }
}

/** Yields the irreversible blocks of a stopped node, from height 1. */
export function* readIrreversibleBlocks(dir: string): Generator<Block, void, undefined> {
  replayJournalIfPossible(dir);
  using reader = ChainReader.open(dir);
  const height = reader.readMeta().irreversible?.height ?? 0;
  for (let at = 1; at <= height; at++) {
    const stored = reader.readBlockAt(at);
    if (stored === undefined) throw new Error(`${dir}: block ${at} is missing`);
    const block = assembleBlock(stored.header, stored.signature, stored.body);
    if (!block.ok) throw new Error(`${dir}: block ${at}: ${block.error.code}`);
    yield block.value;
  }
}

export function hashState(dir: string): StoppedNode["state"] {
  using reader = StateReader.open(dir);
  const hash = createHash("sha256");
  let start: Uint8Array = new Uint8Array(0);
  for (;;) {
    const rows = reader.range(start, undefined, 10_000, false);
    for (const { key, value } of rows) hash.update(`${key.length} ${value.length} `).update(key).update(value);
    const last = rows.at(-1);
    if (rows.length < 10_000 || last === undefined) break;
    start = Buffer.concat([last.key, Buffer.of(0)]);
  }
  return { height: reader.readAppliedBlock()?.height ?? -1, digest: hash.digest("hex") };
}

/** Lists the differences between the nodes' chains and states. */
export function listDifferences(nodes: readonly StoppedNode[]): string[] {
  const longest = nodes.reduce((a, b) => (b.blockIds.length > a.blockIds.length ? b : a));
  const faults = nodes.flatMap((each) => {
    const { name, blockIds, transactions, state } = each;
    const parts = blockIds.findIndex((id, i) => id !== longest.blockIds[i]);
    const [own, all] = [transactions.size, longest.transactions.size];
    return [
      ...(parts >= 0 ? [`${name}: parts from ${longest.name} at block ${parts + 1}`] : []),
      ...(parts < 0 && own !== all
        ? [`${name}: ends at block ${blockIds.length} with ${own} transactions, ${all} committed`]
        : []),
      ...(state.height !== blockIds.length
        ? [`${name}: state of block ${state.height}, chain of ${blockIds.length}`]
        : []),
    ];
  });
  return [...faults, ...listStateDifferences(nodes)];
}

/** Lists the nodes whose states differ at the same height. */
export function listStateDifferences(nodes: readonly Pick<StoppedNode, "name" | "state">[]): string[] {
  return nodes.flatMap(({ name, state: { height, digest } }) => {
    const twin = nodes.find(({ state }) => state.height === height);
    return twin === undefined || twin.state.digest === digest
      ? []
      : [`${name}: another state at block ${height} than ${twin.name}`];
  });
}
