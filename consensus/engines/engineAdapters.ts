/**
 * The consensus engines that a genesis can choose: Raft, VSR and BFT. An {@link EngineAdapter} hides their differences from
 * the rest of the node. A certificate is checked by the rules of its producer set's engine, whichever engine is
 * running.
 */
import type { Block } from "../../chain/block/block.ts";
import type { EngineName, Genesis } from "../../chain/genesis.ts";
import type { HeaderRule } from "../../chain/headerRules.ts";
import {
  createStaticProducerLookup,
  type ProducerLookup,
  type ProducerSets,
  computeQuorumSize,
  hasQuorumInEachSet,
} from "../../chain/producers/producerSets.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import type { Message } from "../../base/codec.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { Bft } from "../bft/bft.ts";
import { decodeEvidence, type Evidence, type EvidenceError } from "../bft/evidence.ts";
import { type CertificateContext, decodePrepareCertificate } from "../bft/certificates.ts";
import { listAttachmentSignatures, createBftHeaderRule } from "../bft/headerRule.ts";
import type { BftServices } from "../bft/host.ts";
import { listRecoverySignatures } from "../messages/bft.ts";
import { bftRecordMessage, createBftRecord } from "../bft/bftVoteRecord.ts";
import {
  type Certificate,
  type CertificateDecoder,
  type CertificateError,
  certificateMessage,
  type DecodeCertificate,
} from "../certificate.ts";
import type { Engine, EngineHost } from "../engine.ts";
import { decodeVoteRecord, type EngineEra, buildVoteRecordForNewEngine } from "./engineChange.ts";
import { listChangeProofSignatures, createRaftHeaderRule, createVsrHeaderRule } from "../leading/headerRules.ts";
import type { ConsensusMessage } from "../messages/engineMessages.ts";
import type { KnownSigners } from "../proofs/signerTransitions.ts";
import { raftRecordMessage } from "../raft/raftVoteRecord.ts";
import { Raft } from "../raft/raft.ts";
import { vsrRecordMessage } from "../vsr/vsrVoteRecord.ts";
import { Vsr } from "../vsr/vsr.ts";
import { createCertificateDecoder } from "../proofs/certificateDecoder.ts";

type ClaimsResult = Result<readonly SignatureClaim[], CertificateError>;

export interface EngineAdapter {
  readonly engine: EngineName;
  readonly headerRule: HeaderRule;
  /** Decodes a certificate and checks everything except its signatures. */
  readonly decodeCertificate: DecodeCertificate;
  /** Creates such a decoder for other producer sets than the local chain's. */
  readonly decoderOf: CertificateDecoder;
  /** Returns the producer sets of the local chain, from which proofs of later changes begin. */
  getKnownSigners(): KnownSigners;
  /** Lists the signatures in a block's consensus data, for the caller to verify. */
  listAttachmentSignatures(block: Block): ClaimsResult;
  /** The certificate in a block that proves an ancestor irreversible. */
  readBlockProof(block: Block): Certificate | undefined;
  /**
   * Decodes evidence of misbehaviour and checks everything except its signatures.
   * @param isProducer default: the producers that this node knows; stored evidence may concern earlier ones
   */
  decodeEvidence(encoded: Uint8Array, isProducer?: ProducerLookup["isProducer"]): Result<Evidence, EvidenceError>;
  /** Lists the signatures that a message contains besides its sender's signature, for the caller to verify. */
  listEmbeddedSignatures(message: ConsensusMessage): ClaimsResult;
  /** First vote record of a new producer. */
  createInitialRecord(): Uint8Array;
  /**
   * Creates the consensus engine.
   * @param record the vote record on disk, of any engine; undefined if it was lost
   * @param bftServices creates the replica services that only BFT needs
   */
  makeEngine(host: EngineHost, record: Uint8Array | undefined, bftServices: () => BftServices): Engine;
  /** Whether the given producers form a quorum in each set. */
  hasQuorum(sets: ProducerSets, hasSpoken: (key: string) => boolean): boolean;
  /** Whether producers may crash but are not Byzantine. Raft and VSR assume this, and BFT does not. */
  readonly trustsProducers: boolean;
}

/**
 * Creates the rules and the engine factory for the consensus engine in force.
 * @param genesisId id of block 0
 * @param lookup producer sets of the chain; default: they never change
 * @param era the engine that runs; default: that of the genesis
 */
export function createEngineAdapter(
  genesis: Genesis,
  genesisId: string,
  lookup: ProducerLookup = createStaticProducerLookup(genesis.configuration),
  era: EngineEra = getGenesisEngineEra(genesis, genesisId),
): EngineAdapter {
  switch (era.engine) {
    case "raft":
      return createRaftAdapter(genesis, era, lookup);
    case "bft":
      return createBftAdapter(genesis, era, lookup);
    case "vsr":
      return createVsrAdapter(genesis, era, lookup);
  }
}

export function getGenesisEngineEra({ engine }: Pick<Genesis, "engine">, genesisId: string): EngineEra {
  return { engine, root: { view: 0, height: 0, id: genesisId } };
}

