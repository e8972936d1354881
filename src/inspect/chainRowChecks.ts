/** Checks single rows of chain.db: a block, the vote record, and evidence against producers. */
import { sha256Hex } from "../../base/hash.ts";
import { assembleBlock, type Block } from "../../chain/block/block.ts";
import { SIGNATURE_BYTES } from "../../chain/constants.ts";
import { type BlockRef, headerMessage } from "../../chain/block/header.ts";
import type { StoredBlock } from "../../chain/storedRecords.ts";
import { hasInvalidSignature } from "../../chain/blockValidity.ts";
import { quorumCertificateMessage } from "../../consensus/bft/certificates.ts";
import type { BftRecord } from "../../consensus/bft/bftVoteRecord.ts";
import { decodeVoteRecord } from "../../consensus/engines/engineChange.ts";
import type { EngineAdapter } from "../../consensus/engines/engineAdapters.ts";
import { verifySignature } from "../system/signatureThreadPool.ts";
import type { UncheckedRow, ChainReader } from "../storage/chain/chainReader.ts";
import type { ChainVerifier } from "./replay/chainVerifier.ts";
import { FaultFound, type FaultKind, type FaultLocation } from "./verificationReport.ts";
import type { SetsFrom } from "../../chain/producers/producerSets.ts";
import { decodeStoredProducerSets } from "../storage/chain/storedBlocks.ts";

export interface BlockCheck {
  readonly file: string;
  readonly chainId: string;
  /**
   * Returns the id that this block should have, according to its child or the stored irreversible block id, if either
   * is readable.
   */
  readonly getExpectedId: () => string | undefined;
}

/**
 * Decodes and verifies a stored block. Checks the hashes before the row's checksum, so that the error identifies the
 * damaged field. Throws FaultFound.
 */
export function verifyBlockRow(row: UncheckedRow<StoredBlock>, { file, chainId, getExpectedId }: BlockCheck): Block {
  const { height, id } = row;
  const fail = (kind: FaultKind, detail: string, place: FaultLocation = {}): never => {
    throw new FaultFound(kind, detail, { file, height, id, ...place });
  };
  const hash = sha256Hex(row.header);
  if (hash !== id) {
    if (getExpectedId() === hash)
      fail("block id", "the row's id is not the header's SHA-256", { expected: hash, found: id });
    fail("header", "its SHA-256 is not the block's id", { expected: id, found: hash });
  }
  const header = headerMessage.decode(row.header);
  if (!header.ok) return fail("header", `it does not decode: ${header.error.detail}`);
  if (row.signature.length !== SIGNATURE_BYTES) fail("signature", `it has ${row.signature.length} bytes`);
  const block = assembleBlock(row.header, row.signature, row.body);
  if (!block.ok) {
    if (block.error.code !== "BODY_DOES_NOT_MATCH") return fail("body", `it does not decode: ${block.error.detail}`);
    const { field } = block.error;
    const expected = header.value[field];
    return fail("body", `it does not have the header's ${field}`, { ...(expected !== undefined && { expected }) });
  }
  const { height: ownHeight, parent, producer } = header.value;
  if (ownHeight !== height)
    fail("block row", "its height is not the header's", { expected: `${ownHeight}`, found: `${height}` });
  if (parent !== row.parent)
    fail("block row", "its parent is not the header's", { expected: parent, found: row.parent });
  if (row.isIntact) return block.value;
  // The row's checksum failed but all hashes match, so either the signature or the checksum itself is corrupt.
  if (hasInvalidSignature(chainId, block.value, verifySignature))
    fail("signature", `it is not one of producer ${producer} over this block`);
  return fail("block row", "its checksum is wrong, though all it covers is right");
}

/**
 * Verifies each stored evidence record against a producer, and checks that it matches its row. Throws FaultFound.
 * @returns the number of records
 */
export function checkStoredEvidence(
  chain: Pick<ChainReader, "file" | "readEvidenceRows">,
  adapter: EngineAdapter,
): number {
  const rows = chain.readEvidenceRows();
  for (const { producer, kind, bytes, isIntact } of rows) {
    const fail = (detail: string): never => {
      throw new FaultFound("evidence", `${kind} against ${producer}: ${detail}`, { file: chain.file });
    };
    // Accepts any key as a producer, because the accused may have left the producer set since the evidence was found.
    const decoded = adapter.decodeEvidence(bytes, () => true);
    if (!decoded.ok) return fail(decoded.error.detail);
    const { value } = decoded;
    if (value.producer !== producer || value.kind !== kind) fail(`it is ${value.kind} against ${value.producer}`);
    if (!value.claims.every(verifySignature)) fail("a signature in it is not the producer's");
    if (!isIntact) fail("its row's checksum is wrong, though all it covers is right");
  }
  return rows.length;
}

/** Compares the stored history of producer sets with the history derived from the blocks. Throws FaultFound. */
export function checkStoredProducerSets(chain: ChainReader, { genesis, producerSets, height }: ChainVerifier): void {
  const stored = decodeStoredProducerSets(chain.file, genesis, chain.readProducerSets()).filter(
    ({ from }) => from <= height + 1,
  );
  const differs = ({ from, sets }: SetsFrom, index: number): boolean =>
    stored[index]?.from !== from || stored[index].sets.hash !== sets.hash;
  const wrong = producerSets.find(differs) ?? stored[producerSets.length];
  if (wrong === undefined) return;
  const place = { file: chain.file, height: wrong.from };
  throw new FaultFound("chain row", "the table of producers has other sets than the blocks give", place);
}

