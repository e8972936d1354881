/** Reads from any source who has produced a chain, what they have certified, and the evidence against them. */
import type { ProducerEvidence } from "../../../consensus/proofs/producerEvidence.ts";
import type { ProducerHistoryAnswer } from "../../api/history.ts";
import { ClientError } from "../../client/errors.ts";
import { checkProducerEvidence } from "../../client/light/index.ts";
import type { TrustAnchor } from "../../client/light/trustAnchor.ts";
import { type CertificateContent, decodeCertificateContent } from "../../http/history/producerHistory.ts";
import type { ChainSource } from "./chainSource.ts";
import type { SearchRange } from "./search.ts";
import { Failure } from "../../system/failure.ts";

/** Adds the changes of producers to a summary. `activeFrom` is the first block that the new set commits alone. */
export async function summarizeChain(source: ChainSource) {
  const summary = await source.getSummary();
  const { sets, producers: named } = await source.getProducerHistory();
  // Take producer names from the block history: a running or crashed node's state.db may lack the latest change.
  const producers = summary.producers.map((each) => ({ ...each, ...named.find(({ key }) => key === each.key) }));
  const changes = sets.flatMap(({ from, changing, difference }, index) =>
    changing
      ? [{ height: from - 1, activeFrom: sets[index + 1]?.from ?? null, ...(difference && { difference }) }]
      : [],
  );
  return { ...summary, producers, changes };
}

/** Lists the certificates of a range. `next` is the lowest height that they do not cover. */
export async function listCertificates(
  source: ChainSource,
  history: ProducerHistoryAnswer,
  { to, limit, ...range }: SearchRange,
): Promise<{ readonly certificates: CertificateContent[]; readonly next: number }> {
  let from = range.from ?? Math.min(to, Math.max(await source.getFirstHeight(), to - limit + 1));
  const certificates: CertificateContent[] = [];
  const gaps = await source.listMissingRanges();
  while (certificates.length < limit && from <= to) {
    const bytes = await source.findCertificate(Math.max(1, from));
    if (bytes === undefined) break;
    const shown = decodeCertificateContent(bytes, history);
    if (shown === undefined || shown.height < from)
      throw new Failure("refused", `the certificate for height ${from} is damaged`);
    // The next certificate may be beyond a range of blocks that the node lacks. Resume at that range, so that it is
    // not silently skipped.
    const skipped = gaps.find((gap) => from < gap.from && gap.from < shown.height);
    if (skipped === undefined && shown.height <= to) certificates.push(shown);
    from = skipped?.from ?? shown.height + 1;
  }
  return { certificates, next: from };
}

/** Evidence of a producer's misbehaviour. `fault` says why the evidence is invalid, and is undefined if it is valid. */
export interface CheckedEvidence {
  readonly piece: ProducerEvidence;
  readonly fault: string | undefined;
}

/** Verifies the evidence of a source, and adds the proofs of producer changes to `trust`. */
export async function checkEvidence(source: ChainSource, trust: TrustAnchor) {
  const { engine, engines = [] } = await source.getSummary();
  const evidenceFound = await source.listEvidence();
  const changes =
    evidenceFound.length === 0 ? [] : await source.listProducerChangeProofs().catch(ignoreChangeProofFailure);
  // Invalid proofs of producer changes are ignored here, because evidence that depends on them fails below.
  await trust.addProofs(changes);
  // Verify the evidence under BFT rules if the chain has ever run BFT, even if it now runs another engine.
  const ever = [engine, ...engines.map((each) => each.engine), ...trust.changes.map(({ next }) => next.engine)];
  const genesis = ever.includes("bft") ? { ...trust.genesis, engine: "bft" as const } : trust.genesis;
  const isProducer = source.directory?.wasProducer.bind(source.directory);
  const checked: CheckedEvidence[] = [];
  for (const each of evidenceFound) {
    const verdict = await checkProducerEvidence(each, genesis, isProducer);
    checked.push({ piece: each, fault: verdict.ok ? undefined : verdict.why });
  }
  return { checked, engine: genesis.engine };
}

/** Ignores a failure to prove producer changes, because evidence against the initial producers can still be verified. */
function ignoreChangeProofFailure(error: unknown): [] {
  if (error instanceof Failure || error instanceof ClientError) return [];
  throw error;
}
