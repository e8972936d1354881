/**
 * Verifies the proofs of another chain with the code of light clients. Only JSON values pass in and out, because the
 * runtime gets this module as a bundle of its own: it needs real bytes, and the rest of the library uses strings there.
 */
import { fromUtf8, toBinaryString } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { CLAUSE, parseClauses } from "../../../chain/producers/clauses.ts";
import type { Configuration } from "../../../chain/producers/configuration.ts";
import { computeQuorumSize } from "../../../chain/producers/producerSets.ts";
import {
  checkProducersProof,
  PRODUCERS_PROOF_FORMAT,
  readUnverifiedChange,
} from "../../../consensus/proofs/producerChangeProof.ts";
import type { ProofError } from "../../../consensus/proofs/proofReader.ts";
import { checkTransactionProof, type ProvenBlock, type TrustedGenesis } from "../../../consensus/proofs/proofs.ts";
import { getNewestSet, type ProvenChange } from "../../../consensus/proofs/provenProducerSets.ts";
import { checkStateProof } from "../../../consensus/proofs/stateProof.ts";
import { LightError } from "../../client/light/errors.ts";
import { readApplicationName, trustedGenesis } from "../../client/light/trustedGenesis.ts";
import { verifySignature } from "./signature.ts";

/**
 * The trusted data of a chain. It has only the last change of producers, and as `configuration` the set before it, so its
 * size does not grow with the chain's age.
 */
export interface ChainAnchor extends TrustedGenesis {
  readonly changes: readonly ProvenChange[];
  /** The following values are those of the genesis. */
  readonly application: string;
  readonly code: string | null;
  readonly producerApproval: string;
  /** Id of the chain from which this one was recovered. */
  readonly continues: string | null;
}

/** An error has no detail, because it would enter a receipt, and later releases may word it differently. */
export type Verified<T> = Result<T, ProofError["code"]>;

interface Place {
  readonly height: number;
  readonly time: number;
}

/** Reads the parsed JSON of a genesis; undefined if it is invalid. */
export function readAnchor(genesis: Readonly<Record<string, unknown>>): ChainAnchor | undefined {
  const readText = (section: string, name: string): string | null => {
    const value: unknown = Reflect.get(Object(genesis[section]), name);
    return typeof value === "string" ? value : null;
  };
  const application = readApplicationName(genesis);
  if (application === undefined) return undefined;
  try {
    const { chainId, engine, configuration } = trustedGenesis(genesis);
    const [code, continues] = [readText("application", "code"), readText("continues", "chainId")];
    const producerApproval = readText("limits", "producerApproval") ?? "quorum";
    return { chainId, engine, configuration, changes: [], application, code, producerApproval, continues };
  } catch (error) {
    if (error instanceof LightError) return undefined;
    throw error;
  }
}

export function getPresentSet({ configuration, changes }: ChainAnchor): Configuration {
  return getNewestSet(configuration, changes);
}

export function getLastChangeHeight({ changes }: ChainAnchor): number {
  return changes.at(-1)?.height ?? 0;
}

/** Says how one of so many members, each of which runs a producer, could forge a proof; null if none can. */
export function findWeakness(anchor: ChainAnchor, members: number): string | null {
  const set = getPresentSet(anchor);
  const { engine = anchor.engine, producers, clauses } = set;
  if (engine !== "bft") return `its engine is ${engine}, and only bft withstands a dishonest member`;
  if (anchor.application === "kv") return "its application is kv, in which any client writes any key";
  if ((parseClauses(clauses).get(`${CLAUSE.limit}producerApproval`) ?? anchor.producerApproval) !== "quorum")
    return "one producer can replace the others, because its producerApproval is not quorum";
  if (producers.length < members) return `it has fewer producers than its ${members} members`;
  // A member that holds all the keys which two quorums share can have two histories certified.
  const shared = 2 * computeQuorumSize(engine, set) - producers.length;
  return producers.length - (members - 1) < shared
    ? null
    : `one of its ${members} members can hold too many of its ${producers.length} producers`;
}

/** Moves an anchor to a change for which the chain's members vouch. */
export function trustChange(anchor: ChainAnchor, change: unknown): Verified<ChainAnchor> {
  const read = readUnverifiedChange(change);
  return read.ok ? ok({ ...anchor, changes: [read.value] }) : err(read.error.code);
}

/** Moves an anchor to the next change, which its producers have signed. An earlier change leaves it as it is. */
export function verifyChange(anchor: ChainAnchor, change: unknown): Verified<ChainAnchor> {
  const [read, above] = [readUnverifiedChange(change), getLastChangeHeight(anchor)];
  if (!read.ok) return err(read.error.code);
  if (read.value.height <= above) return ok(anchor);
  const proof = { format: PRODUCERS_PROOF_FORMAT, chainId: anchor.chainId, above, changes: [change] };
  const proven = verifyClaims(checkProducersProof(proof, anchor));
  if (!proven.ok) return proven;
  // The change's own block stays provable, so a member cannot bury facts by changing its key and then halting the chain.
  return ok({ ...anchor, configuration: getPresentSet(anchor), changes: [read.value], known: read.value.id });
}

export function verifyTransaction(
  anchor: ChainAnchor,
  proof: unknown,
): Verified<Place & { id: string; receipt: unknown }> {
  return verifyBlock(checkTransactionProof(proof, anchor), ({ id, receipt }) => ({ id, receipt: parse(receipt) }));
}

/** Keys are binary strings. */
export function verifyEntries(
  anchor: ChainAnchor,
  proof: unknown,
): Verified<Place & { entries: { key: string; value: unknown }[] }> {
  return verifyBlock(checkStateProof(proof, anchor), ({ entries }) => ({
    entries: entries.map(({ key, value }) => ({ key: toBinaryString(key), value: parse(value) })),
  }));
}

function verifyBlock<T extends Pick<ProvenBlock, "header" | "certifiedEngine" | "claims">, Content>(
  checked: Result<T, ProofError>,
  readContent: (proven: T) => Content,
): Verified<Place & Content> {
  const proven = verifyClaims(checked);
  if (!proven.ok) return proven;
  // During a change to BFT, the certificates are still those of the former engine.
  if (proven.value.certifiedEngine !== "bft") return err("PRODUCERS_REPLACED");
  const { height, time } = proven.value.header;
  return ok({ height, time, ...readContent(proven.value) });
}

function verifyClaims<T extends { readonly claims: readonly SignatureClaim[] }>(
  checked: Result<T, ProofError>,
): Verified<T> {
  if (!checked.ok) return err(checked.error.code);
  return checked.value.claims.every(verifySignature) ? checked : err("PROOF_INVALID");
}

/** Parses JSON; undefined for other bytes, such as the receipt of a failed transaction. */
function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(fromUtf8(bytes) ?? "") as unknown;
  } catch {
    return undefined;
  }
}
