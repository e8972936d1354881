/**
 * Decides which producers may sign next, for verifiers that follow producer changes without the blocks: a node that is
 * far behind, the admission to a private chain, and a light client (docs/design/protocol.md, section 3, "Who signs
 * next").
 */
import { err, ok, type Result } from "../../base/result.ts";
import { findPartitionPoint } from "../../base/binarySearch.ts";
import type { Header } from "../../chain/block/header.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { type FindProducerSets, makeJointSets, makeSingleSet } from "../../chain/producers/producerSets.ts";
import type { Certificate, CertificateDecoder, CertificateError } from "../certificate.ts";

/** The producer sets that may sign certificates, according to the producer changes verified so far. */
export interface KnownSigners {
  /**
   * The sets that may still certify a producer change, newest last. There are two while this node's chain is in joint
   * consensus.
   */
  readonly inForce: readonly Configuration[];
  readonly findProducerSets: FindProducerSets;
}

/** A change from one producer set to the next, as an irreversible block shows it. */
export interface Handover {
  readonly height: number;
  readonly old: Configuration;
  readonly next: Configuration;
  /** True if both producer sets vote on the block; false if the block proposes the change. */
  readonly isJoint: boolean;
}

/** Returns signers that consist of one producer set, trusted from a height on. */
export function createTrustedSigners(set: Configuration, from: number): KnownSigners {
  return {
    inForce: [set],
    findProducerSets: (hash, height) => (hash === set.hash && height >= from ? makeSingleSet(set) : undefined),
  };
}

/**
 * Returns the sets that may sign after a producer change: first both sets jointly, then the new set alone. The old set
 * never signs alone again [J1].
 */
export function applyProducerHandover({ height: at, old, next, isJoint }: Handover): KnownSigners {
  // After the proposing block, both sets vote on at least one more block, so the new set signs alone only from two
  // heights later.
  const alone = createTrustedSigners(next, isJoint ? at + 1 : at + 2);
  return {
    inForce: alone.inForce,
    findProducerSets: (hash, height) =>
      alone.findProducerSets(hash, height) ?? (height > at ? findJointSets(old, next, hash) : undefined),
  };
}

/**
 * Returns a lookup of the sets that may sign a certificate introducing `next`. It accepts `next` only jointly with the
 * newest known set, and only above a height at which that set could have proposed it.
 */
export function createSignerSetLookup(
  { inForce, findProducerSets }: KnownSigners,
  next: Configuration | undefined,
): FindProducerSets {
  const newest = inForce.at(-1);
  if (next === undefined || newest === undefined) return findProducerSets;
  return (hash, height) =>
    findProducerSets(hash, height) ?? (findProducerSets(newest.hash, height - 1) && findJointSets(newest, next, hash));
}

/**
 * Finds the producer change to `next` that a header shows; undefined if it shows none. The caller must prove that the
 * block is irreversible.
 */
export function findProducerHandover(known: KnownSigners, header: Header, next: Configuration): Handover | undefined {
  const { height, configuration, nextConfiguration } = header;
  const sets = createSignerSetLookup(known, next)(configuration, height);
  if (sets === undefined || !known.inForce.some(({ hash }) => hash === sets.current.hash)) return undefined;
  if ((sets.next?.configuration.hash ?? nextConfiguration) !== next.hash) return undefined;
  return { height, old: sets.current, next, isJoint: sets.next !== undefined };
}

/** Checks a certificate except for its signatures, and finds the producer change to `next` that it proves, if any. */
export function checkHandoverCertificate(
  known: KnownSigners,
  encoded: Uint8Array,
  next: Configuration | undefined,
  decoderOf: CertificateDecoder,
): Result<{ readonly certificate: Certificate; readonly handover: Handover | undefined }, CertificateError> {
  const decoded = decoderOf(createSignerSetLookup(known, next))(encoded);
  if (!decoded.ok) return decoded;
  const certificate = decoded.value;
  if (!certificate.isFinal)
    return err({ code: "CERTIFICATE_INVALID", detail: "a certificate is of a block that is not irreversible" });
  return ok({ certificate, handover: next && findProducerHandover(known, certificate.header, next) });
}

function findJointSets(old: Configuration, next: Configuration, hash: string): ReturnType<FindProducerSets> {
  // The height of the proposing block may be unknown. Certificates do not depend on it, so 0 is used.
  const joint = makeJointSets(old, next, 0);
  return joint.hash === hash ? joint : undefined;
}

/** Counts the entries below a height in an ascending list. */
export function countEntriesBelowHeight(entries: readonly { readonly height: number }[], height: number): number {
  return findPartitionPoint(0, entries.length, (i) => entries[i]!.height < height);
}
