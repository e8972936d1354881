/** Finds the migration of the application that is under way or has failed. */
import type { Ledger } from "../../../chain/ledger.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../../chain/producers/producerChange.ts";
import type { MigrationStatus } from "../../api/node.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { findActiveVersion, readMigrationProgress } from "../../application/upgrading/migrationRecord.ts";

/**
 * A migration still counts as blocking writes for this long after its last step, because its large block is slow to
 * commit, ms.
 */
const BLOCKING_GRACE_MS = 30_000;
const MESSAGE_MAX = 500;

export interface MigrationFacts {
  readonly status: MigrationStatus;
  /** Whether this node itself is executing a blocking migration. */
  readonly runsHere?: boolean;
  /**
   * Whether the chain permanently skips this application version, because its write-blocking migration threw an
   * exception.
   */
  readonly isSkipped?: boolean;
}

type WatchedLedger = Pick<Ledger, "hasSchedule" | "migrationCache" | "nextVersions" | "state">;

export class MigrationMonitor {
  readonly #ledger: WatchedLedger;
  #last = { yields: 0, at: Number.NEGATIVE_INFINITY };

  constructor(ledger: WatchedLedger) {
    this.#ledger = ledger;
  }

  /** @param isReported whether another producer reports that it is executing a blocking migration */
  find(now: number, isReported: boolean): MigrationFacts | undefined {
    const ledger = this.#ledger;
    const [named, version] = [ledger.state.getVersionsAt("irreversible").application, ledger.nextVersions.application];
    const state = { get: (key: string) => ledger.state.read(key, "irreversible") };
    const serving = ledger.hasSchedule ? findActiveVersion(state, named) : named;
    const progress = ledger.migrationCache?.progress;
    const yields = progress?.version === version ? progress.yields : 0;
    if (yields !== this.#last.yields) this.#last = { yields, at: now };
    const runsHere = yields > 0 && now < this.#last.at + BLOCKING_GRACE_MS;
    if (version > named && (runsHere || isReported))
      return { status: { version, serving, phase: "blocking", entries: yields }, runsHere };
    const background = ledger.hasSchedule ? readMigrationProgress(state) : undefined;
    if (background === undefined) return this.#findSkippedMigration(serving);
    const { phase, entries, collection, failure } = background;
    return {
      status: {
        version: background.version,
        serving,
        phase: failure === undefined ? phase : "failed",
        entries,
        ...(collection !== undefined && { collection: collection.slice(0, MESSAGE_MAX) }),
        ...(failure && { failure: failure.message }),
      },
    };
  }

  #findSkippedMigration(serving: number): MigrationFacts | undefined {
    const { version = 0 } =
      readProducerSetRecord(this.#ledger.state.read(PRODUCER_SET_KEY, "irreversible")).skipped ?? {};
    if (version <= serving) return undefined;
    const progress = this.#ledger.migrationCache?.progress;
    // The exception is not stored in the state, so the node can report it only until it restarts.
    const { yields = 0, error } = progress?.version === version ? progress : {};
    const failure = error !== undefined && { failure: formatErrorWithLocation(error).slice(0, MESSAGE_MAX) };
    return { status: { version, serving, phase: "failed", entries: yields, ...failure }, isSkipped: true };
  }
}
