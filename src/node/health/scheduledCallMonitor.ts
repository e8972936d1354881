/** Detects failed and overdue scheduled calls. No client waits for their results, so the node has to report them. */
import { toHex, utf8 } from "../../../base/bytes.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { getScheduledTime } from "../../../chain/block/scheduledCall.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { countFailedCalls, listFailedCalls } from "../../../chain/execution/failedCalls.ts";
import { countCalls } from "../../../chain/execution/schedule.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import type { NodeStatus } from "../../api/node.ts";
import { JOB_OPERATION, listJobs } from "../../application/jobs/jobRecords.ts";
import { describeRequestCall } from "../../application/requestCallText.ts";
import { MIGRATION_CALL } from "../../application/upgrading/migrationRecord.ts";
import { toDisplayValue } from "../../application/displayJson.ts";
import type { Logger } from "../../system/logging.ts";
import { type EarliestCall, findEarliestCall, type OverdueCall, toOverdueCall } from "./overdueCall.ts";

/**
 * Time for which a failed scheduled call is reported as a problem, ms. The report expires because an application may
 * have no way to dismiss it.
 */
const FAILURE_REPORT_MS = 24 * 3_600_000;
/** Maximum number of failures that are logged individually between two samples. */
const LOG_LINES_MAX = 5;
const NAME_MAX = 200;
const LISTED_JOBS_MAX = 5;

export interface CallFailure {
  /** A description of the failed call, such as `the scheduled call charge`. */
  readonly subject: string;
  readonly transaction: string;
  readonly time: number;
  readonly reason: string;
}

interface StoredCalls {
  readonly summary?: NodeStatus["scheduled"];
  readonly newest?: CallFailure | undefined;
  readonly earliest?: EarliestCall | undefined;
}

export class ScheduledCallMonitor {
  /** Number of failed scheduled calls in the blocks that have become irreversible since the node started. */
  total = 0;
  readonly #ledger: Ledger;
  readonly #log: Logger;
  readonly #time: () => number;
  #height: number;
  #newest: CallFailure | undefined;
  /** Cached summary of the scheduled calls in the irreversible state. */
  #cachedSummary: StoredCalls | undefined;
  #sinceSample = 0;

  constructor(ledger: Ledger, log: Logger, time: () => number) {
    this.#ledger = ledger;
    this.#log = log;
    this.#time = time;
    this.#height = ledger.irreversible.height;
  }

  /** The newest failure, if it is recent enough to be reported to operators. */
  get failure(): CallFailure | undefined {
    // Rules versions before PIECE_RULES store no failed calls in the state, so use the newest failure seen since
    // startup.
    const newest = this.#ledger.nextVersions.rules >= PIECE_RULES ? this.#readState().newest : this.#newest;
    return newest && this.#isRecent(newest) ? newest : undefined;
  }

  get overdue(): OverdueCall | undefined {
    return toOverdueCall(this.#readState().earliest, this.#time());
  }

  get summary(): NodeStatus["scheduled"] {
    return this.#readState().summary;
  }

  #readState(): StoredCalls {
    const ledger = this.#ledger;
    if (!ledger.hasSchedule) return {};
    const state: StateView = {
      get: (key) => ledger.state.read(key, "irreversible"),
      range: (start, end, limit, reverse) => ledger.state.readRange(start, end, limit, "irreversible", reverse),
    };
    return (this.#cachedSummary ??= readScheduleSummary(state, ledger.irreversible.block.header.time));
  }

  onIrreversible(): void {
    const { irreversible } = this.#ledger;
    const nodes: BlockNode[] = [];
    for (let node: BlockNode | undefined = irreversible; node && node.height > this.#height; node = node.parent)
      nodes.push(node);
    this.#height = irreversible.height;
    this.#cachedSummary = undefined;
    for (const node of nodes.reverse())
      for (const failure of findFailures(node)) {
        this.total++;
        this.#newest = failure;
        const { subject, reason, transaction } = failure;
        if (this.#isRecent(failure) && ++this.#sinceSample <= LOG_LINES_MAX)
          this.#log.write("warn", "application", `${subject} has failed`, { reason, height: node.height, transaction });
      }
  }

  /** Logs how many failures were not logged individually. The node calls this every second. */
  logSuppressedFailures(): void {
    const count = this.#sinceSample - LOG_LINES_MAX;
    if (count > 0) this.#log.write("warn", "application", "further scheduled calls have failed", { count });
    this.#sinceSample = 0;
  }

  #isRecent({ time }: CallFailure): boolean {
    return this.#time() < time + FAILURE_REPORT_MS;
  }
}

/** Finds the failed scheduled calls of a block. Scheduled calls precede its other transactions. */
function* findFailures({ block, execution }: BlockNode): Generator<CallFailure> {
  const { time } = block.header;
  for (let index = 0; execution !== undefined && index < block.transactions.count; index++) {
    const call = decodeTransaction(getElement(block.transactions, index));
    if (!call.ok || getScheduledTime(call.value) === undefined) return;
    const failure = decodeFailure(getElement(execution.receipts, index));
    if (failure === undefined) continue;
    const transaction = toHex(block.transactionIds.subarray(32 * index, 32 * index + 32));
    yield { subject: describeCall(call.value.payload), reason: failure.message, time, transaction };
  }
}

function describeCall(payload: Uint8Array): string {
  const call = Object(toDisplayValue(payload)) as Record<string, unknown>;
  const purpose = describeRequestCall(call);
  if (purpose !== undefined) return `the call to ${purpose}`.slice(0, NAME_MAX);
  const [operation, input] = Object.entries(call)[0] ?? [""];
  if (operation === MIGRATION_CALL.name) return "the migration";
  const { name, id } = Object(input) as Record<string, unknown>;
  const isJob = operation === JOB_OPERATION && typeof name === "string";
  return (isJob ? `the job ${name} ${JSON.stringify(id)}` : `the scheduled call ${operation}`).slice(0, NAME_MAX);
}

function readScheduleSummary(state: StateView, blockTime: number): StoredCalls {
  const [waiting, failed] = [countCalls(state).reduce((sum, count) => sum + count), countFailedCalls(state)];
  if (!(waiting + failed > 0)) return {};
  // Skip the migration call, because a failed migration is reported as a separate problem.
  const call = listFailedCalls(state, 2).find(({ key }) => key !== MIGRATION_CALL.key);
  return {
    summary: { waiting, failed, jobs: listJobs(state, LISTED_JOBS_MAX).map(summarizeJob) },
    earliest: findEarliestCall(state, blockTime),
    newest: call && {
      subject: describeCall(utf8(call.payload)),
      transaction: call.id,
      time: call.time,
      reason: `${call.code}: ${call.message}`,
    },
  };
}

export function summarizeJob({ name, id, status, entries, startedAt }: ReturnType<typeof listJobs>[number]) {
  return { name, id, status, entries, startedAt };
}
