/** NATS JetStream in the comparison: a stream with three replicas in files, which are synced before each answer. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { ForeignServer } from "../comparison/serverProcesses.ts";
import {
  type Cluster,
  type ClusterLocation,
  type Connection,
  SERVER_TIMEOUT_MS,
  getServerPorts,
  type Server,
  VALUE_BYTES,
} from "./system.ts";

const REPLICAS = [0, 1, 2];
const STREAM = { name: "bench", subjects: ["writes"], storage: "file", num_replicas: REPLICAS.length };
/** JetStream does not answer a request for a stream while it elects a leader. The request is repeated after this time, ms. */
const CREATE_RETRY_MS = 500;

/** The parts of a server's page `/jsz` that describe the stream. */
interface StreamDetail {
  readonly state: { readonly last_seq: number };
  readonly cluster?: { readonly leader?: string };
}

export function prepareNats({ dir, basePort }: ClusterLocation): Cluster {
  const routes = REPLICAS.map((index) => `nats://127.0.0.1:${getServerPorts(basePort, index).peers}`);
  const servers = REPLICAS.map((index) => {
    const name = `server${index}`;
    const ports = getServerPorts(basePort, index);
    const settings = {
      server_name: name,
      listen: `127.0.0.1:${ports.clients}`,
      http: `127.0.0.1:${ports.monitoring}`,
      jetstream: { store_dir: join(dir, name), sync_interval: "always" },
      cluster: { name: "bench", listen: `127.0.0.1:${ports.peers}`, routes },
    };
    const file = join(dir, `${name}.json`);
    writeFileSync(file, JSON.stringify(settings, null, 2));
    return new NatsReplica(name, file, ports);
  });
  const leader = async (): Promise<Server | undefined> => {
    const streams = await Promise.all(servers.map((server) => server.fetchStreamDetail()));
    if (streams.every((stream) => stream === undefined)) await servers[0]?.createStream();
    const name = streams[0]?.cluster?.leader;
    const isAgreed = streams.every((stream) => stream?.cluster?.leader === name);
    return isAgreed ? servers.find((server) => server.name === name) : undefined;
  };
  return { servers, findLeader: leader };
}

class NatsReplica extends ForeignServer implements Server {
  readonly name: string;
  readonly #ports: ReturnType<typeof getServerPorts>;

  constructor(name: string, settingsFile: string, ports: ReturnType<typeof getServerPorts>) {
    super("nats-server", ["--config", settingsFile]);
    this.name = name;
    this.#ports = ports;
  }

  async fetchStreamDetail(): Promise<StreamDetail | undefined> {
    this.requireRunning();
    const url = `http://127.0.0.1:${this.#ports.monitoring}/jsz?streams=true`;
    const page = (await (await fetch(url, { signal: AbortSignal.timeout(SERVER_TIMEOUT_MS) })).json()) as {
      readonly account_details?: readonly { readonly stream_detail?: readonly StreamDetail[] }[];
    };
    return page.account_details?.flatMap((account) => account.stream_detail ?? [])[0];
  }

  async createStream(): Promise<void> {
    const requests = await NatsConnection.open(this.#ports.clients, CREATE_RETRY_MS);
    try {
      await requests.send(`$JS.API.STREAM.CREATE.${STREAM.name}`, JSON.stringify(STREAM));
    } finally {
      requests.close();
    }
  }

  async readAppliedIndex(): Promise<number> {
    return (await this.fetchStreamDetail())?.state.last_seq ?? 0;
  }

  async connect(): Promise<Connection> {
    const requests = await NatsConnection.open(this.#ports.clients, SERVER_TIMEOUT_MS);
    const value = randomBytes(VALUE_BYTES / 2).toString("hex");
    return { write: () => requests.send("writes", value).then(requirePublishAck), close: () => requests.close() };
  }
}

function requirePublishAck(reply: string): void {
  const { seq, error } = JSON.parse(reply) as { readonly seq?: number; readonly error?: unknown };
  if (error !== undefined || seq === undefined) throw new Error(`a write failed: ${reply}`);
}

const LINE_END = "\r\n";

/**
 * Request-reply client for the NATS text protocol. Requests of one event loop iteration are sent in one socket write.
 */
class NatsConnection {
  readonly #socket: Socket;
  readonly #inbox = `_INBOX.${randomBytes(8).toString("hex")}`;
  /** Pending requests, by their reply subject. */
  readonly #pendingRequests = new Map<string, { resolve(reply: string): void; reject(error: Error): void }>();
  #sent = 0;
  #unsent = "";
  #unread = "";

  /** @param silenceMs time without any traffic after which the connection ends */
  static async open(port: number, silenceMs: number): Promise<NatsConnection> {
    const socket = connect({ host: "127.0.0.1", port, noDelay: true });
    await once(socket, "connect");
    return new NatsConnection(socket.setTimeout(silenceMs, () => socket.destroy()));
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setEncoding("latin1").on("data", (text: string) => this.#onData(text));
    socket.on("error", () => undefined);
    socket.on("close", () => {
      for (const request of this.#pendingRequests.values()) request.reject(new Error("the connection was closed"));
    });
    this.#write(`CONNECT {"verbose":false}${LINE_END}SUB ${this.#inbox}.* 1${LINE_END}`);
  }

  /** @param payload ASCII */
  send(subject: string, payload: string): Promise<string> {
    return new Promise((resolve, reject) => {
      if (this.#socket.destroyed) return reject(new Error("the connection was closed"));
      const replyTo = `${this.#inbox}.${this.#sent++}`;
      this.#pendingRequests.set(replyTo, { resolve, reject });
      this.#write(`PUB ${subject} ${replyTo} ${payload.length}${LINE_END}${payload}${LINE_END}`);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #write(text: string): void {
    if (this.#unsent === "") setImmediate(() => this.#flush());
    this.#unsent += text;
  }

  #flush(): void {
    this.#socket.write(this.#unsent, "latin1");
    this.#unsent = "";
  }

  #onData(more: string): void {
    const text = this.#unread + more;
    let at = 0;
    for (let end = text.indexOf(LINE_END); end !== -1; end = text.indexOf(LINE_END, at)) {
      const words = text.slice(at, end).split(" ");
      let next = end + LINE_END.length;
      if (words[0] === "MSG") {
        const payloadEnd = next + Number(words.at(-1));
        if (payloadEnd + LINE_END.length > text.length) break;
        const subject = words[1] as string;
        this.#pendingRequests.get(subject)?.resolve(text.slice(next, payloadEnd));
        this.#pendingRequests.delete(subject);
        next = payloadEnd + LINE_END.length;
      } else if (words[0] === "PING") this.#write(`PONG${LINE_END}`);
      at = next;
    }
    this.#unread = text.slice(at);
  }
}
