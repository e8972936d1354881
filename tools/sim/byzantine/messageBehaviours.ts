/**
 * Byzantine behaviours that forge chain status (`hello`) messages, responses, routes, votes and view changes. Other
 * behaviours replay, selectively drop, flood or ignore messages.
 */
import { concatBytes } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { type BlockRef, headerMessage } from "../../../chain/block/header.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { quorumCertificateMessage } from "../../../consensus/bft/certificates.ts";
import type { ConsensusMessage } from "../../../consensus/messages/engineMessages.ts";
import { encodeReadIndexReply, QUORUM_READ_ID_BASE } from "../../../consensus/reads/messages.ts";
import { decodePayload, type Payload } from "../../../consensus/replica/protocols.ts";
import { decodeSyncMessage, type Hello, STREAM_MESSAGES } from "../../../consensus/sync/streamMessages.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../net/transport/envelope.ts";
import { decodeRoutingMessage, encodeRouteUpdates, isRoutingMessage } from "../../../net/transport/routeMessages.ts";
import type { Lane } from "../../../net/types.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import { forgeHistoryResponse } from "./forgedHistoryPages.ts";
import { forgeRangeResponse } from "./hostileNodes.ts";
import type { BehaviourFactory, FrameParts, ByzantineToolkit } from "./toolkit.ts";

function drawId(random: SeededRandom): string {
  return Array.from({ length: 8 }, () => random.nextSeed().toString(16).padStart(8, "0")).join("");
}

/**
 * Forges `hello` (chain status) messages that claim a better chain than the true one, a worse chain, or a nonexistent
 * chain.
 */
export const sendForgedHellos: BehaviourFactory = ({ random }) => ({
  rewriteFrame(lane, parts) {
    const decoded = lane === "chain" ? decodeSyncMessage(concatBytes(...parts)) : undefined;
    if (decoded?.ok !== true || decoded.value.kind !== "hello" || !random.chance(0.7)) return [parts];
    return [[STREAM_MESSAGES.hello.encode(forgeHello(decoded.value.hello, random))]];
  },
});

function forgeHello(hello: Hello, random: SeededRandom): Hello {
  const { head, certified, locator } = hello;
  const { certificate: _, ...uncertified } = hello;
  const far = { view: head.view + random.below(3), height: head.height + random.integer(1, 40), id: drawId(random) };
  switch (random.below(6)) {
    case 0:
      return { ...hello, head: far };
    case 1:
      return { ...uncertified, head: far, certified: { ...far, height: far.height - 1, id: drawId(random) } };
    case 2:
      return { ...uncertified, certified: { ...certified, view: certified.view + 5 } };
    case 3:
      return { ...hello, locator: locator.map(({ height }) => ({ height, id: drawId(random) })) };
    case 4:
      return { ...hello, echo: Math.min(Number.MAX_SAFE_INTEGER, hello.echo + random.integer(1, 3)) };
    default:
      return { ...hello, head: { ...head, ...locator.at(-1) } };
  }
}

/**
 * Randomly forges responses to requests for block ranges and old blocks, and drops responses to single-block requests.
 */
export const sendForgedBlockResponses: BehaviourFactory = ({ random, chainId }) => ({
  rewriteFrame(lane, parts) {
    if (!random.chance(0.6)) return [parts];
    if (lane === "chain") {
      const decoded = decodeSyncMessage(concatBytes(...parts));
      return decoded.ok && decoded.value.kind === "blockResponse" ? [] : [parts];
    }
    const opened = decodeEnvelope(concatBytes(...parts));
    const decoded = opened && decodePayload(chainId, opened.payload);
    const answer = decoded?.ok === true ? decoded.value : undefined;
    if (answer?.kind !== "rangeResponse" && answer?.kind !== "historyPiece") return [parts];
    const forgery =
      "piece" in answer ? forgeHistoryResponse(answer.piece, random) : forgeRangeResponse(answer.response, random);
    return forgery === undefined ? [] : [encodeEnvelope((opened as NonNullable<typeof opened>).envelope, forgery)];
  },
});

/**
 * Answers linearizable reads with a read index of 0, or sometimes an unreachably high one. When relaying, also replays
 * each producer's first reply once with each newer reply. Replaying more often would double the frames in each round of
 * a routing loop.
 */
export const sendForgedReadIndexes: BehaviourFactory = (toolkit) => {
  const seen = new Map<string, { readonly first: FrameParts; newest: number }>();
  return {
    rewriteFrame(lane, parts) {
      const opened = lane === "urgent" ? decodeEnvelope(concatBytes(...parts)) : undefined;
      const decoded = opened && decodePayload(toolkit.chainId, opened.payload);
      if (opened === undefined || decoded?.ok !== true || decoded.value.kind !== "readIndexReply") return [parts];
      const { answer, claim } = decoded.value;
      if (answer.number < QUORUM_READ_ID_BASE) return [parts];
      if (claim.key !== toolkit.key) {
        const way = `${claim.key} ${answer.reader}`;
        const old = seen.get(way);
        if (old === undefined) seen.set(way, { first: [concatBytes(...parts)], newest: answer.number });
        if (old === undefined || answer.number <= old.newest) return [parts];
        old.newest = answer.number;
        return [old.first, parts];
      }
      const forgery = { ...answer, height: answer.number % 4 === 0 ? 2 ** 40 : 0 };
      const payload = encodeReadIndexReply(toolkit.chainId, toolkit.key, forgery, (digest) => toolkit.sign(digest));
      return [encodeEnvelope(opened.envelope, payload)];
    },
  };
};

