/** Makes proofs (docs/proofs.md) from the blocks, receipts and certificates of a node, and the ids of all blocks. */
import { setImmediate as eventLoop } from "node:timers/promises";
import type { Block } from "../../../chain/block/block.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { type DeletedIds, type FindChunkRoot, HistoryTree, type IdsFrom } from "../../../chain/history/historyTree.ts";
import { decodeProducerSets } from "../../../chain/producers/producerSets.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import {
  type BlockProof,
  type HeadProof,
  makeBlockProof,
  makeHeadProof,
  makeTransactionProof,
  type TransactionProof,
} from "../../../consensus/proofs/proofs.ts";
import {
  type ChangeMaterial,
  CHANGES_MAX,
  makeProducersProof,
  type ProducersProof,
} from "../../../consensus/proofs/producersProof.ts";
import type { BlockView, ProofAnswer } from "../api.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import { hashesOf } from "../../storage/chain/deletedBlocks.ts";
import type { StoredCertificate } from "../../../chain/stored.ts";
import { changesOf, decodeStored, deletedIds, idsFrom } from "../../storage/chain/storedBlocks.ts";

/** Chunks of 256 ids that are read before the event loop gets its turn, after some milliseconds. */
const CHUNKS_AT_ONCE = 4;

export interface ProofSource {
  readonly idsFrom: IdsFrom;
  readonly findChunkRoot?: FindChunkRoot;
  /** The first certificate at or above a height. */
  certificateFor(height: number): StoredCertificate | undefined;
  newestCertificate(): StoredCertificate | undefined;
  /** Summary of the deleted ids; undefined if they are unknown. */
  deletedIds(): DeletedIds | undefined;
  /** A change of the producer set that a deleted block began. */
  deletedChange(began: number): ChangeMaterial | undefined;
  /** Heights of the blocks that began and ended the changes of the producer set, oldest first. */
  changes(): readonly { readonly began: number; readonly ended: number | undefined }[];
  /** An irreversible block. */
  block(height: number): Block | undefined;
}

/** Creates a proof source that reads chain.db. @param genesis block 0, which is not in the database */
export function storedProofs(chain: ChainReader, genesis: Block): ProofSource {
  return {
    idsFrom: (height, count) => idsFrom(chain, genesis, height, count),
    findChunkRoot: (index) => chain.findChunkRoot(index),
    deletedIds: () => deletedIds(chain),
    deletedChange: (began) => deletedChange(chain, began),
    certificateFor: (height) => chain.certificateFor(height),
    newestCertificate: () => chain.newestCertificate(),
    changes: () => changesOf(chain.producerSets()),
    block: (height) => {
      const stored = chain.byHeight(height);
      return stored && decodeStored(chain.file, stored);
    },
  };
}

function deletedChange(chain: ChainReader, began: number): ChangeMaterial | undefined {
  const kept = chain.deletedChangeUpTo(began);
  const sets = chain.producerSetsAbove(began, 1)[0]?.sets;
  const next = sets && decodeProducerSets(sets)?.next?.configuration;
  if (kept?.began !== began || next === undefined) return undefined;
  return { headerBytes: kept.header, next, historyPath: hashesOf(kept.path), certificate: kept.certificate };
}

const NOT_FINAL = { refused: "its block is not irreversible yet", lasting: false };
export const NO_CERTIFICATE = {
  refused: "no certificate of its block or of a later block has arrived here yet",
  lasting: false,
};
const BLOCKS_MISSING = { refused: "this node does not hold all earlier blocks", lasting: true };
export const NO_TREE = {
  refused: `the chain needs version ${TREE_RULES} of the rules for it (cairn producers propose DIR... --upgrade)`,
  lasting: true,
  everywhere: true,
} as const;

export class Proofs {
  readonly #chainId: string;
  readonly #source: ProofSource;
  readonly #history: HistoryTree;

  constructor(chainId: string, source: ProofSource) {
    this.#chainId = chainId;
    this.#source = source;
    this.#history = new HistoryTree(source.idsFrom, () => source.deletedIds(), source.findChunkRoot);
  }

