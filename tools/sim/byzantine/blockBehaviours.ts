/**
 * Byzantine behaviours that involve blocks: equivocation, withheld blocks, invalid blocks, and blocks that open a view
 * against the rules.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import { concatBytes, fromTrustedHex } from "../../../base/bytes.ts";
import type { Decoded } from "../../../base/codec.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { Block } from "../../../chain/block/block.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { findAncestorAt, type BlockNode } from "../../../chain/blockNode.ts";
import { type BlockRef, headerMessage } from "../../../chain/block/header.ts";
import { appendLeaf, hashLeaf } from "../../../chain/history/merkle.ts";
import {
  encodeQuorumCertificate,
  entryMessage,
  encodeHandoffJustification,
  quorumCertificateMessage,
} from "../../../consensus/bft/certificates.ts";
import { type SignedVote, hashViewChange } from "../../../consensus/messages/bft.ts";
import { WINDOW_BLOCKS } from "../../../consensus/constants.ts";
import { decodePayload } from "../../../consensus/replica/protocols.ts";
import { encodeCertificatePayload } from "../../../consensus/sync/messages.ts";
import { decodeSyncMessage } from "../../../consensus/sync/streamMessages.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { decodeEnvelope } from "../../../net/transport/envelope.ts";
import { decodeOwnMessage, decodeFramePayload } from "./messageBehaviours.ts";
import type { ByzantineBehaviour, BehaviourFactory, FrameParts, ByzantineToolkit } from "./toolkit.ts";

/** Decodes the block in a frame of the "chain" channel. Returns undefined if the frame carries another message. */
export function decodeBlockFrame(
  parts: FrameParts,
): { readonly block: Block; readonly requested: boolean } | undefined {
  const decoded = decodeSyncMessage(concatBytes(...parts));
  if (!decoded.ok || (decoded.value.kind !== "block" && decoded.value.kind !== "blockResponse")) return undefined;
  return { block: decoded.value.block, requested: decoded.value.kind === "blockResponse" };
}

/** Picks a random subset of the other nodes that includes at least one producer. */
function drawTargetNodes(toolkit: ByzantineToolkit): Set<number> {
  const { random, others, otherProducers } = toolkit;
  const order = new Set([...random.shuffled(otherProducers).slice(0, 1), ...random.shuffled(others)]);
  return new Set([...order].slice(0, random.integer(1, Math.max(1, others.length - 1))));
}

/** Yields the blocks that the Byzantine producer's own replica has made in this step. */
export function* listProducedBlocks(toolkit: ByzantineToolkit, effects: readonly Effect[]): Generator<BlockNode> {
  for (const effect of effects) {
    if (effect.kind !== "persist") continue;
    for (const { id } of effect.blocks) {
      const node = toolkit.ledger.get(id);
      if (node?.block.header.producer === toolkit.key) yield node;
    }
  }
}

/**
 * Equivocates: sends the original blocks to some nodes and conflicting blocks to the rest, each with matching votes.
 */
export const equivocateToDifferentPeers: BehaviourFactory = (toolkit) => {
  const second = drawTargetNodes(toolkit);
  return {
    rewriteFrame(lane, parts, to) {
      if (!second.has(to)) return [parts];
      if (lane === "urgent") return [rewriteVotesForConflictingBlocks(toolkit, parts, to) ?? parts];
      const sent = lane === "chain" ? decodeBlockFrame(parts) : undefined;
      const twin = sent && toolkit.makeConflictingBlock(sent.block);
      return [twin === undefined ? parts : toolkit.encodeBlockFrame(twin, sent?.requested)];
    },
    onStep(input) {
      serveConflictingBlock(toolkit, input);
    },
  };
};

function rewriteVotesForConflictingBlocks(
  toolkit: ByzantineToolkit,
  parts: FrameParts,
  to: number,
): FrameParts | undefined {
  const opened = decodeEnvelope(concatBytes(...parts));
  const decoded = opened && decodePayload(toolkit.chainId, opened.payload);
  if (decoded?.ok !== true || decoded.value.kind !== "votes" || decoded.value.votes.signer !== toolkit.key)
    return undefined;
  const votes = decoded.value.votes.votes.map((signed): SignedVote => {
    const node = toolkit.ledger.get(signed.vote.id);
    const twin = node && toolkit.makeConflictingBlock(node.block);
    return twin === undefined ? signed : toolkit.signVote(signed.commit, { ...twin.header, id: twin.id });
  });
  return toolkit.wrapInEnvelope(to, toolkit.encodeVotes(votes));
}