/** Advertises a false shortest route to every producer, and drops the messages that it should relay for other nodes. */
export const advertiseBlackHoleRoutes: BehaviourFactory = (toolkit) => ({
  rewriteFrame(lane, parts, to) {
    const opened = lane === "chain" ? undefined : decodeEnvelope(concatBytes(...parts));
    if (opened === undefined) return [parts];
    if (opened.envelope.source !== toolkit.key && !opened.envelope.broadcast) return [];
    const routing = isRoutingMessage(opened.payload) ? decodeRoutingMessage(opened.payload) : undefined;
    if (routing?.kind !== "updates") return [parts];
    const updates = routing.updates.map(({ producer, route }) => ({
      producer,
      route: route && { ...route, metric: 1 },
    }));
    return [toolkit.wrapInEnvelope(to, encodeRouteUpdates(updates, routing.digest))];
  },
});

/** Maximum number of frames that are retained for replay. */
const REPLAYS_MAX = 200;

/** Replays sent and received frames at random times, to random nodes. */
export const replayOldFrames: BehaviourFactory = ({ node, random, others }) => {
  const kept: { readonly lane: Lane; readonly parts: FrameParts }[] = [];
  const keep = (lane: Lane, parts: FrameParts): void => {
    if (kept.length < REPLAYS_MAX) kept.push({ lane, parts });
    else kept[random.below(kept.length)] = { lane, parts };
  };
  return {
    rewriteFrame(lane, parts) {
      keep(lane, parts);
      return [parts];
    },
    onStep(input) {
      if (input.kind === "received") keep(input.lane, [input.frame]);
    },
    tick() {
      for (let i = 0; i < 5 && kept.length > 0; i++) {
        const { lane, parts } = random.pick(kept);
        node.sendFrame(random.pick(others), lane, parts);
      }
    },
  };
};

/**
 * Drops a fraction of the Byzantine producer's outgoing frames. The fraction is chosen at random for each recipient.
 */
export const dropFramesSelectively: BehaviourFactory = ({ random, others }) => {
  const shares = new Map(others.map((index) => [index, random.pick([0, 0, 0.3, 1])]));
  return { rewriteFrame: (_, parts, to) => (random.chance(shares.get(to) ?? 0) ? [] : [parts]) };
};

/**
 * Number of flood messages sent to each producer per tick: votes for unknown blocks, view changes, block requests, and
 * `summary` and `hello` messages.
 */
const FLOOD_MESSAGES_PER_TICK = 20;

export const floodProducers: BehaviourFactory = (toolkit) => ({
  tick() {
    const { random, node, ledger } = toolkit;
    for (const to of toolkit.otherProducers) {
      for (let i = 0; i < FLOOD_MESSAGES_PER_TICK; i++) {
        const ref = {
          view: ledger.head.view + random.below(4),
          height: ledger.head.height + random.below(200),
          id: drawId(random),
        };
        const view = random.below(2 ** 40);
        switch (random.below(5)) {
          case 0:
            toolkit.sendPayload(to, "urgent", toolkit.encodeVotes([toolkit.signVote(random.chance(0.5), ref)]));
            break;
          case 1:
            toolkit.sendPayload(
              to,
              "urgent",
              toolkit.signMessage({ kind: "viewChange", content: { view, highQc: toolkit.genesis } }),
            );
            break;
          case 2: {
            const content = { view, round: random.below(2 ** 40), irreversibleHeight: ref.height };
            toolkit.sendPayload(to, "urgent", toolkit.signMessage({ kind: "summary", content }));
            break;
          }
          case 3:
            node.sendFrame(to, "chain", [STREAM_MESSAGES.blockRequest.encode({ id: drawId(random) })]);
            break;
          default: {
            const hello = {
              seq: random.below(2 ** 30),
              echo: 0,
              head: ref,
              certified: toolkit.genesis,
              locator: [toolkit.genesis],
            };
            node.sendFrame(to, "chain", [STREAM_MESSAGES.hello.encode(hello)]);
          }
        }
      }
    }
  },
});

/**
 * Censors a quarter of the forwarded transactions, chosen by id, by dropping each message that contains one. The
 * remaining transactions are included in the producer's blocks.
 */
export const censorSomeTransactions: BehaviourFactory = (toolkit) => ({
  acceptsInput(input) {
    if (input.kind !== "received" || input.lane !== "bulk") return true;
    const payload = decodeFramePayload(toolkit, [input.frame]);
    if (payload?.kind !== "transactionForward") return true;
    const { transactions } = payload;
    for (let i = 0; i < transactions.count; i++)
      if ((computeTransactionId(getElement(transactions, i))[0] as number) % 4 === 0) return false;
    return true;
  },
});

