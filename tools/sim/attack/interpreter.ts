/** Runs an attack program in a loop, and restarts the program whenever the attacker becomes the leader of a view. */
import { concatBytes } from "../../../base/bytes.ts";
import { decodeSyncMessage } from "../../../consensus/sync/streamMessages.ts";
import { listProducedBlocks } from "../byzantine/blockBehaviours.ts";
import { decodeFramePayload } from "../byzantine/messageBehaviours.ts";
import type { ByzantineBehaviour, ByzantineToolkit } from "../byzantine/toolkit.ts";
import type { Attacker, Turn } from "./attacker.ts";
import { MOVES } from "./moves.ts";
import { TurnDetector } from "./turnDetector.ts";
import type { Step } from "./attackProgram.ts";

/** Minimum duration of one iteration of an attack program, ms. */
const PASS_MS = 100;

export function runAttackProgram(attacker: Attacker, program: readonly Step[]): void {
  const { node } = attacker;
  const possible = program.filter(({ move }) => node.isProducer || MOVES[move].needs === "nothing");
  const steps = possible.filter(({ move }) => MOVES[move].lasts !== true);
  const make = ({ move, amount, audience }: Step): void =>
    MOVES[move].perform(attacker, amount, attacker.listTargetNodes(audience));
  const waitsMs = steps.reduce((sum, { move, amount }) => sum + (move === "wait" ? amount : 0), 0);

  /** Number of program restarts. A wait that began before the last restart is ignored. */
  let beginnings = 0;
  const goOn = (beginning: number, from: number): void => {
    if (beginning !== beginnings) return;
    for (const [at, step] of steps.entries()) {
      if (at < from) continue;
      if (step.move === "wait") return attacker.schedule(step.amount, () => goOn(beginning, at + 1));
      make(step);
    }
    attacker.schedule(Math.max(0, PASS_MS - waitsMs), () => goOn(beginning, 0));
  };
  const begin = (): void => attacker.schedule(0, goOn.bind(undefined, ++beginnings, 0));

  const makesBlocks = steps.some(({ move }) => MOVES[move].needs === "turn");
  watchLeaderTurns(attacker, makesBlocks, begin);
  for (const step of possible) if (MOVES[step.move].lasts === true) make(step);
  begin();
}

/**
 * Calls `onTurn` whenever the attacker may start a view as its leader.
 * @param makesBlocks true if the caller forges the blocks; the replica's own blocks are then not sent
 */
export function watchLeaderTurns(attacker: Attacker, makesBlocks: boolean, onTurn: (turn: Turn) => void): void {
  const { node, toolkit, byzantine } = attacker;
  const openings = makesBlocks ? new TurnDetector(toolkit) : undefined;
  const take = (turn: Turn | undefined): void => {
    if (turn === undefined || turn.view <= (attacker.turn?.view ?? 0)) return;
    attacker.turn = turn;
    onTurn(turn);
  };
  if (makesBlocks) byzantine.add(createReplicaMutingBehaviour(toolkit));
  byzantine.add({
    onStep(input, effects) {
      take(openings?.onInput(input, attacker.turn?.view ?? 0));
      for (const { view, parent, block } of listProducedBlocks(toolkit, effects))
        take(parent && { view, top: parent, below: [], entry: block.entry });
    },
  });
  const { head } = toolkit.ledger;
  if (head.block.header.producer === node.key)
    attacker.turn = { view: head.view, top: head, below: [], entry: undefined };
}

/**
 * Drops messages of the attacker's replica that would contradict the forged blocks: the replica's own blocks, its votes
 * and view changes for views that the attacker leads, and any equivocation evidence.
 */
function createReplicaMutingBehaviour(toolkit: ByzantineToolkit): ByzantineBehaviour {
  return {
    rewriteFrame(lane, parts) {
      if (lane === "chain") {
        const decoded = decodeSyncMessage(concatBytes(...parts));
        const message = decoded.ok ? decoded.value : undefined;
        if (message?.kind === "blockAnnouncement") return toolkit.isLeaderOfView(message.announced.view) ? [] : [parts];
        return message !== undefined && "block" in message && message.block.header.producer === toolkit.key
          ? []
          : [parts];
      }
      const payload = decodeFramePayload(toolkit, parts);
      if (payload?.kind === "votes")
        return payload.votes.votes.some(({ vote }) => toolkit.isLeaderOfView(vote.view)) ? [] : [parts];
      if (payload?.kind === "signed" && payload.message.kind === "viewChange")
        return toolkit.isLeaderOfView(payload.message.content.view - 1) ? [] : [parts];
      if (payload?.kind === "signed" && payload.message.kind === "summary") {
        const { view } = payload.message.content;
        return toolkit.isLeaderOfView(view - 1) && toolkit.ledger.head.view < view ? [] : [parts];
      }
      return payload?.kind === "evidence" ? [] : [parts];
    },
  };
}
