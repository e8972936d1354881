/** An application that is not deterministic: producers compute different results for some transactions [D1]. */
import { describe, expect, it } from "vitest";
import { fromUtf8 } from "../../../../base/bytes.ts";
import type { EngineName } from "../../../../chain/genesis.ts";
import { CONSENSUS_DEFAULTS } from "../../../../consensus/constants.ts";
import { CONVERGENCE_MS } from "../../../../tools/sim/run.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";

const ENGINES: readonly EngineName[] = ["raft", "vsr", "bft"];
/** Time of a few elections, in ms. No transaction waits longer. */
const SOON_MS = 5_000;
const SLOW_MS = 20_000;

/**
 * Opens a cluster whose producers disagree.
 * @param results result that each producer computes for transactions that write the key `disputed`
 */
function clusterOf(results: string, options: ClusterOptions): Cluster {
  const differing = (node: number, payload: Uint8Array): string | undefined =>
    fromUtf8(payload)?.includes("disputed") === true ? results[node] : undefined;
  const cluster = Cluster.open(results.length, { ...options, differingResults: differing });
  cluster.commit(cluster.leader);
  return cluster;
}

/**
 * Submits several transactions at once, among them the disputed one.
 * @returns the id of the disputed one, and those of the others
 */
function submitAmong(
  cluster: Cluster,
  at: number,
  count: number,
): { readonly disputed: string; readonly others: string[] } {
  const before = cluster.submit(at, count);
  const disputed = cluster.write(at, "disputed");
  return { disputed, others: [...before, ...cluster.submit(at, count)] };
}

function areCommitted(cluster: Cluster, ids: readonly string[]): boolean {
  return ids.every((id) => cluster.findTransactionPosition(id) !== undefined);
}

describe.each(ENGINES)("%s: one producer of four with another result", (engine) => {
  it.each(["follows", "leads"])("That producer halts when it %s, and the others go on with their result", (role) => {
    const { leader } = Cluster.open(4, { engine });
    const odd = role === "leads" ? leader : (leader + 1) % 4;
    const cluster = clusterOf("aaaa".slice(0, odd) + "b" + "aaaa".slice(odd + 1), { engine });
    expect(cluster.leader).toBe(leader);
    const { disputed, others } = submitAmong(cluster, cluster.listOtherNodes(odd)[0] as number, 5);
    cluster.runUntil("all is committed", () => areCommitted(cluster, [disputed, ...others]), SOON_MS);
    cluster.runUntil("the odd one halts", () => cluster.status(odd).halted !== undefined, SOON_MS);
    expect(cluster.status(odd).halted).toMatchObject({
      code: "EXECUTION_DIFFERS",
      cause: { detail: expect.stringMatching(/transactions? (\w+ )?has another result here/) },
    });
    for (const each of cluster.listOtherNodes(odd)) expect(cluster.status(each).halted).toBeUndefined();

    // With the same application the node halts again. With the application of the others it goes on.
    cluster.crash(odd);
    cluster.start(odd);
    cluster.runUntil("it halts again", () => cluster.status(odd).halted !== undefined, SOON_MS);
    cluster.crash(odd);
    cluster.simulation.differing = (_, payload) => (fromUtf8(payload)?.includes("disputed") === true ? "a" : undefined);
    cluster.start(odd);
    cluster.awaitConvergence();
  });
});

describe.each(ENGINES)("%s: no quorum for any result", (engine) => {
  const cases = [
    ["two producers", "ab", []],
    ["three", "abc", []],
    ["two of three that are up", "abc", [1]],
    ["four", "abcd", []],
    ["four, two against two", "aabb", []],
    ["four, two against two in turns", "abab", []],
    ["three of four that are up, two against one", "aabc", [1]],
    ["five in three parties", "aabbc", []],
  ] as const;
  const withQuorum = cases.filter(
    ([, { length }, down]) => engine !== "bft" || length - down.length > (2 * length) / 3,
  );

  it.each(withQuorum)("The disputed transaction expires, and all others are committed: %s", (_, results, down) => {
    const cluster = clusterOf(results, { engine });
    const at = cluster.leader;
    for (const step of down) cluster.crash((at + step) % results.length);
    const { disputed, others } = submitAmong(cluster, at, 3);
    // Under BFT a single producer that refuses a block does not replace the leader. The others wait until they see no
    // progress.
    const isSlow = engine === "bft" && down.length > 0;
    cluster.runUntil("the others are committed", () => areCommitted(cluster, others), isSlow ? SLOW_MS : SOON_MS);
    const later = cluster.submit(at, 3);
    cluster.runUntil("what comes later is committed", () => areCommitted(cluster, later), SOON_MS);
    cluster.advance(SOON_MS);
    const view = Math.max(...cluster.up.map((each) => cluster.status(each).engine.view));
    cluster.runUntil("its submitter is told", () => cluster.simulation.workload.unresolved.length === 0, 65_000);
    expect(cluster.findTransactionPosition(disputed)).toBeUndefined();
    expect(cluster.simulation.workload.counts.expired).toBe(1);
    expect(cluster.up.map((each) => cluster.status(each).halted)).toEqual(cluster.up.map(() => undefined));
    // The disputed transaction causes no further change of the leader.
    expect(cluster.up.map((each) => cluster.status(each).engine.view)).toEqual(cluster.up.map(() => view));
    cluster.startAll();
    cluster.awaitConvergence(CONVERGENCE_MS);
  });

  it("One disputed transaction among two thousand in a block delays the others only by seconds", () => {
    const cluster = clusterOf("abcd", { engine });
    const { disputed, others } = submitAmong(cluster, cluster.leader, 1_000);
    cluster.runUntil("the others are committed", () => areCommitted(cluster, others), SOON_MS);
    expect(cluster.findTransactionPosition(disputed)).toBeUndefined();
  });
});

