/** Moves of a leader that makes its blocks by itself. Outside its turn they do nothing. */
import { toHex } from "../../../base/bytes.ts";
import { leafHash, rootOfEqualLeaves } from "../../../chain/history/merkle.ts";
import { encodeKvReceipt } from "../../../src/kv/kvPayload.ts";
import { type Base, baitFor, inventProducers } from "../byzantine/forgery.ts";
import type { Attacker, Move, Turn } from "./attacker.ts";
import { largeDeletion, slowTransactions } from "./transactionMoves.ts";

/** Differences between the time of a block and the true time, ms. The least gives the earliest time that the parent allows. */
const OFFSETS_MS = [-1_200_000, -3_900, -2_500, -1_400, 0, 900, 1_900, 3_900, 60_000];
/** A block that is dated this far ahead is not executed or voted for during a turn, ms. */
const FAR_AHEAD_MS = 120_000;
const LARGE_BYTES = 1_000_000;
/** Number of empty blocks on each side of a buried block. */
const COVER_BLOCKS = 14;

/** @param blocksOf returns the number of blocks that the move sends */
function inTurn(
  amounts: readonly number[],
  make: (attacker: Attacker, turn: Turn, amount: number, audience: readonly number[]) => void,
  blocksOf: (amount: number) => number = () => 1,
): Move {
  return {
    needs: "turn",
    amounts,
    make(attacker, amount, audience) {
      const turn = attacker.openTurn;
      if (turn !== undefined && attacker.affords("blocks", blocksOf(amount))) make(attacker, turn, amount, audience);
    },
  };
}

/** Makes a move that sends as many blocks as its amount says, each by one call. */
function repeated(
  amounts: readonly number[],
  make: (attacker: Attacker, turn: Turn, audience: readonly number[], index: number) => void,
): Move {
  const makeAll = (attacker: Attacker, turn: Turn, count: number, audience: readonly number[]): void => {
    for (let index = 0; index < count; index++) make(attacker, turn, audience, index);
  };
  return inTurn(amounts, makeAll, (count) => count);
}

function junk(bytes: number): { readonly transactions: readonly Uint8Array[] } {
  return { transactions: [new Uint8Array(bytes).fill(1)] };
}

function showOnRequest(attacker: Attacker, made: Base, audience: readonly number[]): void {
  attacker.show(baitFor(attacker.toolkit, made), audience);
  attacker.show(made.block, audience, true);
}

/** Makes a valid block of transactions that delete keys which do not exist, so that the state stays as it is. */
function deletingChild(attacker: Attacker, turn: Turn, transactions: readonly Uint8Array[]): Base {
  if (transactions.length === 0) return attacker.child(turn, turn.top, 0);
  const receipt = leafHash(encodeKvReceipt({ ok: true, version: turn.top.block.header.height + 1 }));
  const receiptRoot = toHex(rootOfEqualLeaves(receipt, transactions.length));
  return attacker.child(turn, turn.top, 0, { receiptRoot }, { transactions });
}

/**
 * Makes a move that closes the view with a block of so many slow transactions among other blocks. The lowest block is sent
 * last, so all of them become executable at once, and no receiver passes one on before it has executed them all.
 * @param large number of blocks of a megabyte at the bottom
 */
function burying(large: number): Move {
  const length = 2 * COVER_BLOCKS + 2;
  const make = (attacker: Attacker, turn: Turn, count: number, audience: readonly number[]): void => {
    const { closing, view } = turn.top.block.header;
    if (closing && view === turn.view) return;
    const childAt = (index: number): Base => {
      if (index < large) return deletingChild(attacker, turn, largeDeletion(attacker));
      if (index === COVER_BLOCKS) return deletingChild(attacker, turn, slowTransactions(attacker, count));
      return attacker.child(turn, turn.top, 0, { closing: index === length - 1 });
    };
    const blocks = Array.from({ length }, (_, index) => {
      attacker.extend(turn, childAt(index), []);
      return turn.top.block;
    });
    for (const block of [...blocks.slice(1), ...blocks.slice(0, 1)]) attacker.show(block, audience);
  };
  return inTurn([200, 450, 620], make, () => length);
}

