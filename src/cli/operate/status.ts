/** `cairn status`: shows a node's state and health. */
import type { NodeStatus, Usage } from "../../api/node.ts";
import { describePayer, formatPercentage, formatSteps } from "../../../chain/execution/costText.ts";
import { UNKNOWN_PAYER } from "../../node/usage/usageWindow.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { createCliClient } from "../client.ts";
import type { ExitStatus } from "../error.ts";
import { formatProposalSummary } from "../producers/formatProposals.ts";
import { formatSeconds, formatFields, printResult } from "../terminal.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";
import type { Flags } from "./commands.ts";

export async function statusCommand(flags: Flags["status"]): Promise<ExitStatus> {
  if (flags.all) return (await import("./clusterStatus.ts")).printClusterStatus(flags);
  return printResult(flags, await createCliClient(flags).status(), formatStatus);
}

function formatStatus(status: NodeStatus): string {
  const { chainId, name, node, consensus, head, irreversible, sync, peers, mempool } = status;
  const { firstHeight, firstReceiptHeight, snapshot, machine, health, problems } = status;
  const { producers, faulty } = consensus;
  const findProducerName = (key: string): string | undefined =>
    producers.find((producer) => producer.key === key)?.name;
  const leader = consensus.leader === null ? "none known" : (findProducerName(consensus.leader) ?? consensus.leader);
  const { from: engineFrom = 0 } = consensus.engines.at(-1) ?? {};
  const since = engineFrom === 0 ? "" : ` since block ${engineFrom}`;
  const lines: [string, string][] = [
    ["health", toPrintable(health.text)],
    ["chain", `${toPrintable(name)} (${shortenId(chainId)})`],
    ...listApplicationFields(status),
    ["node", `${toPrintable(node.name)} (${shortenId(node.key)}), ${node.role}, version ${node.version}`],
    [
      "consensus",
      `${consensus.engine}${since}, view ${consensus.view}, ${formatConsensusStatus(consensus)}; leader ${toPrintable(leader)}`,
    ],
  ];
  if (consensus.notVotingBecause !== undefined) lines.push(["votes", `no: ${toPrintable(consensus.notVotingBecause)}`]);
  if (faulty.length > 0)
    lines.push(["faulty", faulty.map((key) => toPrintable(findProducerName(key) ?? shortenId(key))).join(", ")]);
  lines.push(["head", `${head.height}  ${head.id}  ${formatUtcTime(head.time)}`]);
  lines.push(["irreversible", `${irreversible.height}  ${irreversible.id}  ${formatUtcTime(irreversible.time)}`]);
  if (status.archived !== undefined) lines.push(["archived", `blocks ${formatRanges(status.archived)}`]);
  if (firstReceiptHeight > 0) lines.push(["kept", formatRetainedHistory(firstHeight, firstReceiptHeight)]);
  if (status.backfill !== undefined) {
    const { height, stalled } = status.backfill;
    lines.push(["backfill", `${stalled ? "stalled" : "copies older blocks, and is"} at block ${height}`]);
  }
  if (status.documents !== undefined) lines.push(["documents", formatDocumentStorage(status.documents)]);
  lines.push(["sync", formatSyncStatus(sync)]);
  if (snapshot !== undefined) {
    // The age is measured by the local clock.
    const age = formatSeconds(Math.max(0, Date.now() - snapshot.time) / 1000);
    const megabytes = snapshot.bytes / 1e6;
    const size = megabytes < 10 ? Number(megabytes.toFixed(1)) : Math.round(megabytes);
    lines.push(["snapshot", `${snapshot.height}  ${age} old, ${size} MB`]);
  }
  lines.push(["peers", String(peers)], ["mempool", `${mempool.count} transactions, ${mempool.bytes} bytes`]);
  if (status.scheduled !== undefined) {
    const { waiting, failed, jobs } = status.scheduled;
    lines.push(["scheduled", `${waiting} waiting, ${failed} failed`]);
    for (const job of jobs)
      lines.push(["  job", toPrintable(`${job.name} ${job.id}: ${job.status}, ${job.entries} entries done`)]);
  }
  if (machine.clockAheadMs !== undefined) lines.push(["clock", formatClockSkew(machine.clockAheadMs)]);
  if (machine.disk !== undefined) lines.push(["disk", formatDiskSpace(machine.disk)]);
  if (status.usage !== undefined) lines.push(...listStepUsageFields(status.usage));
  for (const proposal of status.proposals ?? []) lines.push(["proposal", formatProposalSummary(proposal)]);
  for (const { severity, message, action } of problems)
    lines.push([severity, toPrintable(message)], ["", toPrintable(action)]);
  return formatFields(lines);
}

function listApplicationFields({ application }: NodeStatus): [string, string][] {
  if (application === undefined) return [];
  const { name, version, code } = application;
  return [["application", `${toPrintable(name)}, version ${version}${code === undefined ? "" : `, code ${code}`}`]];
}

