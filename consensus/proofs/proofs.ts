/**
 * Proofs in JSON for somebody who knows only the genesis (docs/design/proofs.md): that a block is irreversible, that a
 * transaction is in the chain, and that one irreversible block descends from another.
 *
 * All of them contain the chain id, a block's header, a certificate of this block or of a later one, and the Merkle path
 * between the two. The functions `check...` read untrusted JSON strictly, and check everything except the signatures,
 * which are returned as claims. They use no clock, no I/O and no `node:` module, so a web page can run them.
 */
import { toBase64Url } from "../../base/base64url.ts";
import { equalBytes, fromTrustedHex, toHex } from "../../base/bytes.ts";
import { HASH_BYTES, sha256Hex } from "../../base/hash.ts";
import type { Result } from "../../base/result.ts";
import type { Block } from "../../chain/block/block.ts";
import { type ByteList, getElement } from "../../chain/block/byteList.ts";
import { decodeFailure, type TransactionFailure } from "../../chain/execution/failureReceipt.ts";
import type { EngineName } from "../../chain/producers/engineName.ts";
import type { Genesis } from "../../chain/genesis.ts";
import { type Header, headerMessage } from "../../chain/block/header.ts";
import {
  computeFrontierRoot,
  buildInclusionProof,
  hashLeaf,
  hashLeaves,
  hashNode,
  verifyConsistency,
  verifyInclusion,
} from "../../chain/history/merkle.ts";
import type { FindProducerSets } from "../../chain/producers/producerSets.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import type { Certificate } from "../certificate.ts";
import { createCertificateDecoder } from "./certificateDecoder.ts";
import {
  InvalidProof,
  type ProofError,
  ProofReader,
  catchInvalidProof,
  createUnknownFieldError,
} from "./proofReader.ts";
import { createProvenSetLookup, type ProvenChange, findSignersReplacedHeight } from "./provenProducerSets.ts";

/** The trust anchor against which proofs are verified. */
export interface TrustedGenesis extends Pick<Genesis, "engine" | "chainId" | "configuration"> {
  /** Proven changes of the producers, in their order. */
  readonly changes?: readonly ProvenChange[];
  /** Id of a block that is known to be irreversible. Its certificate counts even if former producers signed it. */
  readonly known?: string | undefined;
}

/**
 * Builds the trust anchor of an offline check: the genesis, proven changes, and the block that began the last change.
 */
export function buildTrustAnchor(genesis: TrustedGenesis, changes: readonly ProvenChange[]): TrustedGenesis {
  return { ...genesis, changes, known: changes.at(-1)?.id };
}

/**
 * Selects the producers whose certificates are accepted. `inForce`: only sets that no known change has replaced.
 * `everInForce`: also former sets, for a client that only compares histories.
 */
export type SignerPolicy = "inForce" | "everInForce";

// Block proofs: a block is irreversible

/** JSON fields of block, head and transaction proofs. Hashes and ids are hex, bytes are unpadded base64url. */
interface CommonMembers {
  readonly format: string;
  readonly chainId: string;
  /** Merkle path from the block's id to the `historyRoot` of the certified header; empty if the block is certified. */
  readonly historyPath: readonly string[];
  /** Encoded certificate of the chain's consensus engine. The certified block's header is the first header in it. */
  readonly certificate: string;
}

const COMMON_FIELDS = ["format", "chainId", "historyPath", "certificate"] as const;

export const BLOCK_PROOF_FORMAT = "cairn-block-proof-1";

export interface BlockProof extends CommonMembers {
  readonly format: typeof BLOCK_PROOF_FORMAT;
  readonly height: number;
  /** The block's encoded header. */
  readonly header: string;
}

/**
 * The engines that committed a proof's blocks, which determine the trust assumptions (docs/guides/verify-proofs.md).
 */
export interface CommittedBy {
  /** Engine that committed the proven block; undefined if the known producer changes do not determine it. */
  readonly engine: EngineName | undefined;
  /** Height of the certified block, which is the proven block or a later block. */
  readonly certifiedHeight: number;
  /** Engine that committed the certified block. */
  readonly certifiedEngine: EngineName;
}

