/**
 * Measures one system once: starts a new cluster, and runs the selected measurements (report rows) one after another.
 */
import type { LoadEnd } from "../closedLoop.ts";
import { measureLoad } from "../comparison/load.ts";
import { withBusyProcesses, pollUntilDefined, assertPortFree } from "../comparison/serverProcesses.ts";
import { withScratchDir } from "../runner.ts";
import { warmUpUntilSteady } from "../warmUp.ts";
import {
  type Cluster,
  type ClusterLocation,
  type Connection,
  ORDER_ROWS,
  SERVER_TIMEOUT_MS,
  getServerPorts,
  type Server,
  type System,
} from "./system.ts";

/** The measurements (rows of the report), in the order in which they run. */
export const ROWS = ["cold", "warm", "busy", "64", "1024", "catch-up", "failover", ...ORDER_ROWS] as const;
export type RowName = (typeof ROWS)[number];

export type Figure = "p50Ms" | "p99Ms" | "writesPerSecond" | "serversUs" | "clientUs" | "residentMegabytes" | "seconds";
type Figures = Partial<Record<Figure, number>>;

export interface TurnSettings {
  readonly rows: readonly RowName[];
  readonly seconds: number;
  /** Number of warm-up writes before a measurement. Default: until the rate is steady. */
  readonly warmUp?: number | undefined;
  /** Number of entries that a server catches up with. */
  readonly entries: number;
  readonly basePort: number;
}

export const COLD_WRITES = 200;
export const BUSY_PROCESSES = 16;
export const ORDERS_IN_FLIGHT = 256;
/** Writes in flight during the warm-up. A low number yields many blocks, so per-block code warms up too. */
export const WARM_UP_IN_FLIGHT = 4;
const FILL_IN_FLIGHT = 1_024;
/** Interval between write attempts while the cluster has no leader, ms. */
const TRY_EVERY_MS = 10;
const CATCH_UP_MS = 300_000;

/** Measures the rows, and reports each as soon as it is done. Throws if a write fails or a server does not answer. */
export async function measureSystemOnce(
  system: System,
  settings: TurnSettings,
  report: (row: RowName, figures: Figures) => void,
): Promise<void> {
  const { rows, basePort, seconds, warmUp } = settings;
  const valueRows = rows.filter((row) => !ORDER_ROWS.some((each) => each === row));
  if (valueRows.length > 0)
    await withCluster(basePort, system.prepare, (cluster) =>
      measureKeyValueWrites(cluster, valueRows, settings, report),
    );
  for (const row of ORDER_ROWS) {
    const prepare = system.prepareOrders?.[row];
    if (prepare === undefined || !rows.includes(row)) continue;
    await withCluster(basePort, prepare, (cluster) =>
      withLeaderConnection(cluster, async (connection) => {
        await warmUpWrites(connection, ORDERS_IN_FLIGHT, warmUp);
        const figures = await measureWrites(cluster, connection, ORDERS_IN_FLIGHT, { seconds });
        await connection.checkState?.();
        report(row, figures);
      }),
    );
  }
}

async function measureKeyValueWrites(
  cluster: Cluster,
  rows: readonly RowName[],
  { seconds, warmUp, entries }: TurnSettings,
  report: (row: RowName, figures: Figures) => void,
): Promise<void> {
  await withLeaderConnection(cluster, async (connection) => {
    const run = (inFlight: number, end: LoadEnd): Promise<Figures> => measureWrites(cluster, connection, inFlight, end);
    // Leave the first write unmeasured: it may wait for the servers to connect to each other.
    await connection.write();
    if (rows.includes("cold")) report("cold", await run(1, { calls: COLD_WRITES }));
    if (rows.includes("warm") || rows.includes("busy")) await warmUpWrites(connection, WARM_UP_IN_FLIGHT, warmUp);
    if (rows.includes("warm")) report("warm", await run(1, { seconds }));
    if (rows.includes("busy")) report("busy", await withBusyProcesses(BUSY_PROCESSES, () => run(1, { seconds })));
  });
  for (const row of rows.filter((each) => each === "64" || each === "1024")) {
    await withLeaderConnection(cluster, async (connection) => {
      await warmUpWrites(connection, Number(row), warmUp);
      report(row, await measureWrites(cluster, connection, Number(row), { seconds }));
    });
  }
  if (rows.includes("catch-up")) report("catch-up", await measureCatchUp(cluster, entries));
  if (rows.includes("failover")) report("failover", await measureFailover(cluster));
}

