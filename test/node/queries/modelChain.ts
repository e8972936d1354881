/** A ledger that grows, forks, commits and flushes on demand, beside a simple model of its states. */
import type { Flush } from "../../../chain/ledger.ts";
import { type StatePin, StatePins } from "../../../src/node/queries/statePins.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import { makeTransaction, type NaiveBlock, naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

export const KEYS = ["a", "b", "c", "d", "e", "f"];

export class Chain {
  readonly genesis = testGenesis();
  readonly node = makeLedger(this.genesis);
  readonly pins = new StatePins(this.node.ledger, this.node.database);
  /** The best branch, by height. */
  readonly blocks = [naiveGenesis(this.genesis)];
  readonly pinned: [StatePin, NaiveBlock][] = [];
  onIrreversible = (): void => undefined;
  #view = 0;
  #flush: Flush | "written" | undefined;

  grow(choice: number): void {
    const parent = this.blocks.at(-1)!;
    const [view, time, key] = [++this.#view, parent.block.header.time + 1, KEYS[choice % KEYS.length]];
    const transactions = [makeTransaction(choice % 5 < 2 ? `delete ${key}` : `put ${key} ${view}`, view, time)];
    this.blocks.push(naiveChild(this.genesis, parent, { time, view, transactions }));
    this.node.ledger.add(this.blocks.at(-1)!.block);
    settle(this.node.ledger);
  }

  fork(choice: number): void {
    this.blocks.length = this.node.ledger.irreversible.height + 1;
    this.grow(choice);
  }

  commit(): void {
    const { ledger } = this.node;
    if (ledger.head === ledger.irreversible) return;
    ledger.commit(ledger.head);
    settle(ledger);
    ledger.markIrreversible(ledger.head);
    this.onIrreversible();
    ledger.pruneBelow(ledger.head);
  }

  /** Begins, writes or ends a flush. */
  flush(choice: number): void {
    const { ledger, database } = this.node;
    if (this.#flush === undefined) {
      this.#flush = ledger.beginFlush(() => choice % 3 === 0);
      if (this.#flush) this.pins.onFlush({ ...this.#flush, height: this.#flush.nodes.at(-1)!.height });
    } else if (this.#flush === "written") {
      ledger.onFlushed();
      this.#flush = undefined;
    } else {
      database.apply(this.#flush.changes);
      this.#flush = "written";
    }
  }

  pin(choice: number): void {
    const at = choice % 3 === 0 ? "head" : "irreversible";
    const pin = this.pins.pin(at);
    if (choice % 3 < 2) pin.subscribe(() => undefined);
    this.pinned.push([pin, this.blocks[this.node.ledger[at].height]!]);
  }
}
