/** Describes the trust assumption under which a proof is reliable (docs/guides/verify-proofs.md). */
import type { EngineName } from "../../../chain/producers/engineName.ts";
import type { CommittedBy } from "../../../consensus/proofs/proofs.ts";
import type { KnownProducers } from "../../../consensus/proofs/provenProducerSets.ts";

/**
 * Describes the condition under which an engine's certificates are reliable.
 * @param known the producer changes; a BFT set also relies on the Raft or VSR producers that preceded it
 */
export function describeTrustAssumption(engine: EngineName, { engine: first, changes = [] }: KnownProducers): string {
  if (engine !== "bft") return "no producer is Byzantine (crashes do no harm)";
  const engines = [first, ...changes.map(({ next }) => next.engine ?? first)];
  const trusting = changes.findLast((_, at) => engines[at] !== "bft");
  const before =
    trusting === undefined ? "" : `, and none was Byzantine before the change to bft in block ${trusting.height}`;
  return `fewer than a third of the producers are Byzantine${before}`;
}

/** Says which engine committed a proven block, and under which assumption the proof holds. */
export function describeCommitGuarantee(
  { engine, certifiedHeight, certifiedEngine }: CommittedBy,
  known: KnownProducers,
): string {
  const reliable = `The proof is reliable if ${describeTrustAssumption(certifiedEngine, known)}`;
  if (engine === certifiedEngine) return `by ${engine}. ${reliable}`;
  const by = engine ?? "producers who are not known here";
  return `by ${by}, and confirmed by ${certifiedEngine} in block ${certifiedHeight}. ${reliable}`;
}