/** Ignores all transactions that peers forward, so that the producer's blocks contain none of them. */
export const censorForwardedTransactions: BehaviourFactory = (toolkit) => ({
  acceptsInput: (input) =>
    input.kind !== "received" ||
    input.lane !== "bulk" ||
    decodeFramePayload(toolkit, [input.frame])?.kind !== "transactionForward",
});

/** Decodes the payload in a frame's envelope. Returns undefined for routing messages and undecodable frames. */
export function decodeFramePayload(toolkit: ByzantineToolkit, parts: FrameParts): Payload | undefined {
  const opened = decodeEnvelope(concatBytes(...parts));
  const decoded = opened && decodePayload(toolkit.chainId, opened.payload);
  return decoded?.ok === true ? decoded.value : undefined;
}

/** Decodes a consensus message that the Byzantine producer itself has signed. Undefined for all other frames. */
export function decodeOwnMessage(toolkit: ByzantineToolkit, parts: FrameParts): ConsensusMessage | undefined {
  const payload = decodeFramePayload(toolkit, parts);
  return payload?.kind === "signed" && payload.message.signer === toolkit.key ? payload.message : undefined;
}

/**
 * Sends prepare and commit votes for every received block, regardless of earlier votes. Some votes have a false view or
 * height.
 */
export const voteForEveryBlock: BehaviourFactory = (toolkit) => ({
  onStep(input) {
    if (input.kind !== "received" || input.lane !== "chain") return;
    const decoded = decodeSyncMessage(input.frame);
    if (!decoded.ok || !("block" in decoded.value)) return;
    const { header, id } = decoded.value.block;
    const { view, height, parent } = header;
    const votes = [false, true].flatMap((commit) => [
      toolkit.signVote(commit, { ...header, id }),
      toolkit.signVote(commit, { view: view + 1, height, id: parent }),
      toolkit.signVote(commit, { view: view + 1, height: height + 5, id }),
    ]);
    for (const to of toolkit.otherProducers) toolkit.sendPayload(to, "urgent", toolkit.encodeVotes(votes));
  },
});

/** Withholds the producer's votes and consensus messages from some nodes, or from all. */
export const withholdVotes: BehaviourFactory = (toolkit) => {
  const { random, others } = toolkit;
  const deprived = new Set(
    random.chance(0.4) ? others : random.shuffled(others).slice(0, random.integer(1, others.length)),
  );
  return {
    rewriteFrame(lane, parts, to) {
      if (lane !== "urgent" || !deprived.has(to)) return [parts];
      const payload = decodeFramePayload(toolkit, parts);
      const isOwn = payload?.kind === "votes" || (payload?.kind === "signed" && payload.message.signer === toolkit.key);
      return isOwn ? [] : [parts];
    },
  };
};

/** Maximum number of old quorum certificates that are retained for use in stale view changes. */
const OLD_CERTIFICATES_MAX = 8;

/** Rewrites the producer's view changes to report block 0 or an old certified block as its highest certified block. */
export const sendStaleViewChanges: BehaviourFactory = (toolkit) => {
  const old: { readonly ref: BlockRef; readonly bytes: Uint8Array }[] = [
    { ref: toolkit.genesis, bytes: new Uint8Array(0) },
  ];
  return {
    rewriteFrame(lane, parts, to) {
      const message = lane === "urgent" ? decodeOwnMessage(toolkit, parts) : undefined;
      if (message?.kind !== "viewChange") return [parts];
      const ref = decodeCertifiedBlockRef(message.attachment);
      if (ref !== undefined && old.every((each) => each.ref.id !== ref.id)) {
        old.push({ ref, bytes: message.attachment.slice() });
        if (old.length > OLD_CERTIFICATES_MAX) old.splice(1, 1);
      }
      const { view } = message.content;
      // Exclude the block that the replica really reported, unless it is block 0.
      const less = old.filter((each) => each.ref.view < view && each.ref.id !== ref?.id);
      const told = toolkit.random.pick(less);
      return [
        toolkit.wrapInEnvelope(
          to,
          toolkit.signMessage({ kind: "viewChange", content: { view, highQc: told.ref } }, told.bytes),
        ),
      ];
    },
  };
};

function decodeCertifiedBlockRef(certificate: Uint8Array): BlockRef | undefined {
  const decoded = quorumCertificateMessage.decode(certificate);
  const header = decoded.ok ? headerMessage.decode(decoded.value.header) : undefined;
  if (!decoded.ok || header?.ok !== true) return undefined;
  return { view: header.value.view, height: header.value.height, id: sha256Hex(decoded.value.header) };
}

/** Sends the other producers a view change for a higher view on every tick. */
export const spamViewChanges: BehaviourFactory = (toolkit) => ({
  tick() {
    const { view } = toolkit.node.replica.engineStatus;
    const content = { view: view + toolkit.random.integer(1, 5), highQc: toolkit.genesis };
    for (const to of toolkit.otherProducers)
      toolkit.sendPayload(to, "urgent", toolkit.signMessage({ kind: "viewChange", content }));
  },
});
