/** Runs the items of a batch within one transaction, so that a failing item rolls back only its own changes. */
import { NodeFault } from "../../../chain/nodeFault.ts";
import type { CallContext } from "../guard.ts";
import { RECEIPT_MAX_BYTES } from "../json.ts";
import { byteLength } from "../shortcuts.ts";
import { findScope, failTransaction } from "./operations.ts";
import { encodeReceipt } from "./receipt.ts";

const CODE_LENGTH = 64;
const MESSAGE_LENGTH = 200;
/** Bytes of a receipt besides its result and its events. */
const ENVELOPE_BYTES = '{"ok":true,"result":,"events":[]}'.length;

export interface ItemFailure {
  readonly code: string;
  readonly message: string;
}

/** The callbacks that give each item's outcome. The list of outcomes must be the whole result of the transaction. */
interface ItemCallbacks<Part, Outcome> {
  readonly run: (part: Part) => Outcome;
  readonly onFailed: (part: Part, error: ItemFailure) => Outcome;
  /**
   * Gives the outcome of an item that does not fit into the transaction. All such outcomes must be ASCII of equal
   * length.
   */
  readonly onSkipped: (part: Part) => Outcome;
}

/** Runs each item under a savepoint. The first is never skipped, so resubmitting the skipped items makes progress. */
export function runBatchItems<Part, Outcome>(
  parts: readonly Part[],
  context: CallContext,
  { run, onFailed, onSkipped }: ItemCallbacks<Part, Outcome>,
): Outcome[] {
  const {
    events,
    context: { savepoint },
  } = findScope(context);
  if (savepoint === undefined) return parts.map(run);
  const skippedBytes = JSON.stringify(onSkipped(parts[0] as Part)).length + 1;
  let room = RECEIPT_MAX_BYTES - ENVELOPE_BYTES - 2 - parts.length * skippedBytes;
  const outcomes: Outcome[] = [];
  for (const part of parts) {
    const isFirst = outcomes.length === 0;
    if (!savepoint.set() && !isFirst) break;
    const [emitted, undo] = [events.length, prepareRollback(context)];
    const measure = (given: Outcome): number =>
      byteLength(encodeReceipt(given, events.slice(emitted))) - '{"ok":true,"result":'.length - skippedBytes;
    let outcome: Outcome;
    let bytes: number;
    try {
      bytes = measure((outcome = run(part)));
      if (isFirst && bytes > room)
        failTransaction("RECEIPT_TOO_LARGE", "its result and events leave no room; send it alone");
    } catch (error) {
      const failure = toItemFailure(error);
      undo();
      bytes = measure((outcome = onFailed(part, failure)));
    }
    if ((room -= bytes) < 0) {
      undo();
      break;
    }
    outcomes.push(outcome);
  }
  return [...outcomes, ...parts.slice(outcomes.length).map(onSkipped)];
}

/** Returns the function that undoes all that follows the savepoint which has just been set. */
export function prepareRollback(context: CallContext): () => void {
  const { events, recorder, context: execution } = findScope(context);
  const [emitted, forgetVersions] = [events.length, recorder.save()];
  return () => {
    execution.savepoint?.rollBack();
    forgetVersions();
    events.length = emitted;
  };
}

/**
 * Converts an error for a receipt, and rethrows a NodeFault. The messages of JavaScript's own errors differ among
 * nodes, so only their names are kept.
 */
export function toItemFailure(error: unknown): ItemFailure {
  if (error instanceof NodeFault) throw error;
  const { name, code, message } = Object(error) as Readonly<Record<string, unknown>>;
  return name === "TransactionFailed"
    ? { code: truncateText(code, CODE_LENGTH), message: truncateText(message, MESSAGE_LENGTH) }
    : { code: "TRANSACTION_FAILED", message: truncateText(name, MESSAGE_LENGTH) };
}

function truncateText(text: unknown, length: number): string {
  return typeof text === "string" ? text.slice(0, length).toWellFormed() : "";
}
