/**
 * Verifies a snapshot's state against the state hash in its block's header, from rules version 3 on [T6]. This detects
 * a wrong state even if producers signed the snapshot and its block is valid.
 */
import type { Genesis } from "../../chain/genesis.ts";
import type { Header } from "../../chain/block/header.ts";
import {
  type ProducerSets,
  type SetsFrom,
  getSetsAt,
  getProducerSetVersions,
} from "../../chain/producers/producerSets.ts";
import type { SnapshotEntry } from "../../chain/snapshot.ts";
import { TREE_RULES } from "../../chain/state/stateRoot.ts";
import { TreeRowStream, type WriteTreeRows } from "../../chain/state/tree/treeStore.ts";

export class StateVerifier {
  readonly #first: Genesis["versions"];
  readonly #setsOf: () => ProducerSets;
  #sets: ProducerSets | undefined;
  readonly #tree: TreeRowStream;

  /**
   * @param history returns the chain's producer sets, and is called when the first entries arrive
   * @param height height of the block to which the state belongs
   * @param writeTreeRows receives the state tree for a new state.db, which is complete after {@link matchesHeader}
   */
  constructor(
    { versions }: Pick<Genesis, "versions">,
    history: () => readonly SetsFrom[],
    height: number,
    writeTreeRows?: WriteTreeRows,
  ) {
    this.#tree = new TreeRowStream(writeTreeRows);
    this.#first = versions;
    this.#setsOf = () => getSetsAt(history(), height);
  }

  /** Adds the next entries, in key order. */
  add(entries: readonly SnapshotEntry[]): void {
    if (entries.length === 0 || !this.hasRoot) return;
    this.#tree.add(entries);
  }

  /**
   * Whether the entries match a block header, as far as the header commits to the state. It is called after the last
   * entry.
   */
  matchesHeader({ configuration, stateHash }: Header): boolean {
    // Compare the configuration hash, which covers the versions, so that a snapshot cannot claim older rules to skip
    // the check.
    const isOfBlock = configuration === this.#ofBlock.hash;
    return isOfBlock && (!this.hasRoot || stateHash === this.#tree.end());
  }

  get #ofBlock(): ProducerSets {
    return (this.#sets ??= this.#setsOf());
  }

  /** Whether the header has a hash of the whole state. */
  get hasRoot(): boolean {
    return getProducerSetVersions(this.#ofBlock, this.#first).rules >= TREE_RULES;
  }
}
