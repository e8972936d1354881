/** A node whose migration from euros to cents stands still wherever a test wants to look at it. */
import { join } from "node:path";
import { z } from "zod";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { application, collection } from "../../../src/application/index.ts";
import {
  MIGRATION_CALL,
  type MigrationProgress,
  readMigrationProgress,
} from "../../../src/application/upgrading/migrationRecord.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

export const BILLS = 3_000;

export const euros = application("bills", {
  bills: collection<{ amount: number }, number>().index("amount", ({ amount }) => amount),
})
  .genesis(z.unknown(), (_, { bills }) => {
    for (let id = 1; id <= BILLS; id++) bills.set(id, { amount: id });
  })
  .query("amount", z.int(), (id, { bills }) => bills.get(id)?.amount);

/** @param faultyId key of the entry whose conversion throws */
export async function startPausedMigration(dir: string, faultyId = 0) {
  const bills = collection<{ amount: number }, number>()
    .index("amount", ({ amount }) => amount)
    .index("large", ({ amount }) => amount > 1_000);
  const convert = ({ amount }: { amount: number }) => {
    if (amount === faultyId) throw new RangeError("no such amount");
    return { amount: 100 * amount };
  };
  const cents = euros
    .nextVersion({ bills }, { bills: convert })
    .operation("settle", z.int(), (id, state) => state.bills.set(id, { amount: 0 }));
  let isPaused = (_: MigrationProgress): boolean => false;
  let onPaused = (): void => undefined;
  const execute = cents.execute.bind(cents);
  cents.execute = (payload, state, context) => {
    const migration = context.isScheduled === true ? readMigrationProgress(state) : undefined;
    if (migration === undefined || !isPaused(migration)) return execute(payload, state, context);
    context.scheduler?.schedule(MIGRATION_CALL.key, context.time + 100, fromUtf8(payload)!, { kind: "background" });
    if (node.api.status().irreversible.height >= (pausedAt ??= context.height)) onPaused();
    return utf8("{}");
  };
  let pausedAt: number | undefined;
  const node = await startSoleNode(join(dir, "node"), cents, undefined, undefined, 1);
  /** Lets the migration run up to a condition, and resolves when that state is irreversible. */
  const runUntil = (condition: typeof isPaused) =>
    new Promise<void>((resolve) => ([isPaused, onPaused, pausedAt] = [condition, resolve, undefined]));
  return { ...node, runUntil };
}
