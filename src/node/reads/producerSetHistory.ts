/**
 * The history of producer sets on a running node's irreversible chain. It determines every block's consensus engine and
 * signers.
 */
import { listBranch } from "../../../chain/blockNode.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { type EngineHistoryEntry, buildEngineHistory } from "../../../chain/producers/engineHistory.ts";
import { getProducerSetVersions, type ProducerSets, type SetsFrom } from "../../../chain/producers/producerSets.ts";
import type { Versions } from "../../../chain/versions.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import { decodeStoredProducerSets } from "../../storage/chain/storedBlocks.ts";

export class ProducerSetHistory {
  readonly #genesis: Genesis;
  readonly #ledger: Ledger;
  readonly #chain: ChainReader;
  /** The cached history. It is valid while `newest` equals the producer sets after the irreversible block. */
  #cached:
    | { readonly newest: ProducerSets; readonly sets: SetsFrom[]; readonly engines: readonly EngineHistoryEntry[] }
    | undefined;

  constructor(genesis: Genesis, ledger: Ledger, chain: ChainReader) {
    this.#genesis = genesis;
    this.#ledger = ledger;
    this.#chain = chain;
  }

  /** The producer sets from block 0 on, ascending. The last entry votes on the block after the irreversible block. */
  get sets(): readonly SetsFrom[] {
    return this.#getCurrent().sets;
  }

  get engines(): readonly EngineHistoryEntry[] {
    return this.#getCurrent().engines;
  }

  /** Returns the versions that the chain names for a block. */
  getVersionsAt(height: number): Versions {
    const found = this.sets.findLast(({ from }) => from <= height);
    return found ? getProducerSetVersions(found.sets, this.#genesis.versions) : this.#genesis.versions;
  }

  #getCurrent() {
    const { oldest, irreversible } = this.#ledger;
    if (this.#cached?.newest === irreversible.setsAfter) return this.#cached;
    // chain.db is complete only up to the oldest block in memory, so later producer sets come from the ledger.
    const stored = decodeStoredProducerSets(this.#chain.file, this.#genesis, this.#chain.readProducerSets());
    const sets = stored.filter(({ from }) => from <= oldest.height + 1);
    for (const { height, sets: before, setsAfter } of listBranch(oldest, irreversible))
      if (setsAfter !== before) sets.push({ from: height + 1, sets: setsAfter.successor ?? setsAfter });
    return (this.#cached = {
      newest: irreversible.setsAfter,
      sets,
      engines: buildEngineHistory(this.#genesis.engine, sets),
    });
  }
}
