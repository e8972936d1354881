/** Formats a human-readable summary of a genesis, for the operators who found or join a chain. */
import { CLAUSE, parseClauses, listClausesByPrefix } from "../../../chain/producers/clauses.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { computeQuorumSize } from "../../../chain/producers/producerSets.ts";
import { APPLICATION_NAMES } from "../../runtime/loading/applicationByName.ts";
import type { Packed } from "../../runtime/loading/packedFile.ts";
import { getInitialVersions, type GenesisFile } from "../../directory/genesisFile.ts";
import { getNewChainLimits } from "../../directory/newGenesis.ts";
import { computeFaultTolerance } from "../../../chain/producers/producerDifference.ts";
import { formatUtcTime, toPrintable } from "../../system/displayText.ts";
import { formatFields, formatTable } from "../terminal.ts";

/**
 * Hex digits of the chain id used as its fingerprint: 160 bits, so that a malicious founder needs 2^80 hashes to find
 * two genesis files with the same fingerprint (birthday attack).
 */
export const FINGERPRINT_DIGITS = 40;

/** Maximum characters of the initial state to show; enough for the administrator keys of ten organisations. */
const SHOWN_STATE_MAX_LENGTH = 2_500;

export function formatFingerprint({ chainId }: GenesisFile): string {
  return chainId.slice(0, FINGERPRINT_DIGITS).replaceAll(/(.{5})(?!$)/g, "$1-");
}

/** Returns the summary of a genesis that `--json` prints. */
export function toGenesisSummaryJson(genesis: GenesisFile): object {
  const { chainId, name, engine, producers, application, terms, limits } = genesis;
  return {
    chainId,
    fingerprint: formatFingerprint(genesis),
    chainName: name,
    engine,
    private: terms.private === true,
    rules: getInitialVersions(genesis).rules,
    producers,
    tolerates: computeFaultTolerance(producers.length, engine),
    application: {
      name: application.name,
      version: application.version,
      code: terms.code,
      stateFile: application.stateFile,
    },
    limits,
  };
}

/**
 * Formats a genesis for review by a person.
 * @param packed the packed application, if available locally
 * @param organisations those in `genesis.state`
 * @param ownKey key of the producer to mark as this node
 */
export function formatGenesisSummary(
  genesis: GenesisFile,
  packed: Packed | undefined,
  organisations: object | undefined,
  ownKey?: string,
): string {
  const { name, time, producers, application, terms, limits } = genesis;
  const access =
    terms.private === true
      ? "private: only producers and the followers that they admit can connect"
      : "OPEN: every node that reaches a peer port can read all data and submit transactions";
  const code = terms.code === undefined ? "" : `, code ${terms.code}`;
  const usual = getNewChainLimits(packed?.isIsolated === true);
  const unusual = Object.entries(limits).filter(([limit, value]) => Reflect.get(usual, limit) !== value);
  const rows = producers.map((each) => [
    each.name,
    each.address || "none",
    each.key,
    each.key === ownKey ? "<- this node" : "",
  ]);
  const facts = formatFields([
    [
      "chain",
      `${JSON.stringify(name)}, founded ${formatUtcTime(time)}, version ${getInitialVersions(genesis).rules} of the rules`,
    ],
    ["access", access],
    ["consensus", describeConsensus(genesis)],
    ["changes", `${describeApprovalRule(genesis)}${formatApprovalBypassWarning(genesis, packed)}`],
    ...producers.flatMap((each): [string, string][] =>
      each.governanceKey === undefined ? [] : [["governance key", `${each.name}: ${each.governanceKey}`]],
    ),
    ...listClausesByPrefix(parseClauses(terms.clauses), CLAUSE.barred).map(([key]): [string, string] => [
      "barred",
      key,
    ]),
    ["application", `${application.name}, version ${application.version}${code}`],
    ["initial state", describeInitialState(genesis)],
    ...Object.entries(organisations ?? {}).map(([each, members]): [string, string] => [
      "organisation",
      toPrintable(`${each}: ${JSON.stringify(members)}`),
    ]),
    ["limits", unusual.map(([limit, value]) => `${limit}=${value}`).join(", ") || "the defaults"],
    ["fingerprint", formatFingerprint(genesis)],
  ]);
  return `${formatTable(["PRODUCER", "ADDRESS", "KEY", ""], rows)}\n\n${facts}`;
}

function getGenesisQuorumSize({ engine, producers }: GenesisFile): number {
  return computeQuorumSize(engine, makeConfiguration(producers.map(({ key }) => key)));
}

function describeConsensus(genesis: GenesisFile): string {
  const { engine, producers } = genesis;
  const { crashed } = computeFaultTolerance(producers.length, engine);
  const needed = `${engine}: a block needs ${getGenesisQuorumSize(genesis)} of ${producers.length} producers`;
  const trust = engine === "bft" ? "" : ". Every producer is trusted not to be Byzantine";
  if (crashed > 0) return `${needed}; ${crashed} can be down${engine === "bft" ? " or Byzantine" : ""}${trust}`;
  const more = `${engine === "bft" ? 4 : 3} producers would tolerate one`;
  return `${needed}. It tolerates NO failure: the chain stops while any producer is down (${more})${trust}`;
}

function describeApprovalRule(genesis: GenesisFile): string {
  return genesis.limits.producerApproval === "anyProducer"
    ? "ANY ONE producer alone can change the producers, the rules and the application"
    : `${getGenesisQuorumSize(genesis)} of ${genesis.producers.length} producers must approve new producers, rules or code`;
}

/** Returns a warning if the genesis's application code can, or might, change the producers without their approval. */
function formatApprovalBypassWarning({ application, terms }: GenesisFile, packed: Packed | undefined): string {
  const trusted = ". The application is TRUSTED CODE, with all rights of your node";
  if (terms.code === undefined) return APPLICATION_NAMES.includes(application.name) ? "" : trusted;
  if (packed?.code !== terms.code) return ". The application's file is not here, and may allow more: read it";
  if (!packed.isIsolated) return trusted;
  return packed.changesProducers ? ". The application CAN REPLACE THE PRODUCERS without their approval" : "";
}

function describeInitialState({ continues, application }: GenesisFile): string {
  if (continues !== undefined) return `the state of chain ${continues.chainId} after block ${continues.height}`;
  if (application.stateFile !== undefined)
    return `genesis.state, up to ${application.stateFile.parts} MiB with the root ${application.stateFile.root}`;
  const text = JSON.stringify(application.initialState ?? null);
  if (text === "null" || text === "{}") return "empty";
  if (text.length <= SHOWN_STATE_MAX_LENGTH) return text;
  return `${text.slice(0, SHOWN_STATE_MAX_LENGTH)}... (${text.length} characters: read application.initialState in the file)`;
}
