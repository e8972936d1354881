/** `cairn status --all`: a row for each node of the network, and whether the chain survives one more failure. */
import { type Nodes, nodesRoute, type NodeView } from "../../api/node.ts";
import { mergeNodeReports } from "../../diagnosis/mergeReports.ts";
import { toPrintable } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient, narrowFlagsToNode, resolveUrls } from "../client.ts";
import { EXIT, type ExitStatus, toFailure } from "../error.ts";
import { formatSeconds, printError, printResult, formatTable } from "../terminal.ts";
import { callRoute } from "../../client/callRoute.ts";

/** Timeout per node, so that an unresponsive node does not hold back the output. */
const REQUEST_TIMEOUT_MS = 10_000;

/** Queries every node of `--url`, and prints their merged reports. Throws a Failure if none responds. */
export async function printClusterStatus(flags: ClientFlags): Promise<ExitStatus> {
  const urls = resolveUrls(flags);
  const asked = await Promise.allSettled(urls.map((url) => fetchNodeReports(url, flags)));
  const answers = asked.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
  const errors = asked.flatMap((each) => (each.status === "rejected" ? [each.reason as unknown] : []));
  if (answers.length === 0) throw errors[0];
  for (const error of errors) {
    const expected = toFailure(error);
    if (expected === undefined) throw error;
    printError(`cairn: ${expected.message}`);
  }
  const network = mergeNodeReports(answers);
  printResult(flags, network, formatClusterStatus);
  return network.quorum.spare > 0 ? EXIT.ok : EXIT.no;
}

async function fetchNodeReports(url: string, flags: ClientFlags): Promise<Nodes> {
  return callRoute(createCliClient(narrowFlagsToNode(flags, url)), nodesRoute, { timeoutMs: REQUEST_TIMEOUT_MS });
}

export function formatClusterStatus({ nodes, quorum }: Nodes): string {
  const hasCode = nodes.some(({ application }) => application !== undefined);
  const head = [
    "NAME",
    "ROLE",
    "STATE",
    "RELEASE",
    "RULES",
    ...(hasCode ? ["APPLICATION"] : []),
    "VOTES",
    "HEIGHT",
    "LAG",
    "SNAPSHOT",
    "DISK FREE",
    "CLOCK",
    "PROBLEMS",
  ];
  const rows = nodes.map((node) => {
    const { name, role, state, version, understands, height, lag, snapshot, disk, clockAheadMs } = node;
    return [
      toPrintable(name) || node.key.slice(0, 12),
      role,
      state === "self" ? "active" : state,
      version === undefined ? "-" : toPrintable(version),
      toPrintable(String(understands?.rules ?? "-")),
      ...(hasCode ? [formatCodeVersion(node)] : []),
      formatVotingState(node),
      String(height ?? "-"),
      String(lag ?? "-"),
      snapshot === undefined ? "-" : `${formatSeconds(Math.max(0, Date.now() - snapshot.time) / 1000)} old`,
      disk === undefined ? "-" : `${(disk.freeBytes / 1e9).toFixed(1)} GB`,
      clockAheadMs === undefined ? "-" : `${clockAheadMs < 0 ? "" : "+"}${(clockAheadMs / 1000).toFixed(1)} s`,
      formatProblems(node),
    ];
  });
  return `${formatTable(head, rows)}\n\n${formatQuorum(quorum)}`;
}

function formatCodeVersion({ application }: NodeView): string {
  return application === undefined ? "-" : toPrintable(`v${application.version} ${application.code.slice(0, 12)}`);
}

function formatProblems({ state, problems, heardAt }: NodeView): string {
  // Show problems only for an active node, because an unreachable node's last report is stale.
  if (problems !== undefined && (state === "self" || state === "active"))
    return toPrintable(problems.join(" ")) || "none";
  if (heardAt === undefined) return state === "active" ? "-" : "unknown";
  return `unknown: last report ${formatSeconds(Math.max(0, Date.now() - heardAt) / 1000)} ago`;
}

function formatVotingState({ role, votes, notVotingBecause }: NodeView): string {
  if (role === "follower") return "-";
  if (votes === undefined) return "unknown";
  return votes ? "yes" : `no${notVotingBecause === undefined ? "" : `: ${toPrintable(notVotingBecause)}`}`;
}

function formatQuorum({ producers, needed, voting, spare }: Nodes["quorum"]): string {
  const counts = `${needed} of ${producers} producers ${needed === 1 ? "is" : "are"} needed, and ${voting || "none"} ${voting > 1 ? "vote" : "votes"}`;
  if (spare < 0) return `nothing can be committed: ${counts}`;
  if (spare === 0) return `one more failure stops the chain: ${counts}`;
  return `the chain survives ${spare} more failure${spare === 1 ? "" : "s"}: ${counts}`;
}
