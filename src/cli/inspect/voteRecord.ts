/** Formats a producer's vote record (its persistent consensus state) as text. */
import type { BlockRef } from "../../../chain/block/header.ts";
import type { EngineRecord } from "../../../consensus/engines/engineChange.ts";
import type { VoteRecord } from "../../inspect/chainDirectory.ts";
import type { VoteRecordJson } from "../../inspect/source/voteRecordJson.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";
import { colourize, formatFields } from "../terminal.ts";

export function formatVoteRecordLine(vote: VoteRecordJson): string {
  if (vote.verdict !== "ok") return formatDamagedRecord(vote.verdict);
  const parts = [`view ${vote.view}`];
  if (vote.engine === "raft")
    parts.push(vote.votedFor === undefined ? "no vote in it" : `voted for ${shortenId(vote.votedFor)}`);
  if (vote.engine === "bft")
    parts.push(vote.lastCommitted === undefined ? "nothing committed" : `committed ${vote.lastCommitted.height}`);
  return [...parts, `acknowledged ${vote.ackedHead.height} ${shortenId(vote.ackedHead.id)}`].join(", ");
}

export function formatVoteRecord(vote: VoteRecord, names: ReadonlyMap<string, string>): string {
  return vote.verdict === "ok"
    ? formatFields(listVoteRecordFields(vote.record, names))
    : formatDamagedRecord(vote.verdict);
}

function listVoteRecordFields(
  { engine, content }: EngineRecord,
  names: ReadonlyMap<string, string>,
): [string, string][] {
  const lines: [string, string][] = [["view", String(content.view)]];
  if (engine === "raft") {
    const { votedFor } = content;
    const whom =
      votedFor === undefined ? "nobody in this view" : `${toPrintable(names.get(votedFor) ?? "")} ${votedFor}`;
    lines.push(["voted for", whom]);
  }
  if (engine === "bft") {
    const { viewChangeSent, lastPrepared, lastCommitted, highQc } = content;
    lines.push(
      ["view change", viewChangeSent === 0 ? "never asked for" : `asked for view ${viewChangeSent}`],
      ["prepared", formatBlockRef(lastPrepared)],
      ["committed", formatBlockRef(lastCommitted)],
      ["certified", formatBlockRef(highQc)],
    );
  }
  return [...lines, ["acknowledged", formatBlockRef(content.ackedHead)]];
}

function formatBlockRef(ref: BlockRef | undefined): string {
  return ref === undefined ? "nothing" : `height ${ref.height} of view ${ref.view}, block ${ref.id}`;
}

function formatDamagedRecord(verdict: string): string {
  return colourize("red", `the vote record is ${verdict}: this node must not vote before it has recovered`);
}
