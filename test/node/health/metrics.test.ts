/** Metrics are named as Prometheus names them: what only grows is a counter and ends with `_total`, nothing else does. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { findFiles } from "../../../scripts/find-files.mjs";
import { LANES } from "../../../net/types.ts";
import { type LaneInfo } from "../../../net/link/types.ts";
import { type ProblemCode, PROBLEMS } from "../../../src/api/codes.ts";
import { EXAMPLE_STATUS } from "../../../src/api/node.ts";
import { GatewayMonitor } from "../../../src/gateway/monitor.ts";
import { Metrics, type MetricSources } from "../../../src/node/health/metrics.ts";
import { alertQueries, dashboardQueries } from "../../fixtures/monitoring.ts";

const LANE: LaneInfo = {
  bytesIn: 10,
  bytesOut: 20,
  framesIn: 1,
  framesOut: 2,
  drops: 3,
  creditWaits: 4,
  queuedBytes: 5,
};

function make() {
  const lanes = Object.fromEntries(LANES.map((lane) => [lane, LANE]));
  const seen = {
    faults: { invalidBlock: 1 },
    earlyVotes: { counted: 2, dropped: 0, expired: 0 },
    links: { off: 0, lanes, downs: { connectionLost: 2 }, refused: { connectionLost: 1 } },
    linkPeers: [{ key: "ab", lanes }],
    producers: [{ key: "cd", state: "faulty" }],
  };
  const block = { height: 1 };
  const problem = { code: "PRODUCER_SILENT", severity: "warning", about: "node2 (cd)" };
  const health = { problems: [problem], quorum: { up: 2, needed: 2, spare: 0 }, sync: { state: "synced" } };
  const sources = {
    getProducers: () => ({ role: "producer", isChanging: false, listEntries: () => [] }),
    getStatus: () => ({
      irreversible: block,
      head: block,
      engine: { view: 1, status: "leader" },
      sync: { state: "synced", target: 1 },
      peers: [{ peer: "ab", score: 7 }],
      mempool: { count: 0, bytes: 0 },
      sizes: {},
      ...seen,
    }),
    getHealth: () => health,
    getDocumentStore: () => undefined,
    getUsage: () => EXAMPLE_STATUS.usage,
    getScheduledCalls: () => ({ total: 0 }),
    getCertificateExpiry: () => undefined,
    countUndecidedProposals: () => 0,
    listEvidence: () => [],
    getLinkStats: () => seen.links,
    listLinkPeers: () => seen.linkPeers,
    countDroppedLogLines: () => 0,
    getSnapshotOverdueMs: () => 4_000,
    getSnapshot: () => ({ height: 1, time: 2_000, bytes: 3 }),
    getQueuedBytes: () => ({ chain: 0, derived: 0 }),
    getQueryCounts: () => ({ computed: 2, reused: 1 }),
    listOperations: () => [{ name: "open", executed: 3, failed: 1, seconds: 0.5 }],
  };
  return { seen, metrics: new Metrics(sources as unknown as MetricSources) };
}

test("counters end with _total, and gauges do not", async () => {
  const { metrics } = make();
  const types = [...(await metrics.registry.metrics()).matchAll(/^# TYPE (\S+) (\w+)$/gm)].map(([, name, type]) => ({
    name: name as string,
    type,
  }));
  const own = types.filter(({ name }) =>
    /^cairn_(?:application|chain|consensus|p2p|mempool|blocksync|storage|replica)_/.test(name),
  );
  for (const { name, type } of own) expect([name, name.endsWith("_total")]).toEqual([name, type === "counter"]);
  const counters = own.filter(({ type }) => type === "counter").map(({ name }) => name.replace(/^cairn_|_total$/g, ""));
  expect(counters.sort()).toEqual([
    "application_failed_operations",
    "application_operation_seconds",
    "application_operations",
    "application_queries",
    "chain_fork_switches",
    "chain_transactions",
    "consensus_early_votes",
    "mempool_full",
    "p2p_closed_links",
    "p2p_lane_bytes",
    "p2p_lane_credit_waits",
    "p2p_lane_drops",
    "p2p_lane_frames",
    "p2p_peer_faults",
    "p2p_peer_lane_bytes",
    "p2p_peer_lane_credit_waits",
    "p2p_peer_lane_drops",
    "p2p_peer_lane_frames",
  ]);
});

test("each scrape has the present counts, and peers that are gone leave no series", async () => {
  const { metrics, seen } = make();
  for (let scrape = 0; scrape < 2; scrape++) {
    const lines = (await metrics.registry.metrics()).split("\n");
    expect(lines).toEqual(
      expect.arrayContaining([
        'cairn_p2p_closed_links_total{reason="connectionLost"} 3',
        'cairn_p2p_peer_faults_total{fault="invalidBlock"} 1',
        'cairn_consensus_early_votes_total{outcome="counted"} 2',
        'cairn_consensus_early_votes_total{outcome="expired"} 0',
        'cairn_p2p_lane_bytes_total{lane="chain",direction="in"} 10',
        'cairn_p2p_lane_drops_total{lane="chain"} 3',
        'cairn_application_operations_total{operation="open"} 3',
        'cairn_application_failed_operations_total{operation="open"} 1',
        'cairn_application_operation_seconds_total{operation="open"} 0.5',
        'cairn_p2p_peer_lane_bytes_total{peer="ab",lane="chain",direction="out"} 20',
        'cairn_p2p_peer_lane_queued_bytes{peer="ab",lane="chain"} 5',
      ]),
    );
  }
  seen.linkPeers = [];
  expect(await metrics.registry.metrics()).not.toContain('peer="ab",lane');
});

test("Each problem has a series, and the heap is what V8 and its buffers use", async () => {
  const usage = { ...process.memoryUsage(), heapUsed: 5_000, external: 300 };
  const spy = vi.spyOn(process, "memoryUsage").mockReturnValue(usage);
  onTestFinished(() => spy.mockRestore());
  const text = await make().metrics.registry.metrics();
  expect(text).toContain('cairn_problem{code="PRODUCER_SILENT",severity="warning",about="node2 (cd)"} 1');
  expect(text).toContain("cairn_consensus_spare_producers 0");
  expect(text).toContain("cairn_process_heap_bytes 5300\n");
});

test("Every problem that somebody has to act on has an alarm", () => {
  const asked = alertQueries().flatMap(({ query }) => /code=~?"([^"]+)"/.exec(query)?.[1] ?? []);
  const codes = (Object.keys(PROBLEMS) as ProblemCode[]).filter((code) => PROBLEMS[code].severity !== "notice");
  expect(codes.filter((code) => !asked.some((pattern) => new RegExp(`^(?:${pattern})$`).test(code)))).toEqual([]);
});

test("a replaced producer is no longer faulty", async () => {
  const { seen, metrics } = make();
  const faulty = async () => (await metrics.registry.metrics()).match(/^cairn_consensus_faulty_producers.*$/gm);
  expect(await faulty()).toEqual(['cairn_consensus_faulty_producers{producer="cd"} 1']);
  seen.producers = [{ key: "ef", state: "active" }];
  expect(await faulty()).toEqual(['cairn_consensus_faulty_producers{producer="ef"} 0']);
});

test("the longest step counts what is done for its effects, and is reported once", async () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  const log = { kind: "log", level: "info", layer: "node", message: "hello" } as const;
  const { metrics } = make();
  const replica = metrics.instrumentSteps({
    step: () => {
      vi.advanceTimersByTime(2);
      return [log, log];
    },
  });
  for (const ms of [3, 1]) for (const _ of replica.step({ kind: "tick" }, 0, 0)) vi.advanceTimersByTime(ms);
  const longest = async () =>
    (await metrics.registry.metrics()).match(/^cairn_replica_longest_step_seconds (.*)$/m)?.[1];
  expect([await longest(), await longest()]).toEqual(["0.008", "0"]);
  vi.useRealTimers();
});

test("a blocked event loop shows in the metrics of its delay, and an idle one has none", async () => {
  const { metrics } = make();
  const longest = async () =>
    Number((await metrics.registry.metrics()).match(/^cairn_nodejs_eventloop_lag_max_seconds (.*)$/m)?.[1]);
  await sleep(1_100);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_200);
  await sleep(20);
  expect(await longest(), "The first scrape has samples, too.").toBeGreaterThan(0.1);
  await sleep(150);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_000);
  await sleep(20);
  const delay = await longest();
  expect(delay).toBeGreaterThan(0.7);
  expect(await longest()).toBe(0);
  metrics.stop();
  await sleep(150);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
  await sleep(20);
  expect(await longest(), "A stopped node takes no samples.").toBe(0);
});

test("The Prometheus client starts no timer that wakes an idle node, and serves no metric without samples", async () => {
  using setInterval = vi.spyOn(globalThis, "setInterval");
  const { metrics } = make();
  expect(setInterval.mock.calls.filter(([, ms]) => ms < 60_000)).toEqual([]);
  expect(await metrics.registry.metrics()).not.toContain("eventloop_utilization");
});

test("all metrics of the alarm rules, the dashboard and the manual exist", async () => {
  const registries = [make().metrics.registry, new GatewayMonitor(undefined, []).registry];
  const there = registries.flatMap((registry) => registry.getMetricsAsArray()).map(({ name }) => name);
  const queries = [...alertQueries(), ...dashboardQueries()];
  expect(queries.length).toBeGreaterThan(20);
  const manual = findFiles("docs/{.,guides,design,reference}/*.md").flatMap(
    (page) =>
      readFileSync(page, "utf8").match(/cairn_(?!position|outcomes|endings|calls|collections)\w+(?<!_)\b/g) ?? [], // these are names in SQL
  );
  expect(manual.length).toBeGreaterThan(10);
  const asked = [...queries.flatMap(({ query }) => query.match(/cairn_\w+/g) ?? []), ...manual];
  const missing = asked.filter((name) => !there.includes(name.replace(/_(?:sum|count|bucket)$/, "")));
  expect(missing).toEqual([]);
});
