/**
 * Submits a transaction that confirms a pending producer change which adds this node, once the node has caught up and
 * can vote [N1]. Only the node itself knows when it is ready, and the chain needs its votes afterwards. A producer that
 * rotates its key confirms with the next key.
 */
import { EMPTY_BYTES, equalBytes } from "../../base/bytes.ts";
import { prepareForSigning } from "../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../chain/constants.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import {
  encodeJoinConfirmation,
  PRODUCER_SET_KEY,
  type ProducerSetRecord,
  readProducerSetRecord,
  getPendingConfiguration,
} from "../../chain/producers/producerChange.ts";
import { isMember, makeSingleSet, getProducerSetVersions } from "../../chain/producers/producerSets.ts";
import { NEWCOMER_RULES } from "../../chain/versions.ts";
import type { Engine } from "../engine.ts";
import { UNCERTIFIED_VIEWS_MAX } from "../sync/constants.ts";
import type { SecondKey } from "../protocol/options.ts";
import type { KeyRotation } from "./keyRotation.ts";
import type { TransactionIntake } from "../mempool/transactionIntake.ts";
import { findCodeMissingForVoting } from "../../chain/execution/codeSelection.ts";
import type { MempoolContext } from "../mempool/context.ts";

/** Interval at which a proposed producer checks whether to submit its confirmation, ms. */
const CHECK_INTERVAL_MS = 500;
/**
 * Lifetime of a confirmation, ms. It is short, so that a confirmation shows that the node could vote shortly before the
 * change begins.
 */
const LIFETIME_MS = 10_000;

interface Confirmation {
  readonly payload: Uint8Array;
  readonly author: Pick<SecondKey, "key" | "sign">;
}

export class JoinConfirmer {
  readonly #core: MempoolContext;
  readonly #intake: TransactionIntake;
  readonly #rotation: KeyRotation;
  readonly #engine: () => Engine;
  /** The irreversible block whose state was read last. */
  #lastReadBlock: BlockNode | undefined;
  /**
   * The confirmation that a pending change needs from this node; undefined if it needs none that this node can give.
   */
  #neededConfirmation: Confirmation | undefined;
  #known: { readonly stored: Uint8Array; readonly record: ProducerSetRecord } | undefined;
  #lookAt = 0;
  /** Transaction id of the last submitted confirmation. */
  #submittedId = "";

  constructor(core: MempoolContext, intake: TransactionIntake, rotation: KeyRotation, engine: () => Engine) {
    this.#core = core;
    this.#intake = intake;
    this.#rotation = rotation;
    this.#engine = engine;
  }

  get deadline(): number {
    return this.#neededConfirmation === undefined ? Number.POSITIVE_INFINITY : this.#lookAt;
  }

  /** Submits a confirmation if one is due. Called at the end of every step. */
  onStepEnd(isSynced: () => boolean): void {
    const { ledger, mempool, effects, now } = this.#core;
    if (this.#lastReadBlock !== ledger.irreversible) {
      this.#lastReadBlock = ledger.irreversible;
      this.#neededConfirmation = this.#readNeededConfirmation();
    }
    if (this.#neededConfirmation === undefined || now() < this.#lookAt) return;
    this.#lookAt = now() + CHECK_INTERVAL_MS;
    // Submit only one confirmation at a time, unless a wrong clock has dated the pending one too far ahead.
    if ((mempool.get(this.#submittedId)?.state ?? "early") !== "early") return;
    if (!this.#engine().knowsPromises || effects.isDiskBehind || !isSynced()) return; // [N1]
    if (this.#isAhead) return;
    this.#submittedId = this.#intake.submitInternalTransaction(this.#signConfirmation(this.#neededConfirmation)).id;
  }

  /**
   * Whether this node's view is far above its head's, as a Byzantine producer can cause. The node cannot vote in lower
   * views [E3], and BFT may never reach that view.
   */
  get #isAhead(): boolean {
    const { bft, state } = this.#engine();
    return bft !== undefined && state.view > this.#core.ledger.head.view + 2 * UNCERTIFIED_VIEWS_MAX;
  }

  #readNeededConfirmation(): Confirmation | undefined {
    const { ledger, options } = this.#core;
    const { setsAfter: sets } = ledger.irreversible;
    if (getProducerSetVersions(sets, options.genesis.versions).rules < NEWCOMER_RULES) return undefined;
    const stored = ledger.state.read(PRODUCER_SET_KEY, "irreversible");
    // The decoded record is cached, because it is read for every block and rarely changes.
    if (this.#known === undefined || !equalBytes(this.#known.stored, stored ?? EMPTY_BYTES))
      this.#known = { stored: Uint8Array.from(stored ?? EMPTY_BYTES), record: readProducerSetRecord(stored) };
    const { record } = this.#known;
    const { waiting } = record;
    if (waiting === undefined) return undefined;
    const author = isMember(sets, options.self)
      ? this.#rotation.findNextKey(sets.current, getPendingConfiguration(waiting))
      : { key: options.self, sign: options.sign };
    if (author === undefined || !waiting.awaited.includes(author.key)) return undefined;
    const setsAfter = makeSingleSet(getPendingConfiguration(waiting));
    const isUnderstood =
      ledger.findCodeMissingForChildren({ setsAfter }) === undefined &&
      findCodeMissingForVoting(options.application, setsAfter, options.genesis) === undefined;
    return isUnderstood ? { payload: encodeJoinConfirmation(sets.current, record), author } : undefined;
  }

  #signConfirmation({ payload, author: { key: self, sign } }: Confirmation): Uint8Array {
    const { genesis } = this.#core.options;
    const expiresAt = Math.floor(
      this.#core.getCommonTime() + Math.min(LIFETIME_MS, this.#core.ledger.nextLimits.expiryAheadMs / 2),
    );
    // The nonce is fixed, because the expiry already gives each attempt its own transaction id.
    const { digest, encode } = prepareForSigning(
      genesis.chainId,
      { payload, nonce: new Uint8Array(NONCE_BYTES), expiresAt },
      self,
    );
    return encode(sign(digest));
  }
}