function createRaftAdapter(genesis: Genesis, era: EngineEra, lookup: ProducerLookup): EngineAdapter {
  const { chainId } = genesis;
  const common = createCertificateRules(genesis, lookup);
  const { root } = era;
  return {
    ...common,
    engine: "raft",
    headerRule: createRaftHeaderRule(common.decoderOf),
    listAttachmentSignatures: (block) => listChangeProofSignatures(block, common.decodeCertificate),
    // Accept evidence from an earlier period under BFT, which stays valid. A chain that has only ever run Raft or VSR
    // has no evidence.
    decodeEvidence: (encoded, isProducer = lookup.isProducer) =>
      genesis.engine === "bft" || root.height > 0
        ? decodeEvidence(encoded, chainId, { isProducer })
        : err({ code: "PRODUCERS_UNKNOWN", detail: "nobody is accused under this engine" }),
    // Reject messages with signatures that only BFT verifies. If this node relayed an invalid signature, a BFT node
    // would blame this node.
    listEmbeddedSignatures: ({ kind, attachment }) =>
      attachment.length > 0 || kind === "summary"
        ? err({ code: "PRODUCERS_UNKNOWN", detail: "a message of another engine" })
        : NO_CLAIMS,
    createInitialRecord: () => raftRecordMessage.encode({ view: 0, ackedHead: root }),
    makeEngine: (host, record) => new Raft(host, loadVoteRecord(record, raftRecordMessage, era, host), root.height),
    trustsProducers: true,
  };
}

/** Creates the kit for VSR, which reuses Raft's certificates: acks of a majority. */
function createVsrAdapter(genesis: Genesis, era: EngineEra, lookup: ProducerLookup): EngineAdapter {
  return {
    ...createRaftAdapter(genesis, era, lookup),
    engine: "vsr",
    headerRule: createVsrHeaderRule(createCertificateDecoder(genesis)),
    createInitialRecord: () => vsrRecordMessage.encode({ view: 0, ackedHead: era.root, incarnations: [] }),
    makeEngine: (host, record) => new Vsr(host, loadVoteRecord(record, vsrRecordMessage, era, host), era.root.height),
  };
}

function createBftAdapter(genesis: Genesis, era: EngineEra, lookup: ProducerLookup): EngineAdapter {
  const { chainId } = genesis;
  const { root } = era;
  const common = createCertificateRules(genesis, lookup);
  const context: CertificateContext = { chainId, genesis: root, findProducerSets: lookup.findProducerSets };
  return {
    ...common,
    engine: "bft",
    headerRule: createBftHeaderRule(context, common.decoderOf),
    listAttachmentSignatures: (block) => listAttachmentSignatures(block, context, common.decodeCertificate),
    decodeEvidence: (encoded, isProducer = lookup.isProducer) => decodeEvidence(encoded, chainId, { isProducer }),
    listEmbeddedSignatures: (message) => {
      const certificate = decodePrepareCertificate(message.attachment, context);
      if (!certificate.ok) return certificate;
      const answer = message.kind === "summary" ? message.content.answer : undefined;
      return ok([...(certificate.value?.claims ?? []), ...(answer ? listRecoverySignatures(chainId, answer) : [])]);
    },
    createInitialRecord: () => bftRecordMessage.encode(createBftRecord(root)),
    makeEngine: (host, record, bftServices) =>
      new Bft({ ...host, ...bftServices() }, context, loadVoteRecord(record, bftRecordMessage, era, host)),
    trustsProducers: false,
  };
}

function createCertificateRules(
  genesis: Genesis,
  lookup: ProducerLookup,
): Pick<EngineAdapter, "decoderOf" | "decodeCertificate" | "getKnownSigners" | "readBlockProof" | "hasQuorum"> {
  const decoderOf = createCertificateDecoder(genesis);
  const decode = decoderOf(lookup.findProducerSets);
  return {
    decoderOf,
    decodeCertificate: decode,
    getKnownSigners: () => ({ inForce: lookup.listSetsInForce(), findProducerSets: lookup.findProducerSets }),
    hasQuorum: (sets, hasSpoken) =>
      hasQuorumInEachSet(sets, (set) => computeQuorumSize(genesis.engine, set), hasSpoken),
    readBlockProof: ({ proof }) => {
      const decoded = proof && decode(proof);
      return decoded?.ok ? decoded.value : undefined;
    },
  };
}

const NO_CLAIMS: ClaimsResult = ok([]);

/**
 * Decodes a vote record; an invalid record counts as lost. Another engine's record is converted and persisted before
 * this producer votes [E3].
 */
function loadVoteRecord<T>(
  bytes: Uint8Array | undefined,
  format: Message<T>,
  era: EngineEra,
  host: Pick<EngineHost, "persistRecord" | "getFinalityProof" | "ledger">,
): T | undefined {
  const decoded = bytes && decodeVoteRecord(bytes);
  if (bytes === undefined || decoded?.ok !== true) return undefined;
  const isOther = decoded.value.engine !== era.engine;
  if (isOther) host.persistRecord();
  const own = format.decode(
    isOther ? buildVoteRecordForNewEngine(era, decoded.value.content, findLastCommitView(host)) : bytes,
  );
  return own.ok ? own.value : undefined;
}

/**
 * Returns the newest view known to have committed a block. During an engine switch, a block can be committed in a later
 * view than its own [E1].
 */
function findLastCommitView(host: Pick<EngineHost, "getFinalityProof" | "ledger">): number {
  const proof = host.getFinalityProof();
  const acks = proof && certificateMessage.decode(proof.bytes);
  return Math.max(host.ledger.committed.view, acks?.ok === true ? acks.value.view : 0);
}
