/** Checks the messages among producers, and delivers them to the engine that is running. */
import { BoundedMap } from "../../base/boundedMap.ts";
import type { PeerKey } from "../../base/key.ts";
import { EARLY_VOTES_MAX } from "../constants.ts";
import { type SignedVote, hashVote } from "../messages/bft.ts";
import { type ConsensusMessage, ENGINE_MESSAGES, type SignedContentKind } from "../messages/engineMessages.ts";
import { type Protocol, refuseIfNotSigner, toRefusal } from "../protocol/protocol.ts";
import type { ReplicaParts } from "./replicaComponents.ts";

/**
 * Message kinds accepted without a signature check if they arrive directly over their signer's connection [S14]. Of
 * these, only acks are ever passed to other nodes, and they are verified first.
 */
const PROVEN_BY_LINK: ReadonlySet<SignedContentKind> = new Set(["ack", "heartbeat", "heartbeatReply", "commitNotice"]);

export const ENGINE_PROTOCOL: Protocol<typeof ENGINE_MESSAGES, ReplicaParts> = {
  messages: ENGINE_MESSAGES,
  createHandlers(parts) {
    const digests = new VoteDigestCache(parts.options.genesis.chainId);
    return {
      signed({ message, claim }, { from, source, isForOthers }) {
        const refused = refuseIfNotSigner(parts, source, message.signer, message.kind);
        if (refused !== undefined) return refused;
        const beside = parts.getEngineAdapter().listEmbeddedSignatures(message);
        if (!beside.ok) return toRefusal(message.kind, beside.error);
        const isProven = message.signer === from && !isForOthers && PROVEN_BY_LINK.has(message.kind);
        const own = isProven && parts.getEngineAdapter().trustsProducers ? [] : [claim];
        const isCertified = message.kind === "ack" || message.kind === "viewChange";
        const take = (): void => deliverToEngine(parts, message, from);
        return { claims: [...own, ...parts.verified.filterUnverified(beside.value)], isCertified, take };
      },
      votes({ votes: { signer, votes: all } }, { from, source, isForOthers }) {
        const refused = refuseIfNotSigner(parts, source, signer, "votes");
        if (refused !== undefined) return refused;
        const last = all.at(-1);
        if (signer === from && last !== undefined) parts.sync.onVote(from, last.vote);
        const votes = isForOthers ? all : all.filter((vote) => parts.engine.bft?.isNewVote(signer, vote) === true);
        if (votes.length === 0) return "drop";
        const isSurplus = (vote: SignedVote): boolean => parts.engine.bft?.isVoteBeyondQuorum(signer, vote) === true;
        const checked = new Set(signer === from && !isForOthers ? votes.filter((vote) => !isSurplus(vote)) : votes);
        const claims = Array.from(checked, (vote) => ({
          key: signer,
          digest: digests.get(vote),
          signature: vote.signature,
        }));
        // Votes beyond a quorum skipped verification. Filter again at delivery: if the engine has dropped that quorum
        // meanwhile, they must not count.
        const take = (): void =>
          parts.engine.bft?.onVotes({ signer, votes: votes.filter((vote) => checked.has(vote) || isSurplus(vote)) });
        return { claims: parts.verified.filterUnverified(claims), isCertified: true, take };
      },
    };
  },
  bounds: {
    earlyVotes: {
      size: (parts) => parts.engine.lead.earlyVotes?.waiting ?? 0,
      max: ({ producers }) => producers * EARLY_VOTES_MAX,
    },
  },
};

/** Delivers a signed message to the engine, and records its signer's liveness and clock. */
function deliverToEngine(parts: ReplicaParts, message: ConsensusMessage, from: PeerKey): void {
  if (message.signer === parts.options.self) return parts.staleRecordDetector.onOwnVoteReturned(message);
  if (parts.catchUp.mayBeSuperseded || !isSignerAllowed(message, parts)) return;
  if ("view" in message.content && shouldIgnoreView(parts, message.content.view)) return;
  // A relayed message may be a replay, so only a direct one shows liveness. Other producers show theirs by periodic
  // announcements.
  if (from === message.signer) {
    parts.producerMonitor.onSignedMessage(from);
    if ("clock" in message.content && message.content.clock !== undefined)
      parts.commonTime.onClockReading(from, message.content.clock);
  }
  parts.engine.onMessage(message);
}

function shouldIgnoreView({ catchUp, effects, engine }: ReplicaParts, view: number): boolean {
  // Ignore higher views while the disk is behind. Each new view needs a write, and elections that wait for a full disk
  // would repeat forever.
  return catchUp.isViewTooHigh(view) || (effects.isDiskBehind && view > engine.state.view);
}

/** Leader heartbeats, which suppress elections. */
const HEARTBEAT_KINDS: ReadonlySet<SignedContentKind> = new Set(["heartbeat", "commitNotice"] as const);

/**
 * Whether the signer may still send this message. A former producer can neither raise nor lead a view. In the view in
 * which it made the last block, it may still hand over to the next leader [P3].
 */
function isSignerAllowed({ kind, signer, content }: ConsensusMessage, { ledger, engine }: ReplicaParts): boolean {
  if (ledger.isVoter(signer) || !("view" in content)) return true;
  if (HEARTBEAT_KINDS.has(kind)) return false;
  const { view } = engine.state;
  const isLeader = ledger.head.view === view && ledger.head.block.header.producer === signer;
  return isLeader ? content.view <= view + 1 : content.view <= view && kind !== "timeoutNow";
}

/** Number of cached vote digests: enough for the prepare and commit votes of several pipeline windows of blocks. */
const DIGEST_CACHE_SIZE = 512;

/** The digests that producers sign when they vote for a block, computed once for all their votes. */
class VoteDigestCache {
  readonly #chainId: string;
  readonly #kept = new BoundedMap<string, Uint8Array>(DIGEST_CACHE_SIZE);

  constructor(chainId: string) {
    this.#chainId = chainId;
  }

  get({ commit, vote }: SignedVote): Uint8Array {
    const name = `${commit ? "c" : "p"}${vote.view}/${vote.height}/${vote.id}`;
    const known = this.#kept.get(name);
    if (known !== undefined) return known;
    const digest = hashVote(this.#chainId, commit, vote);
    this.#kept.set(name, digest);
    return digest;
  }
}