/** The content of a block proof. It holds if all signatures in `claims` are valid. */
export interface ProvenBlock extends CommittedBy {
  readonly height: number;
  readonly id: string;
  readonly header: Header;
  readonly headerBytes: Uint8Array;
  readonly claims: readonly SignatureClaim[];
}

export interface BlockProofInput {
  readonly chainId: string;
  readonly height: number;
  readonly headerBytes: Uint8Array;
  readonly historyPath: readonly Uint8Array[];
  readonly certificate: Uint8Array;
}

export function makeBlockProof(material: BlockProofInput): BlockProof {
  const { chainId, height, headerBytes, historyPath, certificate } = material;
  return {
    format: BLOCK_PROOF_FORMAT,
    chainId,
    height,
    header: toBase64Url(headerBytes),
    historyPath: historyPath.map(toHex),
    certificate: toBase64Url(certificate),
  };
}

export function checkBlockProof(
  value: unknown,
  genesis: TrustedGenesis,
  signers?: SignerPolicy,
): Result<ProvenBlock, ProofError> {
  return catchInvalidProof(() => {
    const proof = readProof(value, BLOCK_PROOF_FORMAT, [...COMMON_FIELDS, "height", "header"], genesis);
    const { certificate, ...block } = readCertifiedBlock(proof, "height", "header", genesis, signers);
    return { ...block, claims: certificate.claims };
  });
}

// Head proofs: one irreversible block descends from another

export const HEAD_PROOF_FORMAT = "cairn-head-proof-1";

/**
 * Proof that an irreversible block descends from a known block, so that nothing below the known block has changed.
 * Light clients request it with each new head, and auditors use it to compare nodes. `historyPath` belongs to the known
 * block, and `certificate` to the newer block.
 */
export interface HeadProof extends CommonMembers {
  readonly format: typeof HEAD_PROOF_FORMAT;
  /** Height of the known block. */
  readonly from: number;
  /** Encoded header of the known block. */
  readonly fromHeader: string;
  /**
   * Merkle consistency proof: the history below the known block is a prefix of the history below the certified block.
   */
  readonly consistencyPath: readonly string[];
}

/** The content of a head proof. It holds if all signatures in `claims` are valid. */
export interface ProvenHead extends CommittedBy {
  readonly height: number;
  readonly id: string;
  readonly header: Header;
  readonly headerBytes: Uint8Array;
  /** Height and id of the known block. */
  readonly from: number;
  readonly fromId: string;
  readonly claims: readonly SignatureClaim[];
}

export interface HeadProofInput {
  readonly chainId: string;
  readonly from: number;
  readonly fromHeaderBytes: Uint8Array;
  readonly historyPath: readonly Uint8Array[];
  readonly consistencyPath: readonly Uint8Array[];
  readonly certificate: Uint8Array;
}

export function makeHeadProof(material: HeadProofInput): HeadProof {
  const { chainId, from, fromHeaderBytes, historyPath, consistencyPath, certificate } = material;
  return {
    format: HEAD_PROOF_FORMAT,
    chainId,
    from,
    fromHeader: toBase64Url(fromHeaderBytes),
    historyPath: historyPath.map(toHex),
    consistencyPath: consistencyPath.map(toHex),
    certificate: toBase64Url(certificate),
  };
}

export function checkHeadProof(
  value: unknown,
  genesis: TrustedGenesis,
  signers?: SignerPolicy,
): Result<ProvenHead, ProofError> {
  return catchInvalidProof(() => {
    const names = [...COMMON_FIELDS, "from", "fromHeader", "consistencyPath"];
    const proof = readProof(value, HEAD_PROOF_FORMAT, names, genesis);
    const known = readCertifiedBlock(proof, "from", "fromHeader", genesis, signers);
    const { height, id, header, claims } = known.certificate;
    const path = proof.readHashes("consistencyPath", 2 * HISTORY_PATH_MAX);
    const [first, second] = [fromTrustedHex(known.header.historyRoot), fromTrustedHex(header.historyRoot)];
    if (!verifyConsistency(known.height, height, first, second, path))
      throw new InvalidProof("consistencyPath", "does not show that one history goes on with the other");
    const { height: from, id: fromId, engine, certifiedHeight, certifiedEngine } = known;
    const committed = { engine, certifiedHeight, certifiedEngine };
    return { height, id, header, headerBytes: headerMessage.encode(header), from, fromId, ...committed, claims };
  });
}

