/** The overview: status, charts of the last hour, producers and followers. */
import type { Peer, Problem, Producer, Status } from "../nodeApi.ts";
import { formatCount, createElement, renderUntrustedName, getPageElement, renderRow, renderShortId } from "../dom.ts";
import { renderOpenProposalLines } from "../history/proposals.ts";
import { fetchLastHourSamples, computeLatency, findOutage, computeThroughput } from "../lastHourSamples.ts";
import { formatRoundTrip } from "../network.ts";
import { renderProducerState } from "../producers.ts";
import { Chart } from "./chart.ts";
import { showStepUsage } from "./stepUsage.ts";

export function showStatus(status: Status, producers: readonly Producer[], peers: readonly Peer[]): void {
  getPageElement("status").replaceChildren(...renderStatusTiles(status));
  // Omit the worst problem from the list, because the health banner shows it. For an unreachable quorum, also omit the
  // silent producers.
  const told = [status.health.code, ...(status.health.code === "QUORUM_UNREACHABLE" ? ["PRODUCER_SILENT"] : [])];
  const others = status.problems.filter(({ code }) => !told.includes(code));
  getPageElement("problems").replaceChildren(...others.map(renderProblem), ...renderOpenProposalLines(status));
  showStepUsage(status);
  const peerOf = new Map(peers.map((peer) => [peer.key, peer]));
  const rows = producers.map((each) => renderProducerRow(each, status.consensus.leader, peerOf.get(each.key)));
  getPageElement("producers").replaceChildren(...rows);
  const followers = peers.filter(({ key }) => producers.every((producer) => producer.key !== key));
  getPageElement("peers").replaceChildren(...followers.map(renderPeerRow));
  getPageElement("followers").hidden = followers.length === 0;
}

function renderStatusTiles(status: Status): HTMLElement[] {
  const { consensus, head, irreversible, peers, mempool, node } = status;
  const leader = consensus.producers.find(({ key }) => key === consensus.leader)?.name;
  const { from: engineFrom = 0 } = consensus.engines.at(-1) ?? {};
  const since = engineFrom === 0 ? "" : `, since block ${engineFrom}`;
  return [
    renderTile("This node", node.name, node.role),
    ...renderApplicationTile(status),
    renderTile("Engine", consensus.engine, `view\u00a0${consensus.view}${since}`),
    leader === undefined ? renderTile("Leader", "none", "no leader is reachable", "bad") : renderTile("Leader", leader),
    renderTile("Irreversible block", irreversible.height.toLocaleString(), `head ${head.height.toLocaleString()}`),
    renderSyncTile(status),
    renderTile("Peers", String(peers), "connected"),
    renderTile("Mempool", mempool.count.toLocaleString(), mempool.count === 1 ? "transaction" : "transactions"),
  ];
}

function renderApplicationTile({ application }: Status): HTMLElement[] {
  if (application === undefined) return [];
  const { name, version, code } = application;
  const tile = renderTile("Application", `version\u00a0${version}`, name);
  if (code !== undefined) tile.append(createElement("span", "", renderShortId(code)));
  return [tile];
}

function renderSyncTile({ sync, head, health, peers }: Status): HTMLElement {
  switch (sync.state) {
    case "synced":
      return renderTile("Sync", "synced", "", health.state === "stalled" || health.state === "failing" ? "" : "good");
    case "syncing":
      return renderTile("Sync", "catching up", `${formatCount(sync.target - head.height, "block")} behind`, "warn");
    case "searching":
      return renderTile("Sync", "unknown", peers === 0 ? "no peer is connected" : "looking for newer blocks", "bad");
  }
}

function renderProblem({ severity, message, action }: Problem): HTMLElement {
  const kind = { notice: "", warning: "warn", critical: "bad" }[severity];
  return createElement("li", "", createElement("strong", kind, `${severity}: ${message}.`), ` ${action}`);
}

/** @param more a detail that is shown below the value */
function renderTile(name: string, value: string, more = "", kind = ""): HTMLElement {
  return createElement(
    "div",
    "fact",
    createElement("span", "", name),
    createElement("strong", kind, value),
    createElement("span", "", more),
  );
}

function renderProducerRow(producer: Producer, leader: string | null, peer: Peer | undefined): HTMLElement {
  const { key, name, state } = producer;
  const trip = state === "self" ? createElement("span", "faint", "this node") : formatRoundTrip(peer?.rttMs);
  return renderRow(renderUntrustedName(name), { wide: renderShortId(key) }, renderProducerState(producer, leader), {
    number: trip,
  });
}

function renderPeerRow({ key, name, rttMs, height }: Peer): HTMLElement {
  const at = height === undefined ? "" : `at block ${height}`;
  return renderRow(renderUntrustedName(name), { wide: renderShortId(key) }, at, { number: formatRoundTrip(rttMs) });
}

const throughputChart = new Chart({
  title: "Transactions per second",
  about: "Irreversible transactions, by the time of their blocks",
  formatValue: (value) => value.toLocaleString(undefined, { maximumFractionDigits: value < 10 ? 1 : 0 }),
  smallestStep: 0.1,
  clipsPeaks: false,
});
const latencyChart = new Chart({
  title: "Commit latency",
  about: "Mean time from the creation of a block until this node knows that the block is irreversible",
  formatValue: (ms) => `${Math.round(ms).toLocaleString()} ms`,
  smallestStep: 1,
  clipsPeaks: true,
});

export async function refreshCharts(): Promise<void> {
  const charts = getPageElement("charts");
  if (charts.childElementCount === 0) charts.append(throughputChart.element, latencyChart.element);
  const intervals = await fetchLastHourSamples();
  const points = intervals.map((interval) => ({ interval, time: interval.time, outage: findOutage(interval) }));
  const lengthMs = intervals[0]?.lengthMs ?? 1;
  throughputChart.show(
    points.map(({ interval, ...point }) => ({ ...point, value: computeThroughput(interval) })),
    lengthMs,
  );
  latencyChart.show(
    points.map(({ interval, ...point }) => {
      const { mean, max } = computeLatency(interval) ?? {};
      return { ...point, value: mean, high: max };
    }),
    lengthMs,
  );
}
