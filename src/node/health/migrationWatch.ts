/** Finds the migration of the application that is under way or has failed. */
import type { Ledger } from "../../../chain/ledger.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../../chain/producers/producerChange.ts";
import type { MigrationStatus } from "../../api/node.ts";
import { placedText } from "../../application/faultMessages.ts";

/** Time after its last step for which a migration explains that nothing is committed, ms. Its block is large. */
const EXPLAINS_MS = 30_000;
const MESSAGE_MAX = 500;

export interface MigrationFacts {
  readonly status: MigrationStatus;
  /** Whether this node itself executes a migration in one step. */
  readonly runsHere?: boolean;
}

type WatchedLedger = Pick<Ledger, "preparations" | "nextVersions" | "versionsAt" | "read">;

export class MigrationWatch {
  readonly #ledger: WatchedLedger;
  #last = { yields: 0, at: Number.NEGATIVE_INFINITY };

  constructor(ledger: WatchedLedger) {
    this.#ledger = ledger;
  }

  /** @param isReported whether another producer reports that it executes a migration in one step */
  find(now: number, isReported: boolean): MigrationFacts | undefined {
    const ledger = this.#ledger;
    const [serving, version] = [ledger.versionsAt("irreversible").application, ledger.nextVersions.application];
    if (version <= serving) return this.#findSkipped(serving);
    const progress = ledger.preparations?.progress;
    const yields = progress?.version === version ? progress.yields : 0;
    if (yields !== this.#last.yields) this.#last = { yields, at: now };
    const runsHere = yields > 0 && now < this.#last.at + EXPLAINS_MS;
    return runsHere || isReported
      ? { status: { version, serving, phase: "blocking", entries: yields }, runsHere }
      : undefined;
  }

  #findSkipped(serving: number): MigrationFacts | undefined {
    const { version = 0 } = readProducerSetRecord(this.#ledger.read(PRODUCER_SET_KEY, "irreversible")).skipped ?? {};
    if (version <= serving) return undefined;
    const progress = this.#ledger.preparations?.progress;
    // The state does not keep the exception, so a node knows it only until it restarts.
    const { yields = 0, error } = progress?.version === version ? progress : {};
    const failure = error !== undefined && { failure: { message: placedText(error).slice(0, MESSAGE_MAX) } };
    return { status: { version, serving, phase: "failed", entries: yields, ...failure } };
  }
}
