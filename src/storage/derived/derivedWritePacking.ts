/** Packs a DerivedWrite, or only index blocks, into one buffer, and unpacks it as views into that buffer. */
import { ID_BYTES } from "../chain/chainWritePacking.ts";
import { Packer, Unpacker } from "../packing.ts";
import type { DerivedWrite } from "../types.ts";
import type { TreeRow } from "../../../chain/state/tree/treeStore.ts";

export interface IndexedBlock {
  readonly height: number;
  /** Ids of the block's transactions in order, 32 bytes each. */
  readonly transactionIds: Uint8Array;
}

export type BlockReceipts = Omit<DerivedWrite["blocks"][number], "transactionIds">;

export interface PackedChange {
  readonly key: Buffer;
  readonly value: Buffer | null;
}

export interface PackedDerivedWrite {
  /** Height and id of the newest flushed block. Without an id, only the index or the tree is written. */
  readonly height: number;
  readonly id: string | undefined;
  readonly firstHeight: number | undefined;
  readonly receipts: readonly { readonly height: number; readonly receipts: Buffer }[];
  readonly indexed: readonly IndexedBlock[];
  /** Packed rows of the state tree, which {@link visitTreeRows} reads. */
  readonly tree: Buffer;
  /** Reads the changes out of the message, in order. */
  readChanges(): Generator<PackedChange, void, undefined>;
}

type StateWrite = Pick<DerivedWrite, "id" | "changes" | "firstHeight"> & { readonly blocks: readonly BlockReceipts[] };

/** Packs a state flush into one transferable buffer. Throws RangeError if an id is not 64 hex digits. */
export function packDerivedWrite(write: DerivedWrite, indexed: readonly IndexedBlock[]): ArrayBuffer {
  return packMessage(write.height, write, indexed, write.tree);
}

export function packTreeRows(height: number, tree: readonly TreeRow[]): ArrayBuffer {
  return packMessage(height, undefined, [], tree);
}

/** Packs the transaction ids of blocks that the index lacks, without any state changes. */
export function packIndexedBlocks(height: number, indexed: readonly IndexedBlock[]): ArrayBuffer {
  return packMessage(height, undefined, indexed);
}

/** Packs the receipts and index entries of backfilled blocks. */
export function packBackfilledBlocks(blocks: readonly BlockReceipts[], indexed: readonly IndexedBlock[]): ArrayBuffer {
  return packMessage(0, { id: "00".repeat(ID_BYTES), changes: [], blocks }, indexed);
}

function packMessage(
  height: number,
  state: StateWrite | undefined,
  indexed: readonly IndexedBlock[],
  tree: readonly TreeRow[] = [],
): ArrayBuffer {
  const treeBytes = tree.reduce((sum, { content }) => sum + 12 + (content?.length ?? 0), 0);
  const packer = new Packer(countPackedBytes(state, indexed) + 4 + treeBytes);
  packer.putNumber(height);
  packer.putLength(treeBytes);
  for (const { id, content } of tree) {
    packer.putNumber(id);
    if (content === null) packer.putAbsentMarker();
    else {
      packer.putLength(content.length);
      packer.putBinaryString(content);
    }
  }
  packer.putLength(indexed.length);
  for (const block of indexed) {
    packer.putNumber(block.height);
    packer.putLength(block.transactionIds.length);
    packer.putBytes(block.transactionIds);
  }
  if (state === undefined) packer.putAbsentMarker();
  else putState(packer, state);
  return packer.finish();
}

function putState(packer: Packer, state: StateWrite): void {
  packer.putLength(state.blocks.length);
  packer.putHex(state.id, ID_BYTES);
  packer.putNumber(state.firstHeight ?? -1);
  for (const block of state.blocks) {
    packer.putNumber(block.height);
    packer.putLength(block.receipts.length);
    packer.putBytes(block.receipts);
  }
  putChanges(packer, state.changes);
}

