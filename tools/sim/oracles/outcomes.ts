/** Counts the successes and failures of a tested application's operations in the final chains of its runs. */
import type { Block } from "../../../chain/block/block.ts";
import { type ByteList, getElement } from "../../../chain/block/byteList.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { withApplicationCode } from "../../../src/application/failureCode.ts";
import { decodeJson, readOperations } from "../../../src/application/json.ts";

export interface OperationOutcomes {
  readonly succeeded: number;
  readonly failed: number;
  /** Number of failures by their code. */
  readonly codes: Readonly<Record<string, number>>;
}

export class OutcomeCounter {
  readonly #operations = new Map<string, { succeeded: number; failed: number; codes: Record<string, number> }>();
  #transactions = 0;
  #failed = 0;
  /**
   * Highest block counted in this run. The chain may be executed several times, and each block must count only once.
   */
  #height = 0;

  onPayloadDrawn(payload: Uint8Array): void {
    for (const name of listOperationNames(payload))
      if (!this.#operations.has(name)) this.#operations.set(name, { succeeded: 0, failed: 0, codes: {} });
  }

  onBlockExecuted({ header, transactions }: Block, receipts: ByteList): void {
    if (header.height <= this.#height) return;
    this.#height = header.height;
    for (let i = 0; i < transactions.count; i++) {
      // Skip transactions without an author: these are scheduled calls, which are counted separately.
      const transaction = decodeTransaction(getElement(transactions, i));
      if (!transaction.ok || transaction.value.author === undefined) continue;
      const failure = decodeFailure(getElement(receipts, i));
      const code = failure && (withApplicationCode(failure).applicationCode ?? failure.code);
      this.#transactions++;
      if (failure !== undefined) this.#failed++;
      for (const name of listOperationNames(transaction.value.payload)) {
        const outcomes = this.#operations.get(name);
        if (outcomes === undefined) continue;
        outcomes[failure === undefined ? "succeeded" : "failed"]++;
        if (code !== undefined) outcomes.codes[code] = (outcomes.codes[code] ?? 0) + 1;
      }
    }
  }

  endRun(): void {
    this.#height = 0;
  }

  getCounts() {
    const operations: Readonly<Record<string, OperationOutcomes>> = Object.fromEntries(this.#operations);
    const neverSucceeded = [...this.#operations].flatMap(([name, { succeeded }]) => (succeeded === 0 ? name : []));
    return { transactions: this.#transactions, failed: this.#failed, operations, neverSucceeded };
  }
}

function listOperationNames(payload: Uint8Array): Set<string> {
  const operations = readOperations(decodeJson(payload));
  return new Set(operations.ok ? operations.value.map(({ name }) => name) : []);
}