// Transaction proofs: a transaction is in the chain, at a certain place, with a certain receipt

export const TRANSACTION_PROOF_FORMAT = "cairn-transaction-proof-1";

export interface TransactionProof extends CommonMembers {
  readonly format: typeof TRANSACTION_PROOF_FORMAT;
  /** Id of the transaction. */
  readonly id: string;
  readonly height: number;
  /** Index of the transaction in its block, which has `count` transactions. */
  readonly index: number;
  readonly count: number;
  readonly transaction: string;
  /** Merkle path from the transaction to the header's `transactionRoot`. */
  readonly transactionPath: readonly string[];
  readonly receipt: string;
  /** Merkle path from the receipt to the header's `receiptRoot`. */
  readonly receiptPath: readonly string[];
  /** Proof that the block has `count` receipts, and so as many transactions. See {@link proveTreeSize}. */
  readonly countPeaks: readonly { readonly receipt: string; readonly path: readonly string[] }[];
  /** The block's encoded header. */
  readonly header: string;
}

/** The content of a transaction proof. It holds if all signatures in `claims` are valid. */
export interface ProvenTransaction extends CommittedBy {
  readonly id: string;
  readonly height: number;
  readonly index: number;
  readonly header: Header;
  readonly blockId: string;
  readonly transaction: Uint8Array;
  readonly receipt: Uint8Array;
  /** Reason why the transaction failed and changed nothing; undefined if it succeeded. */
  readonly failure: TransactionFailure | undefined;
  readonly claims: readonly SignatureClaim[];
}

export interface TransactionProofInput {
  readonly chainId: string;
  readonly block: Block;
  readonly receipts: ByteList;
  readonly index: number;
  /** Certificate of the block or of a later one. */
  readonly certificate: Uint8Array;
  readonly historyPath: readonly Uint8Array[];
}

export function makeTransactionProof(material: TransactionProofInput): TransactionProof {
  const { chainId, block, receipts, index, certificate, historyPath } = material;
  const hexes = (hashes: readonly Uint8Array[]): string[] => hashes.map(toHex);
  return {
    format: TRANSACTION_PROOF_FORMAT,
    chainId,
    id: toHex(block.transactionIds.subarray(HASH_BYTES * index, HASH_BYTES * (index + 1))),
    height: block.header.height,
    index,
    count: block.transactions.count,
    transaction: toBase64Url(getElement(block.transactions, index)),
    transactionPath: hexes(buildInclusionProof(block.transactionIds, index)),
    receipt: toBase64Url(getElement(receipts, index)),
    receiptPath: hexes(buildInclusionProof(hashLeaves(receipts.buffer, receipts.offsets), index)),
    countPeaks: proveTreeSize(receipts).map(({ leaf, path }) => ({ receipt: toBase64Url(leaf), path: hexes(path) })),
    header: toBase64Url(block.headerBytes),
    historyPath: hexes(historyPath),
    certificate: toBase64Url(certificate),
  };
}

/**
 * Replaces the certificate of a transaction proof with the newer certificate of a head proof that begins at the
 * transaction's block. The old certificate may be signed by producers that have been replaced since [L1].
 */
export function withNewerCertificate(proof: TransactionProof, head: HeadProof): TransactionProof {
  return { ...proof, historyPath: head.historyPath, certificate: head.certificate };
}

const TRANSACTION_FIELDS = [
  ...COMMON_FIELDS,
  "id",
  "height",
  "index",
  "count",
  "transaction",
  "transactionPath",
  "receipt",
  "receiptPath",
  "countPeaks",
  "header",
];

