/** The vote record of a producer as text. */
import type { BlockRef } from "../../../chain/block/header.ts";
import type { EngineRecord } from "../../../consensus/engineChange.ts";
import type { VoteRecord } from "../../inspect/chainDirectory.ts";
import type { VoteRecordJson } from "../../inspect/source/voteRecordJson.ts";
import { printable, shortId } from "../../system/shownText.ts";
import { colour, fields } from "../terminal.ts";

export function voteRecordLine(vote: VoteRecordJson): string {
  if (vote.verdict !== "ok") return damagedText(vote.verdict);
  const parts = [`view ${vote.view}`];
  if (vote.engine === "raft")
    parts.push(vote.votedFor === undefined ? "no vote in it" : `voted for ${shortId(vote.votedFor)}`);
  if (vote.engine === "bft")
    parts.push(vote.lastCommitted === undefined ? "nothing committed" : `committed ${vote.lastCommitted.height}`);
  return [...parts, `acknowledged ${vote.ackedHead.height} ${shortId(vote.ackedHead.id)}`].join(", ");
}

export function voteRecordText(vote: VoteRecord, names: ReadonlyMap<string, string>): string {
  return vote.verdict === "ok" ? fields(fieldsOf(vote.record, names)) : damagedText(vote.verdict);
}

function fieldsOf({ engine, content }: EngineRecord, names: ReadonlyMap<string, string>): [string, string][] {
  const lines: [string, string][] = [["view", String(content.view)]];
  if (engine === "raft") {
    const { votedFor } = content;
    const whom = votedFor === undefined ? "nobody in this view" : `${printable(names.get(votedFor) ?? "")} ${votedFor}`;
    lines.push(["voted for", whom]);
  }
  if (engine === "bft") {
    const { viewChangeSent, lastPrepared, lastCommitted, highQc } = content;
    lines.push(
      ["view change", viewChangeSent === 0 ? "never asked for" : `asked for view ${viewChangeSent}`],
      ["prepared", refText(lastPrepared)],
      ["committed", refText(lastCommitted)],
      ["certified", refText(highQc)],
    );
  }
  return [...lines, ["acknowledged", refText(content.ackedHead)]];
}

function refText(ref: BlockRef | undefined): string {
  return ref === undefined ? "nothing" : `height ${ref.height} of view ${ref.view}, block ${ref.id}`;
}

function damagedText(verdict: string): string {
  return colour("red", `the vote record is ${verdict}: this node must not vote before it has recovered`);
}
