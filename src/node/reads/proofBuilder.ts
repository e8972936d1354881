/** Makes proofs (docs/design/proofs.md) from the blocks, receipts and certificates of a node, and the ids of all blocks. */
import { setImmediate as eventLoop } from "node:timers/promises";
import type { Block } from "../../../chain/block/block.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import {
  type PrunedIdsSummary,
  type FindChunkRoot,
  HistoryTree,
  type ReadBlockIds,
} from "../../../chain/history/historyTree.ts";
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
  type ChangeProofInput,
  CHANGES_MAX,
  makeProducersProof,
  type ProducersProof,
} from "../../../consensus/proofs/producerChangeProof.ts";
import type { BlockView, ProofAnswer } from "./types.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import { splitHashes } from "../../storage/chain/blockPruner.ts";
import type { StoredCertificate } from "../../../chain/storedRecords.ts";
import {
  listProducerChangeSpans,
  decodeStoredBlock,
  readPrunedIdsSummary,
  readIdsWithGenesis,
} from "../../storage/chain/storedBlocks.ts";

/** Number of 256-id chunks that are read before yielding to the event loop. This takes a few milliseconds. */
const CHUNKS_PER_TURN = 4;

export interface ProofSource {
  readonly idsFrom: ReadBlockIds;
  readonly findChunkRoot?: FindChunkRoot;
  /** The first certificate at or above a height. */
  findCertificate(height: number): StoredCertificate | undefined;
  readNewestCertificate(): StoredCertificate | undefined;
  /** Returns the Merkle summary of the ids of pruned blocks; undefined if it is unknown. */
  readPrunedIdsSummary(): PrunedIdsSummary | undefined;
  /** Returns the stored proof data of the producer change that began at a pruned block. */
  findPrunedProducerChange(began: number): ChangeProofInput | undefined;
  /** Heights of the blocks that began and ended the changes of the producer set, oldest first. */
  listProducerChanges(): readonly { readonly began: number; readonly ended: number | undefined }[];
  /** An irreversible block. */
  readBlock(height: number): Block | undefined;
}

/** Creates a proof source that reads chain.db. @param genesis block 0, which is not in the database */
export function createStoredProofSource(chain: ChainReader, genesis: Block): ProofSource {
  return {
    idsFrom: (height, count) => readIdsWithGenesis(chain, genesis, height, count),
    findChunkRoot: (index) => chain.findChunkRoot(index),
    readPrunedIdsSummary: () => readPrunedIdsSummary(chain),
    findPrunedProducerChange: (began) => findPrunedProducerChange(chain, began),
    findCertificate: (height) => chain.findCertificate(height),
    readNewestCertificate: () => chain.readNewestCertificate(),
    listProducerChanges: () => listProducerChangeSpans(chain.readProducerSets()),
    readBlock: (height) => {
      const stored = chain.readBlockAt(height);
      return stored && decodeStoredBlock(chain.file, stored);
    },
  };
}

