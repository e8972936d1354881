/**
 * Verifies a node's report of the current producer set. A proposal references that set only by hash, and a signer
 * reviews the difference from the reported set. Without this check, a compromised node could hide any change from the
 * holder of a governance key.
 */
import { getLimitsInForce } from "../../chain/producers/clauses.ts";
import { type Configuration, makeConfiguration } from "../../chain/producers/configuration.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import type { Producers } from "../client/responseGuards.ts";
import { type GenesisFile, toGenesis } from "../directory/genesisFile.ts";
import { Failure } from "../system/failure.ts";
import { shortenId } from "../system/displayText.ts";

/**
 * Verifies the keys, engine, versions and settings that a node reports against the hash of the producer set. The hash
 * does not cover names and addresses. Skips the check during a producer change, when no proposal can be approved.
 * Throws a Failure.
 */
export function verifyReportedProducerSet(now: Producers, genesis: GenesisFile): Producers {
  if (now.change !== null) return now;
  const configuration = listCandidateConfigs(now, genesis).find(({ hash }) => hash === now.config);
  if (configuration === undefined) {
    const why = `the producers and terms that the node reports are not those of the set ${shortenId(now.config)} that it names`;
    throw new Failure(
      "refused",
      `${why}; nothing was signed\nIt may have been broken into: ask another node with --url`,
    );
  }
  return {
    ...now,
    engine: configuration.engine ?? genesis.engine,
    terms: getTermsInForce(configuration, genesis.terms),
    limits: getLimitsInForce(configuration, genesis),
  };
}

/**
 * Lists the configurations that could match a node's report. A setting that has its genesis value may be unset or set
 * explicitly, so both variants are listed.
 */
function listCandidateConfigs(now: Producers, genesis: GenesisFile): Configuration[] {
  const keys = now.producers.map(({ key }) => key);
  if (keys.length === 0 || new Set(keys).size < keys.length) return [];
  const { versions: first, engine: firstEngine } = toGenesis(genesis);
  const { rules, application } = now.versions;
  const { engine, skippedVersion = 0 } = now;
  const [terms, firstTerms] = [getTermsInForce(now.terms), getTermsInForce(genesis.terms)];
  const decided = Math.max(application, skippedVersion);
  const versions = {
    ...(rules !== first.rules && { rules }),
    ...(decided !== first.application && { application: decided }),
  };
  const named = <T>(value: T, atFirst: T): (T | undefined)[] => (value === atFirst ? [undefined, value] : [value]);
  return named(engine, firstEngine).flatMap((itsEngine) =>
    named(terms.private, firstTerms.private).flatMap((isPrivate) =>
      named(terms.code, firstTerms.code).flatMap((code) =>
        named(terms.clauses, firstTerms.clauses).map((clauses) =>
          makeConfiguration(keys, versions, itsEngine, { private: isPrivate, code, clauses }),
        ),
      ),
    ),
  );
}
