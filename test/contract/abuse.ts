/** Clients that open too many connections, send too slowly, or send too much. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { setImmediate as yieldToSockets } from "node:timers/promises";

/** Size of an "endless" body: far more than any kernel buffers and any endpoint takes. */
const ENDLESS_BYTES = 256 * 1024 * 1024;

export interface Target {
  readonly url: string;
  /** Header lines for requests that write, each with its line end. */
  readonly authorization: string;
}

async function dial({ url }: Target): Promise<Socket> {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  await once(socket, "connect");
  socket.on("error", () => undefined); // being cut off is what is expected
  return socket;
}

function answerOf(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    socket.setEncoding("latin1").on("data", (chunk: string) => (text += chunk));
    socket.once("close", () => resolve(text));
  });
}

/** Opens all connections before the first request. Returns how many were answered with 200. */
export async function manyConnections(target: Target, count: number): Promise<number> {
  const sockets = await Promise.all(Array.from({ length: count }, () => dial(target)));
  const answers = sockets.map(answerOf);
  for (const socket of sockets) socket.write("GET /v1/status HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
  return (await Promise.all(answers)).filter((text) => text.startsWith("HTTP/1.1 200 ")).length;
}

/** Sends a request head with one byte a second. It is complete after 45 s, unless the node cuts it off. */
export function slowHead(target: Target): Promise<SlowEnd> {
  return drip(target, "GET /v1/status HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX: ", "\r\n\r\n".padStart(45, "a"));
}

/** Sends a request body with one byte a second. It is complete after 90 s, unless the node cuts it off. */
export function slowBody(target: Target): Promise<SlowEnd> {
  const head = `POST /v1/transactions HTTP/1.1\r\nHost: x\r\n${target.authorization}Content-Type: application/json\r\n`;
  return drip(target, `${head}Connection: close\r\nContent-Length: 90\r\n\r\n`, " ".repeat(90));
}

/** How the node ended a slow request. */
export interface SlowEnd {
  readonly text: string;
  readonly afterMs: number;
}

async function drip(target: Target, begin: string, rest: string): Promise<SlowEnd> {
  const socket = await dial(target);
  const startedAt = performance.now();
  const answer = answerOf(socket);
  socket.write(begin);
  let sent = 0;
  const timer = setInterval(() => socket.write(rest[sent++] ?? " "), 1_000);
  const text = await answer;
  clearInterval(timer);
  return { text, afterMs: performance.now() - startedAt };
}

/**
 * Returns how much the kernel buffers of a connection at both ends together, at most. No process has read these bytes.
 */
export function kernelBufferBytes(): number {
  const maxOf = (name: string): number => Number(readFileSync(`/proc/sys/net/ipv4/${name}`, "utf8").split("\t")[2]);
  return maxOf("tcp_wmem") + maxOf("tcp_rmem");
}

/** Sends an endless body. Returns how much was taken, and the answer, which is empty when a reset overtook it. */
export async function endlessBody(
  target: Target,
  path: string,
  type: string,
): Promise<{ text: string; bytes: number }> {
  const socket = await dial(target);
  const answer = answerOf(socket);
  let isOver = false;
  void answer.then(() => (isOver = true));
  socket.write(`POST ${path} HTTP/1.1\r\nHost: x\r\n${target.authorization}Content-Type: ${type}\r\n`);
  socket.write("Transfer-Encoding: chunked\r\n\r\n");
  const chunk = `10000\r\n${" ".repeat(0x10000)}\r\n`;
  let bytes = 0;
  for (; !isOver && bytes < ENDLESS_BYTES; bytes += 0x10000) {
    if (!socket.write(chunk)) await Promise.race([once(socket, "drain").catch(() => undefined), answer]);
    // A node discards a refused body quickly. Writes then finish at once, and the loop would never read the answer.
    await yieldToSockets();
  }
  socket.destroy();
  return { text: await answer, bytes };
}
