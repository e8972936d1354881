/**
 * Attack moves in which the attacker forges blocks, bypassing its replica. They do nothing unless the attacker leads a
 * view.
 */
import { toHex } from "../../../base/bytes.ts";
import { hashLeaf, computeUniformRoot } from "../../../chain/history/merkle.ts";
import { encodeKvReceipt } from "../../../src/kv/kvPayload.ts";
import { type ParentBlock, forgeChildToTriggerFetch, forgeFakeProducerSet } from "../byzantine/forgery.ts";
import type { Attacker, AttackMove, Turn } from "./attacker.ts";
import { makeLargeNoOpTransaction, makeSlowTransactions } from "./transactionMoves.ts";

/**
 * Offsets of a block's timestamp from the true time, ms. The lowest gives the earliest timestamp that the parent
 * allows.
 */
const OFFSETS_MS = [-1_200_000, -3_900, -2_500, -1_400, 0, 900, 1_900, 3_900, 60_000];
/**
 * Timestamp offset so far in the future that no node executes or votes for the block during the attacker's view, ms.
 */
const FAR_AHEAD_MS = 120_000;
const LARGE_BYTES = 1_000_000;
/** Number of filler blocks on each side of the slow-to-execute block in the `bury` attack move. */
const PADDING_BLOCKS = 14;

/**
 * Creates a move that runs only while the attacker leads a view and has enough of its block budget left.
 * @param blocksOf returns the number of blocks that the move sends
 */
function makeLeaderMove(
  amounts: readonly number[],
  make: (attacker: Attacker, turn: Turn, amount: number, audience: readonly number[]) => void,
  blocksOf: (amount: number) => number = () => 1,
): AttackMove {
  return {
    needs: "turn",
    amounts,
    perform(attacker, amount, audience) {
      const turn = attacker.openTurn;
      if (turn !== undefined && attacker.trySpendBudget("blocks", blocksOf(amount)))
        make(attacker, turn, amount, audience);
    },
  };
}

/** Creates a move that calls `make` `amount` times, once for each block to send. */
function makeRepeatedMove(
  amounts: readonly number[],
  make: (attacker: Attacker, turn: Turn, audience: readonly number[], index: number) => void,
): AttackMove {
  const makeAll = (attacker: Attacker, turn: Turn, count: number, audience: readonly number[]): void => {
    for (let index = 0; index < count; index++) make(attacker, turn, audience, index);
  };
  return makeLeaderMove(amounts, makeAll, (count) => count);
}

function makeJunkTransactions(bytes: number): { readonly transactions: readonly Uint8Array[] } {
  return { transactions: [new Uint8Array(bytes).fill(1)] };
}

function sendAsSolicitedBlock(attacker: Attacker, made: ParentBlock, audience: readonly number[]): void {
  attacker.sendBlock(forgeChildToTriggerFetch(attacker.toolkit, made), audience);
  attacker.sendBlock(made.block, audience, true);
}

/** Makes a valid block of transactions that delete keys which do not exist, so that the state stays as it is. */
function makeNoOpDeletionBlock(attacker: Attacker, turn: Turn, transactions: readonly Uint8Array[]): ParentBlock {
  if (transactions.length === 0) return attacker.forgeChildBlock(turn, turn.top, 0);
  const receipt = hashLeaf(encodeKvReceipt({ ok: true, version: turn.top.block.header.height + 1 }));
  const receiptRoot = toHex(computeUniformRoot(receipt, transactions.length));
  return attacker.forgeChildBlock(turn, turn.top, 0, { receiptRoot }, { transactions });
}

/**
 * Creates a move that ends the attacker's view with a sequence of blocks, one of which has `amount` slow transactions.
 * The lowest block is sent last, so all become executable at once, and no receiver relays any before executing them
 * all.
 * @param large number of one-megabyte blocks at the start of the sequence
 */
function makeLateSlowBlockMove(large: number): AttackMove {
  const length = 2 * PADDING_BLOCKS + 2;
  const make = (attacker: Attacker, turn: Turn, count: number, audience: readonly number[]): void => {
    const { closing, view } = turn.top.block.header;
    if (closing && view === turn.view) return;
    const childAt = (index: number): ParentBlock => {
      if (index < large) return makeNoOpDeletionBlock(attacker, turn, makeLargeNoOpTransaction(attacker));
      if (index === PADDING_BLOCKS) return makeNoOpDeletionBlock(attacker, turn, makeSlowTransactions(attacker, count));
      return attacker.forgeChildBlock(turn, turn.top, 0, { closing: index === length - 1 });
    };
    const blocks = Array.from({ length }, (_, index) => {
      attacker.sendNextBlockOfTurn(turn, childAt(index), []);
      return turn.top.block;
    });
    for (const block of [...blocks.slice(1), ...blocks.slice(0, 1)]) attacker.sendBlock(block, audience);
  };
  return makeLeaderMove([200, 450, 620], make, () => length);
}

