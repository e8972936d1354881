/**
 * Cairn adapter for the comparison. Each checkout creates its network with its newest rules, and uses its own client.
 */
import { join } from "node:path";
import { OrderWorkload } from "../../consortium/orderWorkload.ts";
import { listTrustFlags, Consortium } from "../../consortium/consortium.ts";
import { NetworkProcesses, type NodeProcess, runProgram } from "../../network/processes.ts";
import { type Client, COMMAND, importClientLibrary, readVersion } from "../comparison/checkouts.ts";
import { makeOrder, ORDERS } from "../orders.ts";
import { writeProject } from "../project.ts";
import {
  type Cluster,
  type ClusterLocation,
  type Connection,
  nextKey,
  type Server,
  type System,
  VALUE_BYTES,
} from "./system.ts";

type Writer = (client: Client, url: string) => Promise<() => Promise<void>>;
type Connect = (url: string) => Promise<Omit<Connection, "close">>;

export const NETWORKS = {
  cairn: { engine: "raft", producers: 3 },
  bft: { engine: "bft", producers: 4 },
} as const;

export async function createCairnSystem(name: string, checkout: string, kind: keyof typeof NETWORKS): Promise<System> {
  const command = join(checkout, COMMAND);
  const client = await importClientLibrary(checkout);
  const { engine, producers } = NETWORKS[kind];
  // The flag leaves a packed file of isolated code as it is.
  const trust = await listTrustFlags(command);
  const prepare = async ({ dir, basePort }: ClusterLocation, application: string, writer: Writer): Promise<Cluster> => {
    const flags = `--engine ${engine} --producers ${producers} --followers 0 --base-port ${basePort}`;
    const args = [command, "testnet", "network", ...flags.split(" "), "--application", application, ...trust];
    await runProgram(process.execPath, args, { cwd: dir });
    const { nodes } = NetworkProcesses.openDirectory(join(dir, "network"), basePort);
    return makeCluster(nodes, command, async (url) => ({ write: await writer(client, url) }));
  };
  const prepareConsortium = async (place: ClusterLocation): Promise<Cluster> => {
    const consortium = await Consortium.bootstrap({ ...place, producers, followers: 0, checkout });
    return makeCluster(consortium.nodes, command, () => connectConsortiumWriter(client, consortium));
  };
  const hasConsortium = engine === "bft";
  return {
    name,
    version: await readVersion(checkout),
    prepare: (place) => prepare(place, "kv", connectValueWriter),
    prepareOrders: {
      orders: (place) => prepare(place, writeProject(place.dir, ORDERS, checkout), connectOrderWriter),
      isolated: async (place) => {
        const [source, packed] = [writeProject(place.dir, ORDERS, checkout), join(place.dir, "orders.cairn")];
        await runProgram(process.execPath, [command, "pack", source, "--out", packed]);
        return prepare(place, packed, connectOrderWriter);
      },
      ...(hasConsortium && { consortium: prepareConsortium }),
    },
  };
}

function makeCluster(nodes: readonly NodeProcess[], command: string, connect: Connect): Cluster {
  const servers = nodes.map((node) => toServer(node, command, connect));
  return { servers, findLeader: async () => servers[await findLeaderIndex(nodes)] };
}

function toServer(node: NodeProcess, command: string, connect: Connect): Server {
  return {
    get pid() {
      return node.pid;
    },
    start: () => node.start(["--log-level", "warn"], command),
    stop: (signal) => node.stop(signal),
    // `close` does nothing, because the client closes idle connections itself.
    connect: async () => ({ ...(await connect(node.url)), close: () => undefined }),
    readAppliedIndex: async () => (await node.fetchStatus()).irreversible.height,
  };
}

/** Returns the leader's index, or -1 unless all nodes agree on the leader. */
async function findLeaderIndex(nodes: readonly NodeProcess[]): Promise<number> {
  const views = await Promise.all(nodes.map(async (node) => (await node.fetchStatus()).consensus));
  const isAgreed = views.every(({ leader }) => leader === views[0]?.leader);
  return isAgreed ? views.findIndex(({ status }) => status === "leader") : -1;
}

const connectValueWriter: Writer = ({ CairnClient }, url) => {
  const client = new CairnClient(url);
  const value = Buffer.from(crypto.getRandomValues(new Uint8Array(VALUE_BYTES / 2))).toString("hex");
  return Promise.resolve(() => client.submit({ put: { key: nextKey(), value } }).then(requireIrreversible));
};

let orders = 0;

const connectOrderWriter: Writer = async ({ CairnClient, newSigner }, url) => {
  const application = new CairnClient(url).for("orders", { signer: await newSigner() });
  const { publicKey: to } = await newSigner();
  return () => application.outcome(makeOrder(orders++, to) as never).then(requireIrreversible);
};

/** The members order in turn, each with its own buyer and client at its own node, whichever node leads. */
async function connectConsortiumWriter({ CairnClient }: Client, consortium: Consortium): ReturnType<Connect> {
  const clients = consortium.nodes.map(({ url }) => new CairnClient(url));
  const workload = await OrderWorkload.register(consortium);
  let [begun, acknowledged] = [0, 0];
  return {
    write: async () => {
      const client = clients[begun++ % clients.length] as (typeof clients)[number];
      requireIrreversible(await client.submit(workload.signOrder()));
      acknowledged++;
    },
    checkState: () => workload.checkState(consortium.nodes, acknowledged),
  };
}

function requireIrreversible(outcome: { readonly status: string }): void {
  if (outcome.status !== "irreversible") throw new Error(`a write failed: ${JSON.stringify(outcome)}`);
}
