/**
 * The gate of a node: it lets only admitted nodes have links, and tells them who else is admitted (docs/design/network.md,
 * "Private chains"). A node that admits its peer shows all its proofs and lists, and then says so. A peer that did not
 * know the node judges it by these. So both nodes know the same members before the first block crosses their link.
 */
import { bool, type Decoded, message, nested, optional } from "../../../base/codec.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { Gate, GateConnection, GateLink } from "../../../net/gate.ts";
import type { CloseReason } from "../../../net/types.ts";
import { type Decision, type FollowerList, followerListMessage } from "./followerList.ts";
import { producersStepMessage } from "./laterProducers.ts";
import { Members, type MembersHost } from "./members.ts";

/** Maximum number of bytes from a peer before its link is up. They hold the most proofs and lists that a node has. */
const HANDSHAKE_BYTES = 8 * 1024 * 1024;
/** Size with which a smaller frame counts towards that maximum. */
const FRAME_MIN_BYTES = 256;
/**
 * Maximum number of changes of one producer's list between two ticks. Each change is written to the disk and sent to all
 * neighbours, and a Byzantine producer can sign any number of them.
 */
const LIST_CHANGES_PER_TICK = 4;

const FORGED = "a proof or a list of followers has a wrong signature";

export const gateFrameMessage = message("GateFrame", {
  step: optional(nested(1, producersStepMessage)),
  list: optional(nested(2, followerListMessage)),
  /** Present in the last frame of those that are sent together. True if the sender admits the receiver. */
  admits: optional(bool(3)),
  /** True if the sender wants all lists again, because it has learned of other producers. */
  asks: bool(4),
  /** The list of a former producer, on the disk. Links carry it as `list`, which release 0.3.0 decodes. */
  formerList: optional(nested(5, followerListMessage)),
});
export type GateFrame = Decoded<typeof gateFrameMessage>;

export interface MemberGateHost extends MembersHost {
  /** Frames that {@link keep} got before the node started. */
  readonly kept: readonly Uint8Array[];
  /** Writes down what the node must still know after a restart, before its links bring more blocks. */
  readonly keep: (frames: readonly Uint8Array[]) => void;
}

interface Connection {
  readonly link: GateLink;
  /** True once this node has admitted the peer. */
  isAdmitted: boolean;
  hasPassed: boolean;
  handshakeBytes: number;
  /** The stage and the lists that the peer was told. */
  stage: string | undefined;
  readonly told: Map<PeerKey, FollowerList>;
  /** The producers whose lists this node has taken from the peer. */
  producersHash: string;
  hasAsked: boolean;
  /** The peer's newest lists of producers whose lists have changed too often since the last tick. */
  readonly deferred: Map<PeerKey, FollowerList>;
}

export class MemberGate implements Gate {
  readonly members: Members;
  readonly #host: MemberGateHost;
  readonly #connections = new Set<Connection>();
  /** Number of changes of each producer's list since the last tick. */
  readonly #listChanges = new Map<PeerKey, number>();
  /** Versions of the members that the connections and the disk have. */
  #version = 0;
  #keptVersion: number;

  constructor(host: MemberGateHost) {
    this.#host = host;
    this.members = new Members(host);
    // A node that has rotated its key signs the revocation of the old key at once, and the disk lacks it.
    const hasSigned = this.members.keptVersion > 0;
    for (const bytes of host.kept) {
      const frame = gateFrameMessage.decode(bytes);
      if (frame.ok) this.#learn(frame.value);
    }
    this.#keptVersion = hasSigned ? 0 : this.members.keptVersion;
    this.#listChanges.clear();
  }

  get isPrivate(): boolean {
    return this.members.isPrivate;
  }

  connect(link: GateLink): GateConnection {
    const connection: Connection = {
      link,
      isAdmitted: false,
      hasPassed: false,
      handshakeBytes: 0,
      stage: undefined,
      told: new Map(),
      producersHash: this.members.producersHash,
      hasAsked: false,
      deferred: new Map(),
    };
    this.#connections.add(connection);
    const refusal = this.members.refusal(link.peer);
    const hasHandshake = link.hasGate && link.isVeiled;
    if (refusal === undefined) {
      this.#admit(connection);
      if (!hasHandshake) this.#pass(connection);
    } else if (hasHandshake) link.send(encodeFrame({ admits: false }));
    else this.#close(connection, "notAdmitted", refusal);
    return {
      receive: (frame) => this.#receive(connection, frame),
      ended: () => void this.#connections.delete(connection),
    };
  }

