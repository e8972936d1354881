import { expect, test } from "vitest";
import { concatBytes } from "../../../base/bytes.ts";
import { sha256, sha256Hex } from "../../../base/hash.ts";
import { isValidFileChunk } from "../../../chain/documents/fileChunks.ts";
import { PART_BYTES } from "../../../chain/documents/records.ts";

const parts = [PART_BYTES, PART_BYTES, 9].map((length, i) => new Uint8Array(length).fill(i));
const list = concatBytes(...parts.map(sha256));
const file = { root: sha256Hex(list), bytes: 2 * PART_BYTES + 9 };

test("A piece is accepted only at its own place", () => {
  const places = [list, ...parts].map((data) =>
    [0, 1, 2, 3, 4].filter((piece) => isValidFileChunk(file, piece, data, list)),
  );
  expect(places).toEqual([[0], [1], [2], [3]]);
  expect(isValidFileChunk(file, 1, parts[0])).toBe(false);
});

test("A file cannot be longer than its record says, by which the quota counts", () => {
  expect(isValidFileChunk({ ...file, bytes: file.bytes - 1 }, 3, parts[2], list)).toBe(false);
  const root = sha256Hex(sha256(parts[2]));
  expect([8, 9].map((bytes) => isValidFileChunk({ root, bytes }, 1, parts[2]))).toEqual([false, true]);
});
