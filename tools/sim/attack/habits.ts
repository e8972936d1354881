/** Attack moves that last until the attack ends. Most drop or delay frames of the attacker's replica. */
import { concatBytes } from "../../../base/bytes.ts";
import type { Header } from "../../../chain/block/header.ts";
import { decodeSyncMessage, type Payload } from "../../../consensus/messages.ts";
import type { Lane } from "../../../net/types.ts";
import { attract } from "../byzantine/hostile.ts";
import { payloadIn } from "../byzantine/messages.ts";
import type { BehaviourName } from "../byzantine/producer.ts";
import type { ByzantineToolkit, Parts } from "../byzantine/toolkit.ts";
import type { Attacker, Move } from "./attacker.ts";

/** Delays, ms. They lie just below the times at which a leader or a voter acts. 0 stands for never. */
const DELAYS_MS = [0, 0, 100, 300, 450, 900, 1_400, 2_900];

type Selector = (toolkit: ByzantineToolkit, lane: Lane, parts: Parts) => boolean;

function ownBlocks(is: (header: Header) => boolean): Selector {
  return ({ key }, lane, parts) => {
    const decoded = lane === "chain" ? decodeSyncMessage(concatBytes(...parts)) : undefined;
    const header = decoded?.ok === true && "block" in decoded.value ? decoded.value.block.header : undefined;
    return header?.producer === key && is(header);
  };
}

function payloads(is: (payload: Payload) => boolean): Selector {
  return (toolkit, lane, parts) => {
    const payload = lane === "urgent" ? payloadIn(toolkit, parts) : undefined;
    return payload !== undefined && is(payload);
  };
}

/** Makes a move that delays some frames by its amount in ms, or drops them if that is 0. */
function holding(needs: Move["needs"], isHeld: Selector): Move {
  const make = (attacker: Attacker, delayMs: number, audience: readonly number[]): void =>
    attacker.byzantine.add({
      instead(lane, parts, to) {
        if (!audience.includes(to) || !isHeld(attacker.toolkit, lane, parts)) return [parts];
        if (delayMs > 0) attacker.later(delayMs, () => attacker.node.say(to, lane, parts));
        return [];
      },
    });
  return { needs, lasts: true, amounts: DELAYS_MS, make };
}

/** Makes a move that begins one of the Byzantine behaviours of ordinary runs. */
function telling(needs: Move["needs"], behaviour: BehaviourName): Move {
  return { needs, lasts: true, amounts: [0], make: ({ byzantine }) => byzantine.begin(behaviour, Infinity) };
}

export const HABITS = {
  holdBlocks: holding(
    "key",
    ownBlocks(() => true),
  ),
  holdOpeners: holding(
    "key",
    ownBlocks(({ entryHash }) => entryHash !== undefined),
  ),
  holdClosers: holding(
    "key",
    ownBlocks(({ closing }) => closing),
  ),
  holdVotes: holding(
    "key",
    payloads(({ kind }) => kind === "votes"),
  ),
  holdViewChanges: holding(
    "key",
    payloads((payload) => payload.kind === "signed" && payload.message.kind === "viewChange"),
  ),
  holdCertificates: holding(
    "nothing",
    payloads(({ kind }) => kind === "certificate"),
  ),
  /** Forwards transactions late or never, so that they stay for the attacker's own blocks. */
  holdTransactions: holding("key", (_, lane) => lane === "bulk"),
  holdChain: holding("nothing", (_, lane) => lane === "chain"),
  holdAll: holding("nothing", () => true),
  /** Advertises the shortest route to every producer, and drops the messages that it attracts. */
  attract: {
    needs: "nothing",
    lasts: true,
    amounts: [0],
    make: ({ byzantine, node }) =>
      byzantine.add({ instead: (lane, parts) => (lane === "chain" ? [parts] : attract(node.key, parts)) }),
  },
  /** Shifts the attacker's clock by `amount` ms. */
  wrongClock: {
    needs: "key",
    lasts: true,
    amounts: [-86_400_000, -3_000, 3_000, 86_400_000],
    make: ({ node }, offsetMs) => node.jumpClock(offsetMs),
  },
  censorship: telling("key", "censorship"),
  favours: telling("key", "favours"),
  twoBlocks: telling("key", "twoBlocks"),
  invalidBlocks: telling("key", "invalidBlocks"),
  falseOpenings: telling("key", "falseOpenings"),
  towers: telling("key", "towers"),
  votesForAll: telling("key", "votesForAll"),
  staleReports: telling("key", "staleReports"),
  falseHellos: telling("nothing", "falseHellos"),
  falseAnswers: telling("nothing", "falseAnswers"),
  replays: telling("nothing", "replays"),
} satisfies Record<string, Move>;
