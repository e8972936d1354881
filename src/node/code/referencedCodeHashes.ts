/**
 * Tracks the code hashes that the genesis and the irreversible chain reference. Each producer set is scanned only once.
 */
import { getCodeHash } from "../../../chain/execution/codeSelection.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import { type SetsFrom, getProducerSetVersions } from "../../../chain/producers/producerSets.ts";
import { ISOLATION_RULES } from "../../../chain/versions.ts";

type GenesisTerms = Pick<Genesis, "versions" | "terms">;

export class ReferencedCodeHashes {
  readonly #genesis: GenesisTerms;
  readonly #history: () => readonly SetsFrom[];
  /** For each code hash, whether the code was active under a rules version that allows sandboxed code. */
  readonly #codes = new Map<string, boolean>();
  #seenSets = 0;

  /** @param history returns the producer sets from block 0 on */
  constructor(genesis: GenesisTerms, history: () => readonly SetsFrom[]) {
    this.#genesis = genesis;
    this.#history = history;
  }

  has(code: string): boolean {
    return this.#update().has(code);
  }

  get size(): number {
    return this.#update().size;
  }

  list(): string[] {
    return [...this.#update().keys()];
  }

  /** Lists the hashes of code that was active under a rules version that allows sandboxed code, newest first. */
  listFetchable(): string[] {
    return [...this.#update()].flatMap(([code, mayBeIsolated]) => (mayBeIsolated ? code : [])).reverse();
  }

  #update(): ReadonlyMap<string, boolean> {
    const history = this.#history();
    for (const { sets } of history.slice(this.#seenSets)) {
      const code = getCodeHash(sets, this.#genesis);
      if (code !== undefined)
        this.#codes.set(code, getProducerSetVersions(sets, this.#genesis.versions).rules >= ISOLATION_RULES);
    }
    this.#seenSets = history.length;
    return this.#codes;
  }
}
