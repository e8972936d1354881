/**
 * Keeps the transactions that an application refuses out of this node's blocks, whichever way they came
 * (docs/design/protocol.md, section 4, "Transactions"). A refusal depends on the state, so the node that has forwarded such a
 * transaction may be honest, and is not blamed.
 */
import { decodeTransaction, type Transaction } from "../../../chain/block/transaction.ts";
import type { PoolEntry } from "../../mempool/mempool.ts";
import type { Core } from "../core.ts";
import { judgePayload } from "./transactionCheck.ts";
import { WASTED_STEPS_A_MS, type Workload } from "./workload.ts";

/** Time after which a transaction is checked again on the same head, since a check may read the time, ms. */
const CHECK_AGAIN_MS = 100;
/** Most waiting transactions that are set aside in one step. */
const REFUSALS_A_STEP = 250;

export class Screening {
  readonly #core: Core;
  readonly #workload: Workload;
  /** The last check that admitted each transaction: the id of the head, the time in ms, and the steps of isolated code. */
  readonly #admittedAt = new WeakMap<
    PoolEntry,
    { readonly id: string; readonly now: number; readonly steps: number }
  >();

  constructor(core: Core, workload: Workload) {
    this.#core = core;
    this.#workload = workload;
  }

  refuses(transaction: Transaction): boolean {
    return this.#core.start.application.screen !== undefined && !judgePayload(this.#core, transaction).ok;
  }

  /**
   * Sets aside waiting transactions that the application has come to refuse. The leader drops them, and under BFT it must
   * not be suspected for that. One admitted transaction is enough work for a block, so only the first is checked again.
   * @returns whether any transaction was set aside
   */
  review(): boolean {
    const { mempool, start, ledger } = this.#core;
    if (mempool.pendingCount === 0 || start.application.screen === undefined) return false;
    // A check reads the executed blocks above the head, too. If they never become the head, nothing takes its refusal back.
    if (!ledger.isIdle) return false;
    const isLong = this.#workload.beginBatch();
    for (let count = 0; count < REFUSALS_A_STEP && !isLong(); count++) {
      const first = mempool.firstPending;
      if (first === undefined || this.#isStillAdmitted(first)) return count > 0;
      mempool.refuse(first);
    }
    return true;
  }

  #isStillAdmitted(entry: PoolEntry): boolean {
    const { id } = this.#core.ledger.head;
    const [last, now] = [this.#admittedAt.get(entry), this.#core.now()];
    if (last?.id === id && now < last.now + CHECK_AGAIN_MS) return true;
    // A slow check would otherwise run again as soon as it has ended.
    if (last !== undefined && last.steps > 0 && now < last.now + last.steps / WASTED_STEPS_A_MS) return true;
    const [decoded, stepsBefore] = [decodeTransaction(entry.bytes), this.#workload.steps];
    if (decoded.ok && this.refuses(decoded.value)) return false;
    this.#admittedAt.set(entry, { id, now, steps: this.#workload.steps - stepsBefore });
    return true;
  }
}
