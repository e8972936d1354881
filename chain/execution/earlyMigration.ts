/**
 * Migrates the state as soon as the last block of the old version is executed. All nodes thus migrate at the same time,
 * whichever is the leader, and the first block of the new version only replays the cached writes (migrationCache.ts).
 */
import type { BlockNode } from "../blockNode.ts";
import { getProducerSetVersions } from "../producers/producerSets.ts";
import type { Versions } from "../versions.ts";
import { BlockExecution, type ExecutionEnvironment } from "./execution.ts";

/** Whether the application version changes after this block. @param first versions of the genesis */
export function isLastBlockOfAppVersion({ sets, setsAfter }: BlockNode, first: Versions): boolean {
  return (
    sets !== setsAfter &&
    getProducerSetVersions(sets, first).application !== getProducerSetVersions(setsAfter, first).application
  );
}

export class EarlyMigration {
  readonly #setting: ExecutionEnvironment;
  /** A provisional block in which the migration runs. It is always aborted. */
  #execution: BlockExecution | undefined;
  /** Id of the last block on top of which a migration was started. */
  #parent: string | undefined;

  constructor(setting: ExecutionEnvironment) {
    // Do not report a failed migration here: it is reported when the real block repeats the migration.
    this.#setting = { ...setting, unprepared: undefined };
  }

  /** Whether the migration is running, which keeps a block open in the state. */
  get isRunning(): boolean {
    return this.#execution !== undefined;
  }

  isDue(tip: BlockNode): boolean {
    const { migrationCache, versions } = this.#setting;
    return isLastBlockOfAppVersion(tip, versions) && tip.id !== this.#parent && migrationCache !== undefined;
  }

  /** Runs the next batch of the migration on top of the newest executed block. */
  advance({ id, height, view, block, sets, setsAfter }: BlockNode): void {
    const parentTime = block.header.time;
    const place = { height: height + 1, time: parentTime + 1, parentTime, view, parent: id };
    this.#parent = id;
    this.#execution ??= new BlockExecution(this.#setting, { ...place, sets: setsAfter, setsBefore: sets });
    if (this.#execution.runMigrationBatch()) this.stop();
  }

  /** Rolls back the migration's writes. The next block with the same parent resumes the cached work. */
  stop(): void {
    this.#execution?.abort();
    this.#execution = undefined;
  }
}