/**
 * Answers a request for an equivocating copy (twin) of a block, sent by a node that has received only that copy's
 * child.
 */
function serveConflictingBlock(toolkit: ByzantineToolkit, input: Input): void {
  if (input.kind !== "received" || input.lane !== "chain") return;
  const decoded = decodeSyncMessage(input.frame);
  if (!decoded.ok || decoded.value.kind !== "blockRequest") return;
  const twin = toolkit.findConflictingBlock(decoded.value.id);
  const to = toolkit.others.find((index) => toolkit.getNodeKey(index) === input.from);
  if (twin !== undefined && to !== undefined) toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(twin, true));
}

/** Equivocates: sends all nodes both the original and a conflicting copy of each produced block, and votes for both. */
export const equivocateToAllPeers: BehaviourFactory = (toolkit) => ({
  onStep(input, effects) {
    serveConflictingBlock(toolkit, input);
    for (const { block } of listProducedBlocks(toolkit, effects)) {
      const twin = toolkit.makeConflictingBlock(block);
      if (twin === undefined) continue;
      const votes = [false, true].map((commit) => toolkit.signVote(commit, { ...twin.header, id: twin.id }));
      for (const to of toolkit.others) {
        toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(twin));
        toolkit.sendPayload(to, "urgent", toolkit.encodeVotes(votes));
      }
    }
  },
});

/** Withholds the producer's blocks from some nodes, or from all. */
export const withholdBlocks: BehaviourFactory = (toolkit) => {
  const deprived = toolkit.random.chance(0.3) ? new Set(toolkit.others) : drawTargetNodes(toolkit);
  return {
    rewriteFrame(lane, parts, to) {
      const sent = lane === "chain" && deprived.has(to) ? decodeBlockFrame(parts) : undefined;
      return sent?.block.header.producer === toolkit.key ? [] : [parts];
    },
  };
};

/**
 * Sends blocks with an invalid header field, such as a wrong state hash, height or time: at least one in each view that
 * it leads.
 */
export const sendInvalidBlocks: BehaviourFactory = (toolkit) => {
  let spoiledView = 0;
  return {
    rewriteFrame(lane, parts) {
      const sent = lane === "chain" ? decodeBlockFrame(parts) : undefined;
      if (sent?.block.header.producer !== toolkit.key) return [parts];
      if (sent.block.header.view <= spoiledView && !toolkit.random.chance(0.3)) return [parts];
      spoiledView = Math.max(spoiledView, sent.block.header.view);
      const wrong = "5".repeat(64);
      const fields = toolkit.random.pick([
        { stateHash: wrong },
        { receiptRoot: wrong },
        { historyRoot: wrong },
        { configuration: wrong },
        { height: sent.block.header.height + 1 },
        { view: sent.block.header.view + 1 },
        { irreversibleHeight: sent.block.header.height - 1 },
        { time: 1 },
        { time: sent.block.header.time + 365 * 24 * 3_600_000 },
      ]);
      return [toolkit.encodeBlockFrame(toolkit.withHeaderFields(sent.block, fields), sent.requested)];
    },
  };
};

/**
 * Number of empty blocks that the `sendLongEmptyBranches` behaviour sends at once: the most unrequested blocks that a node accepts.
 */
const TOWER_BLOCKS = 3 * WINDOW_BLOCKS;

/**
 * Sends a long chain of empty blocks (a tower) on top of the producer's last block as soon as a view change arrives. A
 * block on top of the tower would be too far ahead for any node to accept.
 */
