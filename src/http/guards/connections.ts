/**
 * Limits open connections. At the limit, a new connection evicts the longest-idle connection, so idle clients cannot
 * lock out other clients or the operator.
 */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import { toClientKey } from "./resourceBudget.ts";

interface Connection {
  /** Key of the client; undefined on loopback, which has no limit per client. */
  readonly client: string | undefined;
  /** Socket of the last request. With TLS, this is not the raw socket of the "connection" event. */
  socket: Socket;
  /** Logical time of the connection's last use, for evicting the least recently used connection. */
  usedAt: number;
}

/**
 * Limits a server's open connections, evicting the longest-idle connection first.
 * @param max limit for all clients together
 * @param clientMax limit for one client
 * @param isAnswering whether a connection has a response in progress, which protects it from eviction
 */
export function limitConnections(
  server: Server,
  max: number,
  clientMax: number,
  isAnswering: (socket: Socket) => boolean,
): void {
  /** Open connections by {@link toConnectionKey}. */
  const open = new Map<string, Connection>();
  const bySocket = new WeakMap<Socket, Connection>();
  let uses = 0;
  server.on("connection", (socket) => {
    const ends = toConnectionKey(socket);
    const connection = { socket, client: toClientKey(socket.remoteAddress), usedAt: uses++ };
    open.set(ends, connection);
    bySocket.set(socket, connection);
    socket.once("close", () => {
      if (open.get(ends) === connection) open.delete(ends);
    });
    const { client } = connection;
    const ofClient = client === undefined ? [] : [...open.values()].filter((each) => each.client === client);
    if (ofClient.length > clientMax) (findLongestIdle(ofClient, isAnswering) ?? socket).destroy();
    else if (open.size > max) (findLongestIdle(open.values(), isAnswering) ?? socket).destroy();
  });
  server.on("request", ({ socket }) => {
    let connection = bySocket.get(socket);
    if (connection === undefined) {
      connection = open.get(toConnectionKey(socket));
      if (connection === undefined) return;
      connection.socket = socket;
      bySocket.set(socket, connection);
    }
    connection.usedAt = uses++;
  });
}

/** Returns a key that identifies a connection, and is the same for its raw socket and its TLS socket. */
function toConnectionKey({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

function findLongestIdle(open: Iterable<Connection>, isAnswering: (socket: Socket) => boolean): Socket | undefined {
  let found: Connection | undefined;
  for (const each of open) {
    if (found !== undefined && found.usedAt < each.usedAt) continue;
    if (!isAnswering(each.socket) && !each.socket.destroyed) found = each;
  }
  return found?.socket;
}
