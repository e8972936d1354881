/**
 * Rotates a producer's own key (docs/design/protocol.md, section 4, "Key rotation"). During the producer change the old
 * set needs the old key and the new set the new key, so the node signs each vote with both, from one vote record [K1].
 * This module decides when to sign with both keys, and signals the node to restart with the new key and to retire the
 * old one.
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import { isMember, type ProducerSets } from "../../chain/producers/producerSets.ts";
import type { SignedContent, SignedContentKind } from "../messages/engineMessages.ts";
import type { Core } from "../protocol/context.ts";
import type { SecondKey } from "../protocol/options.ts";

/**
 * Time that the node waits for the producer change's last block to commit before it switches to the new key anyway, ms.
 */
const LAST_COMMIT_WAIT_MS = 1_000;

/**
 * Message kinds that count towards a quorum, and so are signed with both keys. A node leads and campaigns only with the
 * key that authenticates its connections.
 */
const QUORUM_MESSAGE_KINDS: ReadonlySet<SignedContentKind> = new Set([
  "ack",
  "vote",
  "heartbeatReply",
  "startViewChange",
  "doViewChange",
  "recovery",
  "recoveryResponse",
  "viewChange",
  "summary",
] as const);

/**
 * Whether a message is also signed with the second key of a rotation. Requests are not, because no reply can reach that
 * key. A campaign's pre-vote is, because a producer that has lost its record needs the head of every key [S18].
 */
export function needsRotationKeySignature(message: SignedContent): boolean {
  if (message.kind === "requestVote") return message.content.preVote && message.content.view > 0;
  return (
    QUORUM_MESSAGE_KINDS.has(message.kind) && (message.kind !== "summary" || message.content.question === undefined)
  );
}

/** Whether two producer sets are equal except that `next` replaces `old`. */
function differsOnlyByRotatedKey(before: Configuration, after: Configuration, old: string, next: string): boolean {
  const expected = before.producers.map((key) => (key === old ? next : key));
  return before.producers.includes(old) && expected.join() === after.producers.join();
}

export class KeyRotation {
  readonly #core: Core;
  /** The cached second key of a rotation, and the producer sets for which it was read. */
  #cachedKey: { readonly sets: ProducerSets; readonly key: SecondKey | undefined } | undefined;
  #switchAt = Number.POSITIVE_INFINITY;
  #isTold = false;

  constructor(core: Core) {
    this.#core = core;
  }

  get deadline(): number {
    return this.#switchAt;
  }

  /** The second key of a rotation, while this node votes with both keys. */
  get twin(): SecondKey | undefined {
    const { head, irreversible } = this.#core.ledger;
    // This getter runs for every vote, so the usual case allocates nothing.
    const { current, next } = head.setsAfter.next
      ? head.setsAfter
      : head.sets.next
        ? head.sets
        : irreversible.setsAfter;
    const other = next && this.#other;
    return next && other && this.#isRotation(current, next.configuration, other) ? other : undefined;
  }

  /**
   * Returns this node's next key, if the pending producer change does nothing but replace the current key with that
   * key.
   */
  findNextKey(current: Configuration, waiting: Configuration): SecondKey | undefined {
    const other = this.#core.options.getRotationKey?.();
    return other?.role === "next" && this.#isRotation(current, waiting, other) ? other : undefined;
  }

  /**
   * Emits the effect that switches the node to the new key, or retires the old key, when due. Called at the end of
   * every step.
   */
  onStepEnd(): void {
    const other = this.#other;
    if (other === undefined || this.#isTold) return;
    const { ledger, effects } = this.#core;
    const isOver = (): boolean =>
      !isMember(ledger.irreversible.sets, other.key) && this.#isSelfInSets(ledger.irreversible.sets);
    this.#isTold = other.role === "next" ? this.#mustSwitchKey(other.key) : isOver();
    if (!this.#isTold) return;
    this.#switchAt = Number.POSITIVE_INFINITY;
    effects.add({ kind: "rotateKey", step: other.role === "next" ? "switch" : "retire" });
  }

  /**
   * Whether the node must switch to its next key, because the new set needs that key to lead or vote [K2]. Also true
   * after a timeout if the change's last block is uncommitted, since committing it may need a view of the new set.
   */
  #mustSwitchKey(next: string): boolean {
    const { ledger, effects, now } = this.#core;
    const isNew = (sets: ProducerSets): boolean => isMember(sets, next) && !this.#isSelfInSets(sets);
    if (isNew(ledger.irreversible.setsAfter) || isNew(ledger.head.sets)) return true;
    if (!isNew(ledger.head.setsAfter)) this.#switchAt = Number.POSITIVE_INFINITY;
    else if (now() >= this.#switchAt && effects.outstanding === 0) return true;
    else if (now() >= this.#switchAt || this.#switchAt === Number.POSITIVE_INFINITY)
      this.#switchAt = now() + LAST_COMMIT_WAIT_MS;
    return false;
  }

  #isSelfInSets(sets: ProducerSets): boolean {
    return isMember(sets, this.#core.options.self);
  }

  #isRotation(before: Configuration, after: Configuration, { role, key }: SecondKey): boolean {
    const { self } = this.#core.options;
    return role === "next"
      ? differsOnlyByRotatedKey(before, after, self, key)
      : differsOnlyByRotatedKey(before, after, key, self);
  }

  /**
   * The second key of a rotation. The key exists before any proposal references it, so it is reread only when the
   * producer sets change.
   */
  get #other(): SecondKey | undefined {
    const { ledger, options } = this.#core;
    const { setsAfter: sets } = ledger.head;
    if (this.#cachedKey?.sets !== sets) {
      const key = options.getRotationKey?.();
      if (key?.key !== this.#cachedKey?.key?.key) this.#isTold = false;
      this.#cachedKey = { sets, key };
    }
    return this.#cachedKey.key;
  }
}
