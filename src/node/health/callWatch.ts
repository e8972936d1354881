/** Notices the scheduled calls that fail. No submitter waits for them, so the node has to report them. */
import { toHex } from "../../../base/bytes.ts";
import { elementAt } from "../../../chain/block/byteList.ts";
import { scheduledTimeOf } from "../../../chain/block/scheduledCall.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import { decodeFailure } from "../../../chain/execution/failure.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { showValue } from "../../application/shownJson.ts";
import type { Logger } from "../../system/logging.ts";

/** Time for which a failure is a problem, ms. An application may have no operation that dismisses it. */
const REPORTED_MS = 24 * 3_600_000;
/** Failures that get a line of their own in the log between two samples. */
const LINES_MAX = 5;
const NAME_MAX = 100;

export interface CallFailure {
  readonly operation: string;
  readonly height: number;
  readonly time: number;
  readonly reason: string;
}

export class CallWatch {
  /** Failures in the blocks that have become irreversible since the start. */
  total = 0;
  readonly #ledger: Ledger;
  readonly #log: Logger;
  readonly #time: () => number;
  #height: number;
  #newest: CallFailure | undefined;
  #sinceSample = 0;

  constructor(ledger: Ledger, log: Logger, time: () => number) {
    this.#ledger = ledger;
    this.#log = log;
    this.#time = time;
    this.#height = ledger.irreversible.height;
  }

  /** The newest failure of which operators have to know. */
  get failure(): CallFailure | undefined {
    return this.#newest && this.#isRecent(this.#newest) ? this.#newest : undefined;
  }

  onIrreversible(): void {
    const { irreversible } = this.#ledger;
    const nodes: BlockNode[] = [];
    for (let node: BlockNode | undefined = irreversible; node && node.height > this.#height; node = node.parent)
      nodes.push(node);
    this.#height = irreversible.height;
    for (const node of nodes.reverse())
      for (const failure of findFailures(node)) {
        this.total++;
        this.#newest = failure;
        const { time: _, ...fields } = failure;
        if (this.#isRecent(failure) && ++this.#sinceSample <= LINES_MAX)
          this.#log.write("warn", "application", "a scheduled call has failed", fields);
      }
  }

  /** To be called every second. */
  sample(): void {
    const count = this.#sinceSample - LINES_MAX;
    if (count > 0) this.#log.write("warn", "application", "further scheduled calls have failed", { count });
    this.#sinceSample = 0;
  }

  #isRecent({ time }: CallFailure): boolean {
    return this.#time() < time + REPORTED_MS;
  }
}

/** Calls are the first transactions of their block. */
function* findFailures({ block, execution }: BlockNode): Generator<CallFailure & { readonly transaction: string }> {
  const { height, time } = block.header;
  for (let index = 0; execution !== undefined && index < block.transactions.count; index++) {
    const call = decodeTransaction(elementAt(block.transactions, index));
    if (!call.ok || scheduledTimeOf(call.value) === undefined) return;
    const failure = decodeFailure(elementAt(execution.receipts, index));
    if (failure === undefined) continue;
    const transaction = toHex(block.transactionIds.subarray(32 * index, 32 * index + 32));
    yield { operation: nameOperation(call.value.payload), reason: failure.message, height, time, transaction };
  }
}

function nameOperation(payload: Uint8Array): string {
  const [name = ""] = Object.keys(Object(showValue(payload)) as object);
  return name.slice(0, NAME_MAX);
}