export const sendLongEmptyBranches: BehaviourFactory = (toolkit) => {
  /** View and height of the block that the last forged chain of empty blocks extends. */
  let base = { view: 0, height: 0 };
  return {
    // Drops the replica's own blocks that conflict with the forged empty blocks, because they would prove equivocation.
    rewriteFrame(lane, parts) {
      const header = lane === "chain" ? decodeBlockFrame(parts)?.block.header : undefined;
      const isBeside = header?.view === base.view && header.height > base.height && header.producer === toolkit.key;
      return isBeside ? [] : [parts];
    },
    onStep(input) {
      if (input.kind !== "received" || input.lane !== "urgent") return;
      const payload = decodeFramePayload(toolkit, [input.frame]);
      if (payload?.kind !== "signed" || payload.message.kind !== "viewChange") return;
      const { head } = toolkit.ledger;
      const { header } = head.block;
      if (header.producer !== toolkit.key || header.closing || header.view <= base.view) return;
      base = header;
      let top = head;
      for (let i = 0; i < TOWER_BLOCKS; i++) {
        const block = toolkit.makeEmptyChild(top, header.view);
        for (const to of toolkit.others) toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(block));
        const frontier = appendLeaf(top.frontier, hashLeaf(fromTrustedHex(block.id)));
        top = { ...top, id: block.id, height: block.header.height, block, frontier };
      }
    },
  };
};

/**
 * Sends blocks that the BFT rules forbid: after the block that ended their view, on a parent other than the highest
 * block in the view-change reports, without a valid leader handoff, or with a false irreversible height.
 */
export const openViewsIllegally: BehaviourFactory = (toolkit) => {
  const opener = new IllegalViewOpener(toolkit);
  return {
    onStep(input, effects) {
      opener.collectCertificates(input, effects);
      for (const node of listProducedBlocks(toolkit, effects)) opener.sendInvalidSiblings(node);
    },
    tick: () => opener.sendBlocksOutOfTurn(),
  } satisfies ByzantineBehaviour;
};

/** A height above every real block, used in forged view-change reports. */
const FORGED_HEIGHT = 1_000_000;
type TimeoutReport = NonNullable<Decoded<typeof entryMessage>["timeout"]>["reports"][number];

/** Maximum number of certificates that are kept for forgeries. */
const CERTIFICATES_MAX = 16;

class IllegalViewOpener {
  readonly #toolkit: ByzantineToolkit;
  /** Prepare certificates by block id. `#committed` has the commit certificates. */
  readonly #prepared = new BoundedMap<string, Uint8Array>(CERTIFICATES_MAX);
  readonly #committed = new BoundedMap<string, Uint8Array>(CERTIFICATES_MAX);

  constructor(toolkit: ByzantineToolkit) {
    this.#toolkit = toolkit;
  }

  /** Collects certificates from received and sent messages. */
  collectCertificates(input: Input, effects: readonly Effect[]): void {
    if (input.kind === "received" && input.lane === "urgent") this.#collectCertificatesFromFrame([input.frame]);
    for (const effect of effects)
      if (effect.kind === "send" && effect.lane === "urgent") this.#collectCertificatesFromFrame(effect.parts);
  }

