/** Implements `cairn inspect WHERE blocks` and `block REF`. */
import { fromBase64Url } from "../../../base/base64url.ts";
import type { BlockAnswer } from "../../api/blocks.ts";
import type { SignersAnswer } from "../../api/history.ts";
import { describeBlockSigners } from "../../http/history/producerHistory.ts";
import {
  explainMissingBlocks,
  explainMissingReceipts,
  createNoSuchBlockError,
} from "../../inspect/source/missingHistoryMessages.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { formatFields, formatTable } from "../terminal.ts";
import {
  describeCutList,
  reportIncompleteOutput,
  type InspectFlags,
  type RangeFlags,
  resolveRangeFlags,
  outputResult,
} from "./inspectFlags.ts";
import { showLostBlock } from "./inspectLostBlocks.ts";
import { createNameLookup } from "./producerNames.ts";
import { summarizeOperations } from "./inspectTransactions.ts";

export async function inspectBlocks(source: ChainSource, flags: RangeFlags): Promise<ExitStatus> {
  const range = await resolveRangeFlags(source, flags, "head");
  const { to, limit } = range;
  const firstHeight = await source.getFirstHeight();
  const from = range.from ?? Math.min(to, Math.max(firstHeight, to - limit + 1));
  const blocks = await Array.fromAsync(source.listBlocks(from, Math.min(limit, to - from + 1)));
  const history = await source.getProducerHistory();
  const nameOf = createNameLookup(history);
  const named = blocks.map((block) => ({
    ...block,
    ...describeBlockSigners(block.header, getCertificateBytes(block), history),
  }));
  const isCut = range.from === undefined && from > 0 && blocks.length < limit;
  const older = isCut ? `\n\n${await explainMissingBlocks(source, from)}` : "";
  const cut = describeCutList(range, { from, to: from + blocks.length - 1 }, firstHeight);
  return outputResult(flags, { blocks: named, ...cut.fields }, () => {
    const rows = blocks.map(({ height, id, status, header: { view, producer, time }, transactionCount }) => {
      return [
        String(height),
        shortenId(id),
        status,
        String(view),
        nameOf(producer),
        formatUtcTime(time),
        String(transactionCount),
      ];
    });
    return formatTable(["HEIGHT", "ID", "STATUS", "VIEW", "PRODUCER", "TIME", "TX"], rows) + cut.text + older;
  });
}

export async function inspectBlock(source: ChainSource, ref: string, flags: InspectFlags): Promise<ExitStatus> {
  const block = await source.findBlock(ref);
  if (block !== undefined) {
    const signers = describeBlockSigners(block.header, getCertificateBytes(block), await source.getProducerHistory());
    outputResult(flags, { ...block, ...signers }, () => formatBlock(block, signers));
    const lacksReceipts = block.status === "irreversible" && block.transactionCount > 0 && block.receipts === null;
    return lacksReceipts ? reportIncompleteOutput(await explainMissingReceipts(source, block.height)) : EXIT.ok;
  }
  const status = ref.length >= 8 ? await showLostBlock(source, ref, flags) : undefined;
  if (status !== undefined) return status;
  throw await createNoSuchBlockError(source, ref);
}

function getCertificateBytes({ certificate }: BlockAnswer): Uint8Array | undefined {
  return certificate === null ? undefined : fromBase64Url(certificate);
}

function formatBlock(block: BlockAnswer, { producer, certifiedHeight, signers }: SignersAnswer): string {
  const { height, id, status, engine, header, certificate, transactionCount, transactions = [], receipts } = block;
  const named = ({ key, name }: SignersAnswer["signers"][number]): string =>
    name === "" ? `${shortenId(key)} (no name is known here)` : `${toPrintable(name)} ${shortenId(key)}`;
  const signed = `${signers.map(named).join(", ")}, in the certificate of block ${certifiedHeight}`;
  const head = formatFields([
    ["block", `${height}  ${id}`],
    ["status", status],
    ...(engine === undefined ? [] : [["engine", engine] as const]),
    ...(producer === null ? [] : [["made by", named(producer)] as const]),
    ...(certifiedHeight === null ? [] : [["signed by", signed] as const]),
    ...Object.entries(header).map(
      ([name, value]) => [name, name === "time" ? formatUtcTime(Number(value)) : String(value)] as const,
    ),
    ["certificate", certificate === null ? "none" : `${Math.floor((certificate.length * 3) / 4)} bytes`],
    ["transactions", String(transactionCount)],
  ]);
  if (transactions.length === 0) return head;
  const rows = transactions.map((each) => {
    const receipt = receipts ? JSON.stringify(receipts[each.index]) : "-";
    return [String(each.index), shortenId(each.id), summarizeOperations(each), receipt];
  });
  return `${head}\n\n${formatTable(["INDEX", "ID", "DOES", "RECEIPT"], rows)}`;
}