type FaultThrower = (detail: string, place?: FaultLocation) => never;

/**
 * The consensus rules and engine history of the verified chain. Uncommitted blocks above it may still change the
 * producers or the engine.
 */
type VerifiedChain = Pick<ChainVerifier, "adapter" | "engines">;

/**
 * Checks the vote record's checksum and encoding, and its consistency with itself and the blocks. A consistent forgery
 * with a matching checksum goes undetected. Throws FaultFound.
 * @param self the node's key, if it can be read. Only a producer needs a record: a follower drops its own when it gets
 * its saved key after a restore
 */
export function checkVoteRecord(
  chain: ChainReader,
  verified: VerifiedChain,
  isProducer: (key: string) => boolean,
  self: string | undefined,
): void {
  const fail: FaultThrower = (detail, place) => {
    throw new FaultFound("vote record", detail, { file: chain.file, ...place });
  };
  const stored = chain.readVoteRecordRow();
  if (stored === undefined)
    return self === undefined || !isProducer(self) || chain.isArchived() ? undefined : fail("it is missing");
  if (!stored.isIntact) fail("it does not match its SHA-256");
  const decoded = decodeVoteRecord(stored.bytes);
  if (!decoded.ok) return fail(`it does not decode: ${decoded.error.detail}`);
  const { engine, content } = decoded.value;
  if (engine === "bft") return checkBftVoteRecord(chain, content, verified, fail);
  const votedFor = engine === "raft" ? content.votedFor : undefined;
  if (votedFor !== undefined && !isProducer(votedFor)) fail(`it votes for ${votedFor}, which is not a producer`);
  const { view, ackedHead } = content;
  if (view < ackedHead.view) fail(`it is in view ${view} and acknowledges a block of view ${ackedHead.view}`);
  // A view's leader produces one block per height [R1], so an acknowledged block must equal the chain's block of the
  // same view and height.
  checkVotedBlockAgainstChain(chain, "acknowledges", ackedHead, fail);
}

function checkBftVoteRecord(
  chain: ChainReader,
  record: BftRecord,
  { adapter, engines }: VerifiedChain,
  fail: FaultThrower,
): void {
  const { view, viewChangeSent, lastPrepared, lastCommitted, highQc, highQcBytes, ackedHead } = record;
  if (viewChangeSent > view) fail(`it is in view ${view} and has asked for view ${viewChangeSent}`);
  const promised = { prepares: lastPrepared, commits: lastCommitted, acknowledges: ackedHead };
  for (const [does, ref] of Object.entries(promised))
    if (ref !== undefined && ref.view > view) fail(`it is in view ${view} and ${does} a block of view ${ref.view}`);
  // Skip the certificate check if `highQc` is the block on which BFT started (block 0 or the previous engine's last
  // block), which needs no BFT certificate [E2].
  const isBeginning = engines.some(
    ({ engine: name, from }) => name === "bft" && Math.max(from - 1, 0) === highQc.height,
  );
  if (highQcBytes.length > 0 || !isBeginning) checkHighQc(chain, record, adapter, fail);
  // Compares only certified and committed blocks with the chain, since these are unique per view and height. The last
  // prepared block may differ, because a Byzantine leader can propose two.
  checkVotedBlockAgainstChain(chain, "knows to be certified", highQc, fail);
  if (lastCommitted !== undefined) checkVotedBlockAgainstChain(chain, "commits", lastCommitted, fail);
}

function checkHighQc(
  chain: ChainReader,
  { highQc, highQcBytes }: BftRecord,
  adapter: EngineAdapter,
  fail: FaultThrower,
): void {
  const certificate = adapter.decodeCertificate(highQcBytes);
  if (!certificate.ok) {
    // The signers may be a producer set introduced by an uncommitted block. In that case only the block id is checked.
    const { code, detail } = certificate.error;
    const raw = quorumCertificateMessage.decode(highQcBytes);
    const isOfBlock = raw.ok && sha256Hex(raw.value.header) === highQc.id;
    const isAbove = code === "PRODUCERS_UNKNOWN" && chain.readBlockRow(highQc.height) === undefined;
    return isAbove && isOfBlock ? undefined : fail(`the certificate in it: ${detail}`);
  }
  const { height, id, view, isFinal, claims } = certificate.value;
  if (isFinal) fail("the certificate in it is of commits, not of prepares");
  if (height !== highQc.height || id !== highQc.id || view !== highQc.view)
    fail("the certificate in it is of another block", { height, expected: highQc.id, found: id });
  const forged = claims.find((claim) => !verifySignature(claim));
  if (forged !== undefined) fail(`a signature of the certificate in it is not of producer ${forged.key}`, { height });
}

/**
 * Checks a block in the vote record against the chain's block at that height: the ids must match if and only if the
 * views match.
 */
function checkVotedBlockAgainstChain(chain: ChainReader, does: string, ref: BlockRef, fail: FaultThrower): void {
  const row = chain.readBlockRow(ref.height);
  const header = row && headerMessage.decode(row.header);
  if (row === undefined || header?.ok !== true) return;
  const { view } = header.value;
  if ((row.id === ref.id) === (view === ref.view)) return;
  const expected = `${row.id} of view ${view}`;
  const found = `${ref.id} of view ${ref.view}`;
  fail(`the block it ${does} is not the one of its view at that height`, { height: ref.height, expected, found });
}
