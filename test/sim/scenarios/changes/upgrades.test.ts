/**
 * Newer versions of the rules come into force while nodes crash, and a version whose migration throws is skipped
 * (docs/design/protocol.md, section 4, "Versions").
 */
import { describe, expect, it } from "vitest";
import { fromUtf8, utf8 } from "../../../../base/bytes.ts";
import { ok } from "../../../../base/result.ts";
import type { Application } from "../../../../chain/execution/application.ts";
import { ENGINE_NAMES } from "../../../../chain/genesis.ts";
import { RULES_VERSION } from "../../../../chain/versions.ts";
import { SYNC_LIMITS } from "../../../../consensus/sync/constants.ts";
import { StoredCollection } from "../../../../src/application/collection.ts";
import type { TestedApplication } from "../../../../tools/sim/world/application.ts";
import { DEFAULT_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";

const LABELS = ["a", "\ufeffa", "b", "\ufeffb"];
const TOUCH = "touch";
/** Longer than a transaction can wait, so that a new node does not need the blocks from before. */
const EXPIRY_MS = 61_000;
const PRODUCERS = 5;
const FOLLOWER = 5;
/** A producer that never begins with a snapshot. */
const REPLAYS = 0;
/** With these limits, a node that is some blocks behind begins with a snapshot. */
const LIMITS = { ...SYNC_LIMITS, farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };

/**
 * An application that stores under each label the version that wrote it. Its migration writes every entry again, one in
 * each step, and throws at the end of a faulty version.
 */
function labels(version: number, faulty: readonly number[], migrates: () => void): Application {
  return {
    name: "labels",
    version,
    initialize: (_, state) => state.put("\0form", utf8("1")),
    prepare: (state, inForce, rules) => {
      if (fromUtf8(state.get("\0form") as Uint8Array) === `${inForce}`) return undefined;
      const all = new StoredCollection<number, string>("labels", state, undefined, rules);
      return (function* () {
        state.put("\0form", utf8(`${inForce}`));
        for (let step = 0; step < 10; step++) {
          for (const key of all.keys()) {
            all.set(key, inForce);
            yield;
          }
          migrates();
        }
        if (faulty.includes(inForce)) throw new Error(`version ${inForce} does not work`);
      })();
    },
    check: () => ok(undefined),
    execute: (payload, state, { version: inForce, rules }) => {
      const all = new StoredCollection<number, string>("labels", state, undefined, rules);
      const text = fromUtf8(payload) as string;
      if (text === TOUCH) for (const [key, value] of all.entries()) all.set(key, value);
      else all.set(text.slice(1), inForce);
      return utf8(`${inForce}`);
    },
  };
}

describe.each(ENGINE_NAMES)("upgrades under %s", (engine) => {
  /** Starts five producers and a follower whose application has one version more than the chain. */
  function open(faulty: readonly number[], options: ClusterOptions = {}) {
    let newest = 2;
    let migrations = 0;
    const tested: TestedApplication = {
      application: () =>
        labels(newest, faulty, () => {
          migrations++;
        }),
      firstVersion: 1,
      initialState: undefined,
      next: (dice) => ({ payload: utf8(dice.chance(0.3) ? TOUCH : `+${dice.pick(LABELS)}`), author: 0 }),
      invariant: () => undefined,
    };
    const cluster = Cluster.open(PRODUCERS, {
      engine,
      followers: 1,
      changes: "proposed",
      tested,
      workload: DEFAULT_WORKLOAD,
      ...options,
    });
    return {
      cluster,
      migrations: () => migrations,
      install: (version: number) => void (newest = version),
      versionsAt: (index: number) => cluster.node(index).replica.ledger.state.getVersionsAt("irreversible"),
    };
  }

  /** Crashes the leader and others, as many as the engine tolerates, while they migrate the state. */
  function crashInMigration({ cluster, migrations }: ReturnType<typeof open>): void {
    const before = migrations();
    cluster.runUntil("a producer migrates", () => migrations() > before, 10_000);
    const { leader } = cluster;
    const others = cluster.listOtherNodes(leader, FOLLOWER);
    const crashed = [leader, ...others].slice(0, cluster.simulation.countToleratedFaults(PRODUCERS));
    for (const index of crashed) cluster.crash(index);
    cluster.awaitLeader(undefined, 10_000);
    for (const index of crashed) cluster.start(index);
  }

  it("All nodes go from the first rules to the newest ones, while producers crash in the migration", () => {
    const run = open([], { rules: 1 });
    const { cluster, versionsAt } = run;
    cluster.runUnderLoad(() => {
      cluster.commit(0, 15);
      cluster.simulation.proposeVersions(0, { rules: RULES_VERSION, application: 2 });
      crashInMigration(run);
      cluster.advance(2_000);
    });
    expect(cluster.up.map(versionsAt)).toEqual(Array(6).fill({ rules: RULES_VERSION, application: 2 }));
  });

  it("All nodes skip a version whose migration throws: those that crash in it, replay it later, or join after it", () => {
    const snapshots = { snapshots: true, snapshotsEveryMs: 500, joinBlocks: 10, syncLimits: LIMITS };
    const neverJoins = { everyPeriods: Number.POSITIVE_INFINITY };
    const run = open([2], { ...snapshots, getSnapshotTiming: (index) => (index === REPLAYS ? neverJoins : {}) });
    const { cluster, install, versionsAt } = run;
    cluster.crash(FOLLOWER);
    cluster.runUnderLoad(() => {
      cluster.commit(0, 15);
      cluster.simulation.proposeVersions(0, { application: 2 });
      crashInMigration(run);
    });
    cluster.crash(REPLAYS);
    cluster.advance(EXPIRY_MS);
    cluster.awaitLeader(REPLAYS, 10_000);
    cluster.growChain(cluster.leader, 20);
    cluster.advance(5_000);
    cluster.commit(cluster.leader);
    cluster.advance(5_000);
    install(3);
    cluster.startAll();
    cluster.awaitConvergence();
    expect(cluster.up.map(versionsAt)).toEqual(Array(6).fill({ rules: RULES_VERSION, application: 1 }));
    expect(cluster.simulation.oracles.snapshots.joined).toBeGreaterThan(0);

    for (const index of cluster.listOtherNodes()) cluster.crash(index);
    cluster.startAll();
    cluster.awaitLeader(undefined, 10_000);
    cluster.upgrade(0, { application: 3 });
    cluster.awaitConvergence();
    expect(cluster.up.map(versionsAt)).toEqual(Array(6).fill({ rules: RULES_VERSION, application: 3 }));
  });
});