export function checkTransactionProof(value: unknown, genesis: TrustedGenesis): Result<ProvenTransaction, ProofError> {
  return catchInvalidProof(() => {
    const proof = readProof(value, TRANSACTION_PROOF_FORMAT, TRANSACTION_FIELDS, genesis);
    const {
      id: blockId,
      headerBytes: _,
      certificate,
      ...block
    } = readCertifiedBlock(proof, "height", "header", genesis);
    const [index, count] = [proof.readCount("index"), proof.readCount("count")];
    const receiptRoot = fromTrustedHex(block.header.receiptRoot);
    const peaks = proof.readList("countPeaks", TREE_PEAKS_MAX).map((each, i) => {
      const peak = new ProofReader(each, `countPeaks[${i}].`, ["receipt", "path"]);
      return { leaf: peak.readBytes("receipt"), path: peak.readHashes("path", TREE_PATH_MAX) };
    });
    if (verifyTreeSize(peaks, receiptRoot) !== count)
      throw new InvalidProof("countPeaks", "does not show that the block has so many transactions");
    const transaction = proof.readBytes("transaction");
    const leaf = hashLeaf(transaction);
    if (toHex(leaf) !== proof.readText("id")) throw new InvalidProof("id", "is not the one of the transaction");
    const transactionRoot = fromTrustedHex(block.header.transactionRoot);
    if (!verifyInclusion(leaf, index, count, proof.readHashes("transactionPath", TREE_PATH_MAX), transactionRoot))
      throw new InvalidProof("transactionPath", "does not lead from the transaction at its index to the header's root");
    const receipt = proof.readBytes("receipt");
    if (!verifyInclusion(hashLeaf(receipt), index, count, proof.readHashes("receiptPath", TREE_PATH_MAX), receiptRoot))
      throw new InvalidProof("receiptPath", "does not lead from the receipt at its index to the header's root");
    const failure = decodeFailure(receipt);
    const { claims } = certificate;
    return { ...block, id: toHex(leaf), index, blockId, transaction, receipt, failure, claims };
  });
}

/**
 * One complete subtree of a Merkle tree, given by its first leaf. A tree of n leaves has one complete subtree for each
 * 1 bit of n, largest first.
 */
export interface ProvenPeak {
  readonly leaf: Uint8Array;
  /** Siblings from the leaf up to the root of the subtree. All of them are on the right. */
  readonly path: readonly Uint8Array[];
}

/** Maximum number of subtrees, and of siblings up to the root, for the longest list in a block. */
const TREE_PEAKS_MAX = 15;
const TREE_PATH_MAX = 15;

/**
 * Proves the length of a non-empty list. A header has only Merkle roots, and an inclusion proof fixes a leaf's index
 * only if the tree size is known. Leaves and inner nodes are hashed differently, so a path's length proves its
 * subtree's height.
 */
export function proveTreeSize(list: ByteList): ProvenPeak[] {
  const hashes = hashLeaves(list.buffer, list.offsets);
  const peaks: ProvenPeak[] = [];
  let start = 0;
  for (let leaves = 2 ** Math.floor(Math.log2(list.count)); leaves >= 1; leaves /= 2) {
    if (list.count - start < leaves) continue;
    const within = hashes.subarray(HASH_BYTES * start, HASH_BYTES * (start + leaves));
    peaks.push({ leaf: getElement(list, start), path: buildInclusionProof(within, 0) });
    start += leaves;
  }
  return peaks;
}

/** Number of leaves of the tree with `root`; undefined if the proof does not show it. */
export function verifyTreeSize(peaks: readonly ProvenPeak[], root: Uint8Array): number | undefined {
  if (peaks.length === 0 || peaks.length > TREE_PEAKS_MAX) return undefined;
  let size = 0;
  let lower = TREE_PATH_MAX + 1;
  const hashes: Uint8Array[] = [];
  for (const { leaf, path } of peaks) {
    if (path.length >= lower || path.some((sibling) => sibling.length !== HASH_BYTES)) return undefined;
    lower = path.length;
    size += 2 ** path.length;
    hashes.push(path.reduce((hash, sibling) => hashNode(hash, sibling), hashLeaf(leaf)));
  }
  return equalBytes(computeFrontierRoot({ size, peaks: hashes }), root) ? size : undefined;
}

// Checks shared by all proofs

