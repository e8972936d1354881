/**
 * The search leaves parts out of a producer's state, so there are finitely many. Time passes in two steps. A short
 * one lets an engine repeat its messages, and a long one ends all its timeouts. So only the order of timers is searched,
 * and the simulator checks their lengths.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import { CONSENSUS_DEFAULTS, type ConsensusSettings } from "../../../consensus/constants.ts";
import type { Engine } from "../../../consensus/engine.ts";
import type { Abstraction } from "./objectStates.ts";

export const SHORT_MS = 400;
export const LONG_MS = 1e11;
/** No number of short steps reaches a timeout, and no backoff takes one beyond a long step. */
const TIMEOUT_MS = 1e7;

export const SETTINGS: ConsensusSettings = {
  ...CONSENSUS_DEFAULTS,
  electionTimeoutMs: TIMEOUT_MS,
  viewTimeoutMs: TIMEOUT_MS,
  brokenLinkJitterMs: TIMEOUT_MS,
  tenureMs: LONG_MS,
};

/** The fields that do not distinguish two states, by class. Every other field does, and so does each new one. */
const IGNORED: Readonly<Record<string, readonly string[]>> = {
  // These set only the length of a timeout, or the time of a repetition.
  Raft: ["$electionTimer", "$hasTimedOut", "$campaignedAt", "$observedLeader"],
  Vsr: ["$timer", "$repeatAt", "$observedLeader"],
  Leadership: ["$timeouts"],
  LeaderTerm: ["$timeouts", "$heartbeatSentAt", "$heartbeatIntervalMs", "$lastActivityAt", "$reads"],
  Bft: ["$repeatedAt", "$waitingSince", "$committedSeen", "$lastSummaryView", "$wasMissing", "$hasNewLink"].concat(
    // These serve only sync and slow transactions.
    ["$summaryHeights", "$lagWatch"],
  ),
  ViewManager: ["$servedView"],
  Pacemaker: ["$lateness", "$lateMs", "$begun"],
  // Each heartbeat arrives as a new round.
  HeartbeatRounds: ["$newest", "$answered"],
  FollowerRole: ["$lastHeartbeat"],
  // These are statistics.
  EarlyVotes: ["$counted", "$dropped", "$expired"],
  Object: ["ownBytes"],
  Producer: ["$now", "$round"],
};
const IGNORED_EVERYWHERE = new Set(["$host", "$context", "$rules", "$settings"]);

const POINT_IN_TIME = /^\$?(?:at|until|\w*At)$/;
const DURATION = /Ms$/;

export function createAbstraction(getNow: () => number): Abstraction {
  const kinds = new Map<string, "time" | "duration" | "other">();
  const getKind = (field: string) => {
    if (!kinds.has(field))
      kinds.set(field, POINT_IN_TIME.test(field) ? "time" : DURATION.test(field) ? "duration" : "other");
    return kinds.get(field);
  };
  return {
    isIgnored: (className, field) => IGNORED_EVERYWHERE.has(field) || IGNORED[className]?.includes(field) === true,
    simplify: (value, field) => {
      if (typeof value === "object" && value !== null && "frontier" in value) return (value as BlockNode).block;
      if (typeof value !== "number" || getKind(field) === "other" || value === Number.POSITIVE_INFINITY) return value;
      if (getKind(field) === "duration") return value < LONG_MS / 2 ? "short" : "long";
      return value < getNow() - LONG_MS / 2 ? "long ago" : value <= getNow() + SHORT_MS ? "about now" : "later";
    },
  };
}

/** Resets the ignored fields that could delay a repetition beyond a short step, or a timeout beyond a long one. */
export function forgetDelays(engine: Engine): void {
  const { $views, lead } = engine as unknown as {
    $views?: { pacemaker: { $lateMs: number } };
    lead: { $timeouts?: Record<string, { $ms: number }> };
  };
  for (const timeout of Object.values(lead.$timeouts ?? {})) timeout.$ms = 0;
  if ($views === undefined) return;
  $views.pacemaker.$lateMs = 0;
  Object.assign(engine, { $repeatedAt: Number.NEGATIVE_INFINITY });
}
