/** `cairn inspect WHERE explain ID`: shows the message and the line of the error with which a transaction has failed. */
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { isSuccessReceipt } from "../../client/receiptJson.ts";
import { findThrownError } from "../../inspect/explainFailure.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { findTransaction } from "../../inspect/source/search.ts";
import { toPrintable } from "../../system/displayText.ts";
import { withProgress } from "../backup/progressLine.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { formatFields } from "../terminal.ts";
import { type InspectFlags, outputResult } from "./inspectFlags.ts";
import { showSearchProgress } from "./inspectTransactions.ts";

export async function inspectFailure(source: ChainSource, digits: string, flags: InspectFlags): Promise<ExitStatus> {
  const { id, chainId, status, height, index, receipt } = await findTransaction(source, digits, showSearchProgress);
  if (chainId !== undefined)
    throw new Failure(
      "refused",
      `${id} belongs to chain ${chainId}, which this one continues; inspect a directory of it`,
    );
  if (status !== "irreversible" || height === undefined || index === undefined)
    throw new Failure("refused", `${id} is in no irreversible block; try again later`);
  if (receipt !== undefined && isSuccessReceipt(receipt)) throw new Failure("refused", `${id} has not failed`);
  const thrown = await withProgress((show) =>
    findThrownError(source, { height, index }, flags, (at) => show(() => `executing block ${at} of ${height}`)),
  );
  const error = thrown && formatErrorWithLocation(thrown.error);
  const stack = thrown?.error instanceof Error ? thrown.error.stack : undefined;
  outputResult(flags, { id, height, index, receipt, code: thrown?.code, error, stack }, () => {
    const lines: [string, string][] = [
      ["transaction", id],
      ["place", `height ${height}, index ${index}`],
      ["receipt", receipt === undefined ? "not held" : toPrintable(JSON.stringify(receipt))],
      ["error", error === undefined ? "the application has thrown none, so the receipt says all" : toPrintable(error)],
    ];
    if (thrown?.code !== undefined) lines.push(["code", thrown.code]);
    return formatFields(lines);
  });
  return EXIT.ok;
}