  /** Follows the ledger. To be called after each step of the replica, before its messages are sent. */
  look(): void {
    const { members } = this;
    members.look();
    if (this.#keptVersion !== members.keptVersion) {
      this.#keptVersion = members.keptVersion;
      const steps = members.laterSteps.map((step) => encodeFrame({ step }));
      const former = members.formerLists.map((formerList) => encodeFrame({ formerList }));
      this.#host.keep([...steps, ...former, ...members.lists.map((list) => encodeFrame({ list }))]);
    }
    if (this.#version === members.version) return;
    this.#version = members.version;
    for (const connection of this.#connections) {
      if (!connection.isAdmitted) continue;
      const refusal = members.refusal(connection.link.peer);
      if (refusal === undefined) this.#tell(connection);
      else this.#close(connection, "notAdmitted", refusal);
    }
  }

  /** Sets the decisions of this node's operator about followers. */
  decide(decisions: readonly Decision[]): void {
    this.members.decide(decisions);
    this.look();
  }

  /** Takes deferred lists, and answers the peers that have asked for the lists. To be called every second. */
  tick(): void {
    this.#listChanges.clear();
    for (const connection of this.#connections) {
      const lists = [...connection.deferred.values()];
      connection.deferred.clear();
      if (!lists.every((list) => this.#learnList(list, connection))) this.#close(connection, "misbehaviour", FORGED);
    }
    this.look();
    for (const connection of this.#connections) {
      if (!connection.hasAsked) continue;
      connection.hasAsked = false;
      connection.told.clear();
      this.#tell(connection);
    }
  }

  #receive(connection: Connection, bytes: Uint8Array): void {
    if (!this.#connections.has(connection)) return;
    connection.handshakeBytes += Math.max(bytes.length, FRAME_MIN_BYTES);
    if (!connection.hasPassed && connection.handshakeBytes > HANDSHAKE_BYTES)
      return this.#close(connection, "misbehaviour", "more proofs and lists than a node can have");
    // A proof that is kept is a view of its frame, and the bytes of a link may be part of a larger buffer.
    const frame = gateFrameMessage.decode(new Uint8Array(bytes));
    if (!frame.ok) return this.#close(connection, "undecodable", `a frame of the gate: ${frame.error.detail}`);
    if (!this.#learn(frame.value, connection)) return this.#close(connection, "misbehaviour", FORGED);
    const { admits, asks } = frame.value;
    if (admits === undefined) return;
    this.look();
    if (!this.#connections.has(connection)) return;
    const refusal = this.members.refusal(connection.link.peer);
    if (refusal !== undefined) {
      // If neither node knows the other, the node that dialed waits for the refusal, so that it can show the reason.
      if (admits || !connection.link.isDialed) this.#close(connection, "notAdmitted", refusal);
      return;
    }
    connection.hasAsked ||= asks;
    if (!connection.isAdmitted) this.#admit(connection);
    if (admits && !connection.hasPassed) this.#pass(connection);
  }

  /** @returns false if a signature is wrong */
  #learn({ step, formerList, list = formerList }: GateFrame, from?: Connection): boolean {
    return (step === undefined || this.members.addStep(step)) && (list === undefined || this.#learnList(list, from));
  }

  /** @returns false if a signature is wrong */
  #learnList(list: FollowerList, from: Connection | undefined): boolean {
    const { members } = this;
    const changes = this.#listChanges.get(list.producer) ?? 0;
    if (from !== undefined && changes >= LIST_CHANGES_PER_TICK) {
      from.deferred.set(list.producer, list);
      return true;
    }
    const { version } = members;
    const isSigned = members.addList(list, from?.link.peer);
    if (members.version !== version) this.#listChanges.set(list.producer, changes + 1);
    return isSigned;
  }

  #admit(connection: Connection): void {
    const { link } = connection;
    connection.isAdmitted = true;
    if (link.hasGate) link.unveil();
    this.#tell(connection, link.isVeiled);
  }

  #pass(connection: Connection): void {
    connection.hasPassed = true;
    connection.link.pass();
  }

  /**
   * Sends an admitted peer the proofs and lists that it was not told yet.
   * @param isAwaited true if the peer waits for the last frame, even if there is nothing to tell
   */
  #tell(connection: Connection, isAwaited = false): void {
    const { members } = this;
    const { link, told } = connection;
    if (!link.hasGate) return;
    const frames: Partial<GateFrame>[] = [];
    if ((members.isPrivate || link.isVeiled) && connection.stage !== members.stage) {
      connection.stage = members.stage;
      frames.push(...members.steps().map((step) => ({ step })));
    }
    const { shownLists: lists, producersHash } = members;
    frames.push(...lists.filter((list) => told.get(list.producer) !== list).map((list) => ({ list })));
    told.clear();
    for (const list of lists) told.set(list.producer, list);
    const asks = connection.producersHash !== producersHash;
    connection.producersHash = producersHash;
    if (frames.length > 0 || asks || isAwaited) frames.push({ admits: true, asks });
    for (const frame of frames) link.send(encodeFrame(frame));
  }

  #close(connection: Connection, reason: CloseReason, detail: string): void {
    this.#connections.delete(connection);
    connection.link.close(reason, detail);
  }
}

function encodeFrame(frame: Partial<GateFrame>): Uint8Array {
  return gateFrameMessage.encode({ asks: false, ...frame });
}