  /** Sends invalid siblings of a block that the Byzantine producer has made. */
  sendInvalidSiblings(node: BlockNode): void {
    const { block, parent } = node;
    if (parent === undefined) return;
    const { view } = block.header;
    this.#sendBlockWithVotes(this.#forgeUnprovenFinalityBlock(node));
    if (parent.view === view) return;
    const opened = block.entry && entryMessage.decode(block.entry);
    const below = findAncestorAt(parent, parent.height - 1);
    // Start the view with a valid view-entry proof, but on a parent below the highest reported block, which is
    // forbidden [B2].
    if (below !== undefined)
      this.#sendBlockWithVotes(this.#toolkit.makeEmptyChild(below, view, {}, { entry: block.entry }));
    if (opened?.ok !== true || opened.value.timeout === undefined) return;
    // Start the view with invalid view-entry proofs, whose certificate is not the highest one in the view-change
    // reports [B8].
    for (const [id, highest] of [...this.#prepared, [undefined, new Uint8Array(0)] as const]) {
      const at = id === undefined ? this.#toolkit.ledger.oldest : this.#toolkit.ledger.get(id);
      if (at === undefined || at.view >= view) continue;
      const { timeout } = opened.value;
      for (const reports of [timeout.reports, this.#addForgedViewChangeReport(timeout.reports, view, at.id)]) {
        const entry = entryMessage.encode({ timeout: { ...timeout, reports, highest } });
        this.#sendBlockWithVotes(this.#toolkit.makeEmptyChild(at, view, {}, { entry }));
      }
    }
  }

  /**
   * Adds a forged view-change report, which no other node has checked. It claims that block `id` is at FORGED_HEIGHT.
   */
  #addForgedViewChangeReport(reports: readonly TimeoutReport[], view: number, id: string): TimeoutReport[] {
    const toolkit = this.#toolkit;
    const signer = toolkit.ledger.head.setsAfter.members.indexOf(toolkit.key);
    const highQc = { view: view - 1, height: FORGED_HEIGHT, id };
    const signature = toolkit.sign(hashViewChange(toolkit.chainId, { view, highQc }));
    const others = reports.filter((each) => each.signer !== signer).slice(0, reports.length - 1);
    return [...others, { signer, highQc, signature }].sort((a, b) => a.signer - b.signer);
  }

  /** Sends blocks while the Byzantine producer has no right to lead. */
  sendBlocksOutOfTurn(): void {
    const { ledger, random } = this.#toolkit;
    const { head } = ledger;
    // Send a block in a view that its closing block has already ended, which is forbidden [B1].
    if (head.block.header.closing && this.#toolkit.isLeaderOfView(head.view))
      this.#sendBlockWithVotes(this.#toolkit.makeEmptyChild(head, head.view));
    // Start the next view with invalid handoff proofs: on a certified block that did not end its view [B3], and on the
    // head with another block's certificate.
    for (const [id, certificate] of this.#prepared) {
      const node = ledger.get(id);
      if (node === undefined || !this.#toolkit.isLeaderOfView(node.view + 1) || !random.chance(0.3)) continue;
      this.#sendBlockWithVotes(
        this.#toolkit.makeEmptyChild(node, node.view + 1, {}, { entry: encodeHandoffJustification(certificate) }),
      );
    }
    const [other] = this.#prepared.values();
    if (other !== undefined && this.#toolkit.isLeaderOfView(head.view + 1) && random.chance(0.3))
      this.#sendBlockWithVotes(
        this.#toolkit.makeEmptyChild(head, head.view + 1, {}, { entry: encodeHandoffJustification(other) }),
      );
  }

  /**
   * Forges a block that claims its parent is irreversible, with no proof, another block's proof, or only prepare votes
   * [S9].
   */
  #forgeUnprovenFinalityBlock({ block, parent }: BlockNode): Block | undefined {
    const { random } = this.#toolkit;
    if (parent === undefined || parent.height <= parent.block.header.irreversibleHeight) return undefined;
    const { entry, header } = block;
    const asCommits = this.#prepared.get(parent.id);
    const proof = random.pick([
      undefined,
      [...this.#committed.values()].at(-1),
      asCommits && relabelAsCommitCertificate(asCommits),
      asCommits,
    ]);
    return this.#toolkit.makeEmptyChild(parent, header.view, { irreversibleHeight: parent.height }, { entry, proof });
  }

  #sendBlockWithVotes(block: Block | undefined): void {
    if (block === undefined) return;
    const votes = [false, true].map((commit) => this.#toolkit.signVote(commit, { ...block.header, id: block.id }));
    for (const to of this.#toolkit.others) {
      this.#toolkit.node.sendFrame(to, "chain", this.#toolkit.encodeBlockFrame(block));
      this.#toolkit.sendPayload(to, "urgent", this.#toolkit.encodeVotes(votes));
    }
  }

  #collectCertificatesFromFrame(parts: FrameParts): void {
    const opened = decodeEnvelope(concatBytes(...parts));
    const decoded = opened && decodePayload(this.#toolkit.chainId, opened.payload);
    if (decoded?.ok !== true) return;
    const { value } = decoded;
    if (value.kind === "certificate") this.#storeCertificate(value.bytes);
    else if (value.kind === "signed" && value.message.attachment.length > 0)
      this.#storeCertificate(value.message.attachment);
  }

  #storeCertificate(bytes: Uint8Array): void {
    const certificate = quorumCertificateMessage.decode(bytes);
    if (!certificate.ok) return;
    const { commit, header } = certificate.value;
    const kept = commit ? this.#committed : this.#prepared;
    kept.set(sha256Hex(header), bytes.slice());
  }
}

/** Relabels a prepare certificate as a commit certificate, which makes it invalid. */
function relabelAsCommitCertificate(certificate: Uint8Array): Uint8Array | undefined {
  const decoded = quorumCertificateMessage.decode(certificate);
  return decoded.ok ? encodeQuorumCertificate(true, decoded.value.header, decoded.value.signatures) : undefined;
}

/** Height of the forged old blocks. In every run, the first producer set has committed a block at this height. */
const OLD_HEIGHT = 1;
const VIEW_FAR_AHEAD = 1_000_000;

/**
 * Abuses the first producer set, whose only member was the Byzantine producer. As a quorum of that set, it can certify
 * any block, with any view, at the heights at which the set was in force.
 */
export const forgeWithFormerProducerSet: BehaviourFactory = (toolkit) => ({
  tick() {
    const { view } = toolkit.node.replica.engineStatus;
    const { bytes } = forgeOldCertificate(
      toolkit,
      toolkit.random.chance(0.5),
      toolkit.random.pick([1, view, VIEW_FAR_AHEAD]),
    );
    for (const to of toolkit.others) toolkit.sendPayload(to, "urgent", encodeCertificatePayload(bytes));
  },
  rewriteFrame(lane, parts, to) {
    const message = lane === "urgent" ? decodeOwnMessage(toolkit, parts) : undefined;
    if (message?.kind !== "viewChange") return [parts];
    const { view } = message.content;
    const { ref, bytes } = forgeOldCertificate(toolkit, false, view - 1);
    return [
      toolkit.wrapInEnvelope(to, toolkit.signMessage({ kind: "viewChange", content: { view, highQc: ref } }, bytes)),
    ];
  },
  onStep(_, effects) {
    for (const { block, parent } of listProducedBlocks(toolkit, effects)) {
      const opened = block.entry && entryMessage.decode(block.entry);
      if (opened?.ok !== true || opened.value.timeout === undefined || parent === undefined) continue;
      const { timeout } = opened.value;
      const { view } = timeout;
      const { ref: highQc, bytes } = forgeOldCertificate(toolkit, false, view - 1);
      const signer = parent.setsAfter.members.indexOf(toolkit.key);
      const signature = toolkit.sign(hashViewChange(toolkit.chainId, { view, highQc }));
      const others = timeout.reports.filter((each) => each.signer !== signer).slice(0, timeout.reports.length - 1);
      const reports = [...others, { signer, highQc, signature }].sort((a, b) => a.signer - b.signer);
      const entry = entryMessage.encode({ timeout: { view, reports, highest: bytes } });
      // Build on the last committed block, so that the forged block conflicts with every block certified since.
      const besides = toolkit.makeEmptyChild(toolkit.ledger.committed, view, {}, { entry });
      const votes = [false, true].map((commit) => toolkit.signVote(commit, { ...besides.header, id: besides.id }));
      for (const to of toolkit.others) {
        toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(besides));
        toolkit.sendPayload(to, "urgent", toolkit.encodeVotes(votes));
      }
    }
  },
});

/** Forges a certificate of the first producer set for a fabricated block at OLD_HEIGHT. */
function forgeOldCertificate(
  toolkit: ByzantineToolkit,
  commit: boolean,
  view: number,
): { ref: BlockRef; bytes: Uint8Array } {
  const { header } = toolkit.ledger.oldest.block;
  const { hash: configuration } = makeConfiguration(toolkit.producers);
  const headerBytes = headerMessage.encode({ ...header, height: OLD_HEIGHT, view, configuration });
  const ref = { view, height: OLD_HEIGHT, id: sha256Hex(headerBytes) };
  const signer = toolkit.producers.indexOf(toolkit.key);
  const { signature } = toolkit.signVote(commit, ref);
  return { ref, bytes: encodeQuorumCertificate(commit, headerBytes, [{ signer: Math.max(0, signer), signature }]) };
}
