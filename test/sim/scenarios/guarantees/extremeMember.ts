/** Runs a private BFT chain whose terms have changed, and one of whose members signs extreme data. */
import { LIMIT_RANGES } from "../../../../chain/constants.ts";
import { findClausesError } from "../../../../chain/producers/clauseRules.ts";
import { CLAUSE, formatClauses } from "../../../../chain/producers/clauses.ts";
import { RULES_VERSION } from "../../../../chain/versions.ts";
import { makeChainFieldSource } from "../../../../tools/sim/extreme/chainFieldSource.ts";
import { EXTREME_MESSAGES, sendExtremeMessage } from "../../../../tools/sim/extreme/messages.ts";
import { DEFAULT_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { type Cluster, openBftCluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";

/** Each limit that is a number, at both ends of its range. */
export const CHANGED_TERMS = Object.entries(LIMIT_RANGES).flatMap(([limit, range]) =>
  range.map((value) => [limit, value] as const),
);

/** Sets a limit as near to a value as a proposal can. */
export function changeLimit(cluster: Cluster, limit: string, wanted: number): void {
  const { limits } = cluster.simulation.genesis;
  const isAllowed = (value: number) =>
    !findClausesError(formatClauses([[CLAUSE.limit + limit, `${value}`]]), [], limits);
  let [allowed, refused] = [isAllowed(wanted) ? wanted : limits[limit], wanted];
  while (Math.abs(allowed - refused) > 1) {
    const middle = Math.floor((allowed + refused) / 2);
    [allowed, refused] = isAllowed(middle) ? [middle, refused] : [allowed, middle];
  }
  cluster.simulation.proposeClauses(0, { [CLAUSE.limit + limit]: `${allowed}` });
  const isInForce = (index: number) =>
    cluster.node(index).replica.ledger.irreversible.sets.current.clauses !== undefined;
  cluster.runUntil("the limit is in force", () => [0, 1, 2, 3].every(isInForce), 10_000);
}

export function openWithLimit(seed: number, limit: string, value: number): Cluster {
  const workload = { ...DEFAULT_WORKLOAD, transactionsPerSecond: 4, shortestExpiryMs: 20_000, longestExpiryMs: 30_000 };
  const features = { private: true, gossip: true, snapshots: true, learnsAddresses: true, changes: "proposed" };
  const cluster = openBftCluster(4, {
    seed,
    rules: RULES_VERSION,
    workload,
    settings: { tenureBlocks: 2 },
    ...features,
  });
  changeLimit(cluster, limit, value);
  return cluster;
}

/** Lets node 3 lead some turns, and then send each kind of message `rounds` times. The others restart, and must commit. */
export function runExtremeMember(cluster: Cluster, durationMs: number, rounds: number): void {
  const { simulation } = cluster;
  simulation.corrupt(cluster.node(3)).begin("extreme", Infinity);
  simulation.beginWorkload();
  cluster.advance(durationMs);
  const toolkit = createByzantineToolkit(cluster, 3);
  for (let round = 0; round < rounds; round++) {
    for (const kind of Object.keys(EXTREME_MESSAGES))
      sendExtremeMessage(makeChainFieldSource(toolkit, 2_048), kind, round % 3);
    cluster.advance(50);
  }
  simulation.endWorkload();
  for (const index of cluster.up) cluster.crash(index);
  cluster.advance(100);
  for (const index of [0, 1, 2]) cluster.start(index);
  cluster.advance(1_000);
  const [id] = cluster.submit(0);
  cluster.runUntil("the honest producers commit", () => cluster.findTransactionPosition(id) !== undefined, 15_000);
}
