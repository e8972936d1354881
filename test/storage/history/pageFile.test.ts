import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { historyPageMessage } from "../../../chain/history/historyPage.ts";
import { listPages, packPage, readPage } from "../../../src/storage/history/pageFile.ts";
import { compress, decompress } from "../../../src/system/zstd.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const file = join(scratchDirectory(), "1.pages");
const page = { frontier: { size: 4, peaks: [Buffer.alloc(32, 1)] }, entries: [{ block: Buffer.from("a block") }] };

function readAll(bytes: Uint8Array) {
  writeFileSync(file, bytes);
  try {
    return [...listPages(file)].map((place) => historyPageMessage.encode(readPage(file, place))).join();
  } catch (error) {
    return error.code;
  }
}

test("A page file that is cut short or has a flipped bit gives its own page or DAMAGED", () => {
  const [packed, whole] = [packPage(page), historyPageMessage.encode(page).join()];
  expect(readAll(packed)).toBe(whole);
  for (let at = 0; at < packed.length; at++) {
    if (at > 0) expect(readAll(packed.subarray(0, at))).toBe("DAMAGED");
    for (const bit of [1, 128]) expect([whole, "DAMAGED"]).toContain(readAll(packed.with(at, packed[at] ^ bit)));
  }
});

test("A frame unpacks only to the size that is stated", () => {
  const frame = compress(Buffer.alloc(1e6));
  expect([10, 1e6, 2e6].map((bytes) => decompress(frame, bytes)?.length)).toEqual([undefined, 1e6, undefined]);
});
