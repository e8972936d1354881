/** Implements `cairn inspect WHERE blocks` and `block REF`. */
import { fromBase64Url } from "../../../base/base64url.ts";
import type { BlockAnswer } from "../../api/blocks.ts";
import type { SignersAnswer } from "../../api/history.ts";
import { signersOf } from "../../http/history/producerHistory.ts";
import { missingBlocks, missingReceipts } from "../../inspect/source/gaps.ts";
import type { Source } from "../../inspect/source/source.ts";
import { printable, shortId, timeText } from "../../system/shownText.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { fields, table } from "../terminal.ts";
import { incomplete, noSuchBlock } from "./gaps.ts";
import { type InspectFlags, type RangeFlags, rangeIn, showResult } from "./inspectFlags.ts";
import { showLostBlock } from "./inspectLost.ts";
import { namesIn } from "./inspectNames.ts";
import { doesText } from "./inspectTransactions.ts";

export async function inspectBlocks(source: Source, flags: RangeFlags): Promise<ExitStatus> {
  const { to, limit, ...range } = await rangeIn(source, flags, "head");
  const from = range.from ?? Math.min(to, Math.max(await source.firstHeight(), to - limit + 1));
  const blocks = await Array.fromAsync(source.blocks(from, Math.min(limit, to - from + 1)));
  const history = await source.producerHistory();
  const nameOf = namesIn(history);
  const named = blocks.map((block) => ({ ...block, ...signersOf(block.header, certificateOf(block), history) }));
  const isCut = range.from === undefined && from > 0 && blocks.length < limit;
  const older = isCut ? `\n\n${await missingBlocks(source, from)}` : "";
  return showResult(flags, { blocks: named }, () => {
    const rows = blocks.map(({ height, id, status, header: { view, producer, time }, transactionCount }) => {
      return [
        String(height),
        shortId(id),
        status,
        String(view),
        nameOf(producer),
        timeText(time),
        String(transactionCount),
      ];
    });
    const next = from + blocks.length;
    const rest = next <= to ? `\n\nthere are more: raise --limit, or continue with --from ${next}` : "";
    return table(["HEIGHT", "ID", "STATUS", "VIEW", "PRODUCER", "TIME", "TX"], rows) + rest + older;
  });
}

/** Throws CliError 1 if the id prefix is ambiguous, or the block is not kept any more. */
export async function findBlock(source: Source, ref: string): Promise<BlockAnswer | undefined> {
  const block = await source.block(ref);
  if (block !== "ambiguous") return block;
  throw new CliError(EXIT.no, `the ids of several blocks begin with ${ref}; give more digits`);
}

export async function inspectBlock(source: Source, ref: string, flags: InspectFlags): Promise<ExitStatus> {
  const block = await findBlock(source, ref);
  if (block !== undefined) {
    const signers = signersOf(block.header, certificateOf(block), await source.producerHistory());
    showResult(flags, { ...block, ...signers }, () => blockText(block, signers));
    const lacksReceipts = block.status === "irreversible" && block.transactionCount > 0 && block.receipts === null;
    return lacksReceipts ? incomplete(await missingReceipts(source, block.height)) : EXIT.ok;
  }
  const status = ref.length >= 8 ? await showLostBlock(source, ref, flags) : undefined;
  if (status !== undefined) return status;
  throw await noSuchBlock(source, ref);
}

function certificateOf({ certificate }: BlockAnswer): Uint8Array | undefined {
  return certificate === null ? undefined : fromBase64Url(certificate);
}

function blockText(block: BlockAnswer, { producer, certifiedHeight, signers }: SignersAnswer): string {
  const { height, id, status, engine, header, certificate, transactionCount, transactions = [], receipts } = block;
  const named = ({ key, name }: SignersAnswer["signers"][number]): string =>
    name === "" ? `${shortId(key)} (no name is known here)` : `${printable(name)} ${shortId(key)}`;
  const signed = `${signers.map(named).join(", ")}, in the certificate of block ${certifiedHeight}`;
  const head = fields([
    ["block", `${height}  ${id}`],
    ["status", status],
    ...(engine === undefined ? [] : [["engine", engine] as const]),
    ...(producer === null ? [] : [["made by", named(producer)] as const]),
    ...(certifiedHeight === null ? [] : [["signed by", signed] as const]),
    ...Object.entries(header).map(
      ([name, value]) => [name, name === "time" ? timeText(Number(value)) : String(value)] as const,
    ),
    ["certificate", certificate === null ? "none" : `${Math.floor((certificate.length * 3) / 4)} bytes`],
    ["transactions", String(transactionCount)],
  ]);
  if (transactions.length === 0) return head;
  const rows = transactions.map((each) => {
    const receipt = receipts ? JSON.stringify(receipts[each.index]) : "-";
    return [String(each.index), shortId(each.id), doesText(each), receipt];
  });
  return `${head}\n\n${table(["INDEX", "ID", "DOES", "RECEIPT"], rows)}`;
}