async function withCluster(
  basePort: number,
  prepare: (place: ClusterLocation) => Promise<Cluster>,
  work: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  await withScratchDir(async (dir) => {
    const cluster = await prepare({ dir, basePort });
    const { servers } = cluster;
    for (const index of servers.keys())
      await Promise.all(Object.values(getServerPorts(basePort, index)).map(assertPortFree));
    try {
      await Promise.all(servers.map((server) => server.start()));
      await work(cluster);
    } finally {
      await Promise.all(servers.map((server) => server.stop("SIGKILL")));
    }
  });
}

function waitForLeader(cluster: Cluster): Promise<Server> {
  return pollUntilDefined("a leader", SERVER_TIMEOUT_MS, () => cluster.findLeader());
}

async function withLeaderConnection(cluster: Cluster, work: (connection: Connection) => Promise<void>): Promise<void> {
  const connection = await (await waitForLeader(cluster)).connect();
  try {
    await work(connection);
  } finally {
    connection.close();
  }
}

async function warmUpWrites(connection: Connection, inFlight: number, calls: number | undefined): Promise<void> {
  const load = { servers: [], call: () => connection.write(), inFlight };
  if (calls !== undefined) await measureLoad({ ...load, end: { calls } });
  else await warmUpUntilSteady(async (seconds) => (await measureLoad({ ...load, end: { seconds } })).perSecond);
}

/** Keeps a number of writes in flight, and measures their rate, latency and cost. */
export async function measureWrites(
  { servers }: Pick<Cluster, "servers">,
  connection: Connection,
  inFlight: number,
  end: LoadEnd,
): Promise<Figures> {
  const { perSecond, ...figures } = await measureLoad({ servers, call: () => connection.write(), inFlight, end });
  return { ...figures, writesPerSecond: perSecond };
}

/** Measures the time from the start of a follower until it has applied the entries that were written while it was down. */
async function measureCatchUp(cluster: Cluster, entries: number): Promise<Figures> {
  const leader = await waitForLeader(cluster);
  const follower = cluster.servers.find((server) => server !== leader) as Server;
  const connection = await leader.connect();
  try {
    await follower.stop("SIGKILL");
    await measureWrites(cluster, connection, FILL_IN_FLIGHT, { calls: entries });
  } finally {
    connection.close();
  }
  const target = await leader.readAppliedIndex();
  const began = performance.now();
  await follower.start();
  await pollUntilDefined(
    "catching up",
    CATCH_UP_MS,
    async () => (await follower.readAppliedIndex()) >= target || undefined,
  );
  return { seconds: (performance.now() - began) / 1_000 };
}

/** Kills the leader, begins writes at the other servers in turn, and measures the time until the first write succeeds. */
async function measureFailover(cluster: Cluster): Promise<Figures> {
  const leader = await waitForLeader(cluster);
  const others = cluster.servers.filter((server) => server !== leader);
  const connections = await Promise.all(others.map((server) => server.connect()));
  const writes: Promise<void>[] = [];
  let timer: NodeJS.Timeout | undefined;
  try {
    for (const connection of connections) await connection.write();
    const began = performance.now();
    // Writes begin only when the process is gone, so that the old leader commits none of them.
    await leader.stop("SIGKILL");
    const succeeded = await new Promise<number>((resolve, reject) => {
      const write = (): void => {
        if (performance.now() > began + SERVER_TIMEOUT_MS)
          return reject(new Error("no write succeeded without the leader"));
        const connection = connections[writes.length % connections.length] as Connection;
        const succeed = (): void => resolve(performance.now());
        writes.push(connection.write().then(succeed, () => undefined));
      };
      timer = setInterval(write, TRY_EVERY_MS);
      write();
    });
    return { seconds: (succeeded - began) / 1_000 };
  } finally {
    clearInterval(timer);
    for (const connection of connections) connection.close();
    // Wait for pending writes: Cairn's client retries them, and they could reach the next cluster on the same ports.
    await Promise.all(writes);
  }
}
