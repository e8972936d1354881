/**
 * Checks that nodes agree on the state (docs/design/protocol.md, section 8). Every node takes a snapshot after the
 * first irreversible block of each period that `SnapshotSchedule` selects. Producers sign the snapshot's root hash, and
 * joining nodes accept a snapshot that a quorum has signed. A node whose state differs from the quorum's halts.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { isMember, type ProducerSets, getSetsAt, type SetsFrom } from "../../../chain/producers/producerSets.ts";
import type { SnapshotRoot } from "../../../chain/snapshot.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { hashSnapshotRoot, type SignedRoot, signedRootMessage } from "../../snapshotProof.ts";
import type { BlockSync } from "../stream/blockSync.ts";
import type { Transport } from "../../../net/transport/types.ts";
import type { PeerKey } from "../../../base/key.ts";
import { StateMismatchLocator } from "./stateMismatchLocator.ts";
import { estimateReplayMs } from "./catchUpCosts.ts";
import { SnapshotSchedule } from "./snapshotSchedule.ts";
import type { SyncContext } from "../context.ts";

/** Interval at which all signed roots of snapshots are sent to the neighbours again, ms, in case one was lost. */
export const ROOT_RESEND_MS = 20_000;
/**
 * Minimum interval between verified snapshot roots of one producer, ms. Honest producers need minutes for a snapshot.
 */
export const ROOT_CHECK_INTERVAL_MS = 500;

/** Maximum number of snapshots that are due but not yet written. Bounded because the storage may never write some. */
const DUE_SNAPSHOTS_MAX = 4;
/** Number of snapshot roots that are remembered for each producer. A node with a slow disk still needs older ones. */
const ROOTS_PER_PRODUCER_MAX = 4;

interface ReceivedRoot {
  readonly root: SnapshotRoot;
  readonly signature: Uint8Array;
  readonly at: number;
}

export class SnapshotRootSignatures {
  readonly #core: SyncContext;
  readonly #transport: Transport;
  readonly #sync: BlockSync;
  /** Finds out where this node's state differs from that of a quorum. */
  readonly mismatchLocator: StateMismatchLocator;
  /**
   * Maps the id of each block whose snapshot is due to the producer sets in force after that block, which sign the
   * snapshot.
   */
  readonly #dueSnapshots = new BoundedMap<string, ProducerSets>(DUE_SNAPSHOTS_MAX);
  readonly schedule: SnapshotSchedule;
  /**
   * Local snapshots newer than the last quorum-signed one, oldest first. Several are retained because a slow producer's
   * signature may arrive after the next snapshot.
   */
  #unproven: readonly { readonly root: SnapshotRoot; readonly sets: ProducerSets }[] = [];
  /** Whether a snapshot is due at the next block at which the producers are not changing. */
  #isSnapshotDeferred: boolean;
  /** The most recent snapshot roots that each producer has signed, oldest first. */
  readonly #rootsByProducer = new Map<PeerKey, readonly ReceivedRoot[]>();
  #repeatAt = Number.POSITIVE_INFINITY;

  constructor(core: SyncContext, transport: Transport, sync: BlockSync) {
    this.#core = core;
    this.#transport = transport;
    this.#sync = sync;
    this.mismatchLocator = new StateMismatchLocator(core, transport, sync);
    const { block, producerSets } = core.options.oldest;
    this.schedule = new SnapshotSchedule(
      core.options.snapshots?.everyMs ?? Number.POSITIVE_INFINITY,
      block.header.time,
    );
    // If the node stopped just before a new producer set's first block, the snapshot for that set is still due.
    const { from, sets } = producerSets.at(-1) as SetsFrom;
    this.#isSnapshotDeferred = from > 0 && from === block.header.height + 1 && sets.next === undefined;
  }

