/**
 * Measures chain usage by member, author and operation, for the status, health checks, metrics and this node's report.
 */
import type { PeerKey } from "../../../base/key.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { OwnReport } from "../../../consensus/gossip/healthReports.ts";
import type { Replica } from "../../../consensus/replica/replica.ts";
import type { ReplicaStatus } from "../../../consensus/replica/types.ts";
import type { Usage } from "../../api/node.ts";
import { toAuthorNameKey, parseAuthorName } from "../../application/authorNames.ts";
import { IDEMPOTENCY_KEY } from "../../../chain/outcomes/keyedCalls.ts";
import { REMOVE_KEYS_OPERATION } from "../../application/legacy/usedKeys.ts";
import { PLAIN_FORM } from "../../application/json.ts";
import { JOB_OPERATION } from "../../application/jobs/jobRecords.ts";
import { REQUESTS_OPERATION } from "../../application/requestCallText.ts";
import { MIGRATION_CALL } from "../../application/upgrading/migrationRecord.ts";
import type { Clock } from "../../system/clock.ts";
import type { OperationStatistics } from "./operationStatistics.ts";
import type { CurrentProducers } from "../currentProducers.ts";
import { attributeStepsToMembers, listTopPayersForReport } from "./memberUsage.ts";
import { SaturationDetector } from "./saturationDetector.ts";
import { listTopConsumers, SCHEDULED_PAYER, USAGE_WINDOW_MS, UsageWindow } from "./usageWindow.ts";

/** Number of heaviest authors, and of heaviest operations, that the usage summary lists. */
const TOP_ENTRIES_MAX = 5;
/** The label for payloads that are not an application operation, such as producer changes. */
const OTHER_OPERATION = "(other)";
/** Built-in operations that execute one batch of background work. */
const PIECE_OPERATIONS: readonly string[] = [
  JOB_OPERATION,
  MIGRATION_CALL.name,
  REMOVE_KEYS_OPERATION,
  REQUESTS_OPERATION,
];

interface UsageHost {
  readonly clock: Pick<Clock, "now">;
  readonly replica: Replica;
  readonly application: Application;
  readonly operations: Pick<OperationStatistics, "has">;
  readonly producers: Pick<CurrentProducers, "listEntries">;
}

export class ChainUsageTracker {
  readonly saturation = new SaturationDetector();
  readonly #self: PeerKey;
  readonly #host: UsageHost;
  readonly #isKv: boolean;
  readonly #window = new UsageWindow((transaction) => this.#listOperations(transaction));
  /** Height of the last block that was counted. */
  #height: number;
  /** Total work outside block execution at the last sample, in steps, by the member that it is charged to. */
  #offChainSteps = new Map<string, number>();
  /** Cached summary, reset at each sample. It is cached because many API responses read the status. */
  #summary: Usage | undefined;

  constructor(self: PeerKey, host: UsageHost) {
    this.#self = self;
    this.#host = host;
    this.#isKv = host.application.name === "kv";
    this.#height = host.replica.ledger.irreversible.height;
  }

  get #time(): number {
    return this.#host.replica.toCommonTime(this.#host.clock.now());
  }

  onIrreversible(): void {
    const { replica } = this.#host;
    const newest = replica.ledger.irreversible;
    for (let node: BlockNode | undefined = newest; node && node.height > this.#height; node = node.parent) {
      const { header, transactions } = node.block;
      if (transactions.count === 0) continue;
      const { payers = [], firstArrivedAt } = replica.mempool.committed.get(node) ?? {};
      this.#window.addBlock(node, header.producer === this.#self ? payers : undefined, this.#time);
      const parentTime = node.parent?.block.header.time ?? 0;
      this.saturation.onCommitted(firstArrivedAt === undefined ? 0 : parentTime - replica.toCommonTime(firstArrivedAt));
    }
    this.#height = newest.height;
  }

  /** Samples the saturation, and the work done for peers outside block execution. The node calls this every second. */
  sample({ peerWork }: ReplicaStatus): void {
    this.saturation.sample();
    const before = this.#offChainSteps;
    this.#offChainSteps = new Map(peerWork.map(({ payer, ms }) => [payer, ms * STEPS_PER_MS]));
    for (const [payer, steps] of this.#offChainSteps)
      this.#window.addOffChainSteps(payer, Math.max(0, steps - (before.get(payer) ?? 0)), this.#time);
    this.#summary = undefined;
  }

  buildReport(): Pick<OwnReport, "included"> {
    const payers = listTopPayersForReport(this.#window.sum("payers", this.#time));
    return payers.length > 0 ? { included: { payers } } : {};
  }

  get summary(): Usage {
    return (this.#summary ??= this.#summarize());
  }

  #summarize(): Usage {
    const { replica, producers } = this.#host;
    const now = this.#time;
    const names = new Map(producers.listEntries().map(({ key, name }) => [key, name || key.slice(0, 12)]));
    const reports = replica.reports.all;
    const leaders = this.#window.sum("leaders", now);
    const outside = this.#window.sum("outside", now);
    const findIncluded = (key: PeerKey) =>
      (key === this.#self ? this.buildReport() : reports.get(key)?.report)?.included?.payers;
    const members = attributeStepsToMembers(leaders, findIncluded, [...names.keys()]);
    for (const payer of [...names.keys(), ...outside.keys()]) members.getOrInsert(payer, 0);
    const operations = this.#window.sum("operations", now);
    // Operations are only sampled, so scale their steps to match the exact total.
    const scale = sumSteps(leaders) / sumSteps(operations);
    return {
      windowMs: USAGE_WINDOW_MS,
      steps: sumSteps(leaders),
      members: listTopConsumers(members).map(([key, steps]) => ({
        ...(names.has(key) && { key }),
        name: names.get(key) ?? key.slice(0, 12),
        steps,
        outsideSteps: Math.round(outside.get(key) ?? 0),
      })),
      authors: listTopConsumers(this.#window.sum("authors", now), TOP_ENTRIES_MAX).map(([key, steps]) => {
        if (key === "") return { steps };
        if (key === SCHEDULED_PAYER) return { name: key, steps };
        const name = this.#isKv
          ? undefined
          : parseAuthorName(replica.ledger.state.read(toAuthorNameKey(key), "irreversible"));
        return { key, ...(name !== undefined && { name }), steps };
      }),
      operations: listTopConsumers(operations, TOP_ENTRIES_MAX).map(([name, steps]) => ({
        name,
        steps: Math.round(steps * scale),
      })),
    };
  }

  /**
   * Lists a transaction's operation names. A payload can contain anything, so names unknown to the application become
   * OTHER_OPERATION.
   */
  #listOperations(transaction: Uint8Array): string[] {
    const { application, operations } = this.#host;
    const decoded = decodeTransaction(transaction);
    const listed = decoded.ok ? (application.json ?? PLAIN_FORM).operations(decoded.value.payload) : undefined;
    if (listed === undefined || listed.length === 0) return [OTHER_OPERATION];
    const names = listed.map((operation) => Object.keys(Object(operation) as object)[0] ?? OTHER_OPERATION);
    if (names.length > 1 && names.at(-1) === IDEMPOTENCY_KEY) names.pop();
    return names.map((name) =>
      this.#isKv || operations.has(name) || PIECE_OPERATIONS.includes(name) ? name : OTHER_OPERATION,
    );
  }
}

function sumSteps(sums: ReadonlyMap<string, number>): number {
  return sums.values().reduce((sum, steps) => sum + steps, 0);
}
