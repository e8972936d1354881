/**
 * Proof of the changes of a chain's producers, for somebody who knows the genesis and perhaps some changes
 * (docs/design/proofs.md). Without it, a certificate of later producers proves nothing. The proof is checked here except for
 * its signatures.
 */
import { toBase64Url } from "../../base/base64url.ts";
import { toHex } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { Result } from "../../base/result.ts";
import { type Configuration, toConfiguration, toConfigurationContent } from "../../chain/producers/configuration.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import { ENGINE_NAMES, type EngineName } from "../../chain/producers/engineName.ts";
import { type Terms, pickChainTerms } from "../../chain/producers/chainTerms.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import {
  InvalidProof,
  type ProofError,
  ProofReader,
  catchInvalidProof,
  createUnknownFieldError,
} from "./proofReader.ts";
import { readCertificate, readProof, assertHistoryPath, type TrustedGenesis } from "./proofs.ts";
import { findProducerHandover } from "./signerTransitions.ts";
import { applyProducerChanges, type ProvenChange, createChangeSignerLookup } from "./provenProducerSets.ts";

export const PRODUCERS_PROOF_FORMAT = "cairn-producers-proof-1";

/** Maximum number of changes in one proof. With the largest producer sets they have about a megabyte. */
export const CHANGES_MAX = 32;

/**
 * Maximum total JSON size of the producer change proofs that a verifier stores for one chain: twice a snapshot's limit.
 * Needed because former producers can sign any number of changes.
 */
export const ALL_PROOFS_MAX_BYTES = 128 * 1024 * 1024;

/** A proof in JSON. Hashes, ids and keys are hex, bytes are unpadded base64url. */
export interface ProducersProof {
  readonly format: typeof PRODUCERS_PROOF_FORMAT;
  readonly chainId: string;
  /**
   * Height up to which the verifier already knows the producer changes. `changes` lists the later changes, at most
   * {@link CHANGES_MAX}.
   */
  readonly above: number;
  readonly changes: readonly ChangeProof[];
}

export interface ChangeProof extends Terms {
  /** Encoded header of the block that began the change. */
  readonly header: string;
  /** Public keys of the new set, in its order. The header contains its hash. */
  readonly producers: readonly string[];
  /** Versions of the rules and the application after this change; each is absent if it equals the genesis version. */
  readonly rulesVersion?: number | undefined;
  readonly applicationVersion?: number | undefined;
  /** Consensus engine after this change; absent if the genesis engine was never changed. */
  readonly engine?: EngineName | undefined;
  /** Merkle path from the block's id to the `historyRoot` of the certified header; empty if the block is certified. */
  readonly historyPath: readonly string[];
  /** Encoded certificate of this block or a later block, signed by the old producer set, or by both sets. */
  readonly certificate: string;
}

/**
 * The previously known and the newly verified producer changes. They are proven only if all signatures in `claims` are
 * valid.
 */
export interface ProvenChanges {
  readonly changes: readonly ProvenChange[];
  readonly claims: readonly SignatureClaim[];
}

export interface ChangeProofInput {
  readonly headerBytes: Uint8Array;
  readonly next: Configuration;
  readonly historyPath: readonly Uint8Array[];
  readonly certificate: Uint8Array;
}

export function makeProducersProof(
  chainId: string,
  above: number,
  changes: readonly ChangeProofInput[],
): ProducersProof {
  return {
    format: PRODUCERS_PROOF_FORMAT,
    chainId,
    above,
    changes: changes.map(({ headerBytes, next, historyPath, certificate }) => {
      const { engine: _, ...content } = toConfigurationContent(next);
      return {
        header: toBase64Url(headerBytes),
        ...content,
        ...(next.engine && { engine: next.engine }),
        historyPath: historyPath.map(toHex),
        certificate: toBase64Url(certificate),
      };
    }),
  };
}

const PROOF_FIELDS = ["format", "chainId", "above", "changes"] as const;
const CHANGE_FIELDS = ["header", "producers", "historyPath", "certificate"] as const;
const VERSION_FIELDS = ["rulesVersion", "applicationVersion"] as const;
const OPTIONAL_FIELDS = [...VERSION_FIELDS, "engine", "private", "code", "clauses"] as const;

