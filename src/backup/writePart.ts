/** Writes one file of a backup from a node: a part with blocks, or the snapshot with which the backup begins. */
import { createHash } from "node:crypto";
import { renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { decodeBlock, encodeBlockParts } from "../../chain/block/block.ts";
import { inChunks } from "../inspect/exportChain.ts";
import { laterCodeIn } from "../snapshot/snapshotCode.ts";
import { type SnapshotRecord, writeSnapshot } from "../snapshot/snapshotFile.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { writeNewFile } from "../system/streamedFile.ts";
import { BackupError, encodeRecord, type Part } from "./backupFolder.ts";
import type { BackupSource } from "./backupSource.ts";
import { ownCertificate } from "./certifiedBlock.ts";

export interface Range {
  /** The part or snapshot that ends below the range; undefined: the range begins with block 1. */
  readonly after: Part | undefined;
  /** The last block. Its id is known if the part replaces a damaged one. */
  readonly to: { readonly height: number; readonly id?: string };
}

export interface Written {
  readonly part: Part;
  readonly transactions: number;
  /** Hashes of the code that the file names. */
  readonly code: readonly string[];
}

/**
 * Writes the blocks of a range. A file of that name is replaced only by a whole one.
 * @returns undefined if the node has nothing new, unless the part replaces one: that may have had only a certificate
 */
export async function writePart(
  source: BackupSource,
  file: string,
  { after, to }: Range,
  onBlock: (height: number) => void,
): Promise<Written | undefined> {
  let { height, id, time, certifiedHeight } = after ?? { height: 0, id: undefined, time: 0, certifiedHeight: 0 };
  let transactions = 0;
  const code: string[] = [];
  const requireSame = (own: string | undefined, found: string | undefined): void => {
    if (own === undefined || found === own) return;
    const why = `block ${height} is ${own} in the backup, and ${found} on ${source.name}: they are on different forks`;
    throw new BackupError(`${why}. Keep this backup, and compare both with other nodes`);
  };
  const records = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    // The newest block of the backup is read again: it shows a fork, and may have got its certificate since.
    for await (const read of source.blocks(Math.max(height, source.firstHeight))) {
      const { block } = read;
      const { header } = block;
      const isNew = header.height !== height;
      if (isNew && (header.height !== height + 1 || height === to.height)) break;
      requireSame(id, isNew ? header.parent : block.id);
      if (isNew) {
        yield encodeRecord("block", ...encodeBlockParts(block));
        ({ height, time } = header);
        ({ id } = block);
        transactions += block.transactions.count;
        if (block.nextConfiguration?.code !== undefined) code.push(block.nextConfiguration.code);
      }
      const certificate = ownCertificate(read);
      if (certificate !== undefined && height > certifiedHeight) {
        yield encodeRecord("certificate", certificate);
        certifiedHeight = height;
      }
      onBlock(height);
    }
    if (height < to.height)
      throw new BackupError(`${source.name} does not give block ${height + 1}; back up another node`);
    requireSame(to.id, id);
  };
  const written = await writeFile(file, records(), to.id !== undefined);
  return written && { part: { ...written, height, id: id as string, time, certifiedHeight }, transactions, code };
}

/** Writes the snapshot that producers have signed. @returns undefined if the node has none */
export async function writeBase(source: BackupSource, file: string): Promise<Written | undefined> {
  const code: string[] = [];
  let newest: Uint8Array | undefined;
  const records = async function* (): AsyncGenerator<SnapshotRecord, void, undefined> {
    for await (const record of source.snapshot()) {
      if (record.kind === "head") throw UNSIGNED;
      if (record.kind === "offer") code.push(...laterCodeIn(record));
      if (record.kind === "block") newest = record.block;
      yield record;
    }
  };
  const written = await writeFile(file, writeSnapshot(records())).catch((error: unknown) => {
    if (error !== UNSIGNED) throw error;
  });
  const block = newest && decodeBlock(newest);
  if (written === undefined || block?.ok !== true) return undefined;
  const { id, header } = block.value;
  const { height, time } = header;
  return { part: { ...written, height, id, time, certifiedHeight: height }, transactions: 0, code };
}

const UNSIGNED = new Error("nobody has signed the snapshot");

/** @returns undefined if there are no bytes and the file may not be empty. Then nothing is written */
async function writeFile(
  file: string,
  pieces: AsyncIterable<Uint8Array>,
  mayBeEmpty = false,
): Promise<Pick<Part, "bytes" | "sha256"> | undefined> {
  const chunks = inChunks(pieces);
  let next = await chunks.next();
  if (next.done === true && !mayBeEmpty) return undefined;
  const whole = `${file}.new`;
  rmSync(whole, { force: true }); // of a run that was killed
  const digest = createHash("sha256");
  let bytes = 0;
  await writeNewFile(
    whole,
    async (sink) => {
      for (; next.done !== true; next = await chunks.next()) {
        digest.update(next.value);
        bytes += next.value.length;
        await sink(next.value);
      }
    },
    { unfinished: `${file}.unfinished` },
  );
  renameSync(whole, file);
  syncDirectory(dirname(file));
  return { bytes, sha256: digest.digest("hex") };
}
