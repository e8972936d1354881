/** Moves with transactions of the attacker's own. */
import { toHex, utf8 } from "../../../base/bytes.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { encodeTransaction, transactionId } from "../../../chain/block/transaction.ts";
import { FORWARD_BYTES } from "../../../consensus/constants.ts";
import { encodeTransactionForward } from "../../../consensus/messages.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { payloadOfSize } from "../workload.ts";
import type { ExecutionUs } from "../world/application.ts";
import type { Attacker, Move } from "./attacker.ts";

const LIFE_MS = 30_000;
const LARGE_BYTES = 1_000_000;
const SMALL = payloadOfSize(0);
/** A payload that the application refuses. */
const REFUSED = Uint8Array.of(0xff);
const SLOW = encodeKvPayload([{ kind: "delete", key: utf8("slow") }]);

/** Time that a slow transaction takes, microseconds: about that of the 1,000 operations that it may have. */
const SLOW_US = 2_000;
export const executionUs: ExecutionUs = (payload) =>
  payload.length === SLOW.length && SLOW.every((byte, at) => payload[at] === byte) ? SLOW_US : 0;

function transactionsOf(attacker: Attacker, count: number, payload: Uint8Array, lifeMs = LIFE_MS): Uint8Array[] {
  if (!attacker.affords("transactions", count, payload.length)) return [];
  return Array.from({ length: count }, () => {
    const nonce = Uint8Array.from({ length: 16 }, () => attacker.toolkit.dice.below(256));
    const bytes = encodeTransaction({ payload, nonce, expiresAt: attacker.timeMs + lifeMs });
    attacker.simulation.oracles.transactions.submitted(toHex(transactionId(bytes)));
    return bytes;
  });
}

export function slowTransactions(attacker: Attacker, count: number): Uint8Array[] {
  return transactionsOf(attacker, count, SLOW);
}

/** Returns one transaction of a megabyte that changes nothing, or none if the attacker's budget is used up. */
export function largeDeletion(attacker: Attacker): Uint8Array[] {
  const keys = Array.from({ length: 1_000 }, (_, index) => utf8(`${index}`.padEnd(1_000, "x")));
  return transactionsOf(attacker, 1, encodeKvPayload(keys.map((key) => ({ kind: "delete", key }))));
}

function forward(attacker: Attacker, transactions: readonly Uint8Array[], audience: readonly number[]): void {
  const perMessage = Math.max(1, Math.floor(FORWARD_BYTES / (transactions[0]?.length ?? 1)));
  for (let at = 0; at < transactions.length; at += perMessage)
    attacker.tell(encodeTransactionForward(encodeList(transactions.slice(at, at + perMessage))), audience, "bulk");
}

function forwarding(amounts: readonly number[], made: (attacker: Attacker, amount: number) => Uint8Array[]): Move {
  return {
    needs: "nothing",
    amounts,
    make: (attacker, amount, audience) => forward(attacker, made(attacker, amount), audience),
  };
}

/** Makes a move by which a leader's replica gets transactions for its next block. */
function proposing(amounts: readonly number[], payload: Uint8Array): Move {
  const make = (attacker: Attacker, count: number): void => {
    const { node } = attacker;
    if (node.replica.status().engine.status !== "leader") return;
    node.step({ kind: "submit", request: 0, transactions: transactionsOf(attacker, count, payload), isAwaited: false });
  };
  return { needs: "key", amounts, make };
}

export const TRANSACTION_MOVES = {
  /** Sends `amount` valid transactions. The largest amount fills a mempool. */
  send: forwarding([1, 1, 1, 20, 20, 2_000, 110_000], (attacker, count) => transactionsOf(attacker, count, SMALL)),
  /** Sends `amount` transactions of a megabyte. The largest amount fills a mempool. */
  sendLarge: forwarding([1, 1, 8, 70], (attacker, count) =>
    transactionsOf(attacker, count, payloadOfSize(LARGE_BYTES)),
  ),
  sendSlow: forwarding([20, 1_000], slowTransactions),
  sendRefused: forwarding([1, 200], (attacker, count) => transactionsOf(attacker, count, REFUSED)),
  /** Sends a transaction that expires in `amount` ms. The largest amounts exceed the chain's limit. */
  sendExpiring: forwarding([-2_000, 0, 15, 40, 500, 60_500, 61_000, 61_010, 65_000], (attacker, lifeMs) =>
    transactionsOf(attacker, 1, SMALL, lifeMs),
  ),
  /** Puts `amount` transactions of the attacker into a block. */
  propose: proposing([1, 100], SMALL),
  /** Puts `amount` slow transactions into a block. The attacker's node executes them in no time. */
  proposeSlow: proposing([100, 400, 2_000], SLOW),
} satisfies Record<string, Move>;