  /** Signs again the snapshots that were made before the node stopped: others may still need the signatures. */
  start(): void {
    const { snapshots, oldest } = this.#core.options;
    if (snapshots === undefined) return;
    const proven = snapshots.readProof();
    const signed = proven && signedRootMessage.decode(proven);
    if (signed?.ok)
      for (const each of signed.value.signatures) this.#recordSignature(each.signer, signed.value.root, each.signature);
    const provenHeight = signed?.ok ? signed.value.root.height : 0;
    for (const root of snapshots.listSnapshots())
      if (root.height >= provenHeight)
        this.#beginCollectingSignatures(root, getSetsAt(oldest.producerSets, root.height + 1));
  }

  get size(): number {
    return this.#rootsByProducer.size;
  }
  get deadline(): number {
    return Math.min(this.#repeatAt, this.mismatchLocator.deadline);
  }

  tick(): void {
    this.mismatchLocator.tick();
    if (this.#core.now() < this.#repeatAt) return;
    this.#repeatAt = this.#core.now() + ROOT_RESEND_MS;
    for (const signed of this.#listSignedRoots(1))
      for (const peer of this.#sync.getConnections().keys()) this.#sendRoot(peer, signed);
  }

  onPeerUp(peer: PeerKey): void {
    for (const signed of this.#listSignedRoots(1)) this.#sendRoot(peer, signed);
  }

  /** Decides which newly irreversible blocks get a snapshot. They are given oldest first. */
  onIrreversible(nodes: readonly BlockNode[]): void {
    const { snapshots } = this.#core.options;
    if (snapshots === undefined) return;
    const countParts = (): number =>
      Math.ceil((snapshots.listSnapshots().at(-1)?.parts ?? 0) * (snapshots.partMebibytes ?? 1));
    const { farBehindBlocks } = this.#core.syncLimits;
    for (const { id, height, sets, setsAfter, block, execution } of nodes) {
      const due = this.schedule.advance(block.header.time, estimateReplayMs({ block, execution }), countParts);
      const isFirst = due !== "no";
      const isGuess = due === "maybe" && !this.#isSnapshotDeferred;
      // New producers sign a snapshot at once, because joining nodes do not trust the replaced producers.
      this.#isSnapshotDeferred ||= isFirst || (sets !== setsAfter && setsAfter.next === undefined);
      // No snapshot is made during joint consensus, because no single set could sign it [T1].
      if (!this.#isSnapshotDeferred || sets !== setsAfter || sets.next !== undefined) continue;
      this.#isSnapshotDeferred = false;
      // Skip snapshots while far behind, or a long replay would write many that no node needs.
      if (height + farBehindBlocks < this.#core.getCertifiedHeight()) continue;
      if (!isGuess) this.schedule.onDue(height);
      this.#dueSnapshots.set(id, setsAfter);
    }
  }

  isSnapshotDue({ id }: Pick<BlockNode, "id">): boolean {
    return this.#dueSnapshots.has(id);
  }

  /** Starts collecting signatures for a snapshot that this node has written. */
  onSnapshotWritten(root: SnapshotRoot): void {
    const sets = this.#dueSnapshots.get(root.id);
    this.#dueSnapshots.delete(root.id);
    if (sets !== undefined) this.#beginCollectingSignatures(root, sets);
  }

  /**
   * Returns the signed snapshot root with only the signatures that are new to this node; undefined if there are none.
   */
  filterNewSignatures({ root, signatures }: SignedRoot): SignedRoot | undefined {
    const news = signatures.filter(({ signer }) => this.#isNewRoot(signer, root));
    return news.length === 0 ? undefined : { root, signatures: news };
  }

  /** Records and relays verified signatures of a snapshot's root. */
  onSignedRoot(signed: SignedRoot, from: PeerKey): void {
    const news = this.filterNewSignatures(signed);
    if (news === undefined) return;
    for (const { signer, signature } of news.signatures) this.#recordSignature(signer, news.root, signature);
    this.#broadcastRoot(news, from);
    this.#checkQuorum();
  }

  #isNewRoot(signer: PeerKey, { height }: SnapshotRoot): boolean {
    const newest = this.#rootsByProducer.get(signer)?.at(-1);
    if (newest === undefined) return this.#core.ledger.isProducer(signer);
    // Rate-limit each producer's roots: verifying them faster than snapshots can be made is wasted work.
    return height > newest.root.height && this.#core.now() >= newest.at + ROOT_CHECK_INTERVAL_MS;
  }

  #recordSignature(signer: PeerKey, root: SnapshotRoot, signature: Uint8Array): void {
    for (const key of this.#rootsByProducer.keys())
      if (!this.#core.ledger.isProducer(key)) this.#rootsByProducer.delete(key);
    const before = (this.#rootsByProducer.get(signer) ?? []).filter((each) => each.root.height < root.height);
    const heard = { root, signature: signature.slice(), at: this.#core.now() };
    this.#rootsByProducer.set(signer, [...before, heard].slice(-ROOTS_PER_PRODUCER_MAX));
    if (this.#repeatAt === Number.POSITIVE_INFINITY) this.#repeatAt = this.#core.now() + ROOT_RESEND_MS;
  }

  #beginCollectingSignatures(root: SnapshotRoot, sets: ProducerSets): void {
    const { self, genesis, sign } = this.#core.options;
    this.#unproven = [...this.#unproven, { root, sets }].slice(-ROOTS_PER_PRODUCER_MAX);
    if (isMember(sets, self)) {
      const signature = sign(hashSnapshotRoot(genesis.chainId, root));
      this.#recordSignature(self, root, signature);
      this.#broadcastRoot({ root, signatures: [{ signer: self, signature }] });
    }
    this.#checkQuorum();
  }

  /** Checks whether a quorum has signed one of this node's snapshots, or a different root at the same height. */
  #checkQuorum(): void {
    if (this.#unproven.length === 0) return;
    const heard = this.#listSignedRoots(ROOTS_PER_PRODUCER_MAX);
    // Check the newest snapshot first: once a quorum has signed it, older ones need no signatures.
    for (const { root: mine, sets } of this.#unproven.toReversed()) {
      for (const signed of heard) {
        const { root, signatures } = signed;
        if (root.height !== mine.height) continue;
        const signers = new Set(signatures.map(({ signer }) => signer));
        if (!this.#core.getEngineAdapter().hasQuorum(sets, (key) => signers.has(key))) continue;
        if (root.id !== mine.id || root.root !== mine.root || root.parts !== mine.parts) {
          // Ignore a mismatch signed by former producers, who can sign anything at their old heights [P2].
          if (this.#core.ledger.isFormerProducerSet(sets.hash)) continue;
          return this.mismatchLocator.onMismatch(mine, root);
        }
        this.#unproven = this.#unproven.filter((each) => each.root.height > mine.height);
        return this.#onQuorumSigned(signed);
      }
    }
  }

  /** Requests that the quorum's signatures for this node's snapshot be stored as its proof. */
  #onQuorumSigned(signed: SignedRoot): void {
    const { effects } = this.#core;
    const { height } = signed.root;
    this.schedule.onQuorumSigned(height);
    effects.log("debug", "node", "a quorum has signed the snapshot", { height, signatures: signed.signatures.length });
    effects.add({ kind: "snapshotProven", height, proof: signedRootMessage.encode(signed) });
  }

  #sendRoot(peer: PeerKey, signed: SignedRoot): void {
    this.#transport.sendToNeighbour(peer, "urgent", SYNC_MESSAGES.snapshotRoot.encode(signed));
  }

  #broadcastRoot(signed: SignedRoot, except?: PeerKey): void {
    this.#transport.broadcast("urgent", SYNC_MESSAGES.snapshotRoot.encode(signed), except);
  }

  /**
   * Groups the known signatures by snapshot root.
   * @param newest how many of each producer's most recent roots are included
   */
  #listSignedRoots(newest: number): SignedRoot[] {
    const byName = new Map<string, { readonly root: SnapshotRoot; signatures: SignedRoot["signatures"][number][] }>();
    for (const [signer, heard] of this.#rootsByProducer)
      for (const { root, signature } of heard.slice(-newest)) {
        const name = `${root.height} ${root.id} ${root.root} ${root.parts}`;
        const signed = byName.get(name) ?? { root, signatures: [] };
        byName.set(name, signed);
        signed.signatures.push({ signer, signature });
      }
    return [...byName.values()];
  }
}
