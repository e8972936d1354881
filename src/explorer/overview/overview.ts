/** The overview: status, charts of the last hour, producers and followers. */
import type { Peer, Problem, Producer, Status } from "../answers.ts";
import { countText, element, nameText, pageElement, row, shortId } from "../dom.ts";
import { proposalItems } from "../history/proposals.ts";
import { lastHour, latencyOf, outageOf, throughputOf } from "../lastHour.ts";
import { roundTripText } from "../network.ts";
import { producerState } from "../producers.ts";
import { Chart } from "./chart.ts";
import { showUsage } from "./usage.ts";

export function showStatus(status: Status, producers: readonly Producer[], peers: readonly Peer[]): void {
  pageElement("status").replaceChildren(...statusFacts(status));
  // The first sentence of the page reports the worst problem, and names the producers that are silent.
  const told = [status.health.code, ...(status.health.code === "QUORUM_UNREACHABLE" ? ["PRODUCER_SILENT"] : [])];
  const others = status.problems.filter(({ code }) => !told.includes(code));
  pageElement("problems").replaceChildren(...others.map(problemItem), ...proposalItems(status));
  showUsage(status);
  const peerOf = new Map(peers.map((peer) => [peer.key, peer]));
  const rows = producers.map((each) => producerRow(each, status.consensus.leader, peerOf.get(each.key)));
  pageElement("producers").replaceChildren(...rows);
  const followers = peers.filter(({ key }) => producers.every((producer) => producer.key !== key));
  pageElement("peers").replaceChildren(...followers.map(peerRow));
  pageElement("followers").hidden = followers.length === 0;
}

function statusFacts(status: Status): HTMLElement[] {
  const { consensus, head, irreversible, peers, mempool, node } = status;
  const leader = consensus.producers.find(({ key }) => key === consensus.leader)?.name;
  const { from: engineFrom = 0 } = consensus.engines.at(-1) ?? {};
  const since = engineFrom === 0 ? "" : `, since block ${engineFrom}`;
  return [
    fact("This node", node.name, node.role),
    fact("Engine", consensus.engine, `view\u00a0${consensus.view}${since}`),
    leader === undefined ? fact("Leader", "none", "no leader is reachable", "bad") : fact("Leader", leader),
    fact("Irreversible block", irreversible.height.toLocaleString(), `head ${head.height.toLocaleString()}`),
    syncFact(status),
    fact("Peers", String(peers), "connected"),
    fact("Mempool", mempool.count.toLocaleString(), mempool.count === 1 ? "transaction" : "transactions"),
  ];
}

function syncFact({ sync, head, health, peers }: Status): HTMLElement {
  switch (sync.state) {
    case "synced":
      return fact("Sync", "synced", "", health.state === "stalled" || health.state === "failing" ? "" : "good");
    case "syncing":
      return fact("Sync", "catching up", `${countText(sync.target - head.height, "block")} behind`, "warn");
    case "searching":
      return fact("Sync", "unknown", peers === 0 ? "no peer is connected" : "looking for newer blocks", "bad");
  }
}

function problemItem({ severity, message, action }: Problem): HTMLElement {
  const kind = { notice: "", warning: "warn", critical: "bad" }[severity];
  return element("li", "", element("strong", kind, `${severity}: ${message}.`), ` ${action}`);
}

/** @param more a detail that is shown below the value */
function fact(name: string, value: string, more = "", kind = ""): HTMLElement {
  return element("div", "fact", element("span", "", name), element("strong", kind, value), element("span", "", more));
}

function producerRow(producer: Producer, leader: string | null, peer: Peer | undefined): HTMLElement {
  const { key, name, state } = producer;
  const trip = state === "self" ? element("span", "faint", "this node") : roundTripText(peer?.rttMs);
  return row(nameText(name), { wide: shortId(key) }, producerState(producer, leader), { number: trip });
}

function peerRow({ key, name, rttMs, height }: Peer): HTMLElement {
  const at = height === undefined ? "" : `at block ${height}`;
  return row(nameText(name), { wide: shortId(key) }, at, { number: roundTripText(rttMs) });
}

const throughput = new Chart({
  title: "Transactions per second",
  about: "Irreversible transactions, by the time of their blocks",
  write: (value) => value.toLocaleString(undefined, { maximumFractionDigits: value < 10 ? 1 : 0 }),
  smallestStep: 0.1,
  clipsPeaks: false,
});
const latency = new Chart({
  title: "Commit latency",
  about: "Mean time from the creation of a block until this node knows that the block is irreversible",
  write: (ms) => `${Math.round(ms).toLocaleString()} ms`,
  smallestStep: 1,
  clipsPeaks: true,
});

export async function showHour(): Promise<void> {
  const charts = pageElement("charts");
  if (charts.childElementCount === 0) charts.append(throughput.element, latency.element);
  const intervals = await lastHour();
  const points = intervals.map((interval) => ({ interval, time: interval.time, outage: outageOf(interval) }));
  const lengthMs = intervals[0]?.lengthMs ?? 1;
  throughput.show(
    points.map(({ interval, ...point }) => ({ ...point, value: throughputOf(interval) })),
    lengthMs,
  );
  latency.show(
    points.map(({ interval, ...point }) => {
      const { mean, max } = latencyOf(interval) ?? {};
      return { ...point, value: mean, high: max };
    }),
    lengthMs,
  );
}
