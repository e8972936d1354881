/** A migration in one step stops the writes for little longer than one node needs for it (docs/design/protocol.md, "Versions"). */
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../base/bytes.ts";
import { ok } from "../../../../base/result.ts";
import type { Application, StateAccess } from "../../../../chain/execution/application.ts";
import { STEPS_PER_MS } from "../../../../chain/execution/isolationLimits.ts";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/genesis.ts";
import { getViewLeader } from "../../../../consensus/bft/safetyRules.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

/** Longer than a transaction may wait. */
const MIGRATION_MS = 64_000;
const ENTRY_MS = 40;

function createApplication(): Application {
  let steps = 0;
  function* migrate(state: StateAccess): Generator<void> {
    for (let entry = 0; entry < MIGRATION_MS / ENTRY_MS; entry++) {
      steps += ENTRY_MS * STEPS_PER_MS;
      state.put(`entry ${entry % 50}`, utf8(`${entry}`));
      yield;
    }
  }
  return {
    name: "slow",
    version: 2,
    usedSteps: () => steps,
    initialize: () => undefined,
    prepare: (state, version) => (version === 2 ? migrate(state) : undefined),
    check: () => ok(undefined),
    execute: () => utf8("done"),
  };
}

function beginMigration(engine: EngineName) {
  const tested = {
    application: createApplication,
    firstVersion: 1,
    initialState: undefined,
    next: () => ({ payload: utf8("write"), author: 0 }),
    invariant: () => undefined,
  };
  const cluster = Cluster.open(4, { engine, followers: 1, changes: "proposed", costs: true, tested });
  const findLedger = (index: number) => cluster.node(index).replica.ledger;
  cluster.simulation.proposeVersions(0, { application: 2 });
  cluster.runUntil("a node migrates", () => findLedger(0).isMigratingEarly, 2_000);
  expect(findLedger(0).awaitsMigration).toBe(true);
  cluster.advance(2_000);
  const isUpgraded = (index: number): boolean =>
    findLedger(index).state.getVersionsAt("irreversible").application === 2;
  const awaitEnd = (): number =>
    cluster.runUntil("all have migrated", () => cluster.up.every(isUpgraded), 6 * MIGRATION_MS);
  return { cluster, findLedger, awaitEnd };
}

describe.each(ENGINE_NAMES)("a long migration under %s", (engine) => {
  it("All nodes migrate at once and in one view, and each waiting transaction gets an outcome", () => {
    const { cluster, findLedger, awaitEnd } = beginMigration(engine);
    const { view } = cluster.head(0);
    const awaited = cluster.up.map((index) => findLedger(index).awaitsMigration);
    for (const index of cluster.up) cluster.submit(index);
    expect(awaitEnd()).toBeLessThan(MIGRATION_MS);
    expect(cluster.head(0).view).toBe(view + 1);
    expect(awaited).not.toContain(false);
    expect(findLedger(0).awaitsMigration).toBe(false);
    cluster.awaitConvergence(3_000);
    cluster.commit(0);
  });

  it("The crash of the leader does not prolong it", () => {
    const { cluster, awaitEnd } = beginMigration(engine);
    cluster.advance(MIGRATION_MS / 2);
    const { view, setsAfter } = cluster.head(0);
    cluster.crash(engine === "bft" ? cluster.simulation.indexOf(getViewLeader(setsAfter, view + 1)) : cluster.leader);
    expect(awaitEnd()).toBeLessThan(MIGRATION_MS / 2);
  });
});
