/** Compares state.db with a chain: the receipts of each block, and all rows at the end. */
import { equalBytes, toHex } from "../../base/bytes.ts";
import { type Block, BLOCK_MAX_BYTES } from "../../chain/block/block.ts";
import { getElement, decodeList } from "../../chain/block/byteList.ts";
import { HARD_LIMITS } from "../../chain/constants.ts";
import type { SnapshotEntry } from "../../chain/snapshot.ts";
import type { StateReader } from "../storage/derived/stateDatabase.ts";
import { FaultFound, type FaultLocation, type VerificationReport } from "./verificationReport.ts";
import { hashReceipts } from "../../chain/history/historyPage.ts";
import { decodeEntries } from "../snapshot/snapshotFile.ts";
import { StateVerifier } from "../snapshot/stateVerifier.ts";
import type { ChainVerifier } from "./replay/chainVerifier.ts";

/** Number of rows that are compared together. */
const PAGE_ROWS = 1_000;
/** Maximum number of bytes of a value that a fault message shows. */
const SHOWN_BYTES = 64;
const LIST_BOUNDS = { maxCount: HARD_LIMITS.blockTransactions, maxElementBytes: BLOCK_MAX_BYTES };

/**
 * Throws FaultFound if the stored receipts of a block are wrong.
 * @param expected the results of its execution; if undefined, only the header's receipt root is checked
 */
export function checkReceipts(state: StateReader, { id, header }: Block, expected: Uint8Array | undefined): void {
  const { height, receiptRoot } = header;
  const stored = state.readReceipts(height);
  if (Buffer.isBuffer(stored) && (expected ? equalBytes(stored, expected) : hashReceipts(stored) === receiptRoot))
    return;
  const fail = (detail: string, place: FaultLocation = {}): never => {
    throw new FaultFound("receipts", detail, { file: state.file, height, id, ...place });
  };
  if (stored === undefined) fail("they are missing");
  if (expected === undefined) return fail("they do not have the root in the block's header");
  const wanted = decodeList(expected, LIST_BOUNDS);
  const found = Buffer.isBuffer(stored) ? decodeList(stored, LIST_BOUNDS) : undefined;
  if (!wanted.ok || found?.ok !== true) return fail("they do not decode");
  for (let index = 0; index < wanted.value.count; index++) {
    if (index >= found.value.count) fail("one is missing", { index });
    const expectedText = toHex(getElement(wanted.value, index));
    const foundText = toHex(getElement(found.value, index));
    if (expectedText === foundText) continue;
    const detail = "executed again, the block gives another receipt";
    fail(detail, { index, expected: expectedText, found: foundText });
  }
  fail("there are more than the block has transactions");
}

/** Throws FaultFound unless this block is the last one applied to state.db. */
export function checkLastAppliedBlock(state: StateReader, { id, header: { height } }: Block): void {
  const found = state.readAppliedBlock()?.id;
  if (found === id) return;
  const place = { file: state.file, height, expected: id, ...(found !== undefined && { found }) };
  throw new FaultFound("state", "it says that it is of another block", place);
}

/** Compares the stored state with the root in its block's header, without execution. Throws FaultFound. */
export function checkStateRoot(
  state: StateReader,
  block: Block,
  { genesis, producerSets }: ChainVerifier,
  onRows: (rows: number) => void,
): Pick<VerificationReport, "stateHeight" | "stateRows" | "stateCheck"> {
  const { height } = block.header;
  checkLastAppliedBlock(state, block);
  const verifier = new StateVerifier(genesis, () => producerSets, height);
  let stateRows = 0;
  for (const encoded of state.readEncodedEntries()) {
    const entries = [...decodeEntries(encoded)];
    verifier.add(entries);
    onRows((stateRows += entries.length));
  }
  if (verifier.matchesHeader(block.header))
    return { stateHeight: height, stateRows, stateCheck: verifier.hasRoot ? "root" : "none" };
  throw new FaultFound("state", "its state is not the one that the header names", { file: state.file, height });
}

/**
 * Compares all rows in the order of their keys: page by page, and row by row from the first page that differs.
 * @returns the number of rows. Throws FaultFound with the first key that differs
 */
export function compareState(
  state: StateReader,
  height: number,
  expected: StateReader,
  onRows: (rows: number) => void,
): number {
  let rows = 0;
  let start: Uint8Array = new Uint8Array(0);
  for (;;) {
    const want = expected.readRangeAsString(start, PAGE_ROWS);
    const have = state.readRangeAsString(start, PAGE_ROWS);
    if (want.text !== have.text || want.last === null) break;
    onRows((rows += want.count));
    if (want.count < PAGE_ROWS) return rows;
    start = computeSuccessorKey(want.last);
  }
  const ours = readEntries(expected, start);
  const stored = readEntries(state, start);
  for (;;) {
    const [want, have] = [ours.next().value, stored.next().value];
    if (want === undefined && have === undefined) return rows;
    if (have !== undefined && !(Buffer.isBuffer(have.key) && Buffer.isBuffer(have.value)))
      throw new FaultFound("state row", "it has a column of another type", { file: state.file, height });
    const order = want === undefined ? 1 : have === undefined ? -1 : Buffer.compare(want.key, have.key);
    const fail = (detail: string, key: Uint8Array, values: FaultLocation): never => {
      throw new FaultFound("state row", detail, { file: state.file, height, key: toHex(key), ...values });
    };
    if (order < 0 && want !== undefined) fail("it is missing", want.key, { expected: formatHexExcerpt(want.value) });
    if (order > 0 && have !== undefined)
      fail("the chain wrote no such key", have.key, { found: formatHexExcerpt(have.value) });
    if (want !== undefined && have !== undefined && !equalBytes(want.value, have.value)) {
      const at = findFirstDifference(want.value, have.value);
      const values = { expected: formatHexExcerpt(want.value, at), found: formatHexExcerpt(have.value, at) };
      fail(`executing the chain leaves another value, from byte ${at} on`, want.key, values);
    }
    rows++;
  }
}

function* readEntries(reader: StateReader, from: Uint8Array): Generator<SnapshotEntry, undefined, void> {
  for (let start = from; ;) {
    const page = reader.range(start, undefined, PAGE_ROWS);
    yield* page;
    const last = page.at(-1);
    if (last === undefined || page.length < PAGE_ROWS) return undefined;
    start = computeSuccessorKey(last.key);
  }
}

/** Returns the smallest key that is greater than `key`. */
function computeSuccessorKey(key: Uint8Array): Uint8Array {
  return Buffer.concat([key, Buffer.of(0)]);
}

function findFirstDifference(one: Uint8Array, other: Uint8Array): number {
  let at = 0;
  while (at < one.length && one[at] === other[at]) at++;
  return at;
}

/** Formats an excerpt of a value in hex. */
function formatHexExcerpt(value: Uint8Array, from = 0): string {
  const text = `${from > 0 ? "..." : ""}${toHex(value.subarray(from, from + SHOWN_BYTES))}`;
  return value.length > from + SHOWN_BYTES ? `${text}... (${value.length} bytes)` : text;
}
