/** etcd in the comparison: three members with default settings, which sync their log before each answer. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";
import { join } from "node:path";
import { countDelimitedBytes, writeLengthPrefix } from "../../../chain/block/protobufScan.ts";
import { ForeignServer } from "../comparison/serverProcesses.ts";
import {
  type Cluster,
  type ClusterLocation,
  type Connection,
  nextKey,
  SERVER_TIMEOUT_MS,
  getServerPorts,
  type Server,
  VALUE_BYTES,
} from "./system.ts";

const MEMBERS = [0, 1, 2];

/** Answer of the JSON gateway to `Maintenance.Status`. Numbers of 64 bits are strings. */
interface MemberStatus {
  readonly header?: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
}

export function prepareEtcd({ dir, basePort }: ClusterLocation): Cluster {
  const peerUrl = (index: number): string => `http://127.0.0.1:${getServerPorts(basePort, index).peers}`;
  const servers = MEMBERS.map((index) => {
    const url = `http://127.0.0.1:${getServerPorts(basePort, index).clients}`;
    const flags = {
      name: `member${index}`,
      "data-dir": join(dir, `member${index}`),
      "listen-client-urls": url,
      "advertise-client-urls": url,
      "listen-peer-urls": peerUrl(index),
      "initial-advertise-peer-urls": peerUrl(index),
      "initial-cluster": MEMBERS.map((each) => `member${each}=${peerUrl(each)}`).join(","),
      "log-level": "error",
    };
    return new EtcdMember(url, flags);
  });
  const leader = async (): Promise<Server | undefined> => {
    const statuses = await Promise.all(servers.map((member) => member.fetchStatus()));
    const { leader: id } = statuses[0] ?? {};
    if (id === undefined || statuses.some((status) => status.leader !== id)) return undefined;
    return servers[statuses.findIndex(({ header }) => header?.member_id === id)];
  };
  return { servers, findLeader: leader };
}

class EtcdMember extends ForeignServer implements Server {
  readonly #url: string;

  constructor(url: string, flags: Readonly<Record<string, string>>) {
    super(
      "etcd",
      Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
    );
    this.#url = url;
  }

  async fetchStatus(): Promise<MemberStatus> {
    this.requireRunning();
    const request = { method: "POST", body: "{}", signal: AbortSignal.timeout(SERVER_TIMEOUT_MS) };
    return (await (await fetch(`${this.#url}/v3/maintenance/status`, request)).json()) as MemberStatus;
  }

  /** Returns etcd's revision, which counts the writes that the member has applied. */
  async readAppliedIndex(): Promise<number> {
    return Number((await this.fetchStatus()).header?.revision);
  }

  async connect(): Promise<Connection> {
    const session = connect(this.#url);
    await once(session, "connect");
    // Ignore session errors here: each call in flight fails on its own when the session does.
    session.on("error", () => undefined).setTimeout(SERVER_TIMEOUT_MS, () => session.destroy());
    const value = randomBytes(VALUE_BYTES);
    return { write: () => put(session, encodePutRequest(nextKey(), value)), close: () => session.destroy() };
  }
}

const PUT = { ":method": "POST", ":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc", te: "trailers" };
/** A message of gRPC begins with a byte that tells whether it is compressed, and four bytes of length. */
const PREFIX_BYTES = 5;
const TAG = { key: 0x0a, value: 0x12 } as const;

/** Encodes a `PutRequest` as a message of gRPC. @param key ASCII */
function encodePutRequest(key: string, value: Uint8Array): Buffer {
  const length = countDelimitedBytes(key.length) + countDelimitedBytes(value.length);
  const message = Buffer.allocUnsafe(PREFIX_BYTES + length);
  message[0] = 0;
  message.writeUInt32BE(length, 1);
  const keyAt = writeLengthPrefix(message, PREFIX_BYTES, TAG.key, key.length);
  message.write(key, keyAt, "latin1");
  message.set(value, writeLengthPrefix(message, keyAt + key.length, TAG.value, value.length));
  return message;
}

function put(session: ClientHttp2Session, message: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    // The status is in the trailers, or in the headers if the call fails at once.
    let last: IncomingHttpHeaders = {};
    const keep = (headers: IncomingHttpHeaders): void => void (last = headers);
    const call = session.request(PUT).on("response", keep).on("trailers", keep).on("error", reject);
    call.on("close", () => {
      if (last["grpc-status"] === "0") resolve();
      else reject(new Error(`a write failed: ${String(last["grpc-message"] ?? "the connection was closed")}`));
    });
    call.resume().end(message);
  });
}