  /** Proves a transaction in its block. The first proof reads the history tree, in slices. */
  async transaction({ block, status, receipts }: BlockView, index: number): Promise<ProofAnswer<TransactionProof>> {
    const { height } = block.header;
    if (status !== "irreversible") return NOT_FINAL;
    if (receipts === undefined) return { refused: "this node does not hold the receipts of its block", lasting: true };
    const certificate = this.#certificateFor(height);
    if (certificate === undefined) return NO_CERTIFICATE;
    const historyPath = await this.#pathOf(height, certificate.height);
    if (historyPath === undefined) return BLOCKS_MISSING;
    const material = { chainId: this.#chainId, block, receipts: encodeList(receipts), index, historyPath };
    return { proof: makeTransactionProof({ ...material, certificate: certificate.certificate }) };
  }

  /** Proves that a block is irreversible. */
  async block({ block, status }: BlockView): Promise<ProofAnswer<BlockProof>> {
    const { header, headerBytes } = block;
    if (status !== "irreversible") return NOT_FINAL;
    const certificate = this.#certificateFor(header.height);
    if (certificate === undefined) return NO_CERTIFICATE;
    const historyPath = await this.#pathOf(header.height, certificate.height);
    if (historyPath === undefined) return BLOCKS_MISSING;
    const material = { chainId: this.#chainId, height: header.height, headerBytes, historyPath };
    return { proof: makeBlockProof({ ...material, certificate: certificate.certificate }) };
  }

  /** Proves that the newest certified block descends from an irreversible block. */
  async head({ block, status }: BlockView): Promise<ProofAnswer<HeadProof>> {
    const { height: from } = block.header;
    const newest = this.#source.newestCertificate();
    if (status !== "irreversible") return NOT_FINAL;
    if (newest === undefined || newest.height < from) return NO_CERTIFICATE;
    const historyPath = await this.#pathOf(from, newest.height);
    const consistencyPath = this.#history.consistency(from, newest.height);
    if (historyPath === undefined || consistencyPath === undefined) return BLOCKS_MISSING;
    const material = { chainId: this.#chainId, from, fromHeaderBytes: block.headerBytes, historyPath, consistencyPath };
    return { proof: makeHeadProof({ ...material, certificate: newest.certificate }) };
  }

  /** Proves the changes of the producer set above a height, oldest first, as many as fit. */
  async producers(above: number): Promise<ProofAnswer<ProducersProof>> {
    const changes: ChangeMaterial[] = [];
    for (const { began, ended } of this.#source.changes().filter((each) => each.began > above)) {
      if (changes.length === CHANGES_MAX) break;
      const block = this.#source.block(began);
      const kept = block === undefined ? this.#source.deletedChange(began) : undefined;
      if (kept !== undefined) changes.push(kept);
      if (kept !== undefined) continue;
      const next = block?.nextConfiguration;
      if (block === undefined || next === undefined) return BLOCKS_MISSING;
      // The block that ended a change has a certificate that covers the one that began it. Until then, both sets sign.
      const end = ended === undefined ? undefined : this.#source.block(ended);
      const proving =
        end?.proof === undefined
          ? this.#source.certificateFor(began)
          : { height: end.header.irreversibleHeight, certificate: end.proof };
      if (proving === undefined) return NO_CERTIFICATE;
      const historyPath = await this.#pathOf(began, proving.height);
      if (historyPath === undefined) return BLOCKS_MISSING;
      changes.push({ headerBytes: block.headerBytes, next, historyPath, certificate: proving.certificate });
    }
    return { proof: makeProducersProof(this.#chainId, above, changes) };
  }

  /**
   * The first certificate at or above a height that the present producers have signed alone, by their engine.
   * Certificates of former producers prove nothing to clients that know the change [L1].
   */
  #certificateFor(height: number): StoredCertificate | undefined {
    const { began = -1, ended = began } = this.#source.changes().at(-1) ?? {};
    const found = this.#source.certificateFor(Math.max(height, ended + 1));
    if (found !== undefined) return found;
    // The present producers have certified nothing alone yet.
    const newest = this.#source.newestCertificate();
    return newest !== undefined && newest.height >= height ? newest : undefined;
  }

  /** Merkle path from a block to the historyRoot of the block at height `size`; empty if that is the same block. */
  async #pathOf(height: number, size: number): Promise<Uint8Array[] | undefined> {
    if (height === size) return [];
    while (!this.#history.extend(size, CHUNKS_AT_ONCE, height)) await eventLoop();
    return this.#history.proof(height, size);
  }
}