function putChanges(packer: Packer, changes: StateWrite["changes"]): void {
  packer.putLength(changes.length);
  for (const { key, value } of changes) {
    packer.putLength(key.length);
    if (value === null) packer.putAbsentMarker();
    else packer.putLength(value.length);
    if (typeof key === "string") packer.putBinaryString(key);
    else packer.putBytes(key);
    if (value !== null) packer.putBytes(value);
  }
}

function countChangesBytes(changes: StateWrite["changes"]): number {
  return changes.reduce((sum, { key, value }) => sum + 8 + key.length + (value === null ? 0 : value.length), 4);
}

/** Packs changes alone, for {@link unpackChanges}. */
export function packChanges(changes: StateWrite["changes"]): ArrayBuffer {
  const packer = new Packer(countChangesBytes(changes));
  putChanges(packer, changes);
  return packer.finish();
}

export function unpackChanges(packed: ArrayBuffer): Generator<PackedChange, void, undefined> {
  const unpacker = new Unpacker(packed);
  return readChanges(unpacker, unpacker.readLength());
}

function countPackedBytes(state: StateWrite | undefined, indexed: readonly IndexedBlock[]): number {
  let bytes = 8 + 4 + 4;
  for (const block of indexed) bytes += 12 + block.transactionIds.length;
  if (state === undefined) return bytes;
  bytes += ID_BYTES + 8 + countChangesBytes(state.changes);
  for (const block of state.blocks) bytes += 12 + block.receipts.length;
  return bytes;
}

export function unpackDerivedWrite(message: ArrayBuffer): PackedDerivedWrite {
  const unpacker = new Unpacker(message);
  const height = unpacker.readNumber();
  const tree = unpacker.readBytes(unpacker.readLength());
  const indexed: IndexedBlock[] = [];
  for (let left = unpacker.readLength(); left > 0; left--) {
    indexed.push({ height: unpacker.readNumber(), transactionIds: unpacker.readBytes(unpacker.readLength()) });
  }
  const blockCount = unpacker.readOptionalLength();
  if (blockCount === undefined) {
    return {
      height,
      id: undefined,
      firstHeight: undefined,
      receipts: [],
      indexed,
      tree,
      readChanges: yieldNoChanges,
    };
  }
  const id = unpacker.readBytes(ID_BYTES).toString("hex");
  const firstHeight = unpacker.readNumber();
  const receipts: { height: number; receipts: Buffer }[] = [];
  for (let left = blockCount; left > 0; left--) {
    receipts.push({ height: unpacker.readNumber(), receipts: unpacker.readBytes(unpacker.readLength()) });
  }
  const changeCount = unpacker.readLength();
  const start = unpacker.offset;
  return {
    height,
    id,
    firstHeight: firstHeight < 0 ? undefined : firstHeight,
    receipts,
    indexed,
    tree,
    // Each call starts at the first change, so that a transaction can be retried after a rollback.
    readChanges: () => readChanges(new Unpacker(message, start), changeCount),
  };
}

/** Reads packed rows of the tree, in order. state.db stores them in this encoding (`treeLog.ts`). */
export function visitTreeRows(packed: Buffer, visit: (id: number, content: Buffer | null) => void): void {
  for (const unpacker = new Unpacker(packed); !unpacker.isAtEnd;) {
    const id = unpacker.readNumber();
    const length = unpacker.readOptionalLength();
    visit(id, length === undefined ? null : unpacker.readBytes(length));
  }
}

function* yieldNoChanges(): Generator<PackedChange, void, undefined> {}

function* readChanges(unpacker: Unpacker, count: number): Generator<PackedChange, void, undefined> {
  for (let left = count; left > 0; left--) {
    const keyLength = unpacker.readLength();
    const valueLength = unpacker.readOptionalLength();
    const key = unpacker.readBytes(keyLength);
    yield { key, value: valueLength === undefined ? null : unpacker.readBytes(valueLength) };
  }
}