/** Maximum length of a history path, for a chain of 2^53 blocks. */
const HISTORY_PATH_MAX = 53;

/** Reads a proof with exactly these fields, and checks its format and chain id. */
export function readProof(
  value: unknown,
  format: string,
  names: readonly string[],
  { chainId }: TrustedGenesis,
): ProofReader {
  const { format: named } = Object(value) as { readonly format?: unknown };
  const kind = format.slice(0, format.lastIndexOf("-") + 1);
  if (
    typeof named === "string" &&
    named.startsWith(kind) &&
    Number(named.slice(kind.length)) > Number(format.slice(kind.length))
  )
    throw createUnknownFieldError("format");
  const proof = new ProofReader(value, "", names);
  if (proof.readText("format") !== format) throw new InvalidProof("format", `is not ${format}`);
  if (proof.readText("chainId") !== chainId)
    throw new InvalidProof("chainId", "is another chain's than the genesis is of");
  return proof;
}

/** Reads the header of a block with its height, and verifies the certificate and the path that prove it irreversible. */
function readCertifiedBlock(
  proof: ProofReader,
  heightName: string,
  headerName: string,
  genesis: TrustedGenesis,
  signers: SignerPolicy = "inForce",
): Omit<ProvenBlock, "claims"> & { readonly certificate: Certificate } {
  const { bytes: headerBytes, header } = proof.readHeader(headerName);
  const { height } = header;
  if (proof.readCount(heightName) !== height) throw new InvalidProof(heightName, `is not the header's, ${height}`);
  const { configuration, changes = [], known } = genesis;
  const findProducerSets = createProvenSetLookup(configuration, changes);
  const certificate = readCertificate(proof, genesis, findProducerSets);
  if (signers === "inForce" && certificate.id !== known) {
    const end = findSignersReplacedHeight(genesis, certificate.header);
    if (end !== undefined) {
      const detail = `is by a producer set that block ${end} has replaced: its signatures for that time prove nothing any more`;
      throw new InvalidProof("certificate", detail, "PRODUCERS_REPLACED");
    }
  }
  if (certificate.height < height) throw new InvalidProof("certificate", "is of an older block");
  const id = sha256Hex(headerBytes);
  assertHistoryPath(proof, { height, id }, certificate);
  const findEngine = (block: Header): EngineName | undefined => {
    const sets = findProducerSets(block.configuration, block.height);
    return sets && (sets.current.engine ?? genesis.engine);
  };
  return {
    height,
    id,
    header,
    headerBytes,
    engine: findEngine(header),
    certifiedHeight: certificate.height,
    certifiedEngine: findEngine(certificate.header) ?? genesis.engine,
    certificate,
  };
}

/** Reads a certificate that is signed by some of these producer sets. Its signatures are not checked yet. */
export function readCertificate(
  proof: ProofReader,
  genesis: TrustedGenesis,
  findProducerSets: FindProducerSets,
): Certificate {
  const certificate = createCertificateDecoder(genesis)(findProducerSets)(proof.readBytes("certificate"));
  if (!certificate.ok) {
    const { code, detail } = certificate.error;
    if (code !== "PRODUCERS_UNKNOWN") throw new InvalidProof("certificate", detail);
    throw new InvalidProof("certificate", `is by producers that are not known, ${detail}`, code);
  }
  if (!certificate.value.isFinal) throw new InvalidProof("certificate", "does not prove its block irreversible");
  return certificate.value;
}

/**
 * Checks that `historyPath` leads from a block to the certified block. The path is empty if both are the same block.
 */
export function assertHistoryPath(
  proof: ProofReader,
  { height, id }: { readonly height: number; readonly id: string },
  certified: Pick<Certificate, "id" | "header">,
): void {
  const path = proof.readHashes("historyPath", HISTORY_PATH_MAX);
  if (certified.id === id && path.length === 0) return;
  const root = fromTrustedHex(certified.header.historyRoot);
  if (!verifyInclusion(hashLeaf(fromTrustedHex(id)), height, certified.header.height, path, root))
    throw new InvalidProof("historyPath", "does not lead from the block to the historyRoot of the certified header");
}
