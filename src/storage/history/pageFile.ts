/**
 * Files of history pages, which are batches of old blocks. Each page is a header and one zstd frame with a
 * `HistoryPage`. The header is a skippable zstd frame, so `zstd -t` can check a file. After the magic number and the
 * length, the header has the first height (8 bytes), the number of blocks, and the compressed and the uncompressed size
 * (4 bytes each), all little-endian.
 */
import { existsSync, fstatSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { HeightRange } from "../../../chain/history/heightRanges.ts";
import {
  type HistoryPage,
  historyPageMessage,
  PAGE_BLOCKS_MAX,
  PAGE_MAX_BYTES,
} from "../../../chain/history/historyPage.ts";
import { compress, decompress } from "../../system/zstd.ts";
import { readAt } from "../storedSnapshot.ts";
import { StorageError } from "../types.ts";
import { openDescriptor } from "../../system/descriptor.ts";

export const PAGE_FILE_SUFFIX = ".pages";
/** Folder in a node's directory with the files of old blocks that the backfill copies. */
export const HISTORY_FOLDER = "history";
/** A folder of page files that contains this file is a backup. */
export const MANIFEST_FILE = "backup.json";

const SKIPPABLE_MAGIC = 0x184d2a5c;
const HEAD_BYTES = 28;

/** Location of a page's zstd frame in its file. */
export interface PageLocation extends HeightRange {
  readonly offset: number;
  readonly packedBytes: number;
  readonly plainBytes: number;
}

/** Lists the page files that a node may copy and then delete. Returns none if the folder contains a backup. */
export function listPageFiles(dir: string): string[] {
  const folder = join(dir, HISTORY_FOLDER);
  // The trailing dot makes the check fail if the path is a regular file instead of a folder.
  const names = existsSync(`${folder}/.`) ? readdirSync(folder) : [];
  if (names.includes(MANIFEST_FILE)) return [];
  return names.filter((name) => name.endsWith(PAGE_FILE_SUFFIX)).map((name) => join(folder, name));
}

/**
 * Compresses a page of blocks, and prepends its header. A page file is a sequence of such pages, with ascending
 * heights.
 */
export function packPage(page: HistoryPage): Buffer {
  const plain = historyPageMessage.encode(page);
  if (plain.length > PAGE_MAX_BYTES) throw new RangeError(`the page from block ${page.frontier.size} is too large`);
  const packed = compress(plain);
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32LE(SKIPPABLE_MAGIC, 0);
  head.writeUInt32LE(HEAD_BYTES - 8, 4);
  head.writeBigUInt64LE(BigInt(page.frontier.size), 8);
  head.writeUInt32LE(page.entries.length, 16);
  head.writeUInt32LE(packed.length, 20);
  head.writeUInt32LE(plain.length, 24);
  return Buffer.concat([head, packed]);
}

/**
 * Lists the pages of a file without decompressing them. Throws a system error, or DAMAGED after the last complete page
 * of a damaged file.
 */
export function* listPages(file: string): Generator<PageLocation, void, undefined> {
  using opened = openDescriptor(file, "r");
  const { size } = fstatSync(opened.fd);
  for (let at = 0; at < size;) {
    const place = decodeHead(Buffer.from(readAt(opened.fd, at, HEAD_BYTES)), at + HEAD_BYTES);
    if (place === undefined || place.offset + place.packedBytes > size)
      throw new StorageError("DAMAGED", file, `${file} is damaged: no whole page begins at byte ${at}`);
    yield place;
    at = place.offset + place.packedBytes;
  }
}

/** Reads and decompresses a page of blocks, without verifying them. Throws DAMAGED or a system error. */
export function readPage(file: string, { from, to, offset, packedBytes, plainBytes }: PageLocation): HistoryPage {
  using opened = openDescriptor(file, "r");
  const plain = decompress(readAt(opened.fd, offset, packedBytes), plainBytes);
  const page = plain && historyPageMessage.decode(plain);
  if (page?.ok === true && page.value.frontier.size === from && page.value.entries.length === to - from + 1)
    return page.value;
  const message = `${file} is damaged: the page with blocks ${from} to ${to} cannot be unpacked`;
  throw new StorageError("DAMAGED", file, message, { height: from });
}

function decodeHead(head: Buffer, offset: number): PageLocation | undefined {
  if (head.length < HEAD_BYTES || head.readUInt32LE(0) !== SKIPPABLE_MAGIC || head.readUInt32LE(4) !== HEAD_BYTES - 8)
    return undefined;
  const [from, blocks] = [Number(head.readBigUInt64LE(8)), head.readUInt32LE(16)];
  const [packedBytes, plainBytes] = [head.readUInt32LE(20), head.readUInt32LE(24)];
  const to = from + blocks - 1;
  const isBounded = blocks <= PAGE_BLOCKS_MAX && Math.max(packedBytes, plainBytes) <= PAGE_MAX_BYTES;
  return isBounded && from >= 1 && to >= from && Number.isSafeInteger(to)
    ? { from, to, offset, packedBytes, plainBytes }
    : undefined;
}