function findPrunedProducerChange(chain: ChainReader, began: number): ChangeProofInput | undefined {
  const kept = chain.findPrunedProducerChange(began);
  const sets = chain.readProducerSetsAbove(began, 1)[0]?.sets;
  const next = sets && decodeProducerSets(sets)?.next?.configuration;
  if (kept?.began !== began || next === undefined) return undefined;
  return { headerBytes: kept.header, next, historyPath: splitHashes(kept.path), certificate: kept.certificate };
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

export class ProofBuilder {
  readonly #chainId: string;
  readonly #source: ProofSource;
  readonly #history: HistoryTree;

  constructor(chainId: string, source: ProofSource) {
    this.#chainId = chainId;
    this.#source = source;
    this.#history = new HistoryTree(source.idsFrom, () => source.readPrunedIdsSummary(), source.findChunkRoot);
  }

  /** Builds a transaction's inclusion proof. The first proof loads the history tree, and yields between chunks. */
  async proveTransaction(
    { block, status, receipts }: BlockView,
    index: number,
  ): Promise<ProofAnswer<TransactionProof>> {
    const { height } = block.header;
    if (status !== "irreversible") return NOT_FINAL;
    if (receipts === undefined) return { refused: "this node does not hold the receipts of its block", lasting: true };
    const certificate = this.#findCertificate(height);
    if (certificate === undefined) return NO_CERTIFICATE;
    const historyPath = await this.#computeMerklePath(height, certificate.height);
    if (historyPath === undefined) return BLOCKS_MISSING;
    const material = { chainId: this.#chainId, block, receipts: encodeList(receipts), index, historyPath };
    return { proof: makeTransactionProof({ ...material, certificate: certificate.certificate }) };
  }

  /** Proves that a block is irreversible. */
  async proveBlock({ block, status }: BlockView): Promise<ProofAnswer<BlockProof>> {
    const { header, headerBytes } = block;
    if (status !== "irreversible") return NOT_FINAL;
    const certificate = this.#findCertificate(header.height);
    if (certificate === undefined) return NO_CERTIFICATE;
    const historyPath = await this.#computeMerklePath(header.height, certificate.height);
    if (historyPath === undefined) return BLOCKS_MISSING;
    const material = { chainId: this.#chainId, height: header.height, headerBytes, historyPath };
    return { proof: makeBlockProof({ ...material, certificate: certificate.certificate }) };
  }

  /** Proves that the newest certified block descends from an irreversible block. */
  async proveHead({ block, status }: BlockView): Promise<ProofAnswer<HeadProof>> {
    const { height: from } = block.header;
    const newest = this.#source.readNewestCertificate();
    if (status !== "irreversible") return NOT_FINAL;
    if (newest === undefined || newest.height < from) return NO_CERTIFICATE;
    const historyPath = await this.#computeMerklePath(from, newest.height);
    const consistencyPath = this.#history.proveConsistency(from, newest.height);
    if (historyPath === undefined || consistencyPath === undefined) return BLOCKS_MISSING;
    const material = { chainId: this.#chainId, from, fromHeaderBytes: block.headerBytes, historyPath, consistencyPath };
    return { proof: makeHeadProof({ ...material, certificate: newest.certificate }) };
  }

  /** Proves the producer set changes above a height, oldest first, at most CHANGES_MAX. */
  async proveProducerChanges(above: number): Promise<ProofAnswer<ProducersProof>> {
    const changes: ChangeProofInput[] = [];
    for (const { began, ended } of this.#source.listProducerChanges().filter((each) => each.began > above)) {
      if (changes.length === CHANGES_MAX) break;
      const block = this.#source.readBlock(began);
      const kept = block === undefined ? this.#source.findPrunedProducerChange(began) : undefined;
      if (kept !== undefined) changes.push(kept);
      if (kept !== undefined) continue;
      const next = block?.nextConfiguration;
      if (block === undefined || next === undefined) return BLOCKS_MISSING;
      // For a finished producer change, uses the certificate embedded in the block that ended it, which also covers the
      // block that began it. For an unfinished change, uses a stored certificate, which the old and the new set both
      // sign.
      const end = ended === undefined ? undefined : this.#source.readBlock(ended);
      const proving =
        end?.proof === undefined
          ? this.#source.findCertificate(began)
          : { height: end.header.irreversibleHeight, certificate: end.proof };
      if (proving === undefined) return NO_CERTIFICATE;
      const historyPath = await this.#computeMerklePath(began, proving.height);
      if (historyPath === undefined) return BLOCKS_MISSING;
      changes.push({ headerBytes: block.headerBytes, next, historyPath, certificate: proving.certificate });
    }
    return { proof: makeProducersProof(this.#chainId, above, changes) };
  }

  /**
   * Returns the first certificate at or above a height that was signed after the last producer change. A client that
   * knows of the change rejects certificates of former producers [L1].
   */
  #findCertificate(height: number): StoredCertificate | undefined {
    const { began = -1, ended = began } = this.#source.listProducerChanges().at(-1) ?? {};
    const found = this.#source.findCertificate(Math.max(height, ended + 1));
    if (found !== undefined) return found;
    // No certificate exists after the last producer change yet, so fall back to the newest one.
    const newest = this.#source.readNewestCertificate();
    return newest !== undefined && newest.height >= height ? newest : undefined;
  }

  /** Merkle path from a block to the historyRoot of the block at height `size`; empty if that is the same block. */
  async #computeMerklePath(height: number, size: number): Promise<Uint8Array[] | undefined> {
    if (height === size) return [];
    while (!this.#history.extend(size, CHUNKS_PER_TURN, height)) await eventLoop();
    return this.#history.proveInclusion(height, size);
  }
}