/** Maximum number of members, authors or operations listed in one line of the resource usage report. */
const MEMBERS_SHOWN = 10;

function listStepUsageFields({ windowMs, steps: total, members, authors, operations }: Usage): [string, string][] {
  const join = (users: Usage["authors"], format = (steps: number) => formatPercentage(steps, total)): string =>
    users
      .filter(({ steps }) => steps > 0)
      .toSorted((a, b) => b.steps - a.steps)
      .slice(0, MEMBERS_SHOWN)
      .map(
        ({ key, name, steps }) =>
          `${toPrintable(name ?? (key === undefined ? "unsigned" : shortenId(key)))} ${format(steps)}`,
      )
      .join(", ");
  const outside = members.map((each) => ({ name: describePayer(each), steps: each.outsideSteps }));
  const outsideText = join(outside, (steps) => `${formatSteps(steps)} steps`);
  // A leader reports who has used its blocks about a second after them. Until then, no member is known.
  const isAttributed = members.some(({ key, name, steps }) => steps > 0 && (key ?? name) !== UNKNOWN_PAYER);
  const lines: [string, string][] = [
    [
      "use",
      `${formatSteps(total)} steps in the blocks of the last ${windowMs / 1000} s (a step is a unit of computing work)`,
    ],
    ["  members", isAttributed ? join(members.map((each) => ({ ...each, name: describePayer(each) }))) : ""],
    ["  authors", join(authors)],
    ["  operations", join(operations)],
    ["  outside", outsideText && `this node's work on messages from: ${outsideText}`],
  ];
  return lines.filter(([, text]) => text !== "");
}

/**
 * Renames the consensus status for display (Raft's "follower" becomes "non-leader"), because "follower" means a node
 * that is not a producer.
 */
export function formatConsensusStatus({ status }: Pick<NodeStatus["consensus"], "status">): string {
  if (status === "follower") return "non-leader";
  return status === "observer" ? "following" : status;
}

function formatRetainedHistory(firstHeight: number, firstReceiptHeight: number): string {
  const blocks = firstHeight === 0 ? "all blocks" : `blocks from ${firstHeight} on`;
  const receipts = firstReceiptHeight > firstHeight ? `, receipts from block ${firstReceiptHeight} on` : "";
  return `${blocks}${receipts}; for older blocks, ask a node that has all blocks`;
}

function formatDiskSpace({
  freeBytes,
  totalBytes,
}: {
  readonly freeBytes: number;
  readonly totalBytes: number;
}): string {
  return `${(freeBytes / 1e9).toFixed(1)} of ${(totalBytes / 1e9).toFixed(1)} GB free`;
}

function formatClockSkew(aheadMs: number): string {
  const seconds = Math.abs(aheadMs) / 1000;
  if (seconds < 1) return `ok: ${seconds} s from the other producers'`;
  return `wrong: ${seconds} s ${aheadMs < 0 ? "behind" : "ahead of"} the other producers'`;
}

function formatSyncStatus({
  state,
  target,
  rate,
  timeLeftSeconds,
  stalledBecause,
  joining,
}: NodeStatus["sync"]): string {
  const left = timeLeftSeconds === undefined ? "" : `, ${formatSeconds(timeLeftSeconds)} left`;
  const stalled = stalledBecause === undefined ? "" : `; stalled: ${toPrintable(stalledBecause)}`;
  if (joining !== undefined) {
    const { height, parts, held, peers } = joining;
    if (held === parts)
      return `has downloaded the snapshot of height ${height}, and is writing its databases${stalled}`;
    return `downloading the snapshot of height ${height}: ${held} of ${parts} MiB, from ${peers} peers${left}${stalled}`;
  }
  const progress = state === "syncing" ? ` to ${target}, ${rate.toFixed(1)} blocks/s${left}` : "";
  return `${state}${progress}${stalled}`;
}

function formatDocumentStorage(documents: NonNullable<NodeStatus["documents"]>): string {
  const { organisations, current, held, bytes, fetching, missing, overQuota, absent, uploads } = documents;
  const files = `${held} files, ${bytes} bytes${uploads > 0 ? `, ${uploads} uploads` : ""}`;
  if (organisations.length === 0) return `${files}, for no organisation`;
  const names = toPrintable(organisations.join(", "));
  const lacking = fetching + missing + overQuota;
  const parts = [`${files}, for ${names}`];
  if (lacking > 0) parts.push(`${fetching} fetching, ${missing} missing, ${overQuota} over quota`);
  if (absent > 0) parts.push(`no holder of ${names} has ${absent} of these`);
  if (lacking === absent) parts.push(!current ? "catching up" : absent > 0 ? "holds all others" : "holds all");
  return parts.join("; ");
}
