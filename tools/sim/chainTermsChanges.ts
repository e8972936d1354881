/**
 * Proposes random changes of the chain's governance settings (`Terms`) during fault injection. The last settings stay
 * in force.
 */
import { utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import { countDelimitedBytes } from "../../chain/block/protobufScan.ts";
import { GENESIS_DEFAULTS, LIMIT_RANGES } from "../../chain/constants.ts";
import { type ChainLimits, PRODUCER_APPROVALS } from "../../chain/genesis.ts";
import { CAP_MAX, encodeCap } from "../../chain/producers/usageCaps.ts";
import { getProposableLimitRange } from "../../chain/producers/clauseRules.ts";
import { CLAUSE, formatClauses } from "../../chain/producers/clauses.ts";
import type { Terms } from "../../chain/producers/chainTerms.ts";
import { CAP_RULES } from "../../chain/versions.ts";
import type { Simulation } from "./simulation.ts";
import { SeededRandom } from "./world/seededRandom.ts";

/** Mean interval between proposals, ms. Each change ends the current view and invalidates all open proposals. */
const PROPOSE_EVERY_MS = 2_500;
/**
 * Probability that a proposal sets a given governance setting (clause). An omitted setting reverts to its genesis
 * value.
 */
const CLAUSE_SHARE = 0.5;
/** Share of the proposals that make a private chain open, until a later change makes it private again. */
const OPENING_SHARE = 0.1;
/** Share of the producers for which a proposal sets a usage quota. */
const CAPPED_SHARE = 0.3;

export function beginChainTermsChanges(simulation: Simulation): void {
  const { queue, faults, seed } = simulation;
  const random = SeededRandom.createNamedStream(seed, "next terms");
  const proposeAfter = (ms: number): void =>
    queue.schedule(queue.now + 1_000 * ms, () => {
      if (faults.isOver) return;
      const awake = simulation.honest.filter(
        (node) => node.isUp && node.pausedUntil <= queue.now && node !== simulation.outsider,
      );
      if (awake.length > 0) {
        const { index, replica } = random.pick(awake);
        simulation.proposeTerms(
          index,
          drawChainTerms(simulation, replica.ledger.head.setsAfter.current.producers, random),
        );
      }
      proposeAfter(random.drawInterval(PROPOSE_EVERY_MS));
    });
  proposeAfter(random.drawInterval(PROPOSE_EVERY_MS / 4));
}

function drawChainTerms(simulation: Simulation, producers: readonly string[], random: SeededRandom): Terms {
  const { keys, outsider, admission, drawn } = simulation;
  const others: (readonly [string, string])[] = [
    ...producers.map((key) => [CLAUSE.governanceKey + key, keys.makeKey(`governance ${random.nextSeed()}`)] as const),
    [CLAUSE.barred + (outsider?.key ?? keys.makeKey("stranger")), ""],
    [CLAUSE.revision, `${random.nextSeed()}`],
  ];
  const limits = Object.entries(drawChainLimits(simulation, random))
    .filter(([name, value]) => value !== simulation.genesis.limits[name as keyof ChainLimits])
    .map(([name, value]) => [CLAUSE.limit + name, `${value}`] as const);
  const named = others.filter(() => random.chance(CLAUSE_SHARE));
  const isPrivate = admission !== undefined && !random.chance(OPENING_SHARE);
  return {
    clauses: formatClauses([...limits, ...named, ...(isPrivate ? drawCaps(simulation, producers) : [])]),
    ...(admission && { private: isPrivate }),
    // Set a code hash only without gossip. With gossip, `ProposalWorkload` propose the code and give its file to the nodes.
    ...(!drawn.hasGossip && random.chance(CLAUSE_SHARE) && { code: sha256Hex(utf8(`code ${random.nextSeed()}`)) }),
  };
}

/**
 * Draws per-producer usage quotas, either low enough to be reached or at the maximum. Returns none in a run with
 * producer changes, because those proposals leave the quotas unchanged and so could not remove a producer that has one.
 */
function drawCaps({ genesis, changes, seed, queue }: Simulation, producers: readonly string[]): [string, string][] {
  if (changes || genesis.versions.rules < CAP_RULES) return [];
  const random = SeededRandom.createNamedStream(seed, `caps ${queue.now}`);
  return producers.flatMap((key, account): [string, string][] => {
    const cap = {
      account,
      stepsPerSecond: random.pick([2_000_000, CAP_MAX]),
      bytesPerDay: random.pick([null, CAP_MAX]),
    };
    return random.chance(CAPPED_SHARE) ? [[CLAUSE.cap + key, encodeCap(cap)]] : [];
  });
}

/** Draws chain limits: the minimum or maximum that a proposal may set, or a value near that of the genesis. */
function drawChainLimits({ genesis, hasByzantine }: Simulation, random: SeededRandom): ChainLimits {
  const first = genesis.limits;
  const limits = { ...first };
  for (const name of Object.keys(LIMIT_RANGES) as (keyof typeof LIMIT_RANGES)[]) {
    const [min, max] = getProposableLimitRange(name, first[name]);
    if (random.chance(CLAUSE_SHARE))
      limits[name] = random.pick([min, max, random.integer(min, Math.min(max, 2 * first[name]))]);
  }
  return {
    ...limits,
    blockBytes: Math.max(limits.blockBytes, countDelimitedBytes(limits.transactionBytes)),
    // Raise the tiny duplicate window of scarce-storage runs: it only suffices for their short transaction lifetime.
    duplicateWindowCount: Math.max(
      limits.duplicateWindowCount,
      getProposableLimitRange("duplicateWindowCount", GENESIS_DEFAULTS.duplicateWindowCount)[0],
    ),
    signaturesRequired: random.chance(CLAUSE_SHARE),
    // Keep the approval rule in Byzantine runs: a Byzantine producer that could approve changes alone would control the
    // chain.
    producerApproval: hasByzantine ? first.producerApproval : random.pick(PRODUCER_APPROVALS),
  };
}
