/** Attack moves that last until the attack ends. Most drop or delay frames of the attacker's replica. */
import { concatBytes } from "../../../base/bytes.ts";
import type { Header } from "../../../chain/block/header.ts";
import type { Payload } from "../../../consensus/replica/protocols.ts";
import { decodeSyncMessage } from "../../../consensus/sync/streamMessages.ts";
import type { Lane } from "../../../net/types.ts";
import { advertiseFalseRoutes } from "../byzantine/hostileNodes.ts";
import { decodeFramePayload } from "../byzantine/messageBehaviours.ts";
import type { BehaviourName } from "../byzantine/producer.ts";
import type { ByzantineToolkit, FrameParts } from "../byzantine/toolkit.ts";
import type { Attacker, AttackMove } from "./attacker.ts";

/** Delays, ms, chosen just below the timeouts of leaders and voters. 0 drops the frame. */
const DELAYS_MS = [0, 0, 100, 300, 450, 900, 1_400, 2_900];

type FrameSelector = (toolkit: ByzantineToolkit, lane: Lane, parts: FrameParts) => boolean;

function makeOwnBlockFrameFilter(is: (header: Header) => boolean): FrameSelector {
  return ({ key }, lane, parts) => {
    const decoded = lane === "chain" ? decodeSyncMessage(concatBytes(...parts)) : undefined;
    const header = decoded?.ok === true && "block" in decoded.value ? decoded.value.block.header : undefined;
    return header?.producer === key && is(header);
  };
}

function makePayloadFrameFilter(is: (payload: Payload) => boolean): FrameSelector {
  return (toolkit, lane, parts) => {
    const payload = lane === "urgent" ? decodeFramePayload(toolkit, parts) : undefined;
    return payload !== undefined && is(payload);
  };
}

/** Creates a move that delays the frames that `isHeld` selects by `amount` ms, or drops them if `amount` is 0. */
function makeDelayMove(needs: AttackMove["needs"], isHeld: FrameSelector): AttackMove {
  const make = (attacker: Attacker, delayMs: number, audience: readonly number[]): void =>
    attacker.byzantine.add({
      rewriteFrame(lane, parts, to) {
        if (!audience.includes(to) || !isHeld(attacker.toolkit, lane, parts)) return [parts];
        if (delayMs > 0) attacker.schedule(delayMs, () => attacker.node.sendFrame(to, lane, parts));
        return [];
      },
    });
  return { needs, lasts: true, amounts: DELAYS_MS, perform: make };
}

/** Creates a move that starts a Byzantine behaviour from the ordinary simulation runs, with no time limit. */
function makeBehaviourMove(needs: AttackMove["needs"], behaviour: BehaviourName): AttackMove {
  return { needs, lasts: true, amounts: [0], perform: ({ byzantine }) => byzantine.begin(behaviour, Infinity) };
}

export const PERSISTENT_MOVES = {
  holdBlocks: makeDelayMove(
    "key",
    makeOwnBlockFrameFilter(() => true),
  ),
  holdOpeners: makeDelayMove(
    "key",
    makeOwnBlockFrameFilter(({ entryHash }) => entryHash !== undefined),
  ),
  holdClosers: makeDelayMove(
    "key",
    makeOwnBlockFrameFilter(({ closing }) => closing),
  ),
  holdVotes: makeDelayMove(
    "key",
    makePayloadFrameFilter(({ kind }) => kind === "votes"),
  ),
  holdViewChanges: makeDelayMove(
    "key",
    makePayloadFrameFilter((payload) => payload.kind === "signed" && payload.message.kind === "viewChange"),
  ),
  holdCertificates: makeDelayMove(
    "nothing",
    makePayloadFrameFilter(({ kind }) => kind === "certificate"),
  ),
  /** Delays or drops forwarded transactions, so that they remain available for the attacker's own blocks. */
  holdTransactions: makeDelayMove("key", (_, lane) => lane === "bulk"),
  holdChain: makeDelayMove("nothing", (_, lane) => lane === "chain"),
  holdAll: makeDelayMove("nothing", () => true),
  /** Advertises the shortest route to every producer, and drops the messages that it attracts. */
  attract: {
    needs: "nothing",
    lasts: true,
    amounts: [0],
    perform: ({ byzantine, node }) =>
      byzantine.add({
        rewriteFrame: (lane, parts) => (lane === "chain" ? [parts] : advertiseFalseRoutes(node.key, parts)),
      }),
  },
  /** Shifts the attacker's clock by `amount` ms. */
  wrongClock: {
    needs: "key",
    lasts: true,
    amounts: [-86_400_000, -3_000, 3_000, 86_400_000],
    perform: ({ node }, offsetMs) => node.jumpClock(offsetMs),
  },
  censorship: makeBehaviourMove("key", "censorship"),
  favours: makeBehaviourMove("key", "favours"),
  twoBlocks: makeBehaviourMove("key", "twoBlocks"),
  invalidBlocks: makeBehaviourMove("key", "invalidBlocks"),
  falseOpenings: makeBehaviourMove("key", "falseOpenings"),
  towers: makeBehaviourMove("key", "towers"),
  votesForAll: makeBehaviourMove("key", "votesForAll"),
  staleReports: makeBehaviourMove("key", "staleReports"),
  falseHellos: makeBehaviourMove("nothing", "falseHellos"),
  falseAnswers: makeBehaviourMove("nothing", "falseAnswers"),
  replays: makeBehaviourMove("nothing", "replays"),
} satisfies Record<string, AttackMove>;
