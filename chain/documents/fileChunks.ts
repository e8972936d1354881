/**
 * Verifies the downloaded pieces of a document's file by hash, without a decryption key. A file is split into
 * fixed-size parts: piece 0 is the list of the parts' hashes, and piece n is part n. A file of one part needs no piece
 * 0.
 */
import { equalBytes } from "../../base/bytes.ts";
import { HASH_BYTES, sha256, sha256Hex } from "../../base/hash.ts";
import { type FileReference, PART_BYTES } from "./records.ts";

export function countFileParts(bytes: number): number {
  return Math.ceil(bytes / PART_BYTES);
}

/**
 * Checks a downloaded piece of a file against the file's root hash.
 * @param list the verified list of part hashes (piece 0); required if the file has several parts
 */
export function isValidFileChunk(file: FileReference, piece: number, data: Uint8Array, list?: Uint8Array): boolean {
  const parts = countFileParts(file.bytes);
  if (piece === 0) return data.length === parts * HASH_BYTES && sha256Hex(data) === file.root;
  if (piece < 0 || piece > parts) return false;
  if (data.length !== Math.min(PART_BYTES, file.bytes - (piece - 1) * PART_BYTES)) return false;
  if (parts === 1) return sha256Hex(sha256(data)) === file.root;
  return list !== undefined && equalBytes(sha256(data), list.subarray((piece - 1) * HASH_BYTES, piece * HASH_BYTES));
}
