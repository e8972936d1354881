/**
 * Keeps the state after one block readable while the chain advances. Such a pin reads from the in-memory ledger while
 * that has the state. Afterwards the pin reads state.db, overlaid with copies of the values that were unflushed or that
 * later flushes overwrite. So a pin never delays a flush, or holds a read transaction that would grow SQLite's
 * write-ahead log.
 */
import type { StateView } from "../../../chain/execution/application.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import type { StateChange } from "../../../chain/state/state.ts";
import { scaleToMemoryLimit } from "../../system/memoryLimits.ts";
import { countPackedBytes, overlayValues, packValues } from "./pinnedStateOverlay.ts";

/**
 * Limits for one pinned state: the number of keys copied at once (copying blocks the consensus thread), and the total
 * bytes copied.
 */
const LIMITS = { keysAtOnce: 20_000, bytes: scaleToMemoryLimit(64 * 1024 * 1024) };
/** Memory overhead of each value that a pin copies, bytes. */
const ENTRY_OVERHEAD_BYTES = 128;

/**
 * Thrown if the node interrupts a query or dry run for a reason outside the call. The call may be retried on a newly
 * pinned state.
 */
export class ReadInterrupted extends Error {
  override readonly name = "ReadInterrupted";
}

/** The fields of a block that a pin retains. A whole `BlockNode` would keep all its descendants in memory. */
export type PinnedBlock = Pick<BlockNode, "height" | "view" | "sets" | "setsAfter" | "block">;

type Read = StateView["get"];

export class StatePins {
  readonly ledger: Ledger;
  readonly database: StateView;
  readonly limits: typeof LIMITS;
  readonly open = new Set<StatePin>();

  constructor(ledger: Ledger, database: StateView, limits = LIMITS) {
    this.ledger = ledger;
    this.database = database;
    this.limits = limits;
  }

  /**
   * Pins a state. A pin of the head survives the replica's next step only if {@link StatePin.subscribe} is called
   * first.
   */
  pin(at: "irreversible" | "head"): StatePin {
    const pin = new StatePin(this, at === "head" ? this.ledger.tip : this.ledger.irreversible);
    this.open.add(pin);
    return pin;
  }

  /**
   * Lets each pinned state copy the values that a flush will overwrite. Must be called before state.db receives the
   * changes.
   */
  onFlush({ height, changes }: { readonly height: number; readonly changes: readonly StateChange[] }): void {
    if (this.open.size === 0) return;
    const keys = changes.map(({ key }) => key);
    const values = new Map<string, Uint8Array | undefined>();
    const readOnce: Read = (key) => (values.has(key) ? values : values.set(key, this.database.get(key))).get(key);
    for (const pin of this.open) {
      try {
        pin.onFlush(height, keys, readOnce);
      } catch (error) {
        pin.release(error as Error);
      }
    }
  }
}

export class StatePin {
  readonly node: PinnedBlock;
  readonly #pins: StatePins;
  readonly #isIrreversible: boolean;
  /** Keys whose values this pin has copied; undefined while the pin still reads from the in-memory ledger. */
  #keys: Set<string> | undefined;
  readonly #saved: ArrayBuffer[] = [];
  #bytes = 0;
  #overlay: StateView | undefined;
  #onSaved: ((values: ArrayBuffer) => void) | undefined;
  #failure: Error | undefined;

  constructor(pins: StatePins, node: BlockNode) {
    this.#pins = pins;
    this.node = { height: node.height, view: node.view, sets: node.sets, setsAfter: node.setsAfter, block: node.block };
    this.#isIrreversible = node === pins.ledger.irreversible;
  }

  /** Returns the pinned state, which is valid until the replica's next step. Throws ReadInterrupted. */
  getView(): StateView {
    this.assertStillPinned();
    if (this.#keys === undefined) return this.#pins.ledger.state.getStateAfter(this.node.height);
    let next = 0;
    return (this.#overlay ??= overlayValues(this.#pins.database, () => this.#saved[next] && this.#saved[next++]));
  }

  /**
   * Sends all values that this pin has copied, or later copies, to a listener, which replaces any previous listener.
   * Throws ReadInterrupted.
   */
  subscribe(onSaved: (values: ArrayBuffer) => void): void {
    this.#detachFromLedger();
    for (const values of this.#saved) onSaved(values);
    this.#onSaved = onSaved;
  }

  /** Throws ReadInterrupted if the pin is invalid, in which case earlier reads may have seen another state. */
  assertStillPinned(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#pins.open.has(this)) throw new ReadInterrupted("its state has been released");
    if (this.#keys === undefined && !this.#isIrreversible && this.node.block !== this.#pins.ledger.tip.block)
      throw new ReadInterrupted("the head has moved");
  }

  /** Releases the pin. @param failure is thrown by later reads */
  release(failure?: Error): void {
    this.#pins.open.delete(this);
    this.#failure ??= failure;
  }

  onFlush(height: number, keys: readonly string[], read: Read): void {
    if (this.#keys === undefined && height <= this.node.height) return;
    this.#detachFromLedger();
    this.#saveOldValues(keys, read);
  }

  #detachFromLedger(): void {
    const state = this.getView();
    if (this.#keys === undefined)
      this.#saveOldValues(this.#pins.ledger.state.listUnflushedKeys(this.node.height), (key) => state.get(key));
  }

  #saveOldValues(keys: Iterable<string>, read: Read): void {
    const { keysAtOnce, bytes } = this.#pins.limits;
    const known = (this.#keys ??= new Set());
    const fresh: string[] = [];
    for (const key of keys) {
      if (!known.has(key) && fresh.push(key) > keysAtOnce) this.#failOnOverflow();
      known.add(key);
    }
    if (fresh.length === 0) return;
    const values = packValues(
      fresh.map((key) => {
        const saved = { key, value: read(key) ?? null };
        if ((this.#bytes += ENTRY_OVERHEAD_BYTES + countPackedBytes(saved)) > bytes) this.#failOnOverflow();
        return saved;
      }),
    );
    this.#saved.push(values);
    this.#onSaved?.(values);
  }

  #failOnOverflow(): never {
    const failure = new ReadInterrupted("too much of the state is changing");
    this.release(failure);
    throw failure;
  }
}
