/** Common interface of Cairn, etcd and NATS for `cairn bench peers`. */

/** Size of the value of each write, in bytes. */
export const VALUE_BYTES = 256;
/** Time after which a server that does not answer counts as failed, ms. */
export const SERVER_TIMEOUT_MS = 60_000;
/** The measurements in which each write is a signed operation of the order application. */
export const ORDER_ROWS = ["orders", "isolated", "consortium"] as const;

export interface Connection {
  /** Writes a new entry. Resolves when a majority of the servers has the entry on disk, and rejects otherwise. */
  write(): Promise<void>;
  /** Rejects unless the state of every server is the result of the writes. */
  checkState?(): Promise<void>;
  close(): void;
}

export interface Server {
  readonly pid: number | undefined;
  /** Starts the process, also again after `stop`. */
  start(): Promise<void>;
  /** Ends the process, if it runs. */
  stop(signal: "SIGKILL"): Promise<unknown>;
  connect(): Promise<Connection>;
  /** Position of the last entry that this server has applied. Rejects while the server does not answer. */
  readAppliedIndex(): Promise<number>;
}

export interface Cluster {
  readonly servers: readonly Server[];
  /** The leader, if all servers are ready for writes. May reject while they start. */
  findLeader(): Promise<Server | undefined>;
}

export interface ClusterLocation {
  /** An empty directory. */
  readonly dir: string;
  readonly basePort: number;
}

export interface System {
  /** Heading of the system's column. */
  readonly name: string;
  readonly version: string;
  /** Prepares a cluster that stores values, and starts nothing. */
  readonly prepare: (place: ClusterLocation) => Promise<Cluster>;
  /** Prepares a cluster for each measurement in `ORDER_ROWS` that the system supports. Only Cairn runs applications. */
  readonly prepareOrders?: Partial<Record<(typeof ORDER_ROWS)[number], System["prepare"]>>;
}

/** Ports of the server with this index, on loopback. */
export function getServerPorts(
  basePort: number,
  index: number,
): { readonly peers: number; readonly clients: number; readonly monitoring: number } {
  const peers = basePort + 10 * index;
  return { peers, clients: peers + 1, monitoring: peers + 2 };
}

let keys = 0;

/** Returns a key that was not written before. Keys ascend. */
export function nextKey(): string {
  return `bench/${String(keys++).padStart(10, "0")}`;
}
