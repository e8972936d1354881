/** Lists all attack moves by name, and defines the moves that use consensus messages, duplicate nodes or links. */
import type { Summary } from "../../../consensus/messages/bft.ts";
import { bftRecordMessage } from "../../../consensus/bft/bftVoteRecord.ts";
import type { Attacker, AttackMove } from "./attacker.ts";
import { BLOCK_MOVES } from "./blockMoves.ts";
import { PERSISTENT_MOVES } from "./persistentMoves.ts";
import { TRANSACTION_MOVES } from "./transactionMoves.ts";

/** A `summary` message with this request id (`question`) asks the receivers to enter the view that it states [B11]. */
const VIEW_REQUEST = 0;

function getCurrentView({ node }: Attacker): number {
  return node.replica.engineStatus.view;
}

function makeForgedSummaryMove(
  amounts: readonly number[],
  forgery: (attacker: Attacker, amount: number) => Partial<Summary>,
): AttackMove {
  const make = (attacker: Attacker, amount: number, audience: readonly number[]): void => {
    const truth = { view: getCurrentView(attacker), irreversibleHeight: attacker.toolkit.ledger.irreversible.height };
    attacker.sendPayload(
      attacker.toolkit.signMessage({ kind: "summary", content: { ...truth, ...forgery(attacker, amount) } }),
      audience,
    );
  };
  return { needs: "key", amounts, perform: make };
}

const OTHER_MOVES = {
  /** Lets this many ms pass before the next move. */
  wait: {
    needs: "nothing",
    amounts: [10, 50, 200, 450, 700, 950, 1_200, 1_450, 3_000, 10_000],
    perform: () => undefined,
  },
  /** Sends a view change for `amount` views above the attacker's view. */
  viewChange: {
    needs: "key",
    amounts: [0, 1, 1, 2, 4, 1_000_000],
    perform(attacker, ahead, audience) {
      const content = { view: getCurrentView(attacker) + ahead, highQc: attacker.toolkit.genesis };
      attacker.sendPayload(attacker.toolkit.signMessage({ kind: "viewChange", content }), audience);
    },
  },
  /**
   * Sends a truthful view change for the next view, but keeps leading. The receivers stop voting, and can prove the
   * misbehaviour only if they also receive the attacker's later votes.
   */
  resign: {
    needs: "turn",
    amounts: [0],
    perform(attacker, _, audience) {
      const { openTurn, node, toolkit } = attacker;
      const record = node.disk.record && bftRecordMessage.decode(node.disk.record);
      if (openTurn === undefined || record?.ok !== true) return;
      const { highQc, highQcBytes } = record.value;
      const content = { view: openTurn.view + 1, highQc };
      attacker.sendPayload(toolkit.signMessage({ kind: "viewChange", content }, highQcBytes), audience);
    },
  },
  /**
   * Asks peers to enter the view `amount` above the attacker's current view, claiming that the attacker cannot vote
   * earlier.
   */
  viewRequest: makeForgedSummaryMove([1, 3, 6], (attacker, ahead) => ({
    view: getCurrentView(attacker) + ahead,
    question: VIEW_REQUEST,
  })),
  /** Sends a `summary` message that claims a view `amount` higher than the attacker's true view. */
  falseView: makeForgedSummaryMove([1, 4, 1_000_000], (attacker, ahead) => ({
    view: getCurrentView(attacker) + ahead,
  })),
  falseHeight: makeForgedSummaryMove([0, 1_000_000], (_, irreversibleHeight) => ({ irreversibleHeight })),
  /** Reports a clock time that is off by `amount` ms. */
  falseTime: makeForgedSummaryMove([-86_400_000, -3_000, 3_000, 86_400_000], ({ timeMs }, offsetMs) => ({
    clock: { clock: timeMs + offsetMs, time: timeMs + offsetMs },
  })),
  /**
   * Runs the attacker's key on a second node for `amount` ms. Both nodes are correct, and each is linked with half of
   * the others.
   */
  twins: {
    needs: "key",
    amounts: [700, 3_000, 20_000],
    perform: ({ node }, durationMs) => node.startDuplicateProcess(durationMs),
  },
  breakLinks: {
    needs: "nothing",
    amounts: [0],
    perform({ simulation, node }, _, audience) {
      for (const peer of audience) simulation.network.breakLink(node.index, peer);
    },
  },
} satisfies Record<string, AttackMove>;

const MOVE_TABLE = { ...OTHER_MOVES, ...BLOCK_MOVES, ...PERSISTENT_MOVES, ...TRANSACTION_MOVES };
export type MoveName = keyof typeof MOVE_TABLE;
export const MOVES: Readonly<Record<MoveName, AttackMove>> = MOVE_TABLE;