/** Checks a proof from untrusted JSON, given the genesis and the changes that are known already. */
export function checkProducersProof(value: unknown, genesis: TrustedGenesis): Result<ProvenChanges, ProofError> {
  return catchInvalidProof(() => {
    const proof = readProof(value, PRODUCERS_PROOF_FORMAT, PROOF_FIELDS, genesis);
    const changes = [...(genesis.changes ?? [])];
    if (proof.readCount("above") !== (changes.at(-1)?.height ?? 0))
      throw new InvalidProof("above", "is not where changes end that are known");
    const claims: SignatureClaim[] = [];
    proof.readList("changes", CHANGES_MAX).forEach((each, index) => {
      const known: readonly string[] = [...CHANGE_FIELDS, ...OPTIONAL_FIELDS];
      const term = typeof each === "object" ? Object.keys(each ?? {}).find((name) => !known.includes(name)) : undefined;
      if (term !== undefined) throw createUnknownFieldError(`changes[${index}].${term}`);
      const change = new ProofReader(each, `changes[${index}].`, CHANGE_FIELDS, OPTIONAL_FIELDS);
      const proven = readProducerChange(change, genesis, changes, `changes[${index}].`);
      changes.push(proven.change);
      claims.push(...proven.claims);
    });
    return { changes, claims };
  });
}

/** Reads the change that an element of `changes` states, without looking at its certificate. */
export function readUnverifiedChange(value: unknown): Result<ProvenChange, ProofError> {
  return catchInvalidProof(() => {
    const proof = new ProofReader(value, "", CHANGE_FIELDS, OPTIONAL_FIELDS);
    const [{ bytes, header }, next] = [proof.readHeader("header"), readProducerSet(proof)];
    if (next === undefined || next.hash !== header.nextConfiguration)
      throw new InvalidProof("producers", "are not those that the header proposes");
    return { height: header.height, id: sha256Hex(bytes), next };
  });
}

function readProducerChange(
  proof: ProofReader,
  genesis: TrustedGenesis,
  before: readonly ProvenChange[],
  prefix: string,
): { readonly change: ProvenChange; readonly claims: readonly SignatureClaim[] } {
  const { bytes, header } = proof.readHeader("header");
  const { height } = header;
  const known = applyProducerChanges(genesis.configuration, before);
  const sets = known.findProducerSets(header.configuration, height);
  if (sets === undefined || sets.next !== undefined)
    throw new InvalidProof(
      `${prefix}header`,
      "is of another producer set than is known: a change is missing, or made up",
    );
  const next = readProducerSet(proof);
  if (next === undefined || findProducerHandover(known, header, next) === undefined)
    throw new InvalidProof(`${prefix}producers`, "are not those that the header proposes");
  const change = { height, id: sha256Hex(bytes), next };
  const certificate = readCertificate(proof, genesis, createChangeSignerLookup(genesis.configuration, before, change));
  assertHistoryPath(proof, change, certificate);
  return { change, claims: certificate.claims };
}

/** Reads the producer set of a change; undefined if its fields form no valid configuration. */
function readProducerSet(proof: ProofReader): Configuration | undefined {
  const [rulesVersion, applicationVersion] = VERSION_FIELDS.map((name) => proof.readOptionalCount(name));
  const name = proof.readOptionalText("engine");
  const engine = ENGINE_NAMES.findIndex((each) => each === name);
  if (name !== undefined && engine < 0) throw createUnknownFieldError("engine");
  return toConfiguration({
    producers: proof.readHashes("producers", PRODUCERS_MAX).map(toHex),
    ...(rulesVersion !== undefined && { rulesVersion }),
    ...(applicationVersion !== undefined && { applicationVersion }),
    ...(name !== undefined && { engine }),
    ...pickChainTerms({
      private: proof.readOptionalBoolean("private"),
      code: proof.readOptionalHash("code"),
      clauses: proof.readOptionalText("clauses"),
    }),
  });
}
