/** Attack moves that send or propose transactions created by the attacker. */
import { toHex, utf8 } from "../../../base/bytes.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { FORWARD_MAX_BYTES } from "../../../consensus/constants.ts";
import { encodeTransactionForward } from "../../../consensus/mempool/messages.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { makeSizedPayload } from "../workload.ts";
import type { ExecutionUs } from "../world/application.ts";
import type { Attacker, AttackMove } from "./attacker.ts";

const LIFETIME_MS = 30_000;
const LARGE_BYTES = 1_000_000;
const SMALL_PAYLOAD = makeSizedPayload(0);
/** A payload that the application refuses. */
const REFUSED_PAYLOAD = Uint8Array.of(0xff);
const SLOW_PAYLOAD = encodeKvPayload([{ kind: "delete", key: utf8("slow") }]);

/** Execution time of a slow transaction, microseconds: about that of the 1,000 operations allowed per transaction. */
const SLOW_US = 2_000;
export const getExecutionUs: ExecutionUs = (payload) =>
  payload.length === SLOW_PAYLOAD.length && SLOW_PAYLOAD.every((byte, at) => payload[at] === byte) ? SLOW_US : 0;

function makeTransactions(attacker: Attacker, count: number, payload: Uint8Array, lifeMs = LIFETIME_MS): Uint8Array[] {
  if (!attacker.trySpendBudget("transactions", count, payload.length)) return [];
  return Array.from({ length: count }, () => {
    const nonce = Uint8Array.from({ length: 16 }, () => attacker.toolkit.random.below(256));
    const bytes = encodeTransaction({ payload, nonce, expiresAt: attacker.timeMs + lifeMs });
    attacker.simulation.oracles.transactions.onSubmit(toHex(computeTransactionId(bytes)));
    return bytes;
  });
}

export function makeSlowTransactions(attacker: Attacker, count: number): Uint8Array[] {
  return makeTransactions(attacker, count, SLOW_PAYLOAD);
}

/**
 * Returns a one-megabyte transaction that deletes nonexistent keys, or an empty list if the attacker's budget is used
 * up.
 */
export function makeLargeNoOpTransaction(attacker: Attacker): Uint8Array[] {
  const keys = Array.from({ length: 1_000 }, (_, index) => utf8(`${index}`.padEnd(1_000, "x")));
  return makeTransactions(attacker, 1, encodeKvPayload(keys.map((key) => ({ kind: "delete", key }))));
}

function forwardTransactions(
  attacker: Attacker,
  transactions: readonly Uint8Array[],
  audience: readonly number[],
): void {
  const perMessage = Math.max(1, Math.floor(FORWARD_MAX_BYTES / (transactions[0]?.length ?? 1)));
  for (let at = 0; at < transactions.length; at += perMessage)
    attacker.sendPayload(
      encodeTransactionForward(encodeList(transactions.slice(at, at + perMessage))),
      audience,
      "bulk",
    );
}

function makeForwardMove(
  amounts: readonly number[],
  made: (attacker: Attacker, amount: number) => Uint8Array[],
): AttackMove {
  return {
    needs: "nothing",
    amounts,
    perform: (attacker, amount, audience) => forwardTransactions(attacker, made(attacker, amount), audience),
  };
}

/** Creates a move that submits transactions to the attacker's replica for its next block, if it is the leader. */
function makeProposeMove(amounts: readonly number[], payload: Uint8Array): AttackMove {
  const make = (attacker: Attacker, count: number): void => {
    const { node } = attacker;
    if (node.replica.engineStatus.status !== "leader") return;
    node.step({
      kind: "submit",
      request: 0,
      transactions: makeTransactions(attacker, count, payload),
      isAwaited: false,
    });
  };
  return { needs: "key", amounts, perform: make };
}

export const TRANSACTION_MOVES = {
  /** Sends `amount` valid transactions. The largest amount fills a mempool. */
  send: makeForwardMove([1, 1, 1, 20, 20, 2_000, 110_000], (attacker, count) =>
    makeTransactions(attacker, count, SMALL_PAYLOAD),
  ),
  /** Sends `amount` transactions of a megabyte. The largest amount fills a mempool. */
  sendLarge: makeForwardMove([1, 1, 8, 70], (attacker, count) =>
    makeTransactions(attacker, count, makeSizedPayload(LARGE_BYTES)),
  ),
  sendSlow: makeForwardMove([20, 1_000], makeSlowTransactions),
  sendRefused: makeForwardMove([1, 200], (attacker, count) => makeTransactions(attacker, count, REFUSED_PAYLOAD)),
  /** Sends a transaction that expires in `amount` ms. The largest amounts exceed the chain's limit. */
  sendExpiring: makeForwardMove([-2_000, 0, 15, 40, 500, 60_500, 61_000, 61_010, 65_000], (attacker, lifeMs) =>
    makeTransactions(attacker, 1, SMALL_PAYLOAD, lifeMs),
  ),
  /** Puts `amount` transactions of the attacker into a block. */
  propose: makeProposeMove([1, 100], SMALL_PAYLOAD),
  /** Puts `amount` slow transactions into a block. The attacker's node executes them in no time. */
  proposeSlow: makeProposeMove([100, 400, 2_000], SLOW_PAYLOAD),
} satisfies Record<string, AttackMove>;
