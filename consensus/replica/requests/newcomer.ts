/**
 * Confirms a change of the producers that waits for this node, once the node has caught up and can vote [N1]. Nobody else
 * can know that, and the chain depends on the node from then on. A producer that rotates its key confirms with the next key.
 */
import { EMPTY_BYTES, equalBytes } from "../../../base/bytes.ts";
import { unsignedOf } from "../../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../../chain/constants.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import {
  encodeConfirmation,
  PRODUCER_SET_KEY,
  type ProducerSetRecord,
  readProducerSetRecord,
  setOf,
} from "../../../chain/producers/producerChange.ts";
import { isMember, singleSet, versionsOf } from "../../../chain/producers/producerSets.ts";
import { NEWCOMER_RULES } from "../../../chain/versions.ts";
import type { Engine } from "../../engine.ts";
import { DOUBTED_ABOVE_VIEWS } from "../constants.ts";
import type { Core } from "../core.ts";
import type { KeyRotation } from "../keyRotation.ts";
import type { OtherKey } from "../start.ts";
import type { Submissions } from "./submissions.ts";
import { lackToVote } from "../../../chain/execution/code.ts";

/** Interval at which a proposed producer checks whether to submit its confirmation, ms. */
const LOOK_EVERY_MS = 500;
/** Lifetime of a confirmation, ms. It is short, so that the node was able to vote not long before the change begins. */
const LIFETIME_MS = 10_000;

interface Confirmation {
  readonly payload: Uint8Array;
  readonly author: Pick<OtherKey, "key" | "sign">;
}

export class Newcomer {
  readonly #core: Core;
  readonly #submissions: Submissions;
  readonly #rotation: KeyRotation;
  readonly #engine: () => Engine;
  /** The irreversible block whose state was read last. */
  #readAt: BlockNode | undefined;
  /**
   * The confirmation that a pending change needs from this node; undefined if it needs none that this node can give.
   */
  #wanted: Confirmation | undefined;
  #known: { readonly stored: Uint8Array; readonly record: ProducerSetRecord } | undefined;
  #lookAt = 0;
  /** Id of the last confirmation. */
  #submitted = "";

  constructor(core: Core, submissions: Submissions, rotation: KeyRotation, engine: () => Engine) {
    this.#core = core;
    this.#submissions = submissions;
    this.#rotation = rotation;
    this.#engine = engine;
  }

  get deadline(): number {
    return this.#wanted === undefined ? Number.POSITIVE_INFINITY : this.#lookAt;
  }

  /** Submits a confirmation if one is due. Called at the end of every step. */
  proceed(isSynced: () => boolean): void {
    const { ledger, mempool, effects, now } = this.#core;
    if (this.#readAt !== ledger.irreversible) {
      this.#readAt = ledger.irreversible;
      this.#wanted = this.#read();
    }
    if (this.#wanted === undefined || now() < this.#lookAt) return;
    this.#lookAt = now() + LOOK_EVERY_MS;
    // One confirmation is under way at a time, unless a wrong clock has dated it too far ahead.
    if ((mempool.get(this.#submitted)?.state ?? "early") !== "early") return;
    if (!this.#engine().knowsPromises || effects.isDiskBehind || !isSynced()) return; // [N1]
    if (this.#isAhead) return;
    this.#submitted = this.#submissions.submitOwn(this.#signed(this.#wanted)).id;
  }

  /**
   * Whether a Byzantine producer has put this node in a view that BFT may never reach. It could not vote before that
   * view [E3].
   */
  get #isAhead(): boolean {
    const { bft, state } = this.#engine();
    return bft !== undefined && state.view > this.#core.ledger.head.view + 2 * DOUBTED_ABOVE_VIEWS;
  }

  #read(): Confirmation | undefined {
    const { ledger, start } = this.#core;
    const { setsAfter: sets } = ledger.irreversible;
    if (versionsOf(sets, start.genesis.versions).rules < NEWCOMER_RULES) return undefined;
    const stored = ledger.read(PRODUCER_SET_KEY, "irreversible");
    // The decoded record is cached, because it is read for every block and rarely changes.
    if (this.#known === undefined || !equalBytes(this.#known.stored, stored ?? EMPTY_BYTES))
      this.#known = { stored: Uint8Array.from(stored ?? EMPTY_BYTES), record: readProducerSetRecord(stored) };
    const { record } = this.#known;
    const { waiting } = record;
    if (waiting === undefined) return undefined;
    const author = isMember(sets, start.self)
      ? this.#rotation.newcomerOf(sets.current, setOf(waiting))
      : { key: start.self, sign: start.sign };
    if (author === undefined || !waiting.awaited.includes(author.key)) return undefined;
    const setsAfter = singleSet(setOf(waiting));
    const isUnderstood =
      ledger.lackingAbove({ setsAfter }) === undefined &&
      lackToVote(start.application, setsAfter, start.genesis) === undefined;
    return isUnderstood ? { payload: encodeConfirmation(sets.current, record), author } : undefined;
  }

  #signed({ payload, author: { key: self, sign } }: Confirmation): Uint8Array {
    const { genesis } = this.#core.start;
    const expiresAt = Math.floor(
      this.#core.time() + Math.min(LIFETIME_MS, this.#core.ledger.nextLimits.expiryAheadMs / 2),
    );
    // The nonce is fixed, because the expiry already gives each attempt its own transaction id.
    const { digest, encode } = unsignedOf(
      genesis.chainId,
      { payload, nonce: new Uint8Array(NONCE_BYTES), expiresAt },
      self,
    );
    return encode(sign(digest));
  }
}