describe.each(["raft", "vsr"] as const)("%s: a leader that has given up its block", (engine) => {
  it("The next view opens before anybody has waited for a timeout", () => {
    const cluster = clusterOf("ab", { engine });
    const { leader } = cluster;
    const { view } = cluster.status(leader).engine;
    // The other producer still asks for another view, because its link broke a moment ago.
    cluster.simulation.network.breakLink(0, 1);
    cluster.runUntil("the link is there again", () => cluster.simulation.network.isLinked(0, 1), SOON_MS);
    cluster.advance(5);
    cluster.write(leader, "disputed");
    cluster.runUntil("it gives up its block", () => cluster.status(leader).engine.status !== "leader", SOON_MS);
    const isOpen = (): boolean => cluster.up.every((each) => cluster.head(each).view > view);
    cluster.runUntil("another view opens", isOpen, CONSENSUS_DEFAULTS.electionTimeoutMs / 2);
  });

  it("The chain goes on without the block after a restart, also when another application finds it invalid", () => {
    const cluster = clusterOf("ab", { engine });
    const { leader } = cluster;
    cluster.write(leader, "disputed");
    cluster.runUntil("it gives up its block", () => cluster.status(leader).engine.status !== "leader", SOON_MS);
    cluster.isolate(leader);
    cluster.advance(50);
    cluster.crash(leader);
    cluster.heal();
    cluster.simulation.differing = (_, payload) => (fromUtf8(payload)?.includes("disputed") === true ? "c" : undefined);
    cluster.start(leader);
    cluster.awaitLeader();
    cluster.commit(cluster.leader);
    cluster.awaitConvergence();
  });
});

// Disputes during a change of the producers. Both sets judge the block that ends the change. A later block, which only
// the new set judges, makes that block irreversible, too [S3].

it("A leader never gives up a block that the new producers have committed, although a majority of the old ones refuses it", () => {
  const options = { engine: "raft", followers: 2, changes: "proposed" } as const;
  const { leader } = Cluster.open(3, options);
  const odd = [0, 1, 2].filter((each) => each !== leader);
  const differing = (node: number, payload: Uint8Array): string | undefined =>
    fromUtf8(payload)?.includes("disputed") === true ? (odd.includes(node) ? "b" : "a") : undefined;
  const cluster = Cluster.open(3, { ...options, differingResults: differing });
  expect(cluster.leader).toBe(leader);
  cluster.commit(leader);
  const good = cluster.listOtherNodes(...odd);
  cluster.propose(leader, [0, 1, 2, 3, 4]);
  cluster.runUntil("the set is proposed", () => cluster.head(leader).setsAfter.next !== undefined, 1_000);
  const id = cluster.write(leader, "disputed");
  // The two old producers are cut off when the leader has made the block that ends the change.
  for (let i = 0; i < 50_000 && cluster.head(leader).setsAfter.next !== undefined; i++) cluster.advance(0.1);
  cluster.part(odd, good);
  const committedAt = (): number | undefined =>
    good.find(
      (each) => cluster.head(each).sets.members.length === 5 && cluster.height(each) === cluster.head(each).height,
    );
  cluster.runUntil(
    "the new set commits",
    () => committedAt() !== undefined && cluster.findTransactionPosition(id) !== undefined,
    20_000,
  );
  // The leader dies before the others hear of the commit, and the two old producers are back.
  const first = committedAt() as number;
  cluster.crash(first);
  cluster.heal();
  // The producers cannot commit without the dead leader, and must not begin another history.
  cluster.advance(10_000);
  expect(cluster.up.map((each) => cluster.status(each).halted)).toEqual(cluster.up.map(() => undefined));
});

it.each(["raft", "vsr"] as EngineName[])(
  "%s: An ack that arrives after the leader has given up its block does not count",
  (engine) => {
    const { leader } = Cluster.open(3, { engine });
    const [silent, odd] = [0, 1, 2].filter((each) => each !== leader) as [number, number];
    const differing = (node: number, payload: Uint8Array): string | undefined =>
      fromUtf8(payload)?.includes("disputed") === true ? (node === odd ? "b" : "a") : undefined;
    const cluster = Cluster.open(3, { engine, differingResults: differing });
    cluster.commit(leader);
    cluster.block(silent, leader);
    cluster.block(silent, odd);
    cluster.write(leader, "disputed");
    cluster.runUntil(
      "it has the block",
      () =>
        cluster.head(silent).height === cluster.head(leader).height &&
        cluster.head(leader).height > cluster.height(leader),
      1_000,
    );
    cluster.advance(20);
    cluster.crash(silent);
    cluster.heal();
    cluster.advance(10_000);
    cluster.start(silent);
    cluster.advance(10_000);
  },
);