export const BLOCK_MOVES = {
  /** Sends `amount` consecutive empty blocks, without waiting for quorum certificates. */
  empty: makeRepeatedMove([1, 1, 2, 8, 30, 60, 200], (attacker, turn, audience) =>
    attacker.sendNextBlockOfTurn(turn, attacker.forgeChildBlock(turn, turn.top, 0), audience),
  ),
  /** Sends an empty block whose timestamp differs from the true time by `amount` ms. */
  dated: makeLeaderMove(OFFSETS_MS, (attacker, turn, offsetMs, audience) =>
    attacker.sendNextBlockOfTurn(turn, attacker.forgeChildBlock(turn, turn.top, offsetMs), audience),
  ),
  /** Adds `amount` empty blocks whose timestamps are 800 ms apart, starting at the current time. */
  ripening: makeRepeatedMove([2, 8, 150], (attacker, turn, audience, index) =>
    attacker.sendNextBlockOfTurn(turn, attacker.forgeChildBlock(turn, turn.top, 800 * index), audience),
  ),
  /** Sends a closing block, which ends the attacker's view, with a timestamp `amount` ms from the true time. */
  close: makeLeaderMove([0, 0, 0, ...OFFSETS_MS], (attacker, turn, offsetMs, audience) => {
    if (!turn.top.block.header.closing || turn.top.block.header.view < turn.view)
      attacker.sendNextBlockOfTurn(
        turn,
        attacker.forgeChildBlock(turn, turn.top, offsetMs, { closing: true }),
        audience,
      );
  }),
  /**
   * Sends a view-closing block dated `amount` ms ahead, and withholds its parent until the next `decoy` move. When the
   * parent arrives, the closing block becomes the receivers' head, while the attacker extends a sibling branch.
   */
  decoy: makeLeaderMove([900, 3_000, 60_000], (attacker, turn, aheadMs, audience) => {
    if (turn.hidden !== undefined) attacker.sendNextBlockOfTurn(turn, turn.hidden, audience);
    turn.hidden = attacker.forgeChildBlock(turn, turn.top, 0);
    attacker.sendBlock(attacker.forgeChildBlock(turn, turn.hidden, aheadMs, { closing: true }).block, audience);
  }),
  bury: makeLateSlowBlockMove(0),
  /** Like `bury`, but the first ten blocks are one megabyte each, more than a link transmits at once. */
  buryDeep: makeLateSlowBlockMove(10),
  /**
   * Sends the blocks forged in the attacker's view except the lowest `amount`, so that receivers buffer them as
   * orphans.
   */
  reveal: makeLeaderMove([1, 2, 3], (attacker, { below, top, view }, hidden, audience) => {
    const own = [...below, top].filter(({ block }) => block.header.view === view).slice(hidden);
    if (attacker.trySpendBudget("blocks", own.length)) for (const { block } of own) attacker.sendBlock(block, audience);
  }),
  /** Moves the tip of the attacker's branch back by `amount` blocks, so that the next forged blocks form a fork. */
  fork: makeLeaderMove([1, 1, 2, 30], (_, turn, count) => {
    turn.top = turn.below.splice(-count)[0] ?? turn.top;
    turn.hidden = undefined;
  }),
  /** Sends a prepare vote for the attacker's newest block, and also a commit vote if `amount` is 1. */
  vote: makeLeaderMove([0, 1], (attacker, { top: { block } }, commits, audience) => {
    const phases = commits === 1 ? [false, true] : [false];
    const votes = phases.map((commit) => attacker.toolkit.signVote(commit, { ...block.header, id: block.id }));
    attacker.sendPayload(attacker.toolkit.encodeVotes(votes), audience);
  }),
  /** Makes the other nodes request `amount` sibling blocks, and sends these blocks. */
  bait: makeRepeatedMove([1, 10, 150], (attacker, turn, audience, index) =>
    sendAsSolicitedBlock(
      attacker,
      attacker.forgeChildBlock(turn, turn.top, FAR_AHEAD_MS + index, {}, makeJunkTransactions(4_096)),
      audience,
    ),
  ),
  /** Adds `amount` empty blocks, and makes the other nodes request each of them. */
  requested: makeRepeatedMove([1, 30, 200], (attacker, turn, audience) => {
    attacker.sendNextBlockOfTurn(turn, attacker.forgeChildBlock(turn, turn.top, 0), []);
    sendAsSolicitedBlock(attacker, turn.top, audience);
  }),
  /** Sends `amount` blocks whose parents are never sent. */
  orphans: makeRepeatedMove([1, 30, 600, 1_030], (attacker, turn, audience, index) => {
    const parent = attacker.forgeChildBlock(turn, turn.top, index);
    attacker.sendBlock(attacker.forgeChildBlock(turn, parent, 0).block, audience);
  }),
  /** Sends `amount` consecutive one-megabyte blocks whose execution fails. */
  large: makeRepeatedMove([1, 4, 80], (attacker, turn, audience) => {
    if (attacker.trySpendBudget("blocks", 1, LARGE_BYTES))
      attacker.sendNextBlockOfTurn(
        turn,
        attacker.forgeChildBlock(turn, turn.top, 0, {}, makeJunkTransactions(LARGE_BYTES)),
        audience,
      );
  }),
  /**
   * Proposes `amount` fake producers in a block that no node executes, and sends equivocation evidence against them.
   */
  invent: makeLeaderMove(
    [1, 8, 200],
    (attacker, turn, count, audience) => {
      const fork = attacker.forgeChildBlock(turn, turn.top, 0);
      attacker.sendNextBlockOfTurn(turn, fork, audience);
      for (let i = 0; i < 2; i++)
        attacker.sendNextBlockOfTurn(turn, attacker.forgeChildBlock(turn, turn.top, 0), audience);
      const { block, evidence } = forgeFakeProducerSet(attacker.toolkit, fork, count);
      attacker.sendBlock(block, audience);
      // Delay the evidence so that it arrives after the block.
      attacker.schedule(20, () => evidence.forEach((payload) => attacker.sendPayload(payload, audience)));
    },
    (count) => 4 + count,
  ),
} satisfies Record<string, AttackMove>;
