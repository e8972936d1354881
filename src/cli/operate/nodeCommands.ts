/** `cairn peers`, `routes` and `blocks`: show a node's links, ban peers and reject blocks. */
import {
  acceptBlockRoute,
  rejectBlockRoute,
  rejectedBlocksRoute,
  banPeerRoute,
  unbanPeerRoute,
} from "../../api/operator.ts";
import type { Peers, Routes } from "../../client/responseGuards.ts";
import { callRoute } from "../../client/callRoute.ts";
import { describeRefusedLink } from "../../node/health/refusedLinkAdvice.ts";
import { normalizeHex, toPrintable, shortenId } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseFullId } from "../input.ts";
import { printResult, formatTable } from "../terminal.ts";

export async function peersCommand(flags: ClientFlags): Promise<ExitStatus> {
  return printResult(flags, await createCliClient(flags).peers(), formatPeerTable);
}

function formatPeerTable({ peers, off, refused = [] }: Peers): string {
  const head = ["NAME", "KEY", "ROLE", "ADDRESS", "DIRECTION", "FROM", "RTT MS", "STATE", "SCORE", "HEIGHT"];
  const rows = peers.map((peer) => [
    toPrintable(peer.name),
    shortenId(peer.key),
    peer.role,
    peer.address,
    peer.direction,
    peer.addressFrom ?? "-",
    peer.rttMs === undefined ? "-" : peer.rttMs.toFixed(1),
    peer.faulty ? "faulty" : peer.state === "slowed" ? "slowed" : peer.phase,
    String(peer.score),
    String(peer.height ?? "-"),
  ]);
  for (const { key, name = "-" } of off)
    rows.push([toPrintable(name), shortenId(key), "-", "-", "-", "-", "-", "banned", "-", "-"]);
  const reasons = refused.flatMap((each) => [
    `${describeRefusedLink(each)}${each.key ? `; key ${shortenId(each.key)}` : ""}`,
    `  ${each.action}`,
  ]);
  return [formatTable(head, rows), ...(reasons.length > 0 ? ["", ...reasons.map(toPrintable)] : [])].join("\n");
}

export async function peersBanOrUnbanCommand(
  text: string,
  flags: ClientFlags,
  word: "off" | "on",
): Promise<ExitStatus> {
  const key = await expandPeerKeyPrefix(text, flags);
  const route = word === "off" ? banPeerRoute : unbanPeerRoute;
  return printResult(flags, await callRoute(createCliClient(flags), route, { params: { peer: key } }), () =>
    word === "off"
      ? `${key} is banned: this node does not connect to it until cairn peers on lifts the ban`
      : `${key} is not banned; if only the peer dials, it can take half a minute to reconnect`,
  );
}

/** Expands a key prefix to the full key of one of the node's peers. */
async function expandPeerKeyPrefix(text: string, flags: ClientFlags): Promise<string> {
  const key = normalizeHex(text);
  if (/^[0-9a-f]{64}$/.test(key)) return key;
  if (!/^[0-9a-f]{8,63}$/.test(key))
    throw new Failure("invalid", `${key}: a peer's key is 64 hex digits, or at least its first 8`);
  const { peers, off } = await createCliClient(flags).peers();
  const [found, other] = [...peers, ...off].filter((peer) => peer.key.startsWith(key));
  if (found !== undefined && other === undefined) return found.key;
  const why =
    found === undefined ? "the node has no such peer; give the whole key" : "several peers match; give more digits";
  throw new Failure("refused", `${key}: ${why}`);
}

export async function routesCommand(flags: ClientFlags): Promise<ExitStatus> {
  return printResult(flags, await createCliClient(flags).routes(), formatRouteTable);
}

function formatRouteTable({ routes }: Routes): string {
  const rows = routes.map(({ name, producer, via, metric, candidates }) => [
    toPrintable(name),
    shortenId(producer),
    via === null ? "none" : via === producer ? "direct" : shortenId(via),
    String(metric ?? "-"),
    String(candidates.length),
    String(candidates.filter(({ feasible }) => feasible).length),
  ]);
  return formatTable(["PRODUCER", "KEY", "NEXT HOP", "METRIC MS", "ROUTES", "FEASIBLE"], rows);
}

export async function blocksAcceptOrRejectCommand(
  text: string,
  flags: ClientFlags,
  verb: "reject" | "accept",
): Promise<ExitStatus> {
  const id = parseFullId(text, "block");
  const route = verb === "reject" ? rejectBlockRoute : acceptBlockRoute;
  return printResult(flags, await callRoute(createCliClient(flags), route, { params: { id } }), () =>
    verb === "reject"
      ? `rejected ${id}: this node accepts neither the block nor its descendants`
      : `${id} is not rejected any more; a node that has the block accepts it after its next restart`,
  );
}

export async function blocksRejectedCommand(flags: ClientFlags): Promise<ExitStatus> {
  const answer = await callRoute(createCliClient(flags), rejectedBlocksRoute, {});
  if (answer.rejected.length === 0 && !flags.json) return EXIT.ok;
  return printResult(flags, answer, ({ rejected }) => rejected.join("\n"));
}