export const BLOCK_MOVES = {
  /** Adds this many empty blocks, without waiting for certificates. */
  empty: repeated([1, 1, 2, 8, 30, 60, 200], (attacker, turn, audience) =>
    attacker.extend(turn, attacker.child(turn, turn.top, 0), audience),
  ),
  /** Adds an empty block whose time is off by this many ms. */
  dated: inTurn(OFFSETS_MS, (attacker, turn, offsetMs, audience) =>
    attacker.extend(turn, attacker.child(turn, turn.top, offsetMs), audience),
  ),
  /** Adds this many empty blocks whose times come one after the other, 800 ms apart. */
  ripening: repeated([2, 8, 150], (attacker, turn, audience, index) =>
    attacker.extend(turn, attacker.child(turn, turn.top, 800 * index), audience),
  ),
  /** Adds a closing block whose time is off by this many ms. */
  close: inTurn([0, 0, 0, ...OFFSETS_MS], (attacker, turn, offsetMs, audience) => {
    if (!turn.top.block.header.closing || turn.top.block.header.view < turn.view)
      attacker.extend(turn, attacker.child(turn, turn.top, offsetMs, { closing: true }), audience);
  }),
  /**
   * Sends a closing block that is dated this many ms ahead, and its parent only with the next such move. The closing block
   * then becomes the head at once, and the chain goes on beside it.
   */
  decoy: inTurn([900, 3_000, 60_000], (attacker, turn, aheadMs, audience) => {
    if (turn.hidden !== undefined) attacker.extend(turn, turn.hidden, audience);
    turn.hidden = attacker.child(turn, turn.top, 0);
    attacker.show(attacker.child(turn, turn.hidden, aheadMs, { closing: true }).block, audience);
  }),
  bury: burying(0),
  /** Like `bury`, but the lowest blocks exceed what a link carries at once. */
  buryDeep: burying(10),
  /** Sends the turn's blocks except for the lowest `amount`, so the receivers hold them as orphans. */
  reveal: inTurn([1, 2, 3], (attacker, { below, top, view }, hidden, audience) => {
    const own = [...below, top].filter(({ block }) => block.header.view === view).slice(hidden);
    if (attacker.affords("blocks", own.length)) for (const { block } of own) attacker.show(block, audience);
  }),
  /** Goes back by this many blocks, so that the next ones are a second chain. */
  fork: inTurn([1, 1, 2, 30], (_, turn, count) => {
    turn.top = turn.below.splice(-count)[0] ?? turn.top;
    turn.hidden = undefined;
  }),
  /** Sends a prepare vote for the attacker's newest block, and with the amount 1 also a commit vote. */
  vote: inTurn([0, 1], (attacker, { top: { block } }, commits, audience) => {
    const phases = commits === 1 ? [false, true] : [false];
    const votes = phases.map((commit) => attacker.toolkit.vote(commit, { ...block.header, id: block.id }));
    attacker.tell(attacker.toolkit.votes(votes), audience);
  }),
  /** Makes the other nodes request `amount` sibling blocks, and sends these blocks. */
  bait: repeated([1, 10, 150], (attacker, turn, audience, index) =>
    showOnRequest(attacker, attacker.child(turn, turn.top, FAR_AHEAD_MS + index, {}, junk(4_096)), audience),
  ),
  /** Adds `amount` empty blocks, and makes the other nodes request each of them. */
  requested: repeated([1, 30, 200], (attacker, turn, audience) => {
    attacker.extend(turn, attacker.child(turn, turn.top, 0), []);
    showOnRequest(attacker, turn.top, audience);
  }),
  /** Sends this many blocks whose parents it never sends. */
  orphans: repeated([1, 30, 600, 1_030], (attacker, turn, audience, index) => {
    const parent = attacker.child(turn, turn.top, index);
    attacker.show(attacker.child(turn, parent, 0).block, audience);
  }),
  /** Adds this many blocks of a megabyte, which fail when they are executed. */
  large: repeated([1, 4, 80], (attacker, turn, audience) => {
    if (attacker.affords("blocks", 1, LARGE_BYTES))
      attacker.extend(turn, attacker.child(turn, turn.top, 0, {}, junk(LARGE_BYTES)), audience);
  }),
  /** Proposes this many made-up producers in a block that nobody executes, and sends evidence against them. */
  invent: inTurn(
    [1, 8, 200],
    (attacker, turn, count, audience) => {
      const fork = attacker.child(turn, turn.top, 0);
      attacker.extend(turn, fork, audience);
      for (let i = 0; i < 2; i++) attacker.extend(turn, attacker.child(turn, turn.top, 0), audience);
      const { block, evidence } = inventProducers(attacker.toolkit, fork, count);
      attacker.show(block, audience);
      // The evidence must not overtake the block.
      attacker.later(20, () => evidence.forEach((payload) => attacker.tell(payload, audience)));
    },
    (count) => 4 + count,
  ),
} satisfies Record<string, Move>;
